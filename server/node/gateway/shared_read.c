/* The checks here mirror node_requested(), gateway_request() and node_read(). Whatever those would refuse, record or
 * delay is left to them. */
#include "server/node/gateway/shared_read.h"

#include "base/feed_key.h"
#include "base/hash.h"
#include "server/node/access/gate.h"
#include "server/node/access/rate.h"
#include "server/node/access_log/access_log.h"
#include "server/node/residency.h"
#include "server/node/gateway/gateway.h"
#include "server/node/gateway/read_at_once.h"
#include "server/node/autopilot/autopilot.h"
#include "server/node/subject/request.h"

static bool is_plain_get(const struct peer_identity *who, const struct message *request)
{
	const struct message_request *ask = &request->ask;

	return request->kind == MESSAGE_REQUEST && who->role == PEER_CLIENT && ask->operation == OPERATION_GET &&
	       ask->level == READ_STRONG && ask->key.size > 0 && ask->key.size <= KEY_SIZE_MAX &&
	       !key_is_feed_row(ask->key) && ask->value.size == 0 && ask->after.size == 0 && ask->life_us == 0 &&
	       ask->expires_us == 0 && ask->restore_version == 0 && ask->principal.size == 0 && ask->txn_step.size == 0;
}

static bool may_read_policy(
	const struct node *node, const struct peer_identity *who, const struct message_request *ask, uint8_t *missing)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct policy *policy = map_policy_find(map, ask->policy);

	return policy != NULL && (ask->policy_epoch == 0 || ask->policy_epoch == policy->epoch) &&
	       residency_allows(map, policy, &who->place, RESIDENCY_READ) && access_log_is_off(node, policy->id) &&
	       node_access_passes(node, who, ask, missing);
}

/* Bypasses the replica's marker cache, which a lookup changes. */
static bool read_settled_marker(const struct hosted *hosted, const struct subject *subject, struct marker_row *row)
{
	uint8_t bytes[SUBJECT_ROW_KEY_MAX];
	const struct bytes key = subject_row_key(subject, SUBJECT_ROW_MARKER, bytes);

	return driver_rows_whole(hosted->driver) && driver_key_settled(hosted->driver, hash64(key)) &&
	       marker_read(driver_engine(hosted->driver), key, false, row) == STATUS_OK && row->marker.peer == 0;
}

/* Like subject_open_at_once(). */
static bool subject_is_open(const struct hosted *hosted, const struct map_shard *shard, const struct cluster_map *map,
	const struct message_request *ask)
{
	struct subject_route route;
	struct marker_row row;

	if (!subject_route_of(map, shard, ask, &route) || route.kind != ROUTE_SUBJECT)
		return false;
	return read_settled_marker(hosted, &route.subject, &row) && marker_is_open(&row, &ask->subject);
}

static const struct hosted *readable_replica(const struct node *node, const struct map_shard *shard)
{
	const struct hosted *hosted = shard != NULL ? node_hosted(node, shard->id) : NULL;

	if (hosted == NULL || hosted->doomed || driver_is_witness(hosted->driver) || driver_diverged(hosted->driver))
		return NULL;
	return driver_tracks_keys(hosted->driver) ? hosted : NULL;
}

/* NULL unless the client's choice of shard is right and this node stores it. */
static const struct hosted *replica_of(const struct node *node, const struct message_request *ask)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, ask->shard);
	const struct hosted *hosted = readable_replica(node, shard);

	if (hosted == NULL || shard->policy != ask->policy)
		return NULL;
	return gateway_keys_fit(map, shard, ask) || subject_is_open(hosted, shard, map, ask) ? hosted : NULL;
}

