/* A copy that is cut off serves a read only if its age is within its policy's `isolated` bound, and it learns its age
 * only from a ReadIndex round. A leaseholder or an idle copy needs no round for its reads, so this service starts them
 * for such policies. Other policies cost it no timer. Runs on the event loop. */
#include "base/time_units.h"
#include "server/node/core.h"
#include "server/node/gateway/read.h"

enum { ROUNDS_PER_BOUND = 8, PERIOD_MIN_MS = 250, PERIOD_MAX_MS = 30000 };

static uint64_t period_ns(const struct policy *policy)
{
	const uint64_t ms = policy->isolated_stale_ms / ROUNDS_PER_BOUND;

	return (ms < PERIOD_MIN_MS ? PERIOD_MIN_MS : ms < PERIOD_MAX_MS ? ms : PERIOD_MAX_MS) * MS_NS;
}

/* Each run visits every replica, so runs are at least the shortest period apart. */
static void wake_at(struct node *node, uint64_t at_ns)
{
	const uint64_t earliest_ns = node_now_ns(node) + PERIOD_MIN_MS * MS_NS;

	node_wake(node, SERVICE_ID(freshness), at_ns > earliest_ns ? at_ns : earliest_ns);
}

static void refresh(struct node *node, struct hosted *hosted, const struct policy *policy)
{
	const uint64_t fresh_ns = driver_fresh_ns(hosted->driver);
	const uint64_t due_ns =
		fresh_ns != 0 && gateway_fresh_since_switch(node, hosted) ? fresh_ns + period_ns(policy) : 0;

	wake_at(node, due_ns);
	/* One round at a time, or a lagging copy would use up those that its reads need. */
	if (due_ns <= node_now_ns(node) && !driver_awaits_round(hosted->driver) && driver_rows_whole(hosted->driver) &&
		node_leader_heard(node, hosted)) {
		driver_refresh(hosted->driver);
		node_touch(node, hosted);
	}
}

static void run(struct node *node)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL || hosted->doomed || driver_is_witness(hosted->driver))
			continue;
		const struct policy *policy = map_policy_find(node_map_in_force(node), hosted->policy);

		if (policy != NULL && policy->isolated_stale_ms > 0)
			refresh(node, hosted, policy);
	}
}

static void map_changed(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);

	for (uint32_t i = 0; i < map->policy_count; i++)
		if (map->policies[i].isolated_stale_ms > 0)
			wake_at(node, 0);
}

static void replica_open(struct node *node, struct hosted *hosted)
{
	if (hosted->policy != 0) /* Otherwise it is meta, or the node is starting and has no map yet. */
		map_changed(node);
}

const struct service freshness_service = { .woken = run, .map_changed = map_changed, .replica_open = replica_open };
