/* See server/replica/commit_stall.h. */
#include "server/replica/commit_stall.h"

#include <string.h>

#include "base/time_units.h"
#include "policy/quorum.h"
#include "server/replica/group_driver_internal.h"

enum {
	STALL_ELECTIONS = 6, /* Election timeouts; as long as a write waits for a leader. */
	/* A short lease makes no disk faster. A client gives up at the third unknown outcome, and three such waits
	 * exceed its default timeout. */
	STALL_MS_MIN = 3600,
	DELIVERY_POLL_MS = 500,
	DELIVERY_MS_MAX = 30000, /* The links may be busy with the entries of other shards. */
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

/* Whether this leader's next entry may lack a quorum only because its links are slow. */
static bool is_delivering(const struct driver *driver)
{
	const struct membership *membership = group_membership(driver->group);
	member_set holding = 0, reached = 0;

	if (!driver->leads || driver->now_ns - driver->commit_stall.since_ns >= DELIVERY_MS_MAX * MS_NS)
		return false;
	for (unsigned i = 0; i < membership->count; i++) {
		const struct member *member = &membership->at[i];
		struct group_progress progress;

		if (member->replica == driver->options.replica) {
			holding |= 1U << i;
		} else if (group_progress(driver->group, member->replica, &progress) && !progress.polling) {
			if (progress.match > driver->commit)
				holding |= 1U << i;
			else if (progress.active && !progress.snapshotting &&
				 driver_is_delivering(driver, member->node, driver->now_ns - DELIVERY_POLL_MS * MS_NS))
				reached |= 1U << i;
		}
	}
	return !quorum_commits(membership, holding) && quorum_commits(membership, holding | reached);
}

bool commit_stall_is_overdue(const struct driver *driver)
{
	return due_ns(driver) <= driver->now_ns && !is_delivering(driver);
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
	if (driver->held.count == 0 && !last_uncommitted_write(driver))
		return UINT64_MAX;
	const uint64_t at_ns = due_ns(driver);

	return at_ns > driver->commit_stall.poll_ns ? at_ns : driver->commit_stall.poll_ns;
}

/* If overdue, answers clients' uncommitted writes with UNKNOWN_OUTCOME, and refuses held reads. */
void commit_stall_expired(struct driver *driver, struct node_time time)
{
	(void)time;
	if (driver->failed || due_ns(driver) > driver->now_ns)
		return;
	if (is_delivering(driver)) {
		driver->commit_stall.poll_ns = driver->now_ns + DELIVERY_POLL_MS * MS_NS;
		return;
	}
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
