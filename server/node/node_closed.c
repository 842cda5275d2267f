/* See closed.h. The rest of the node must treat a closed replica as follows:
 *
 * - LK1: it counts as present for the mover, journal recovery and the ledger. An empty replacement would vote without
 *   its log.
 * - LK6: if it is suspected of having lost state, it stays so, and must poll its peers before it votes.
 * - LK9: its log cannot be trimmed, so it is copied forward when the journal is over its limit.
 * - LK11: its erasure debt is stored before it closes, since a replay would not find that after the flush. A full disk
 *   delays the store, and not the closing.
 * - LK12: it vouches for no erasures in a restore's ticket, since it may have one that the target lacks.
 * - LK13: it counts in `deletions_pending`, and for /readyz as a replica that does not serve.
 * - Lost-quorum recovery refuses its shard, since it may be the best copy. */
#include "server/node/node_internal.h"

#include <assert.h>
#include <string.h>

#include "base/array.h"
#include "base/log.h"
#include "storage/engine/engine_encryption.h"

/* --- the table ---------------------------------------------------------------------------------------------- */

/* The position of the first closed replica whose group is not below `group`. */
static size_t position_of(const struct node *node, uint64_t group)
{
	size_t low = 0, high = node->closed_count;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;

		if (node->closed[middle].group < group)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

struct closed_replica *node_closed(const struct node *node, uint64_t group)
{
	const size_t at = position_of(node, group);

	return at < node->closed_count && node->closed[at].group == group ? &node->closed[at] : NULL;
}

size_t node_closed_count(const struct node *node)
{
	return node->closed_count;
}

struct closed_replica *node_closed_at(const struct node *node, size_t at)
{
	assert(at < node->closed_count);
	return &node->closed[at];
}

uint64_t node_replica_of(const struct node *node, uint64_t group)
{
	const struct hosted *hosted = node_hosted(node, group);
	const struct closed_replica *closed = node_closed(node, group);

	if (hosted != NULL)
		return driver_replica_id(hosted->driver);
	return closed != NULL ? closed->replica : 0;
}

enum status closed_add(struct node *node, struct closed_replica closed)
{
	const size_t at = position_of(node, closed.group);

	assert(closed.group != 0 && closed.group != META_GROUP);
	assert(node_closed(node, closed.group) == NULL);
	if (!ARRAY_MAKE_ROOM(node->closed, node->closed_count))
		return STATUS_NO_MEMORY;
	memmove(&node->closed[at + 1], &node->closed[at], (node->closed_count - at) * sizeof(closed));
	node->closed[at] = closed;
	node->closed_count++;
	log_warn("replica locked", LOG_H("group", closed.group), LOG_U("replica", closed.replica),
		LOG_U("policy", closed.policy));
	return STATUS_OK;
}

static void forget(struct node *node, const struct closed_replica *closed)
{
	const size_t at = (size_t)(closed - node->closed);

	node->closed_count--;
	memmove(&node->closed[at], &node->closed[at + 1], (node->closed_count - at) * sizeof(*closed));
	node_reconcile_soon(node);
}

static bool is_witness(const struct node *node, const struct closed_replica *closed)
{
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), closed->group);
	const struct map_replica *own =
		shard != NULL ? map_replica_on(shard->replicas, shard->replica_count, node_self(node)) : NULL;

	return own != NULL && own->replica == closed->replica && own->role == ROLE_WITNESS;
}

void node_each_closed_copy(const struct node *node, closed_replica_fn *fn, void *arg)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL && hosted->closing && !driver_is_witness(hosted->driver))
			fn(arg, hosted->group, driver_replica_id(hosted->driver), hosted->key_policy);
	}
	for (size_t i = 0; i < node_closed_count(node); i++) {
		const struct closed_replica *closed = node_closed_at(node, i);

		if (!is_witness(node, closed))
			fn(arg, closed->group, closed->replica, closed->policy);
	}
}

