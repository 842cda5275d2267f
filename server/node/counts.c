/* See counts.h. */
#include "server/node/counts.h"

#include <assert.h>
#include <string.h>

#include "server/node/core.h"

static_assert(OPERATION_GET == 1, "operations are counted from there");

const char *counts_op_name(unsigned op)
{
	assert(op < COUNTS_OPS);
	return request_info((uint8_t)(op + 1))->metric;
}

const char *counts_level_name(unsigned level)
{
	static const char *const names[COUNTS_LEVELS] = { "", "strong", "session", "bounded", "nearest" };

	assert(level < COUNTS_LEVELS);
	return names[level];
}

const char *counts_path_name(enum count_path path)
{
	static const char *const names[COUNTS_PATHS] = { "local", "held", "origin", "readindex" };

	return names[path];
}

const char *counts_busy_name(unsigned reason)
{
	static const char *const names[COUNTS_BUSY] = { "requests", "memory", "behind", "moving", "group", "contention",
		"overload" };

	return names[reason];
}

static void free_slots_of_deleted_policies(struct node_counts *counts, const struct cluster_map *map)
{
	for (unsigned i = 0; i + 1 < METRICS_POLICIES_MAX; i++) {
		if (map_policy_find(map, counts->staleness[i].policy) == NULL)
			memset(&counts->staleness[i], 0, sizeof(counts->staleness[i]));
	}
	counts->staleness_epoch = map->epoch;
}

/* Returns the last slot, which all other policies share, if none has this ID. */
static unsigned staleness_slot(const struct node_counts *counts, uint64_t policy)
{
	unsigned at = 0;

	while (at + 1 < METRICS_POLICIES_MAX && counts->staleness[at].policy != policy)
		at++;
	return at;
}

void counts_stale(struct node *node, const struct pending *pending, uint32_t staleness_ms)
{
	struct node_counts *counts = counts_state(node);

	if (counts->staleness_epoch != node_map_in_force(node)->epoch)
		free_slots_of_deleted_policies(counts, node_map_in_force(node));
	unsigned at = staleness_slot(counts, pending->policy);

	if (at + 1 == METRICS_POLICIES_MAX)
		at = staleness_slot(counts, 0);
	if (at + 1 < METRICS_POLICIES_MAX)
		counts->staleness[at].policy = pending->policy;
	histogram_add(&counts->staleness[at].histogram, &histogram_times, (uint64_t)staleness_ms * 1000);
}

void counts_held(struct node *node, struct pending *pending)
{
	phases_upto(&pending->phases, pending->read.held_ns == 0 ? PHASE_FORWARD : PHASE_HOLD,
		(node_now_ns(node) - pending->arrived_ns) / 1000);
	if (pending->read.held_ns == 0)
		return;
	histogram_add(&counts_state(node)->hold, &histogram_times, (node_now_ns(node) - pending->read.held_ns) / 1000);
	pending->read.held_ns = 0;
}

const struct service counts_service = {
	.state_size = sizeof(struct node_counts),
};
