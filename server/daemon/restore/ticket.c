/* See ticket.h. Each step goes to all nodes at once, and only to those that have completed the earlier ones. */
#include "server/daemon/restore/ticket.h"

#include <unistd.h>

#include "base/array.h"
#include "base/clock.h"
#include "base/time_units.h"
#include "client/admin.h"
#include "policy/map/reach.h"
#include "policy/erasure/request.h"
#include "policy/placement/placement.h"
#include "policy/quorum.h"
#include "server/node/restore/restore.h"

enum { CALL_TIMEOUT_MS = 2000, POLL_US = 5000, WAIT_S = 60, START_SIZE = 16, REGISTRATION_SIZE = 8 };

struct round {
	struct restore_gate *gate;
	const struct cluster_map *map;
	/* By position in the map. */
	bool left_out[MAP_NODES_MAX];
	dom_call
		*registrations[MAP_NODES_MAX]; /* Each answer is a registration, then the shards that the node leads. */
	dom_call *calls[MAP_NODES_MAX];
};

/* The body of both verbs is an ID, followed by the node's previous answer or by zeros. NULL if the node is left out,
 * or there is no memory or no client. */
static dom_call *ask(const struct round *round, uint32_t node, const char *verb, uint64_t id, struct bytes answer)
{
	struct restore_gate *gate = round->gate;
	uint8_t body[sizeof(id) + START_SIZE];
	struct packer packer;
	dom_call *call = NULL;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, id);
	pack_raw(&packer, answer.data, answer.size);
	pthread_mutex_lock(&gate->lock);
	if (gate->client != NULL && !round->left_out[node])
		call = client_admin(
			gate->client, round->map->nodes[node].id, verb, pack_result(&packer), CALL_TIMEOUT_MS);
	pthread_mutex_unlock(&gate->lock);
	return call;
}

static bool answers_with(dom_call *call, size_t size)
{
	return call != NULL && dom_call_wait(call) == DOM_OK && dom_call_value(call, 0).size == size;
}

static void register_ticket(struct round *round, uint64_t ticket)
{
	static const uint8_t none[REGISTRATION_SIZE];

	for (uint32_t i = 0; i < round->map->node_count; i++)
		round->registrations[i] = ask(round, i, RESTORE_VERB_TICKET, ticket, bytes_of(none, sizeof(none)));
	for (uint32_t i = 0; i < round->map->node_count; i++) {
		dom_call *call = round->registrations[i];

		round->left_out[i] = call == NULL || dom_call_wait(call) != DOM_OK ||
				     dom_call_value(call, 0).size < REGISTRATION_SIZE;
	}
}

/* A node that has restarted since it registered the ticket refuses. */
static void open_ticket(struct round *round, uint64_t ticket)
{
	for (uint32_t i = 0; i < round->map->node_count; i++) {
		round->calls[i] = NULL;
		if (!round->left_out[i])
			round->calls[i] = ask(round, i, RESTORE_VERB_TICKET, ticket,
				bytes_of(dom_call_value(round->registrations[i], 0).data, REGISTRATION_SIZE));
	}
	for (uint32_t i = 0; i < round->map->node_count; i++) {
		round->left_out[i] = !answers_with(round->calls[i], REGISTRATION_SIZE);
		dom_call_free(round->calls[i]);
	}
}

/* A node answers with the start of its work while it is still storing, and with nothing once it is done. */
static enum status await_flush(
	struct round *round, uint32_t node, uint64_t target, uint64_t end_ns, struct backup_error *error)
{
	dom_call *call = round->calls[node];
	enum status status = STATUS_OK;

	while (answers_with(call, START_SIZE) && !round->gate->stop && clock_boot_ns() < end_ns) {
		dom_call *earlier = call;

		usleep(POLL_US);
		call = ask(
			round, node, ERASE_VERB_FLUSH, target, bytes_of(dom_call_value(earlier, 0).data, START_SIZE));
		dom_call_free(earlier);
	}
	round->left_out[node] = !answers_with(call, 0);
	if (call != NULL && (answers_with(call, START_SIZE) || dom_call_status(call) == DOM_INVALID))
		status = backup_fail(error, STATUS_IO, "%s cannot store exclusions in the target: %s",
			round->map->nodes[node].place.text,
			dom_call_status(call) == DOM_OK ? "timed out" : dom_call_message(call));
	dom_call_free(call);
	return status;
}

