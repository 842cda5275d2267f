#include "server/node/erasure/demand.h"

#include "base/time_units.h"
#include "server/node/closed.h"
#include "server/node/erasure/erase_search.h"
#include "server/node/erasure/erasure.h"
#include "server/node/core.h"

enum {
	POLL_MS = 20,
	SLOW_POLL_MS = 500, /* Once a demand is older than FAST_FOR_MS. */
	FAST_FOR_MS = 5000,
	ASK_AGAIN_MS = 100,
	FOLLOWER_WAIT_MS = 2000,
	REST_MAX_MS = 10000,
};

static bool cleaned_through(const struct hosted *hosted, uint64_t index)
{
	return hosted->clean->known && hosted->clean->deleted_index != 0 && hosted->clean->deleted_index >= index;
}

/* Trimming the log would cost a follower that lacks these entries a snapshot. */
static bool awaits_followers(const struct node *node, const struct hosted *hosted)
{
	const struct group *group = driver_group(hosted->driver);
	const struct membership *membership = group_membership(group);

	if (!driver_leads(hosted->driver) ||
		node_now_ns(node) >= hosted->demand->pass_ns + (uint64_t)FOLLOWER_WAIT_MS * MS_NS)
		return false;
	for (unsigned i = 0; i < membership->count; i++) {
		const struct member *member = &membership->at[i];
		struct group_progress progress;

		if (member->node != node_self(node) &&
			liveness_alive(node_liveness(node), member->node, node_now_ns(node)) &&
			group_progress(group, member->replica, &progress) &&
			progress.match < hosted->demand->pass_index)
			return true;
	}
	return false;
}

/* A replica rests for as long as its last pass took. */
static uint64_t rest_until(const struct node *node, const struct erase_demand *demand)
{
	const uint64_t since_ns = demand->pass_ns > demand->rest_until_ns ? demand->pass_ns : demand->rest_until_ns;
	const uint64_t took_ns = node_now_ns(node) > since_ns ? node_now_ns(node) - since_ns : 0;

	return node_now_ns(node) + (took_ns < (uint64_t)REST_MAX_MS * MS_NS ? took_ns : (uint64_t)REST_MAX_MS * MS_NS);
}

static void ask_leader_for_commit(struct node *node, struct hosted *hosted)
{
	struct erase_demand *demand = hosted->demand;

	if (demand->asked_ns >= demand->wanted_ns &&
		node_now_ns(node) < demand->asked_ns + (uint64_t)ASK_AGAIN_MS * MS_NS)
		return;
	demand->asked_ns = node_now_ns(node);
	driver_refresh(hosted->driver);
	node_touch(node, hosted);
}

/* A pass is planned only after a ReadIndex round, because the replica may not even have received the deletions. A round
 * that predates the latest request still serves the earlier ones, so a stream of requests cannot starve them.
 * The pass covers the uncommitted end of the log too, where a retry of a deletion may repeat its key. */
static void advance(struct node *node, struct hosted *hosted)
{
	struct erase_demand *demand = hosted->demand;
	const uint64_t fresh_ns = driver_fresh_ns(hosted->driver);
	const uint64_t last = group_status(driver_group(hosted->driver), node_now_ns(node)).last;

	if (demand->pass_index == 0 && demand->erased_ns < demand->needed_ns && fresh_ns >= demand->needed_ns &&
		node_now_ns(node) >= demand->rest_until_ns) {
		demand->pass_index = last;
		demand->pass_ns = fresh_ns;
	}
	if (demand->pass_index > last) /* The log was truncated, so the plan starts over. */
		demand->pass_index = 0;
	if (demand->pass_index != 0 && cleaned_through(hosted, demand->pass_index)) {
		demand->erased_ns = demand->pass_ns;
		demand->pass_index = 0;
		demand->needed_ns = demand->wanted_ns;
		demand->rest_until_ns = rest_until(node, demand);
	}
	const bool applied = driver_applied(hosted->driver) >= demand->pass_index;
	if (demand->pass_index != 0 && applied && !awaits_followers(node, hosted))
		erasure_hurry(node, hosted, demand->pass_index, demand->pass_ns);
	if (fresh_ns < demand->wanted_ns || !applied)
		ask_leader_for_commit(node, hosted);
}

