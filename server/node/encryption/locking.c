/* See locking.h. All replicas of a policy stop in one event. Closing and reopening them blocks the event loop, and so
 * runs in slices. */
#include "server/node/encryption/locking_internal.h"

#include <stdlib.h>

#include "base/time_units.h"
#include "server/node/erasure/erasure.h"
#include "server/node/replica_batch.h"

enum { RETRY_MS = 20 };

static void locks_changed(struct node *node)
{
	locking_peers_changed(node);
	node_wake(node, SERVICE_ID(locking), 0);
	if (node_running(node))
		node_flush_wanted(node);
}

bool locking_closed(const struct node *node, uint64_t policy)
{
	for (uint32_t i = 0; i < replica_batch_count(node); i++)
		if (replica_batch_at(node, i)->policy == policy || replica_batch_at(node, i)->policy == 0)
			return false;
	for (size_t i = 0; i < node_hosted_slots(node); i++)
		if (node_hosted_at(node, i) != NULL && node_hosted_at(node, i)->key_policy == policy)
			return false;
	/* The journal has a copy of the key until it has written the policy's entries. A full disk must not delay the
	 * rest of the locking. */
	for (size_t i = 0; i < node_closed_count(node) && node_running(node) && !journal_full(node_journal(node));
		i++) {
		const struct closed_replica *closed = node_closed_at(node, i);

		if (closed->policy == policy && closed->ticket > journal_durable(node_journal(node)))
			return false;
	}
	return node_policy_locked(node, policy);
}

void locking_each(const struct node *node, closed_replica_fn *fn, void *arg)
{
	for (size_t i = 0; i < node_closed_count(node); i++) {
		const struct closed_replica *closed = node_closed_at(node, i);

		fn(arg, closed->group, closed->replica, closed->policy);
	}
}

/* A replica that has stopped is closed even if its policy is no longer held. Returns false if one is left. */
static bool close_replicas(struct node *node)
{
	bool done = true, stopped = false;

	for (size_t i = 0; i < node_hosted_slots(node) && !node_failed(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL && !hosted->closing && node_policy_locked(node, hosted->key_policy)) {
			hosted_stop(node, hosted);
			stopped = true;
		}
	}
	if (stopped && !node_failed(node))
		erasure_store(node); /* Closing flushes the engines, after which a replay would not find a new debt. */
	for (size_t i = 0; i < node_hosted_slots(node) && !node_failed(node);) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL && hosted->closing) {
			if (node_may_block(node) && hosted_close(node, hosted))
				continue; /* Another may have moved into slot i. */
			done = false;
		}
		i++;
	}
	return done;
}

/* Tries the replicas whose `unreadable` flag is as given. Returns false if one must be tried again. */
static bool reopen_replicas(struct node *node, bool unreadable)
{
	bool done = true;

	for (size_t i = node_closed_count(node); i-- > 0 && !node_failed(node);) {
		struct closed_replica *closed = node_closed_at(node, i);

		if (closed->unreadable != unreadable || closed->policy == 0 || node_policy_locked(node, closed->policy))
			continue;
		const enum status status = node_may_block(node) ? closed_reopen(node, closed) : STATUS_BUSY;

		done = done && status != STATUS_BUSY;
		if (status == STATUS_KEY_UNAVAILABLE) {
			closed->unreadable = true;
			node_lock_policy(node, closed->policy);
		}
	}
	return done;
}

static void locking_woken(struct node *node)
{
	const bool closed = close_replicas(node);
	/* A replica that failed before goes first, so that the others of its policy do not open just to close again. */
	const bool reopened = reopen_replicas(node, true) && reopen_replicas(node, false);

	if (!closed || !reopened)
		node_wake(node, SERVICE_ID(locking), node_now_ns(node) + RETRY_MS * MS_NS);
	locking_peers_run(node);
}

/* Learns the policy of the replicas that were closed without one. */
static void locking_map_changed(struct node *node)
{
	for (size_t i = 0; i < node_closed_count(node); i++) {
		struct closed_replica *closed = node_closed_at(node, i);
		const struct map_shard *shard =
			closed->policy == 0 ? map_shard_find(node_map_in_force(node), closed->group) : NULL;

		if (shard == NULL)
			continue;
		closed->policy = shard->policy;
		node_lock_policy(node, shard->policy);
	}
}

static void locking_end(struct node *node)
{
	free(locking_state(node)->peer_holds);
}

static void close_soon(struct node *node, struct hosted *hosted)
{
	(void)hosted;
	node_wake(node, SERVICE_ID(locking), 0);
}

const struct service locking_service = {
	.state_size = sizeof(struct locking),
	.close = locking_end,
	.woken = locking_woken,
	.map_changed = locking_map_changed,
	.on[NODE_LOCKS_CHANGED] = locks_changed,
	.on_replica[REPLICA_LOCKED] = close_soon,
};
