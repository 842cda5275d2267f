/* A model cluster around the real placement controller and the real meta: nodes that are up or down, shards with sizes
 * and rates, and operations that end after a while. One step is one second. Include after cmocka.h. */
#ifndef DOMICILE_TESTS_REPLICATION_AUTOPILOT_MODEL_H
#define DOMICILE_TESTS_REPLICATION_AUTOPILOT_MODEL_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/prng.h"
#include "policy/autopilot/controller.h"
#include "policy/autopilot/replace.h"
#include "replication/meta/meta_internal.h"
#include "tests/unit/replication/meta_apply.h"

#define SECOND UINT64_C(1000000)
#define MIB    (UINT64_C(1) << 20)

enum { MODEL_NODES = 24, SLICES = 4096, MODEL_POLICIES = 4, OPERATION_SECONDS = 7 };

struct model {
	struct cluster_map *map;
	struct controller *controller;
	struct controller_settings settings;
	struct prng prng;
	uint64_t now_us;
	unsigned noise_percent;	    /* Of every measurement. */
	bool indivisible;	    /* Reported by every shard. */
	uint64_t bloated_size;	    /* If not 0, every shard reports this size, as bloated. */
	bool down[MODEL_NODES];	    /* By position in the map. */
	bool full[MODEL_NODES];	    /* Disks, by position in the map. */
	uint64_t disk[MODEL_NODES]; /* Bytes for replicas, by position. 0: unlimited, and no size is reported. */
	bool compacts;		    /* A disk is full once it could not hold a second copy of its largest shard. */
	bool ever_full;		    /* Some node has had more copies than its disk holds. */
	bool frozen;		    /* No move ends. */
	bool hides_arrivals;	    /* Reports leave out arriving copies, as they do during a snapshot. */
	unsigned made[DECISION_KIND_LAST + 1]; /* Decisions, by kind. */
	unsigned decisions, moving_max;
	/* By position of the policy: running sums over equal slices of the hash space. */
	uint64_t bytes[MODEL_POLICIES][SLICES + 1], rates[MODEL_POLICIES][SLICES + 1];
};

static const char *const model_regions[] = { "eu/ie/r0", "eu/de/r1", "eu/se/r2", "us/r3" };

static inline void model_elect(struct model *model)
{
	free(model->controller);
	model->controller = controller_init(
		malloc(controller_size(model->map->shard_max)), model->map->shard_max, &model->settings, model->now_us);
}

static inline unsigned model_add_node(struct model *model, unsigned region, char zone)
{
	char place[64];
	snprintf(place, sizeof(place), "%s/%c/n%u", model_regions[region], zone, model->map->node_count);
	add_node(model->map, place);
	return model->map->node_count - 1;
}

/* Node i is in region i % regions and in zone i / regions. */
static inline struct model *model_new(uint64_t seed, unsigned regions, unsigned nodes)
{
	struct map_limits limits = test_limits;
	struct model *model = calloc(1, sizeof(*model));
	struct change change;
	limits.operations = 64;
	model->map = cluster_map_init(calloc(1, cluster_map_size(&limits)), &limits);
	model->now_us = 1000 * SECOND;
	prng_seed(&model->prng, seed);
	change_init(&change, model_regions[0], "eu/ie/r0/a/n0");
	assert_int_equal(apply(model->map, &change).status, STATUS_OK);
	for (unsigned i = 1; i < 4; i++)
		assert_int_equal(add_region(model->map, model_regions[i], NULL).status, STATUS_OK);
	for (unsigned i = 1; i < nodes; i++)
		model_add_node(model, i % regions, (char)('a' + i / regions));
	model_elect(model);
	return model;
}

static inline void model_free(struct model *model)
{
	free(model->controller);
	free(model->map);
	free(model);
}

static inline void model_policy(struct model *model, struct policy policy)
{
	struct meta_result result = apply_rules(model->map, &policy, 1, NULL, 0);
	if (result.status != STATUS_OK)
		fail_msg("%s", result.flaw.reason);
}

/* Adds `total` evenly over `count` slices. */
static inline void model_spread(uint64_t sums[SLICES + 1], unsigned first, unsigned count, uint64_t total)
{
	for (unsigned i = first + 1; i <= SLICES; i++)
		sums[i] += total * (i - first < count ? i - first : count) / count;
}