bool node_read_shared(const struct node *node, const struct peer_identity *who, const struct message *request,
	uint64_t arrived_ns, struct shared_read *read)
{
	struct at_once found;
	uint8_t missing;

	if (!is_plain_get(who, request) || node->failed || node_map_in_force(node)->epoch == 0)
		return false;
	const struct hosted *hosted = replica_of(node, &request->ask);
	if (hosted == NULL || !may_read_policy(node, who, &request->ask, &missing) ||
		!read_at_once(node, hosted, request->ask.key, arrived_ns, &found))
		return false;
	read->owner = found.row;
	read->cost =
		(struct shared_read_cost){ hosted->group, (uint32_t)((found.read_ns - arrived_ns) / 1000), missing };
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

/* For a subject's key this is the home, as in subject_local_home(). */
static const struct hosted *replica_of_key(const struct node *node, struct bytes key)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_binding *binding = map_binding_of(map, key);
	struct subject subject;
	struct marker_row row;

	if (binding == NULL)
		return NULL;
	if (binding->subject == SUBJECT_NONE)
		return readable_replica(node, map_shard_of(map, binding->policy, key));
	if (subject_in_binding(map, binding, key, &subject) != SUBJECT_KEY_USER)
		return NULL;
	for (unsigned i = 0; i < binding->among_count; i++) {
		const struct hosted *hosted = readable_replica(node, map_shard_of(map, binding->among[i], key));

		if (hosted != NULL && read_settled_marker(hosted, &subject, &row) && row.marker.state == SUBJECT_OPEN)
			return hosted;
	}
	return NULL;
}

static bool front_may_read(const struct node *node, struct front_read_cache *cache, uint64_t policy_id)
{
	const struct cluster_map *map = node_map_in_force(node);

	if (cache->map_epoch == map->epoch && cache->policy == policy_id)
		return true;
	if (!residency_allows_gateway(
		    map, map_policy_find(map, policy_id), &node->options.place, RESIDENCY_RELAY | RESIDENCY_READ))
		return false;
	*cache = (struct front_read_cache){ map->epoch, policy_id };
	return true;
}

bool node_read_key_shared(const struct node *node, struct front_read_cache *cache, const struct dom_actor *actor,
	struct bytes key, uint64_t map_epoch, struct row_read *read, struct shared_read_cost *cost)
{
	struct at_once found;

	if (node->failed || map_epoch == 0 || map_epoch != node_map_in_force(node)->epoch)
		return false;
	if (key.size == 0 || key.size > KEY_SIZE_MAX || key_is_feed_row(key) ||
		!node_rate_is_unlimited(node, actor->principal))
		return false;
	const bool granted = node_access_reads_at_once(node, actor, key);
	if (!granted && node_map_in_force(node)->access.settings.enabled)
		return false;
	const struct hosted *hosted = replica_of_key(node, key);
	if (hosted == NULL || !front_may_read(node, cache, hosted->policy) ||
		!access_log_is_off(node, hosted->policy) || !read_at_once(node, hosted, key, UINT64_MAX / 2, &found))
		return false;
	if (found.status == STATUS_OK && found.value.large) {
		buffer_unref(found.row);
		return false;
	}
	*cost = (struct shared_read_cost){ .shard = hosted->group, .missing = granted ? 0 : ACCESS_READ };
	*read = (struct row_read){
		.status = found.status, .owner = found.row, .shard = hosted->group, .index = found.index
	};
	if (found.status == STATUS_OK)
		read->row = (struct reply_row){
			.value = found.value.value, .version = found.value.version, .expires_us = found.value.expires_us
		};
	return true;
}

uint64_t node_shared_time_us(const struct node *node, struct node_time time)
{
	struct cluster_clock clock = node->clock; /* Reading a clock adjusts it. */

	return cluster_clock_read(&clock, time.now_ns, time.wall_us);
}

static void count_read(
	struct node *node, const struct place *place, const char *principal, struct shared_read_cost cost)
{
	struct hosted *hosted = node_hosted(node, cost.shard); /* It may have been removed since. */

	node->requests++;
	if (hosted != NULL)
		hosted->load->reads++;
	counts_read_at_once(node, hosted, place, cost.took_us);
	if (cost.missing != 0 &&
		!node_map_in_force(node)->access.settings.enabled) /* Else it would count as refused. */
		node_access_record(node, principal, cost.missing);
}

void node_count_shared_read(struct node *node, const struct peer_identity *who, struct shared_read_cost cost)
{
	char principal[PRINCIPAL_TEXT_MAX];

	principal[0] = '\0';
	if (cost.missing != 0)
		node_access_principal(node, who, principal);
	count_read(node, &who->place, principal, cost);
}

void node_count_shared_key_read(struct node *node, const char *principal, struct shared_read_cost cost)
{
	count_read(node, &node->options.place, principal, cost);
}
