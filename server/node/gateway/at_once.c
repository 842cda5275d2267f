/* See at_once.h. */
#include "server/node/gateway/at_once.h"

#include "base/buffer.h"
#include "base/feed_key.h"
#include "base/hash.h"
#include "server/node/gateway/gateway.h"
#include "server/node/gateway/read.h"
#include "server/node/gateway/shared_read.h"
#include "server/node/node_internal.h"
#include "server/node/residency.h"
#include "server/replica/txn/intents.h"

/* Succeeds if no write, lock or fence concerns the key, its row is in memory, and the lease holds by a clock that is
 * read after all that. The lease cannot have expired and returned meanwhile, because that takes a message. Once
 * driver_tracks_keys() holds, this must not change the node or the replica, not even a cache. */
static bool read_at_once(
	const struct node *node, const struct hosted *hosted, struct bytes key, uint64_t asked_ns, struct at_once *out)
{
	struct command fence;

	if (node->options.traces || node_map_in_force(node)->epoch < driver_write_epoch(hosted->driver))
		return false;
	for (uint32_t i = 0; driver_fence_at(hosted->driver, i, &fence); i++)
		if (fence_covers(node, &fence, key, false))
			return false;
	if (!driver_key_settled(hosted->driver, hash64(key)))
		return false;
	if (driver_key_has_intent(hosted->driver, key, UINT64_MAX))
		return false;
	out->index = driver_applied(hosted->driver);
	out->status = engine_lookup(driver_engine(hosted->driver), key, false, &out->row);
	if (out->status == STATUS_OK)
		out->status = stored_value_decode(buffer_bytes(out->row), &out->value);
	out->read_ns = node->io.now(node->io.arg);
	if ((out->status == STATUS_OK || out->status == STATUS_NOT_FOUND) &&
		driver_may_read(hosted->driver, out->read_ns) &&
		(node->options.settings.slow_us == 0 ||
			out->read_ns <= asked_ns + node->options.settings.slow_us * 1000))
		return true;
	buffer_unref(out->row);
	out->row = NULL;
	return false;
}

static void add_value(struct message_reply *reply, const struct stored_value *stored, struct reply_row *row)
{
	if (reply->status != STATUS_OK)
		return;
	*row = (struct reply_row){ .value = stored->value,
		.version = stored->version,
		.expires_us = stored->expires_us,
		.large = stored->large };
	reply->version = stored->version;
	reply->row_count = 1;
	reply->rows = row;
}

static void count_served(struct node *node, const struct served_read *read)
{
	if (read->hosted != NULL)
		read->hosted->gateway->strong_reads++;
#define CALL_HOOK(hook) hook(node, read);
	SERVED_READ_HOOKS(CALL_HOOK)
}

/* For a read that has not passed through gateway_request(). */
static void count_unrequested(struct node *node, const struct served_read *read)
{
	node->requests++;
	if (read->hosted != NULL)
		read->hosted->gateway->reads++;
	count_served(node, read);
}

/* --- requests ----------------------------------------------------------------------------------------------- */

static void serve_get(struct node *node, const struct client_request *request)
{
	const uint64_t asked_ns = node->time.now_ns;
	struct hosted *hosted = request->hosted;
	struct at_once found;
	struct message reply;
	struct reply_row row;

	if (!request->at_once || !read_at_once(node, hosted, request->message->ask.key, asked_ns, &found)) {
		gateway_serve_read(node, request);
		return;
	}
	const uint64_t took_us = found.read_ns > asked_ns ? (found.read_ns - asked_ns) / 1000 : 0;

	count_served(
		node, &(struct served_read){ .hosted = hosted, .place = &request->who->place, .took_us = took_us });
	gateway_reply_begin(node, &reply, request->message->request, found.status);
	reply.reply.index = found.index;
	reply.reply.leader_node = driver_leader_node(hosted->driver);
	add_value(&reply.reply, &found.value, &row);
	node->io.reply(node->io.arg, request->connection, &reply);
	buffer_unref(found.row);
}

static void reply_value(
	struct node *node, struct pending *pending, struct message *reply, const struct stored_value *stored)
{
	struct reply_row row;

	add_value(&reply->reply, stored, &row);
	/* NOLINTNEXTLINE(*.StackAddressEscape): the reply is not used after it is sent. */
	node_reply(node, pending->connection, reply);
}

const struct request_handler HANDLER_OF(OPERATION_GET) = {
	.serve = serve_get,
	.read = gateway_read_key,
	.reply = reply_value,
};