static inline uint64_t model_sum(const struct model *model, bool rate, const struct map_shard *shard)
{
	const size_t policy = (size_t)(map_policy_find(model->map, shard->policy) - model->map->policies);
	const uint64_t *sums = rate ? model->rates[policy] : model->bytes[policy];
	return map_shard_empty(shard) ? 0 : sums[(shard->hash_last >> 52) + 1] - sums[shard->hash_first >> 52];
}

static inline uint64_t model_on_node(const struct model *model, bool rate, unsigned node)
{
	uint64_t total = 0;
	for (uint32_t i = 0; i < model->map->shard_count; i++) {
		const struct map_shard *shard = &model->map->shards[i];
		const struct map_replica *on =
			map_replica_on(shard->replicas, shard->replica_count, model->map->nodes[node].id);
		total += on && on->role == ROLE_VOTER ? model_sum(model, rate, shard) : 0;
	}
	return total;
}

static inline uint64_t model_largest(const struct model *model, unsigned node)
{
	uint64_t largest = 0;
	for (uint32_t i = 0; i < model->map->shard_count; i++) {
		const struct map_shard *shard = &model->map->shards[i];
		const uint64_t bytes = model_sum(model, false, shard);
		if (bytes > largest && map_replica_on(shard->wanted, shard->wanted_count, model->map->nodes[node].id))
			largest = bytes;
	}
	return largest;
}

/* Arriving copies take their space at once, as far as there is any. */
static inline struct disk_report model_disk(const struct model *model, unsigned node, bool with_arrivals)
{
	const uint64_t size = model->disk[node], id = model->map->nodes[node].id;
	struct disk_report disk = { .full = model->full[node], .measured = size != 0 };
	if (!disk.measured)
		return disk;
	const uint64_t held = model_on_node(model, false, node);
	disk.data_bytes = held;
	for (uint32_t i = 0; with_arrivals && i < model->map->shard_count; i++) {
		const struct map_shard *shard = &model->map->shards[i];
		const struct map_replica *wanted = map_replica_on(shard->wanted, shard->wanted_count, id);
		disk.data_bytes += wanted && shard_copy_arrives(shard, wanted) ? model_sum(model, false, shard) : 0;
	}
	disk.full |= disk.data_bytes + (model->compacts ? model_largest(model, node) : 0) > size;
	disk.data_bytes = disk.data_bytes > size ? size : disk.data_bytes;
	disk.learner_bytes = disk.data_bytes > held ? disk.data_bytes - held : 0;
	disk.free_bytes = size - disk.data_bytes;
	return disk;
}

static inline bool model_fits(const struct model *model, uint64_t node)
{
	return !model_disk(model, node_position(model->map, node), true).full;
}

static inline bool model_up(const struct model *model, uint64_t node)
{
	return !model->down[node_position(model->map, node)];
}

/* A copy that is up, if a majority of the members is; else 0. */
static inline uint64_t model_leader(const struct model *model, const struct map_shard *shard)
{
	uint64_t leader = 0;
	unsigned up = 0;
	for (unsigned i = 0; i < shard->member_count; i++) {
		up += model_up(model, shard->replicas[i].node);
		if (model_up(model, shard->replicas[i].node) && shard->replicas[i].role == ROLE_VOTER)
			leader = shard->replicas[i].node;
	}
	return 2 * up > shard->member_count ? leader : 0;
}

static inline uint32_t model_noisy(struct model *model, uint64_t value)
{
	return (uint32_t)(value *
			  (100 - model->noise_percent + prng_below(&model->prng, 2 * model->noise_percent + 1)) / 100);
}

static inline void model_report(struct model *model)
{
	const struct cluster_map *map = model->map;
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (model->down[i])
			continue;
		controller_heard(model->controller, map->nodes[i].id, true);
		const struct disk_report disk = model_disk(model, i, !model->hides_arrivals);
		model->ever_full |= disk.full;
		controller_disk_reported(model->controller, map->nodes[i].id, &disk);
	}
	for (uint32_t i = 0; i < map->shard_count; i++) {
		struct shard_load load = { .shard = map->shards[i].id, .leader = true };
		load.size_kib = model_noisy(model, model_sum(model, false, &map->shards[i]) >> 10);
		load.indivisible = model->indivisible;
		load.bloated = model->bloated_size != 0;
		if (load.bloated)
			load.size_kib = (uint32_t)(model->bloated_size >> 10);
		load.rate = model_noisy(model, model_sum(model, true, &map->shards[i]));
		controller_measured(model->controller, map, model_leader(model, &map->shards[i]), &load);
	}
}

