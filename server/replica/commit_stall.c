/* See server/replica/commit_stall.h. */
#include "server/replica/commit_stall.h"

#include <string.h>

#include "base/time_units.h"
#include "server/replica/group_driver_internal.h"

enum {
	STALL_ELECTIONS = 6, /* Election timeouts; as long as a write waits for a leader. */
	/* A short lease makes no disk faster. A client gives up at the third unknown outcome, and three such waits
	 * exceed its default timeout. */
	STALL_MS_MIN = 3600,
};

static bool is_unchanged(const struct driver *driver)
{
	const struct commit_stall *stall = &driver->commit_stall;

	return stall->since_ns != 0 && driver->tail.last > driver->commit && stall->commit == driver->commit &&
	       stall->leader == driver->leader;
}

void commit_stall_update(struct driver *driver)
{
	const bool waits = !driver_is_meta(driver) && driver->tail.last > driver->commit;

	if (!is_unchanged(driver))
		driver->commit_stall = (struct commit_stall){
			.since_ns = waits ? driver->now_ns : 0, .commit = driver->commit, .leader = driver->leader
		};
}

static uint64_t due_ns(const struct driver *driver)
{
	if (!is_unchanged(driver))
		return UINT64_MAX;
	const uint64_t wait_ns = STALL_ELECTIONS * driver->options.election_us * 1000;

	return driver->commit_stall.since_ns + (wait_ns > STALL_MS_MIN * MS_NS ? wait_ns : STALL_MS_MIN * MS_NS);
}

bool commit_stall_is_overdue(const struct driver *driver)
{
	return due_ns(driver) <= driver->now_ns;
}

/* The node's own proposals keep waiting, because their services rely on learning the outcome while they lead. */
static struct waiter *last_uncommitted_write(const struct driver *driver)
{
	const struct waiters *waiters = &driver->waiters;

	for (size_t i = waiters->end; i > waiters->begin && waiters->at[i - 1].index > driver->commit; i--)
		if (!waiters->at[i - 1].leader_only)
			return &waiters->at[i - 1];
	return NULL;
}

uint64_t commit_stall_deadline(const struct driver *driver)
{
	return driver->held.count > 0 || last_uncommitted_write(driver) ? due_ns(driver) : UINT64_MAX;
}

/* If overdue, answers clients' uncommitted writes with UNKNOWN_OUTCOME, and refuses held reads. */
void commit_stall_expired(struct driver *driver, struct node_time time)
{
	(void)time;
	if (driver->failed || !commit_stall_is_overdue(driver))
		return;
	for (struct waiter *waiter; (waiter = last_uncommitted_write(driver));) {
		const struct waiter given_up = *waiter;
		const size_t behind = (size_t)(waiters_last(&driver->waiters) - waiter);

		memmove(waiter, waiter + 1, behind * sizeof(*waiter));
		waiters_pop_last(&driver->waiters);
		driver_tell(driver, given_up.token,
			&(struct driver_outcome){
				.status = STATUS_UNKNOWN_OUTCOME, .index = given_up.index, .times = &given_up.times });
	}
	driver_held_refuse(driver);
}
