/* Serves the admin verbs of wire/rebuild.h. None of them needs meta. The node keeps no state between requests except
 * its fence, so an interrupted recovery is simply run again. Runs on the event loop. */
#include <stdlib.h>

#include "base/log.h"
#include "policy/subject/alias.h"
#include "replication/meta/recovery/lost.h"
#include "server/node/ledger/node_ledger.h"
#include "server/node/residency.h"
#include "server/node/core.h"
#include "server/node/feed/feed.h"
#include "server/node/recovery/fence.h"
#include "server/node/recovery/survey.h"
#include "server/node/reply.h"
#include "server/node/verbs.h"
#include "server/replica/recovery/rebuild.h"

struct outcome {
	enum status status;
	const char *why; /* Set unless the status is OK. */
	bool done;	 /* If the status is OK: false asks the caller to repeat the request. */
};
static const struct outcome PENDING = { STATUS_OK, NULL, false };
static const struct outcome DONE = { STATUS_OK, NULL, true };

static struct outcome refusal(enum status status, const char *why)
{
	return (struct outcome){ status, why, false };
}

static struct outcome malformed(void)
{
	return refusal(STATUS_INVALID, "cannot decode the request; use a domctl of the same version as the node");
}

static struct outcome fence(struct node *node, struct unpacker *body)
{
	struct node_set lost;
	node_set_decode(body, &lost);
	if (!unpack_end(body))
		return malformed();
	if (node_set_has(&lost, node_self(node)))
		return refusal(STATUS_INVALID, "this node is running, so it is not lost");
	const enum status status = fence_add(node, &lost);
	if (status != STATUS_OK)
		return refusal(status, "cannot write FENCES in the data directory; check its disk");
	return fence_has_settled(node, &lost) ? DONE : PENDING;
}

/* Q13. If the group can commit after all, the next leader's lease stops the recovery. */
static struct outcome end_leadership(struct node *node, struct unpacker *body)
{
	struct hosted *hosted = node_hosted(node, unpack_u64(body));
	if (!unpack_end(body))
		return malformed();
	if (fence_state(node)->nodes.count == 0)
		return refusal(STATUS_CONFLICT, "no node is fenced here; run the command again");
	if (hosted != NULL && !hosted->doomed && driver_resign(hosted->driver, node_time(node))) {
		fence_wait_again(node);
		node_touch(node, hosted);
	}
	return DONE;
}

/* A restart would hide the damage until the next read of it. No node is fenced in this kind of recovery, so the damaged
 * voters could then elect a leader next to the rebuilt group. They therefore delete their files first. */
static struct outcome discard_copy(struct node *node, struct unpacker *body)
{
	struct hosted *hosted = node_hosted(node, unpack_u64(body));
	if (!unpack_end(body))
		return malformed();
	if (hosted == NULL || hosted->doomed || hosted == node_meta(node) || !driver_engine_damaged(hosted->driver) ||
		!driver_lacks_intact_voter(hosted->driver, node_now_ns(node)))
		return refusal(STATUS_CONFLICT, "a copy of the shard may be intact; see `domctl doctor`");
	const enum status status = driver_discard_damaged(hosted->driver);
	if (status == STATUS_BUSY)
		return PENDING;
	if (status != STATUS_OK)
		return refusal(status, "cannot delete the damaged copy; check the disk and its free space");
	log_warn("deleted a damaged copy for a recovery", LOG_H("group", hosted->group));
	return DONE;
}

static struct buffer *rebuilt_map(struct node *node, const struct rebuild_order *order)
{
	const struct meta_rebuild rebuild = { .survivor = node_self(node),
		.lost = order->lost.ids,
		.lost_count = order->lost.count,
		.epoch = order->map_epoch,
		.id_next = order->id_next,
		.now_us = node_time(node).wall_us };
	struct buffer *encoded = NULL;
	void *memory = calloc(1, cluster_map_size(&map_limits_default));
	struct cluster_map *map = memory == NULL ? NULL : cluster_map_init(memory, &map_limits_default);
	if (map != NULL && cluster_map_copy(node_map_in_force(node), map)) {
		meta_rebuild(map, &rebuild);
		encoded = map_packed(map);
	}
	free(memory);
	return encoded;
}

/* Such a shard would tell clients that every subject and alias is free. */
static bool is_empty_directory(const struct node *node, const struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);
	for (const struct map_binding *binding = NULL; (binding = alias_next_binding(map, binding)) != NULL;) {
		if (binding->directory == hosted->policy)
			return driver_version_max(hosted->driver) == 0 || driver_engine_damaged(hosted->driver);
	}
	return false;
}

static bool may_suspend(const struct node *node)
{
	return map_feature(node_map_in_force(node), FEATURE_EMPTY_DIRECTORY);
}

