/* Requests that wait for locks. A read waits before it looks at its rows. A write learns of the lock when its entry is
 * applied, which changes nothing; the replica that took it from the client keeps it and proposes it again. The
 * same list keeps the writes that wait for another client's turn on a hot key (server/node/txn/fairness.h). */
#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "server/replica/duplicates.h"
#include "server/replica/txn/intents_internal.h"

enum { HOLD_CHECK_NS = 10 * 1000 * 1000 };

bool driver_key_has_intent(const struct driver *driver, struct bytes key, uint64_t version)
{
	for (const struct txn_lock *lock = txn_lock_first(driver, key); lock != NULL; lock = txn_lock_next(lock))
		if (lock->exclusive && (lock->piece->version <= version || lock->piece->overtaken))
			return true;
	return false;
}

static bool writes_under(const struct txn_piece *piece, struct bytes prefix)
{
	for (uint32_t i = 0; i < piece->lock_count; i++)
		if (piece->locks[i].exclusive && bytes_starts_with(piece->locks[i].key, prefix))
			return true;
	return false;
}

bool driver_prefix_has_intent(const struct driver *driver, struct bytes prefix, uint64_t version)
{
	if (replica_intents(driver)->table == NULL)
		return false;
	LIST_EACH_SAFE(link, &replica_intents(driver)->table->open)
	{
		LIST_EACH_SAFE(inner, &LIST_ENTRY(link, struct txn_record, link)->pieces)
		{
			const struct txn_piece *piece = LIST_ENTRY(inner, struct txn_piece, link);

			if ((piece->version <= version || piece->overtaken) && writes_under(piece, prefix))
				return true;
		}
	}
	return false;
}

bool driver_any_lock(const struct driver *driver, bool (*matches)(const void *arg, struct bytes key), const void *arg)
{
	if (replica_intents(driver)->table == NULL)
		return false;
	HASH_TABLE_EACH_SAFE(link, &replica_intents(driver)->table->locks)
	{
		if (matches(arg, LIST_ENTRY(link, struct txn_lock, by_key)->key))
			return true;
	}
	return false;
}

/* Waiting writes have their own limit. Under the replica's, they could keep out the entry that releases them. */
static bool add_waiter(struct driver *driver, const struct lock_waiter *waiter)
{
	struct intents *intents = replica_intents(driver);
	const struct buffer *body = waiter->write.body;

	if (body != NULL && intents->waiting_bytes >= driver_options(driver)->tail_size_max)
		return false;
	if (!ARRAY_RESERVE(intents->waiters, intents->waiter_capacity, intents->waiter_count, 1))
		return false;
	if (intents->waiter_count == 0 || waiter->until_ns < intents->wait_until_ns)
		intents->wait_until_ns = waiter->until_ns;
	intents->waiters[intents->waiter_count++] = *waiter;
	intents->waiting_bytes += body != NULL ? body->size : 0;
	if (body != NULL && driver_owner(driver)->parked != NULL)
		driver_owner(driver)->parked(driver_owner(driver)->arg, waiter->write.token);
	return true;
}

bool driver_await_intents(struct driver *driver, uint64_t token, uint64_t until_ns)
{
	return add_waiter(driver, &(struct lock_waiter){ .write.token = token, .until_ns = until_ns });
}

/* A write that the leader took itself may have a version floor, which only that leader knows. */
bool intents_park(struct driver *driver, const struct waiter *waiter, const struct change_record *change)
{
	const struct lock_waiter parked = { .write = { .body = change->body,
						    .token = waiter->token,
						    .doubtful = waiter->doubtful,
						    .leader_only = change->entry.origin == 0 },
		.term = change->entry.term,
		.key_hash = change->entry.key_hash,
		.until_ns = driver_now_ns(driver) + (uint64_t)LOCK_WAIT_MS * 1000000 };

	if (!add_waiter(driver, &parked))
		return false;
	buffer_ref(change->body);
	return true;
}

/* The same instant for all held writes, so that they cost one timer. */
static uint64_t next_hold_check_ns(const struct driver *driver)
{
	return driver_now_ns(driver) - driver_now_ns(driver) % HOLD_CHECK_NS + HOLD_CHECK_NS;
}

bool intents_hold_write(
	struct driver *driver, const struct command *command, struct buffer *body, uint64_t key_hash, uint64_t token)
{
	const struct driver_owner *owner = driver_owner(driver);