bool erase_demand_is_pending(const struct hosted *hosted)
{
	return hosted->demand->erased_ns < hosted->demand->wanted_ns;
}

enum erase_progress erase_demand(struct node *node, struct hosted *hosted, uint64_t before_ns)
{
	struct erase_demand *demand = hosted->demand;

	if (demand->erased_ns >= before_ns)
		return ERASE_DONE;
	if (!erase_demand_is_pending(hosted))
		demand->needed_ns = before_ns;
	if (demand->wanted_ns < before_ns) {
		demand->wanted_ns = before_ns;
		erasure_state(node)->next_ns = node_now_ns(node);
	}
	advance(node, hosted);
	if (demand->erased_ns >= before_ns)
		return ERASE_DONE;
	if (node_now_ns(node) < demand->rest_until_ns)
		return ERASE_REWRITING;
	return demand->pass_index == 0 || driver_applied(hosted->driver) < demand->pass_index ? ERASE_CATCHING_UP
											      : ERASE_REWRITING;
}

uint64_t erase_demand_run(struct node *node)
{
	uint64_t next_ns = UINT64_MAX;

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL || hosted->doomed)
			continue;
		const uint64_t search_ns = erase_search_run(node, hosted);
		if (search_ns < next_ns)
			next_ns = search_ns;
		if (!erase_demand_is_pending(hosted))
			continue;
		advance(node, hosted);
		const bool recent = node_now_ns(node) < hosted->demand->wanted_ns + (uint64_t)FAST_FOR_MS * MS_NS;
		const uint64_t at_ns = node_now_ns(node) + (uint64_t)(recent ? POLL_MS : SLOW_POLL_MS) * MS_NS;
		if (at_ns < next_ns)
			next_ns = at_ns;
	}
	return next_ns;
}

static bool has_deletions(const struct hosted *hosted)
{
	const uint64_t deleted = driver_last_deletion(hosted->driver);

	return driver_engine_damaged(hosted->driver) || (deleted != 0 && !cleaned_through(hosted, deleted));
}

uint64_t erase_pending_since_us(const struct node *node, const struct hosted *hosted)
{
	const int64_t now_ns = (int64_t)node_now_ns(node), demanded_ns = (int64_t)hosted->demand->erased_ns;
	const int64_t periodic_ns = hosted->clean->since_ns;
	const int64_t since_ns = demanded_ns != 0 && demanded_ns > periodic_ns ? demanded_ns : periodic_ns;

	if (!hosted->clean->known)
		return 0;
	if (!has_deletions(hosted))
		return UINT64_MAX;
	return node_time(node).wall_us - (uint64_t)(now_ns > since_ns ? now_ns - since_ns : 0) / 1000;
}

/* Its files cannot be checked, and it counts after reopening too, as after a restart. */
static void count_locked(void *backlog, uint64_t group, uint64_t replica, uint64_t policy)
{
	(void)group, (void)replica, (void)policy;
	((struct erase_backlog *)backlog)->deletions++;
}

struct erase_backlog erase_backlog(const struct node *node)
{
	struct erase_backlog backlog = { 0 };

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL || hosted == node_meta(node) || hosted->closing || driver_is_witness(hosted->driver))
			continue;
		backlog.deletions += has_deletions(hosted);
		backlog.demands += erase_demand_is_pending(hosted) || erase_search_is_pending(hosted);
	}
	node_each_closed_copy(node, count_locked, &backlog);
	return backlog;
}

static void close_replica(struct hosted *hosted)
{
	erase_search_drop(hosted);
	alias_owners_free(&hosted->demand->owners);
}

const struct service erase_demand_service = {
	.replica_size = sizeof(struct erase_demand),
	.replica_close = close_replica,
};