/* The ledger record is durable before the rebuild, so no recovery goes unrecorded. One that is interrupted may be
 * recorded twice. It is a `snapshot-taken` record from this node itself, with the skipped indexes in `first` and
 * `last`. */
static struct outcome record_and_rebuild(struct node *node, struct hosted *hosted, const struct rebuild_order *order)
{
	const uint64_t last = group_last_position(driver_group(hosted->driver)).index;
	struct driver_rebuild rebuild = { .base = order->base,
		.map_epoch = node_map_in_force(node)->epoch,
		.version = order->version,
		.reconciles = map_feature(node_map_in_force(node), FEATURE_RECONCILE),
		.suspends = is_empty_directory(node, hosted) && may_suspend(node) };
	if (hosted != node_meta(node)) /* AL11: whoever reads a home's aliases must know of its recovery. */
		rebuild.write_epoch =
			recovered_homes_epoch_of(&node_map_in_force(node)->recovered_homes, hosted->policy);
	if (!driver_can_rebuild(hosted->driver))
		return PENDING;
	enum status status = node_ledger_rebuilt(node, hosted, last, order->base.index);
	if (status != STATUS_OK)
		return status == STATUS_BUSY ? PENDING : refusal(status, "cannot write the ledger; check the disk");
	struct buffer *map = hosted == node_meta(node) ? rebuilt_map(node, order) : NULL;
	if (hosted == node_meta(node) && map == NULL)
		return refusal(STATUS_NO_MEMORY, "this node is out of memory");
	rebuild.map = buffer_bytes(map);
	struct buffer *feeds = feeds_sync_payload(node, hosted);
	rebuild.feeds = buffer_bytes(feeds);
	status = feeds != NULL ? driver_rebuild(hosted->driver, &rebuild, node_time(node)) : STATUS_NO_MEMORY;
	buffer_unref(feeds);
	buffer_unref(map);
	if (status != STATUS_OK)
		return refusal(status, "cannot write the replica's state; check the disk");
	log_warn("group rebuilt from this replica; later writes on the lost nodes are discarded",
		LOG_H("group", hosted->group), LOG_U("last_index", last), LOG_U("new_index", order->base.index));
	return DONE;
}

static struct outcome rebuild_shard(struct node *node, struct hosted *hosted, const struct rebuild_order *order)
{
	const struct cluster_map *map = node_map_in_force(node);
	for (unsigned i = 0; i < order->lost.count; i++) {
		const struct map_node *lost = map_node_find(map, order->lost.ids[i]);
		if (lost != NULL && !lost->lost)
			return PENDING; /* With this older map, the mover would invite the lost nodes back. */
	}
	if (driver_engine_damaged(hosted->driver)) {
		(void)driver_resign(hosted->driver, node_time(node));
		return record_and_rebuild(node, hosted, order);
	}
	return driver_replay_log(hosted->driver, node_time(node)) ? record_and_rebuild(node, hosted, order) : PENDING;
}

static struct outcome rebuild_meta(struct node *node, const struct rebuild_order *order)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_node *own = map_node_find(map, node_self(node));
	if (own == NULL || own->state == NODE_GONE)
		return refusal(STATUS_CONFLICT, "this node was decommissioned; stop it and run the command again");
	if (order->map_epoch <= map->epoch || order->id_next <= map->id_next)
		return refusal(STATUS_CONFLICT, "this node's map has changed since the plan; run the command again");
	return record_and_rebuild(node, node_meta(node), order);
}

static bool is_blank(struct node *node, const struct hosted *hosted)
{
	if (hosted == node_meta(node) || !residency_hold(node, hosted->policy, false))
		return false;
	if (survey_condition(node, hosted) == REPLICA_IS_DAMAGED)
		return driver_engine_damaged(hosted->driver) &&
		       driver_lacks_intact_voter(hosted->driver, node_now_ns(node));
	return survey_condition(node, hosted) == REPLICA_IS_EMPTY &&
	       group_last_position(driver_group(hosted->driver)).index == 0;
}

/* DONE if the order may be carried out now. */
static struct outcome check_order(struct node *node, const struct hosted *hosted, const struct rebuild_order *order)
{
	if (order->empty && !is_blank(node, hosted))
		return refusal(STATUS_CONFLICT, "this replica is not empty, or not permitted; run the command again");
	if (order->empty && is_empty_directory(node, hosted) && !may_suspend(node))
		return refusal(STATUS_UNSUPPORTED, "a subject directory can start empty only at feature level 4");
	if (!order->empty && survey_condition(node, hosted) != REPLICA_USABLE)
		return refusal(STATUS_CONFLICT, "this replica is not a usable copy; run the command again");
	if ((order->lost.count == 0 && !driver_lacks_intact_voter(hosted->driver, node_now_ns(node))) ||
		driver_may_read(hosted->driver, node_now_ns(node)))
		return refusal(STATUS_CONFLICT, "the group has a leader or has lost no member, and needs no recovery");
	for (unsigned i = 0; i < order->lost.count; i++) {
		if (!node_set_has(&fence_state(node)->nodes, order->lost.ids[i]))
			return refusal(STATUS_CONFLICT, "a lost node is not fenced here; run the command again");
	}
	return order->lost.count == 0 || fence_has_settled(node, &order->lost) ? DONE : PENDING;
}