/* --- locked policies ---------------------------------------------------------------------------------------- */

static size_t lock_position(const struct node *node, uint64_t policy)
{
	size_t at = 0;

	while (at < node->locked_count && node->locked[at] != policy)
		at++;
	return at;
}

bool node_policy_locked(const struct node *node, uint64_t policy)
{
	return lock_position(node, policy) < node->locked_count;
}

size_t node_locked_policies(const struct node *node, const uint64_t **policies)
{
	*policies = node->locked;
	return node->locked_count;
}

void node_lock_policy(struct node *node, uint64_t policy)
{
	if (policy == NODE_POLICY || node_policy_locked(node, policy))
		return;
	if (!ARRAY_APPEND(node->locked, node->locked_count, policy))
		node_fail(node, STATUS_NO_MEMORY, "out of memory while locking a policy");
	services_notify(node, NODE_LOCKS_CHANGED);
}

void node_unlock_policy(struct node *node, uint64_t policy)
{
	const size_t at = lock_position(node, policy);

	if (at == node->locked_count)
		return;
	node->locked[at] = node->locked[--node->locked_count];
	services_notify(node, NODE_LOCKS_CHANGED);
}

/* --- closing ------------------------------------------------------------------------------------------------ */

static struct closed_replica describe(const struct hosted *hosted)
{
	return (struct closed_replica){ .group = hosted->group,
		.replica = driver_replica_id(hosted->driver),
		.policy = hosted->key_policy,
		.promise_end_ns = hosted->promise_end_ns };
}

enum status closed_add_unstarted(struct node *node, struct hosted *hosted)
{
	const enum status status = closed_add(node, describe(hosted));

	if (status != STATUS_OK)
		return status;
	driver_abandon(hosted->driver);
	hosted_forget(node, hosted);
	return STATUS_OK;
}

/* LK2: a stopping follower ends the support epoch that it is bound under. Its node would keep renewing that support,
 * and the reopened replica would not know that the leader counts on it. */
void hosted_stop(struct node *node, struct hosted *hosted)
{
	assert(hosted != node->meta);
	assert(!hosted->closing);
	services_notify_replica(node, hosted, REPLICA_STOPPING);
	hosted->closing = hosted->doomed = true;
	hosted->promise_end_ns = driver_stop(hosted->driver, node->time);
	node_touch(node, hosted);
}

bool hosted_close(struct node *node, struct hosted *hosted)
{
	const uint64_t began_ns = node_clock_ns(node);
	struct closed_replica closed = describe(hosted);

	assert(hosted->closing);
	if (hosted->reading > 0)
		return false;
	closed.size = engine_size(driver_engine(hosted->driver));
	closed.ticket = journal_ticket(node->journal);
	closed.diverged = driver_diverged(hosted->driver);
	if (closed_add(node, closed) != STATUS_OK)
		return false;
	hosted_release(node, hosted);
	driver_close(hosted->driver);
	hosted_forget(node, hosted);
	node_blocked_since(node, began_ns);
	node_reconcile_soon(node); /* The map may no longer name it. */
	return true;
}

/* --- reopening ---------------------------------------------------------------------------------------------- */

static void replay_state(void *driver, uint64_t group, uint64_t term, uint64_t vote)
{
	(void)group;
	driver_recovered_state(driver, term, vote);
}

static void replay_entry(void *driver, const struct journal_entry *entry)
{
	driver_recovered_entry(driver, entry);
}

static void replay_cut(void *driver, uint64_t group, uint64_t from)
{
	(void)group;
	driver_recovered_cut(driver, from);
}

static void replay_reset(void *driver, uint64_t group, uint64_t index, uint64_t term)
{
	(void)group;
	driver_recovered_reset(driver, index, term);
}

static void replay_corrupt(void *driver, uint64_t group, uint64_t index, uint64_t term)
{
	(void)group;
	driver_recovered_corrupt(driver, index, term);
}