bool node_read_shared(const struct node *node, const struct peer_identity *who, const struct message *message,
	uint64_t arrived_ns, struct shared_read *read)
{
	if (message->kind != MESSAGE_REQUEST || message->ask.operation != OPERATION_GET ||
		message->ask.level != READ_STRONG || who->role != PEER_CLIENT || node->failed)
		return false;
	struct client_request request = { .who = who, .message = message };
	struct at_once found;

	if (!request_admit(node, &request) || !request.at_once ||
		!read_at_once(node, request.hosted, message->ask.key, arrived_ns, &found))
		return false;
	read->owner = found.row;
	read->cost = (struct shared_read_cost){ .shard = request.hosted->group,
		.took_us = (uint32_t)((found.read_ns - arrived_ns) / 1000),
		.missing = request.missing_rights };
	read->reply = (struct message){ .kind = MESSAGE_REPLY, .request = message->request };
	read->reply.reply = (struct message_reply){ .status = (uint32_t)found.status,
		.index = found.index,
		.leader_node = driver_leader_node(request.hosted->driver),
		.map_epoch = node_map_in_force(node)->epoch };
	add_value(&read->reply.reply, &found.value, &read->row);
	return true;
}

void node_count_shared_read(struct node *node, const struct peer_identity *who, struct shared_read_cost cost)
{
	count_unrequested(node, &(struct served_read){ .hosted = node_hosted(node, cost.shard),
					.place = &who->place,
					.who = who,
					.took_us = cost.took_us,
					.missing_rights = cost.missing });
}

/* --- keys of the front ends --------------------------------------------------------------------------------- */

struct hosted *readable_replica(const struct node *node, const struct map_shard *shard, bool on_loop)
{
	struct hosted *hosted = shard != NULL ? node_hosted(node, shard->id) : NULL;

	if (hosted == NULL || hosted->doomed || driver_is_witness(hosted->driver) || driver_diverged(hosted->driver))
		return NULL;
	return on_loop || driver_tracks_keys(hosted->driver) ? hosted : NULL;
}

bool gateway_route_key_read(const struct node *node, struct key_read *read)
{
	const struct cluster_map *map = node_map_in_force(node);

	read->binding = map_binding_of(map, read->key);
	if (read->binding != NULL && read->binding->subject == SUBJECT_NONE)
		read->hosted =
			readable_replica(node, map_shard_of(map, read->binding->policy, read->key), read->loop != NULL);
	return read->binding != NULL;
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

bool gateway_check_key_place(const struct node *node, struct key_read *read)
{
	if (read->hosted == NULL)
		return false;
	if (read->loop == NULL)
		return front_may_read(node, read->cache, read->hosted->policy);
	const struct policy *policy = map_policy_find(node_map_in_force(node), read->hosted->policy);

	return policy != NULL &&
	       residency_reader(read->loop, policy, &read->who->place, read->who->role == PEER_NODE, false, NULL, 0);
}

/* Only a reply can say that a value is large. The read is never slow, since it has no time of arrival. */
bool gateway_read_key_row(const struct node *node, struct key_read *read)
{
	return read_at_once(node, read->hosted, read->key, UINT64_MAX / 2, &read->found) &&
	       !(read->found.status == STATUS_OK && read->found.value.large);
}

static bool read_key(const struct node *node, struct key_read *read, uint64_t map_epoch, struct row_read *out)
{
	const struct at_once *found = &read->found;

	if (node->failed || map_epoch == 0 || map_epoch != node_map_in_force(node)->epoch || read->key.size == 0 ||
		read->key.size > KEY_SIZE_MAX || key_is_feed_row(read->key))
		return false;
#define PASSES(step) step(node, read) &&
	if (!(KEY_READ_STEPS(PASSES) true)) {
		buffer_unref(found->row);
		return false;
	}
	*out = (struct row_read){
		.status = found->status, .owner = found->row, .shard = read->hosted->group, .index = found->index
	};
	if (found->status == STATUS_OK)
		out->row = (struct reply_row){ .value = found->value.value,
			.version = found->value.version,
			.expires_us = found->value.expires_us };
	return true;
}

bool node_read(struct node *node, const struct peer_identity *who, const struct dom_actor *actor, struct bytes key,
	uint64_t map_epoch, struct row_read *out)
{
	struct key_read read = { .loop = node, .who = who, .actor = actor, .key = key };

	if (!read_key(node, &read, map_epoch, out))
		return false;
	count_unrequested(node, &(struct served_read){ .hosted = read.hosted, .place = &who->place });
	return true;
}

bool node_read_key_shared(const struct node *node, struct front_read_cache *cache, const struct dom_actor *actor,
	struct bytes key, uint64_t map_epoch, struct row_read *out, struct shared_read_cost *cost)
{
	struct key_read read = { .cache = cache, .actor = actor, .key = key };

	if (!read_key(node, &read, map_epoch, out))
		return false;
	*cost = (struct shared_read_cost){ .shard = read.hosted->group, .missing = read.missing_rights };
	return true;
}

void node_count_shared_key_read(struct node *node, const char *principal, struct shared_read_cost cost)
{
	count_unrequested(node, &(struct served_read){ .hosted = node_hosted(node, cost.shard),
					.place = &node->options.place,
					.principal = principal,
					.took_us = cost.took_us,
					.missing_rights = cost.missing });
}

uint64_t node_shared_time_us(const struct node *node, struct node_time time)
{
	struct cluster_clock clock = node->clock; /* Reading a clock adjusts it. */

	return cluster_clock_read(&clock, time.now_ns, time.wall_us);
}
