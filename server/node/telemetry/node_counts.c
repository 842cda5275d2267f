/* server/node_counts.c: see server/node_counts.h. */
#include "server/node/telemetry/node_counts.h"

#include <assert.h>
#include <string.h>

#include "policy/placement/paths.h"
#include "server/node/core.h"
#include "server/node/placement/leading.h"
#include "server/node/placement/rtt.h"

enum { ESTIMATE_FRESH_MS = 5000, FLOOR_LEAST_US = 1000 };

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
	static const char *const names[COUNTS_BUSY] = { "requests", "memory", "behind", "moving", "group",
		"contention" };

	return names[reason];
}

const struct latency_estimate *counts_estimate(struct node *node, struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard;
	const struct map_region *region;
	struct path path;

	if (hosted->estimate->computed_ns != 0 &&
		node_now_ns(node) - hosted->estimate->computed_ns <= (uint64_t)ESTIMATE_FRESH_MS * 1000000)
		return &hosted->estimate->latency;
	shard = map_shard_find(map, hosted->group);
	region = map_region_of(map, &node_options(node)->place);
	memset(&hosted->estimate->latency, 0xff, sizeof(hosted->estimate->latency)); /* nothing is known */
	if (shard == NULL || region == NULL)
		return &hosted->estimate->latency;
	path_of(map, rtt_matrix_now(node), shard, (uint32_t)(region - map->regions), driver_leader_node(hosted->driver),
		&path);
	hosted->estimate->computed_ns = node_now_ns(node);
	hosted->estimate->latency = path.estimate;
	return &hosted->estimate->latency;
}

/* How long it took, also as a multiple of what distance asks for: for a client of our region, since from elsewhere the
 * way to us counts too, and is not measured. */
static void add_time(
	struct node *node, struct hosted *hosted, const struct place *place, unsigned op, bool write, uint64_t us)
{
	struct samples *samples = &counts_state(node)->samples[op];
	const struct latency_estimate *estimate;
	const uint32_t clamped_us = us < UINT32_MAX ? (uint32_t)us : UINT32_MAX;
	uint32_t floor_us;

	samples->us[samples->count++ % SAMPLES_MAX] = clamped_us;
	latency_history_add(&counts_state(node)->history[op], node_now_ns(node), clamped_us);
	if (hosted == NULL || !place_within(place, node_region(node)->text))
		return;
	estimate = counts_estimate(node, hosted);
	floor_us = write ? estimate->write_floor_us : estimate->read_floor_us;
	if (floor_us != LATENCY_UNKNOWN && floor_us >= FLOOR_LEAST_US)
		histogram_add(&counts_state(node)->ratios[op], &histogram_ratios, us * 1000 / floor_us);
}

static enum count_result result_of(enum status status)
{
	if (status == STATUS_RESIDENCY_REFUSED)
		return RESULT_REFUSED;
	return status == STATUS_OK || status == STATUS_NOT_FOUND || status == STATUS_CONFLICT ? RESULT_OK
											      : RESULT_FAILED;
}

void counts_answered(struct node *node, const struct pending *pending)
{
	struct node_counts *counts = counts_state(node);
	struct hosted *hosted = node_hosted(node, pending->group);
	const unsigned op = pending->operation - 1u;
	const bool write = pending->kind == PENDING_WRITE;
	const enum count_result result = result_of((enum status)pending->status);
	uint64_t now_ns = pending->read_ns != 0 ? pending->read_ns : node_clock_ns(node);
	uint64_t us = now_ns > pending->arrived_ns ? (now_ns - pending->arrived_ns) / 1000 : 0;

	assert(counts_op_name(op) != NULL);
	assert(pending->path < COUNTS_PATHS);
	histogram_add(&counts->ops[op][write ? 0 : pending->level][pending->path][result], &histogram_times, us);
	counts->busy[BUSY_GROUP] += write && pending->status == STATUS_BUSY;
	slow_judge(node, hosted, pending, us);
	if (result != RESULT_OK) {
		counts->failed += result == RESULT_FAILED;
		return;
	}
	add_time(node, hosted, &pending->place, op, write, us);
}

void counts_read_at_once(struct node *node, struct hosted *hosted, const struct place *place, uint64_t us)
{
	const unsigned op = OPERATION_GET - 1;

	histogram_add(&counts_state(node)->ops[op][READ_STRONG][PATH_LOCAL][RESULT_OK], &histogram_times, us);
	add_time(node, hosted, place, op, false, us);
	if (hosted != NULL)
		hosted->leading->reads++;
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
	phases_upto(&pending->phases, pending->held_ns == 0 ? PHASE_FORWARD : PHASE_HOLD,
		(node_now_ns(node) - pending->arrived_ns) / 1000);
	if (pending->held_ns == 0)
		return;
	histogram_add(&counts_state(node)->hold, &histogram_times, (node_now_ns(node) - pending->held_ns) / 1000);
	pending->held_ns = 0;
}

const struct service counts_service = {
	.state_size = sizeof(struct node_counts),
	.replica_size = sizeof(struct cached_estimate),
};
