/* See split.h. */
#include "server/node/placement/split.h"

#include "base/log.h"
#include "base/time_units.h"
#include "policy/placement/placement.h"
#include "server/node/erasure/erasure.h"
#include "server/node/ledger/node_ledger.h"
#include "server/node/residency.h"
#include "server/node/meta_change.h"
#include "server/node/outside.h"
#include "server/node/core.h"
#include "server/replica/placement/split_point.h"

static const uint64_t RESEND_NS = SECOND_NS;
static const uint64_t MAP_POLL_NS = 1200 * MS_NS;    /* Nodes outside meta ask for the map once a second. */
static const uint64_t DEFER_MAX_NS = 10 * SECOND_NS; /* After this a snapshot is better than waiting for the parent. */
static const uint64_t TIMEOUT_MIN_NS = 5 * SECOND_NS;
enum { TIMEOUT_LEASES = 5 };

static const struct map_operation *split_of_child(const struct node *node, uint64_t shard)
{
	const struct cluster_map *map = node_map_in_force(node);

	for (uint32_t i = 0; i < map->operation_count; i++)
		if (map->operations[i].shard_to == shard && map_splits_in_place(&map->operations[i]))
			return &map->operations[i];
	return NULL;
}

bool split_is_child(const struct node *node, uint64_t shard)
{
	return split_of_child(node, shard) != NULL;
}

/* NULL unless this node has a replica of the shard that holds data and is not being removed. */
static struct hosted *local_copy(const struct node *node, uint64_t shard)
{
	struct hosted *hosted = node_hosted(node, shard);

	return hosted != NULL && !hosted->doomed && !driver_is_witness(hosted->driver) ? hosted : NULL;
}

/* --- seeding the child ---------------------------------------------------------------------------- */

/* True if the message must be dropped because this empty child replica is about to get its state locally. */
static bool split_defers(struct node *node, struct hosted *child, uint64_t from, const struct message *message)
{
	if ((message->kind != MESSAGE_APPEND && message->kind != MESSAGE_SNAPSHOT_CHUNK) ||
		!driver_is_empty(child->driver))
		return false;
	const struct map_operation *operation = split_of_child(node, child->group);
	const struct hosted *parent = operation == NULL ? NULL : local_copy(node, operation->shard_from);
	if (parent == NULL || !driver_rows_whole(parent->driver))
		return false;
	if (driver_fence_of(parent->driver, operation->id) &&
		driver_split_stage(parent->driver, operation->id) == SPLIT_NONE)
		return false; /* The parent is past the split point and has no checkpoint. */
	struct split_progress *progress = child->split;
	if (progress->deferred_ns == 0)
		progress->deferred_ns = node_now_ns(node);
	if (period_elapsed(node_now_ns(node), progress->deferred_ns, DEFER_MAX_NS))
		return false;
	if (message->kind == MESSAGE_APPEND) {
		progress->append.node = from;
		progress->append.from = message->from;
		progress->append.term = message->term;
		progress->append.prev_index = message->append.prev_index;
		progress->append.prev_term = message->append.prev_term;
		progress->append.probe = message->append.probe;
	}
	return true;
}

/* Delivers the deferred append without its entries, so that the leader need not wait for its retransmission timer. */
static void deliver_deferred(struct node *node, struct hosted *child)
{
	const struct split_progress *progress = child->split;
	const struct message message = { .kind = MESSAGE_APPEND,
		.group = child->group,
		.from = progress->append.from,
		.to = driver_replica_id(child->driver),
		.term = progress->append.term,
		.append = { .prev_index = progress->append.prev_index,
			.prev_term = progress->append.prev_term,
			.first = progress->append.prev_index + 1,
			.last = progress->append.prev_index,
			.probe = progress->append.probe } };

	if (message.from != 0)
		driver_received(child->driver, progress->append.node, &message, node_time(node));
}

/* S8: a node that the policy no longer allows discards its checkpoint, which would become a new copy in a forbidden
 * place. A lagging replica can reach the split point after its policy has moved away from this node. */
static bool may_store(const struct node *node, const struct hosted *parent)
{
	return residency_allows_peer(node_map_in_force(node), parent->policy, node_self(node));
}

/* Records in the ledger that keys pass between the two replicas. Returns true once both records are durable. */
static bool record_transfer(struct node *node, uint64_t operation, struct hosted *parent, struct hosted *child)
{
	struct keys_moved moved = { operation, child->group, child->policy, node_self(node), .sent = true };
	const enum status sent = node_ledger_keys(node, parent, &moved);

	moved.shard = parent->group;
	moved.sent = false;
	return node_ledger_keys(node, child, &moved) == STATUS_OK && sent == STATUS_OK;
}

/* S6: hard links keep deleted rows on disk. The child therefore takes over the parent's erasure deadline before it gets
 * the files, and a parent with a checkpoint does not count as cleaned.
 *
 * Advances the parent's checkpoint towards the child. Returns true if there is no checkpoint left. */
static bool seed_child(struct node *node, const struct map_operation *operation, struct hosted *parent)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, operation->shard_to);
	const enum split_stage stage = driver_split_stage(parent->driver, operation->id);
	struct hosted *child = local_copy(node, operation->shard_to);
	struct membership members;

	if (stage != SPLIT_LINKED && stage != SPLIT_READY)
		return stage == SPLIT_NONE;
	/* The map knows the first members only until the child reports others. */
	if (shard == NULL || shard->policy != parent->policy || shard->membership_index != 0 ||
		!may_store(node, parent) || !placement_birth(map, shard, &members) ||
		map_replica_on(shard->replicas, shard->replica_count, node_self(node)) == NULL ||
		(child != NULL && !driver_is_empty(child->driver))) {
		driver_split_discard(parent->driver);
	} else if (child == NULL || !record_transfer(node, operation->id, parent, child)) {
		return false;
	} else if (stage == SPLIT_LINKED) {
		driver_split_prepare(parent->driver, child->driver, &members);
	} else if (child->reading == 0 && erasure_inherit(node, child, parent)) {
		driver_split_seed(parent->driver, child->driver, node_time(node));
		log_info("replica split in place", LOG_H("group", parent->group), LOG_H("child", child->group),
			LOG_U("index", driver_applied(child->driver)));
		deliver_deferred(node, child);
		node_touch(node, child);
	}
	node_touch(node, parent);
	return driver_split_stage(parent->driver, operation->id) == SPLIT_NONE;
}

