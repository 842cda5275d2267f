/* The checks here mirror node_requested() and gateway_request(). Whatever those would refuse, record or delay is left
 * to them. */
#include "server/node/gateway/shared_read.h"

#include "base/hash.h"
#include "server/node/gateway/read_at_once.h"

static bool is_plain_get(const struct peer_identity *who, const struct message *request)
{
	const struct message_request *ask = &request->ask;

	return request->kind == MESSAGE_REQUEST && who->role == PEER_CLIENT && ask->operation == OPERATION_GET &&
	       ask->level == READ_STRONG && ask->key.size > 0 && ask->key.size <= KEY_SIZE_MAX &&
	       ask->value.size == 0 && ask->after.size == 0 && ask->life_us == 0 && ask->expires_us == 0 &&
	       ask->restore_version == 0 && ask->principal.size == 0 && ask->txn_step.size == 0;
}

static bool may_read_policy(const struct node *node, const struct peer_identity *who, const struct message_request *ask)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct policy *policy = map_policy_find(map, ask->policy);
	struct site site;

	return policy != NULL && (ask->policy_epoch == 0 || ask->policy_epoch == policy->epoch) &&
	       who->place.text[0] != '\0' && map_site(map, &who->place, &site) && policy_may_read(policy, &site) &&
	       access_log_is_off(node, policy->id) && node_access_passes(node, who, ask);
}

/* Like subject_open_at_once(), but it bypasses the replica's marker cache, which a lookup changes. */
static bool subject_is_open(const struct hosted *hosted, const struct map_shard *shard, const struct cluster_map *map,
	const struct message_request *ask)
{
	uint8_t bytes[SUBJECT_ROW_KEY_MAX];
	struct subject_route route;
	struct marker_row row;

	if (!subject_route_of(map, shard, ask, &route) || route.kind != ROUTE_SUBJECT)
		return false;
	const struct bytes key = subject_row_key(&route.subject, SUBJECT_ROW_MARKER, bytes);
	return driver_rows_whole(hosted->driver) && driver_key_settled(hosted->driver, hash64(key)) &&
	       marker_read(driver_engine(hosted->driver), key, false, &row) == STATUS_OK && row.marker.peer == 0 &&
	       marker_is_open(&row, &ask->subject);
}

/* NULL unless the client's choice of shard is right and this node stores it. */
static const struct hosted *replica_of(const struct node *node, const struct message_request *ask)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, ask->shard);
	const struct hosted *hosted = node_hosted(node, ask->shard);

	if (shard == NULL || shard->policy != ask->policy || hosted == NULL || hosted->doomed ||
		driver_is_witness(hosted->driver) || driver_diverged(hosted->driver) ||
		!driver_tracks_keys(hosted->driver))
		return NULL;
	return gateway_keys_fit(map, shard, ask) || subject_is_open(hosted, shard, map, ask) ? hosted : NULL;
}

bool node_read_shared(const struct node *node, const struct peer_identity *who, const struct message *request,
	uint64_t arrived_ns, struct shared_read *read)
{
	struct at_once found;

	if (!is_plain_get(who, request) || node->failed || node_map_in_force(node)->epoch == 0)
		return false;
	const struct hosted *hosted = replica_of(node, &request->ask);
	if (hosted == NULL || !may_read_policy(node, who, &request->ask) ||
		!read_at_once(node, hosted, request->ask.key, arrived_ns, &found))
		return false;
	read->owner = found.row;
	read->cost = (struct shared_read_cost){ hosted->group, (found.read_ns - arrived_ns) / 1000 };
	read->reply = (struct message){ .kind = MESSAGE_REPLY, .request = request->request };
	read->reply.reply = (struct message_reply){ .status = (uint32_t)found.status,
		.index = found.index,
		.leader_node = driver_leader_node(hosted->driver),
		.map_epoch = node_map_in_force(node)->epoch };
	if (found.status == STATUS_OK) {
		read->row = (struct reply_row){ .value = found.value.value,
			.version = found.value.version,
			.expires_us = found.value.expires_us,
			.large = found.value.large };
		read->reply.reply.version = found.value.version;
		read->reply.reply.row_count = 1;
		read->reply.reply.rows = &read->row;
	}
	return true;
}

void node_count_shared_read(struct node *node, const struct peer_identity *who, struct shared_read_cost cost)
{
	struct hosted *hosted = node_hosted(node, cost.shard); /* It may have been removed since. */

	node->requests++;
	node->replies++;
	if (hosted != NULL)
		hosted->load.reads++;
	counts_read_at_once(node, hosted, &who->place, cost.took_us);
}