static bool has_log(const struct node *node, uint64_t group)
{
	struct journal_state state;

	return journal_read_state(node->journal, group, &state) == STATUS_OK;
}

static enum status open_driver(struct node *node, const struct closed_replica *closed, struct driver **driver)
{
	struct driver_options options;

	hosted_options(node, closed->group, closed->replica, &options);
	options.reopened_ns = node->time.now_ns;
	engine_protect(node->engines, closed->replica, closed->policy);
	enum status status = driver_open(&options, driver);
	if (status != STATUS_OK)
		return status;
	const struct journal_recovery callbacks = { .arg = *driver,
		.state = replay_state,
		.entry = replay_entry,
		.cut = replay_cut,
		.reset = replay_reset,
		.corrupt = replay_corrupt };
	status = journal_replay(node->journal, closed->group, &callbacks);
	if (status == STATUS_OK && services_delay_unlock(node, *driver))
		status = STATUS_BUSY;
	if (status != STATUS_OK)
		driver_abandon(*driver);
	return status;
}

static enum status start(struct node *node, const struct closed_replica *closed, struct driver *driver)
{
	const struct closed_replica was = *closed;
	struct hosted *hosted = hosted_add(node, was.group, was.policy, driver);

	if (hosted == NULL) {
		driver_abandon(driver);
		return STATUS_NO_MEMORY;
	}
	forget(node, closed);
	hosted_protect(node, hosted, was.policy);
	const enum status status = driver_started(driver, node->time);
	if (status != STATUS_OK) {
		node_fail(node, status, "cannot recover a replica from its engine and the journal");
		return STATUS_CLOSED;
	}
	log_info("replica unlocked", LOG_H("group", was.group), LOG_U("replica", was.replica));
	node_touch(node, hosted);
	return STATUS_OK;
}

/* LK3: a replica reopens only after its promises have ended and its log is durable. It gets a new incarnation, and
 * new read nonces and forward numbers, so that a late grant or answer is not taken for a new one. */
enum status closed_reopen(struct node *node, struct closed_replica *closed)
{
	const uint64_t began_ns = node_clock_ns(node);
	struct driver *driver = NULL;

	assert(closed->policy != 0);
	/* A new driver knows no promise, and takes its whole log for durable. */
	if (node->time.now_ns < closed->promise_end_ns || journal_durable(node->journal) < closed->ticket)
		return STATUS_BUSY;
	enum status status = open_driver(node, closed, &driver);
	if (status == STATUS_OK) {
		status = start(node, closed, driver);
	} else if (status == STATUS_NOT_FOUND && !has_log(node, closed->group)) {
		/* A crash cut its creation short, so it has promised nothing. */
		status = engine_remove(node->engines, closed->replica);
		if (status == STATUS_OK || status == STATUS_NOT_FOUND) {
			forget(node, closed);
			return STATUS_OK;
		}
	}
	node_blocked_since(node, began_ns);
	if (status == STATUS_NO_SPACE || status == STATUS_NO_MEMORY || status == STATUS_BUSY)
		return STATUS_BUSY;
	if (status != STATUS_OK && status != STATUS_KEY_UNAVAILABLE && !node->failed)
		node_fail(node, status, "cannot reopen a locked replica");
	return status;
}

/* --- removing ----------------------------------------------------------------------------------------------- */

/* LK8: this needs no key, so that drains and policy changes can finish. */
bool closed_remove(struct node *node, const struct closed_replica *closed)
{
	const struct stored_replica was = {
		.group = closed->group, .replica = closed->replica, .policy = closed->policy, .size = closed->size
	};

	/* A diverged replica may hold the only copy of acknowledged writes. */
	if ((closed->diverged || driver_log_diverged(node->journal, was.group)) && !node->options.accept_data_loss)
		return false;
	if (!replica_batch_takes_removal(node))
		return false;
	forget(node, closed);
	replica_batch_remove(node, &was, NULL);
	return true;
}