	return owner->holds_write != NULL && owner->holds_write(owner->arg, command, driver_now_ns(driver)) &&
	       add_waiter(driver, &(struct lock_waiter){ .write = { .body = body, .token = token },
					  .key_hash = key_hash,
					  .until_ns = next_hold_check_ns(driver),
					  .held = true,
					  .held_since_ns = driver_now_ns(driver) });
}

static void refuse(struct driver *driver, const struct lock_waiter *waiter, enum status status)
{
	if (waiter->write.body == NULL) {
		driver_owner(driver)->readable(driver_owner(driver)->arg, driver, waiter->write.token, status, 0);
		return;
	}
	driver_proposal_refused(driver, &waiter->write, status, 0);
	buffer_unref(waiter->write.body);
}

/* Whether the write was decided before this leader's election. See driver_refuse_former_proposals(). */
static bool is_from_former_term(const struct driver *driver, const struct lock_waiter *waiter)
{
	return waiter->write.leader_only && driver_is_raft_leader(driver) &&
	       waiter->term != group_status(driver_group(driver), driver_now_ns(driver)).term;
}

/* False: it has to go on waiting. A read checks for itself, and asks to wait again. */
static bool resume(struct driver *driver, const struct lock_waiter *waiter)
{
	struct command command;

	if (waiter->write.body == NULL) {
		driver_owner(driver)->readable(driver_owner(driver)->arg, driver, waiter->write.token, STATUS_OK, 0);
		return true;
	}
	const enum status status = command_decode(buffer_bytes(waiter->write.body), &command);
	assert(status == STATUS_OK);
	struct driver_outcome outcome;
	if (driver_has_applied(driver, &command, &outcome)) {
		driver_tell(driver, waiter->write.token, &outcome);
		buffer_unref(waiter->write.body);
		return true;
	}
	if (is_from_former_term(driver, waiter)) {
		refuse(driver, waiter, STATUS_NOT_LEADER);
		return true;
	}
	const struct entry entry = {
		.kind = ENTRY_COMMAND, .key_hash = waiter->key_hash, .size = (uint32_t)waiter->write.body->size
	};
	const bool waits = waiter->held ? driver_owner(driver)->holds_write(
						  driver_owner(driver)->arg, &command, waiter->held_since_ns)
					: intents_still_block(driver, &command);
	return !waits && driver_requeue(driver, &entry, &waiter->write) == STATUS_OK;
}

/* Callbacks may add waiters, so the list is detached first. */
static struct lock_waiter *take_waiters(struct intents *intents, size_t *count)
{
	struct lock_waiter *waiters = intents->waiters;

	*count = intents->waiter_count;
	intents->waiters = NULL;
	intents->waiter_count = intents->waiter_capacity = 0;
	intents->waiting_bytes = 0;
	return waiters;
}

/* Resumes the waiters whose locks are gone, and refuses those that have waited too long. */
void intents_wake(struct driver *driver)
{
	const bool due = intents_deadline(driver) <= driver_now_ns(driver);
	const bool released = replica_intents(driver)->released && driver_rows_whole(driver);
	size_t count;

	if (released)
		replica_intents(driver)->released = false;
	if (!due)
		return;
	struct lock_waiter *waiters = take_waiters(replica_intents(driver), &count);
	for (size_t i = 0; i < count; i++) {
		struct lock_waiter *waiter = &waiters[i];

		if ((waiter->held ? waiter->until_ns <= driver_now_ns(driver) : released) && resume(driver, waiter))
			continue;
		if (waiter->held)
			waiter->until_ns = next_hold_check_ns(driver);
		if (waiter->until_ns <= driver_now_ns(driver) || !add_waiter(driver, waiter))
			refuse(driver, waiter, STATUS_LOCKED);
	}
	free(waiters);
}

void intents_expired(struct driver *driver, struct node_time time)
{
	(void)time;
	intents_wake(driver);
}

uint64_t intents_deadline(const struct driver *driver)
{
	if (replica_intents(driver)->waiter_count == 0)
		return UINT64_MAX;
	return replica_intents(driver)->released && driver_rows_whole(driver) ? driver_now_ns(driver)
									      : replica_intents(driver)->wait_until_ns;
}

void intents_end(struct driver *driver)
{
	size_t count;
	struct lock_waiter *waiters = take_waiters(replica_intents(driver), &count);

	for (size_t i = 0; i < count; i++)
		refuse(driver, &waiters[i], STATUS_NOT_LEADER);
	free(waiters);
	free(replica_intents(driver)->partial);
	replica_intents(driver)->partial = NULL;
	replica_intents(driver)->partial_count = 0;
}