/* Splits and merges skip their phases, which are not the subject here. */
static inline void model_end_operations(struct model *model)
{
	struct cluster_map *map = model->map;
	struct meta_result result;
	unsigned moving = 0;
	for (uint32_t i = 0; i < map->operation_count; i++) {
		struct map_operation *operation = &map->operations[i];
		if (operation->state != OPERATION_RUNNING || !operation_of_range(operation->kind) ||
			model->now_us - operation->started_us < OPERATION_SECONDS * SECOND)
			continue;
		meta_range_switch(map, operation, model->now_us);
		operation->state = OPERATION_DONE;
		operation->steps_done = operation->steps;
		map->epoch++;
	}
	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_shard *shard = &map->shards[i];
		bool arrives = shard->operation != 0 && model_leader(model, shard) != 0;
		for (unsigned j = 0; arrives && j < shard->wanted_count; j++)
			arrives =
				(model_up(model, shard->wanted[j].node) && model_fits(model, shard->wanted[j].node)) ||
				map_replica_on(shard->replicas, shard->member_count, shard->wanted[j].node);
		moving += arrives;
		if (arrives && !model->frozen && prng_below(&model->prng, OPERATION_SECONDS) == 0) {
			const struct change report = report_of(shard, shard->membership_index + 1);
			meta_apply(map, &report, &result);
			assert_int_equal(result.status, STATUS_OK);
		}
	}
	model->moving_max = moving > model->moving_max ? moving : model->moving_max;
}

/* By another route than the controller's: meta must accept the shard's placement from an operator too. */
static inline void model_check_policy(struct model *model, const struct map_shard *shard)
{
	struct change place = { .kind = CHANGE_SHARD_PLACE, .dry_run = true, .shard.id = shard->id };
	struct meta_result result;
	for (unsigned i = 0; i < shard->wanted_count; i++) {
		if (shard->wanted[i].role == ROLE_VOTER)
			place.shard.replicas[place.shard.replica_count++] = shard->wanted[i];
	}
	meta_apply(model->map, &place, &result);
	if (!strstr(result.flaw.reason, "is already moving this shard"))
		fail_msg("shard %llu: %s", (unsigned long long)shard->id, result.flaw.reason);
}

static inline void model_apply(struct model *model, const struct decision *decision)
{
	const struct change change = {
		.kind = CHANGE_AUTOPILOT_DECISION, .now_us = model->now_us, .decision = *decision
	};
	struct meta_result result;
	meta_apply(model->map, &change, &result);
	if (result.status != STATUS_OK)
		fail_msg("decision %u was refused: %s", decision->kind, result.flaw.reason);
	meta_check(model->map);
	const struct map_shard *shard = map_shard_find(model->map, decision->shard);
	if (shard && shard->operation != 0 && (decision->kind != DECISION_ABANDON || decision->to != 0))
		model_check_policy(model, shard);
	assert_null(controller_dead(&model->map->controller, decision->to));
	model->made[decision->kind]++;
	model->decisions++;
}

/* Returns the number of decisions. */
static inline unsigned model_run(struct model *model, unsigned seconds)
{
	const unsigned before = model->decisions;
	struct decision_batch batch;
	for (unsigned i = 0; i < seconds; i++) {
		model->now_us += SECOND;
		model_end_operations(model);
		const bool poll = controller_observe(model->controller, model->map, model->now_us);
		controller_decide(model->controller, model->map, model->now_us, &batch);
		for (unsigned j = 0; j < batch.count; j++)
			model_apply(model, &batch.at[j]);
		if (poll)
			model_report(model);
	}
	return model->decisions - before;
}

static inline struct meta_result model_change(struct model *model, struct change change)
{
	change.now_us = model->now_us;
	return apply(model->map, &change);
}

#endif