static enum status flush(struct round *round, uint64_t target, struct backup_error *error)
{
	static const uint8_t no_start[START_SIZE];
	const uint64_t end_ns = clock_boot_ns() + WAIT_S * SECOND_NS;
	enum status status = STATUS_OK;

	for (uint32_t i = 0; i < round->map->node_count; i++)
		round->calls[i] = ask(round, i, ERASE_VERB_FLUSH, target, bytes_of(no_start, sizeof(no_start)));
	for (uint32_t i = 0; i < round->map->node_count; i++) {
		const enum status outcome = await_flush(round, i, target, end_ns, error);

		status = outcome != STATUS_OK ? outcome : status;
	}
	return status;
}

/* `collected` is by position in the map. */
static void mark_led_shards(const struct cluster_map *map, const dom_call *registration, bool *collected)
{
	const dom_bytes answer = dom_call_value(registration, 0);
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes_of(answer.data, answer.size));
	(void)unpack_u64(&unpacker);
	for (size_t left = (answer.size - REGISTRATION_SIZE) / (2 * sizeof(uint64_t)); left > 0; left--) {
		const struct map_shard *shard = map_shard_find(map, unpack_u64(&unpacker));
		const uint64_t range_epoch = unpack_u64(&unpacker);

		if (shard != NULL && shard->range_epoch == range_epoch)
			collected[shard - map->shards] = true;
	}
}

/* Below level 3 a node does not say what it leads. Members that could elect a leader have every committed entry. */
static bool quorum_answered(const struct round *round, const struct map_shard *shard)
{
	const struct cluster_map *map = round->map;
	struct membership members;
	member_set answered = 0;

	if (!placement_membership(
		    map, map_policy_find(map, shard->policy), shard->replicas, shard->member_count, &members))
		return false;
	for (unsigned i = 0; i < members.count; i++)
		answered |= (member_set)!round->left_out[map_node_find(map, members.at[i].node) - map->nodes] << i;
	return quorum_elects(&members, answered);
}

/* A closed policy has been given up, and would hold back the other homes of its bindings for good. */
static bool needs_leader(const struct round *round, const struct map_shard *shard)
{
	const struct cluster_map *map = round->map;

	return !policy_is_closed(map, map_policy_find(map, shard->policy)) &&
	       (map_feature(map, FEATURE_RESTORE_FENCE) || !quorum_answered(round, shard));
}

static enum status list_uncollected(
	const struct round *round, struct restore_ticket *ticket, struct backup_error *error)
{
	const struct cluster_map *map = round->map;
	bool *collected = calloc((size_t)map->shard_count + 1, sizeof(*collected));
	bool stored = collected != NULL;

	for (uint32_t i = 0; i < map->node_count && stored; i++) {
		if (!round->left_out[i] && round->registrations[i] != NULL)
			mark_led_shards(map, round->registrations[i], collected);
	}
	for (uint32_t i = 0; i < map->shard_count && stored; i++) {
		const struct map_shard *shard = &map->shards[i];

		if (!collected[i] && needs_leader(round, shard))
			stored = ARRAY_APPEND(ticket->uncollected, ticket->uncollected_count,
				(struct uncollected_shard){ shard->id, shard->policy, shard->hash_first,
					shard->hash_last, !quorum_answered(round, shard) });
	}
	free(collected);
	return stored ? STATUS_OK : backup_no_memory(error);
}

enum status restore_ticket_take(struct restore_gate *gate, const struct cluster_map *map, uint64_t target,
	struct restore_ticket *ticket, struct backup_error *error)
{
	const struct backup_target *listed = backup_target_find(&map->backup, target);
	const bool fenced = map_feature(map, FEATURE_RESTORE_FENCE);
	struct round round = { .gate = gate, .map = map };

	if (listed == NULL) /* It would get no more exclusions. */
		return backup_fail(error, STATUS_NOT_FOUND, "the target was removed; add it again");
	if (fenced)
		register_ticket(&round, ticket->id);
	enum status status = listed->read_only ? STATUS_OK : flush(&round, target, error);

	if (gate->stop)
		status = restore_cancelled(error);
	if (status == STATUS_OK && fenced)
		open_ticket(&round, ticket->id);
	if (status == STATUS_OK && !listed->read_only)
		status = list_uncollected(&round, ticket, error);
	for (uint32_t i = 0; i < map->node_count; i++) {
		ticket->outage.faults[i] = round.left_out[i] ? NODE_FAULT_UNREACHABLE : NODE_FAULT_NONE;
		dom_call_free(round.registrations[i]);
	}
	return status;
}
