/* See latency.h. */
#include "server/node/telemetry/latency.h"

#include <assert.h>
#include <string.h>

#include "server/node/counts.h"
#include "server/node/gateway/at_once.h"
#include "server/node/placement/rtt.h"
#include "server/node/telemetry/slow.h"

enum { ESTIMATE_FRESH_MS = 5000, FLOOR_LEAST_US = 1000 };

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

/* The ratio to the least possible latency is kept only for clients in this region. For others it would have to include
 * their way here, which is not measured. */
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

static void count_answer(struct node *node, const struct pending *pending)
{
	struct node_counts *counts = counts_state(node);
	struct hosted *hosted = node_hosted(node, pending->group);
	const unsigned op = pending->operation - 1u;
	const bool write = pending->kind == PENDING_WRITE;
	const enum count_result result = result_of((enum status)pending->status);
	uint64_t now_ns = pending->read.read_ns != 0 ? pending->read.read_ns : node_clock_ns(node);
	uint64_t us = now_ns > pending->arrived_ns ? (now_ns - pending->arrived_ns) / 1000 : 0;

	assert(counts_op_name(op) != NULL);
	assert(pending->path < COUNTS_PATHS);
	histogram_add(&counts->ops[op][write ? 0 : pending->read.level][pending->path][result], &histogram_times, us);
	counts->busy[BUSY_GROUP] += write && pending->status == STATUS_BUSY;
	slow_judge(node, hosted, pending, us);
	if (result != RESULT_OK) {
		counts->failed += result == RESULT_FAILED;
		return;
	}
	add_time(node, hosted, &pending->place, op, write, us);
}

void latency_released(struct node *node, struct pending *pending)
{
	if (pending->answered && pending->operation != 0)
		count_answer(node, pending);
}

void latency_count_read(struct node *node, const struct served_read *read)
{
	const unsigned op = OPERATION_GET - 1;

	histogram_add(
		&counts_state(node)->ops[op][READ_STRONG][PATH_LOCAL][RESULT_OK], &histogram_times, read->took_us);
	add_time(node, read->hosted, read->place, op, false, read->took_us);
}