static struct outcome carry_out(
	struct node *node, struct hosted *hosted, const struct rebuild_order *order, bool replay_only)
{
	const struct group_status status = group_status(driver_group(hosted->driver), node_now_ns(node));
	if (!replay_only && order->base.index != 0 && status.snapshot_index == order->base.index)
		return DONE; /* A repeated request. */
	const struct outcome checked = check_order(node, hosted, order);
	if (!checked.done)
		return checked;
	if (replay_only)
		return driver_replay_log(hosted->driver, node_time(node)) ? DONE : PENDING;
	if (order->base.index <= status.last || order->base.term <= status.term)
		return refusal(STATUS_CONFLICT, "this replica's log has changed since the plan; run the command again");
	return hosted == node_meta(node) ? rebuild_meta(node, order) : rebuild_shard(node, hosted, order);
}

static struct outcome order_received(struct node *node, struct unpacker *body, bool replay_only)
{
	struct rebuild_order order;
	rebuild_order_decode(body, &order);
	if (!unpack_end(body))
		return malformed();
	struct hosted *hosted = node_hosted(node, order.group);
	if (hosted == NULL || hosted->doomed || driver_replica_id(hosted->driver) != order.replica)
		return refusal(STATUS_NOT_FOUND, "this node does not have that replica; run the command again");
	const struct outcome outcome = carry_out(node, hosted, &order, replay_only);
	node_touch(node, hosted);
	return outcome;
}

static void reply_with(struct node *node, uint64_t connection, uint64_t request, struct bytes detail)
{
	struct message reply;
	gateway_reply_begin(node, &reply, request, STATUS_OK);
	reply.reply.detail = detail;
	node_reply(node, connection, &reply);
}

static void survey_requested(struct node *node, uint64_t connection, uint64_t request)
{
	struct buffer *survey = survey_encoded(node);
	if (survey == NULL)
		gateway_reply(node, connection, request, STATUS_NO_MEMORY, "this node is out of memory");
	else
		reply_with(node, connection, request, buffer_bytes(survey));
	buffer_unref(survey);
}

/* Returns false if it has answered the call. */
static bool can_recover(struct node *node, const struct verb_call *call)
{
	if (!node_running(node))
		verb_reply(node, call, STATUS_NOT_FOUND, "this node belongs to no cluster");
	else if (!node_recovery_enabled(node))
		verb_reply(node, call, STATUS_UNSUPPORTED, "recovery from a lost quorum needs feature level 2");
	else
		return true;
	return false;
}

static void reply_outcome(struct node *node, const struct verb_call *call, struct outcome outcome)
{
	const uint8_t progress = outcome.done ? REBUILD_DONE : REBUILD_PENDING;

	if (outcome.status == STATUS_OK)
		reply_with(node, call->connection, call->request, bytes_of(&progress, 1));
	else
		verb_reply(node, call, outcome.status, outcome.why);
}

void recover_survey_requested(struct node *node, const struct verb_call *call)
{
	if (can_recover(node, call))
		survey_requested(node, call->connection, call->request);
}

void recover_fence_requested(struct node *node, const struct verb_call *call)
{
	struct unpacker body;

	unpack_init(&body, call->body);
	if (can_recover(node, call))
		reply_outcome(node, call, fence(node, &body));
}

void recover_discard_requested(struct node *node, const struct verb_call *call)
{
	struct unpacker body;

	unpack_init(&body, call->body);
	if (can_recover(node, call))
		reply_outcome(node, call, discard_copy(node, &body));
}

void recover_resign_requested(struct node *node, const struct verb_call *call)
{
	struct unpacker body;

	unpack_init(&body, call->body);
	if (can_recover(node, call))
		reply_outcome(node, call, end_leadership(node, &body));
}

void recover_replay_requested(struct node *node, const struct verb_call *call)
{
	struct unpacker body;

	unpack_init(&body, call->body);
	if (can_recover(node, call))
		reply_outcome(node, call, order_received(node, &body, true));
}

void recover_rebuild_requested(struct node *node, const struct verb_call *call)
{
	struct unpacker body;

	unpack_init(&body, call->body);
	if (can_recover(node, call))
		reply_outcome(node, call, order_received(node, &body, false));
}