/* --- the leaders ---------------------------------------------------------------------------------- */

static void report(struct node *node, struct hosted *hosted, const struct map_operation *operation, bool failed)
{
	struct change change = { .kind = CHANGE_MOVE_REPORT,
		.move.shard = hosted->group,
		.move.operation = operation->id,
		.move.phase = operation->phase,
		.move.keys_found = failed };

	if (!period_elapsed(node_now_ns(node), hosted->split->sent_ns, RESEND_NS))
		return;
	hosted->split->sent_ns = node_now_ns(node);
	meta_send_change(node, &change);
}

/* Whatever can be done before the fence goes up should be, because the keys are blocked from then on. */
static bool ready_to_fence(struct node *node, const struct map_operation *operation, struct hosted *parent)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, operation->shard_to);
	struct hosted *child = local_copy(node, operation->shard_to);
	const struct group *group = driver_group(parent->driver);

	if (!group_can_elect(group, group_membership(group), node_now_ns(node))) /* Then neither can the child. */
		return false;
	if (map_replica_on(shard->wanted, shard->wanted_count, node_self(node)) != NULL && child == NULL)
		return false;
	if (child != NULL && !record_transfer(node, operation->id, parent, child))
		return false;
	const bool all_in_meta = !outside_state(node)->is &&
				 group_membership(driver_group(node_meta(node)->driver))->count >= map->node_count;
	return all_in_meta || period_elapsed(node_now_ns(node), parent->split->since_ns, MAP_POLL_NS);
}

static void propose_fence(struct node *node, const struct map_operation *operation, struct hosted *parent)
{
	const struct command fence = { .kind = COMMAND_FENCE,
		.range = true,
		.split = true,
		.operation = operation->id,
		.map_epoch = node_map_in_force(node)->epoch,
		.hash_first = operation->hash_first,
		.hash_last = operation->hash_last };
	uint64_t token;

	if (!period_elapsed(node_now_ns(node), parent->split->sent_ns, RESEND_NS) ||
		pending_take(node, &pending_unobserved, &token) == NULL)
		return;
	parent->split->sent_ns = node_now_ns(node);
	driver_propose(parent->driver, &fence, 0, token, node_time(node));
	node_touch(node, parent);
}

/* S7: a split that cannot finish is aborted, because its fence blocks keys.
 *
 * Followers keep the time too, so that a change of leader does not extend the fence. */
static void step_parent(struct node *node, const struct map_operation *operation, struct hosted *parent)
{
	struct split_progress *progress = parent->split;
	const bool fenced = driver_fence_of(parent->driver, operation->id);
	const uint64_t leases_ns = node_options(node)->support_us * 1000 * TIMEOUT_LEASES;

	if (progress->operation != operation->id && !fenced) {
		driver_split_expect(parent->driver);
		node_touch(node, parent);
	}
	if (progress->operation != operation->id || progress->fenced != fenced) {
		progress->operation = operation->id;
		progress->fenced = fenced;
		progress->since_ns = node_now_ns(node);
		progress->sent_ns = 0;
	}
	if (!driver_leads(parent->driver))
		return;
	if (period_elapsed(
		    node_now_ns(node), progress->since_ns, leases_ns > TIMEOUT_MIN_NS ? leases_ns : TIMEOUT_MIN_NS))
		report(node, parent, operation, true); /* S7 */
	else if (!fenced && ready_to_fence(node, operation, parent))
		propose_fence(node, operation, parent);
}

/* The ranges switch only after the child has committed an entry above the split point. Such an entry is committed only
 * by replicas that durably hold the state at the log's base. */
static void step_child(struct node *node, const struct map_operation *operation, struct hosted *child)
{
	const struct group *group = driver_group(child->driver);
	const struct group_status status = group_status(group, node_now_ns(node));

	if (!driver_leads(child->driver))
		return;
	if (group_term_of(group, status.applied) == status.term)
		report(node, child, operation, false);
	else
		child->reconcile_index = status.applied + 1;
}

bool split_run(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	bool settled = true;

	for (uint32_t i = 0; i < map->operation_count && !node_failed(node); i++) {
		const struct map_operation *operation = &map->operations[i];
		if (operation->kind != OPERATION_SPLIT)
			continue;
		struct hosted *parent = local_copy(node, operation->shard_from);
		struct hosted *child = local_copy(node, operation->shard_to);
		if (parent != NULL && !seed_child(node, operation, parent))
			settled = false;
		if (operation->state != OPERATION_RUNNING || operation->phase != PHASE_SEAL)
			continue;
		if (parent != NULL && child != NULL)
			(void)record_transfer(
				node, operation->id, parent, child); /* Early, to keep it out of the pause. */
		if (parent != NULL)
			step_parent(node, operation, parent);
		if (child != NULL)
			step_child(node, operation, child);
		settled = settled && parent == NULL && child == NULL;
	}
	return settled;
}

const struct service split_service = {
	.replica_size = sizeof(struct split_progress),
	.drops[INBOUND] = split_defers,
};
