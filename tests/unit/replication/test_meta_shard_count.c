/* The `shards` policy key and the limits on shard counts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/map/delta.h"
#include "policy/placement/plan.h"
#include "tests/unit/replication/meta_binding.h"

static struct policy sized_policy(const char *name, uint16_t shards)
{
	struct policy policy = policy_of(name, "*", 3, SPREAD_REGION);
	policy.shards = shards;
	return policy;
}

static struct meta_result apply_sized(struct cluster_map *map, const char *name, uint16_t shards)
{
	struct policy policy = sized_policy(name, shards);
	return apply_rules(map, &policy, 1, NULL, 0);
}

/* apply() checks that the shards cover the hash ring exactly once. */
static void test_policy_starts_with_equal_ranges(void **state)
{
	(void)state;
	const uint16_t counts[] = { 1, 2, 3, 7, 64 };
	for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
		struct cluster_map *map = cluster();
		assert_int_equal(apply_sized(map, "p", counts[i]).status, STATUS_OK);
		map = reopened(map);
		assert_int_equal(map->shard_count, counts[i]);
		assert_int_equal(policy_shards(&map->policies[0]), counts[i]);
		for (uint32_t j = 0; j < map->shard_count; j++)
			assert_true(UINT64_MAX / counts[i] - (map->shards[j].hash_last - map->shards[j].hash_first) <
				    counts[i]);
		free(map);
	}
}

static void test_changing_the_key_keeps_the_shards(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	assert_int_equal(apply_sized(map, "p", 1).status, STATUS_OK);
	assert_int_equal(apply_sized(map, "p", 4).status, STATUS_OK);
	assert_int_equal(policy_shards(&map->policies[0]), 4);
	assert_int_equal(map->shard_count, 1);
	assert_int_equal(map->operation_count, 0);
	free(map);
}

static void test_key_needs_level_2(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	struct policy policy = sized_policy("p", 1);
	struct change change = { .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 };
	struct meta_result result;
	map->feature_level = FEATURE_FIRST;
	assert_false(meta_prepare(map, &change, &result));
	assert_refused(result, STATUS_UNSUPPORTED, "sets shards: 1, which needs feature level 2");
	assert_refused(apply(map, &change), STATUS_UNSUPPORTED, "feature level 2");
	assert_int_equal(apply_sized(map, "p", SHARDS_PER_POLICY).status, STATUS_OK);
	free(map);
}

/* A released client computes plan ids from a map that lacks the key. */
static void test_plan_id_covers_the_key_only_in_the_change(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	struct policy policy = sized_policy("q", 0);
	struct change change = { .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 };
	assert_int_equal(apply_sized(map, "p", 2).status, STATUS_OK);
	uint64_t id = plan_id(map, &change);
	map->policies[0].shards = 0;
	assert_int_equal(plan_id(map, &change), id);
	policy.shards = 2;
	assert_int_not_equal(plan_id(map, &change), id);
	free(map);
}

static struct cluster_map *full_size_map(void)
{
	return cluster_map_init(calloc(1, cluster_map_size(&map_limits_default)), &map_limits_default);
}

static struct cluster_map *full_size_cluster(void)
{
	struct cluster_map *small = cluster(), *map = full_size_map();
	assert_true(cluster_map_copy(small, map));
	free(small);
	return map;
}

/* Replaces the map by the result of encoding and decoding it at its current level. */
static struct cluster_map *recoded(struct cluster_map *map)
{
	struct packer packer;
	struct cluster_map *copy = full_size_map();
	pack_init(&packer, malloc(MAP_ENCODED_MAX), MAP_ENCODED_MAX);
	cluster_map_encode(map, &packer);
	assert_false(packer.overflow);
	assert_int_equal(cluster_map_decode(pack_result(&packer), copy), STATUS_OK);
	if (map_feature(map, FEATURE_SCALE))
		assert_int_equal(meta_digest(copy), meta_digest(map));
	free(packer.data);
	free(map);
	return copy;
}

/* apply() without its checks, which take time linear in the map. */
static enum status apply_unchecked(struct cluster_map *map, const struct change *change)
{
	struct meta_result result;
	meta_apply(map, change, &result);
	return result.status;
}

static struct meta_result split_first(struct cluster_map *map, const char *policy)
{
	struct change change = { .kind = CHANGE_SHARD_SPLIT, .range.shard = shard_of(map, policy, 0)->id };
	return apply(map, &change);
}

static void test_limit_per_policy(void **state)
{
	(void)state;
	struct cluster_map *map = full_size_cluster();
	assert_refused(apply_sized(map, "p", SHARDS_PER_POLICY_MAX + 1), STATUS_INVALID, "shards");
	assert_int_equal(apply_sized(map, "p", SHARDS_PER_POLICY_MAX - 1).status, STATUS_OK);
	assert_int_equal(split_first(map, "p").status, STATUS_OK);
	struct change change = { .kind = CHANGE_SHARD_SPLIT, .range.shard = shard_of(map, "p", 1)->id };
	assert_refused(apply(map, &change), STATUS_INVALID, "4096 shards");
	free(map);
}

/* Also shows that the largest map fits in meta's checkpoint while every shard of 7 copies is moving. */
static void test_limit_per_cluster(void **state)
{
	(void)state;
	struct cluster_map *map = full_size_cluster();
	for (unsigned i = 0; i < MAP_SHARDS_MAX / SHARDS_PER_POLICY_MAX; i++) {
		struct policy policy = policy_of("p", "*", 1, SPREAD_NODE);
		struct change change = { .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 };
		policy.name[1] = (char)('a' + i);
		policy.shards = SHARDS_PER_POLICY_MAX;
		assert_int_equal(apply_unchecked(map, &change), STATUS_OK);
	}
	assert_refused(
		apply_sized(map, "q", 1), STATUS_INVALID, "65537 shards, which exceeds the cluster's limit of 65536");
	for (uint32_t i = 0; i < map->shard_count; i++) {
		struct map_shard *shard = &map->shards[i];
		shard->range_epoch = shard->wanted_epoch = shard->operation = shard->membership_index = 1u << 27;
		shard->replica_count = shard->wanted_count = COPIES_MAX + 1;
		for (unsigned j = 0; j <= COPIES_MAX; j++) {
			shard->replicas[j] = (struct map_replica){ 1u << 27, 1u << 27, ROLE_VOTER };
			shard->wanted[j] = (struct map_replica){ 1u << 26, 1u << 26, ROLE_VOTER };
		}
	}
	free(recoded(map));
}

static void test_level_1_keeps_its_cluster_limit(void **state)
{
	(void)state;
	struct cluster_map *map = full_size_cluster();
	assert_int_equal(map_shard_limit(map), MAP_SHARDS_MAX);
	map->feature_level = FEATURE_FIRST;
	assert_int_equal(map_shard_limit(map), 8192);
	free(map);
}

static void test_lookup_survives_a_stale_index(void **state)
{
	(void)state;
	struct cluster_map *map = full_size_cluster();
	assert_int_equal(apply_sized(map, "p", 300).status, STATUS_OK);
	assert_int_not_equal(map->index.size, 0);
	const uint64_t removed = map->shards[0].id;
	map->shards[0] = map->shards[299];
	map->shards[299].id = map->id_next++;
	assert_null(map_shard_find(map, removed));
	for (uint32_t i = 0; i < map->shard_count; i++)
		assert_ptr_equal(map_shard_find(map, map->shards[i].id), &map->shards[i]);
	free(map);
}

/* Reports the current phase for every awaited shard, last first, and checks that each counts exactly once. */
static struct cluster_map *finish_wide_phase(struct cluster_map *map, uint64_t id)
{
	const struct map_operation start = *map_operation_find(map, id);
	const bool copies = map_operation_copies_online(&start);
	struct change report = { .kind = CHANGE_MOVE_REPORT,
		.move.operation = id,
		.move.phase = start.phase,
		.move.phase_epoch = copies ? start.phase_epoch : 0,
		.move.outcome = copies ? COPY_STEP_DONE : 0,
		.move.keys_found = copies };
	for (uint32_t i = map->shard_count, done = 0; done < start.steps;) {
		assert_true(i > 0);
		report.move.shard = map->shards[--i].id;
		if (!map_operation_awaits(map_operation_find(map, id), report.move.shard)) {
			assert_false(map_operation_includes(map_operation_find(map, id), report.move.shard));
			continue;
		}
		assert_int_equal(map_operation_find(map, id)->phase_epoch, start.phase_epoch);
		assert_int_equal(apply_unchecked(map, &report), STATUS_OK);
		if (++done == start.steps)
			break;
		assert_int_equal(apply_unchecked(map, &report), STATUS_OK);
		assert_int_equal(map_operation_find(map, id)->steps_done, done);
		if (done == start.steps / 2)
			map = recoded(map);
	}
	meta_check(map);
	return map;
}

/* An exact key may be under any prefix, so the operation spans two source policies. */
static struct cluster_map *wide_rebind(uint64_t *id)
{
	struct cluster_map *map = full_size_cluster();
	struct policy policies[] = { sized_policy("other", 2), sized_policy("a", 400), sized_policy("b", 300),
		sized_policy("target", OPERATION_SHARDS_MAX + 1) };
	struct change_binding bindings[] = { binding_of("a/", "a"), binding_of("b/", "b") };
	assert_int_equal(apply_rules(map, policies, 4, bindings, 2).status, STATUS_OK);
	*id = set_binding(map, exact_of(1, "target")).id;
	assert_int_equal(map_operation_find(map, *id)->steps, 700);
	return map;
}

static void test_wide_rebind_waits_for_every_shard(void **state)
{
	(void)state;
	uint64_t id;
	struct cluster_map *map = wide_rebind(&id);
	map = finish_wide_phase(map, id);
	assert_refused(split_first(map, "a"), STATUS_CONFLICT, "is moving");
	assert_refused(split_first(map, "target"), STATUS_CONFLICT, "is moving");
	assert_int_equal(split_first(map, "other").status, STATUS_OK); /* Shifts all other shards. */
	while (map_operation_find(map, id)->state == OPERATION_RUNNING)
		map = finish_wide_phase(map, id);
	assert_int_equal(map_operation_find(map, id)->state, OPERATION_DONE);
	assert_int_equal(map_operation_find(map, id)->keys, 700);
	free(map);
}

static void test_wide_operation_at_level_1_has_counts_only(void **state)
{
	(void)state;
	uint64_t id;
	struct cluster_map *map = wide_rebind(&id);
	map->feature_level = FEATURE_FIRST;
	map = recoded(map);
	assert_int_equal(map->shard_count, 1215);
	assert_int_equal(map_operation_find(map, id)->steps, 700);
	assert_int_equal(map_operation_find(map, id)->shards_done[0], 0);
	free(map);
}

static void test_wide_policy_change_moves_every_shard(void **state)
{
	(void)state;
	struct cluster_map *map = full_size_cluster();
	struct policy policy = sized_policy("p", 600);
	assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status, STATUS_OK);
	policy.copies = 4;
	const uint64_t id = apply_rules(map, &policy, 1, NULL, 0).id;
	map = recoded(map);
	const struct map_operation *operation = map_operation_find(map, id);
	for (uint32_t i = 0; i < 600; i++) {
		struct change report = report_of(&map->shards[i], 5);
		assert_true(map_operation_awaits(operation, report.shard.id));
		assert_int_equal(apply_unchecked(map, &report), STATUS_OK);
		assert_false(map_operation_awaits(operation, report.shard.id));
	}
	assert_int_equal(operation->state, OPERATION_DONE);
	meta_check(map);
	free(map);
}

/* Replicas of different versions must place alike, so cached counts may not change any choice. */
static void test_cached_loads_place_like_counted_ones(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	assert_int_equal(apply_sized(map, "p", 50).status, STATUS_OK);
	while (map->shard_count > 0) {
		const struct map_shard *shard = &map->shards[--map->shard_count];
		struct placement placement;
		struct flaw flaw;
		assert_true(placement_choose(map, &map->policies[0], NULL, &placement, &flaw));
		for (unsigned i = 0; i < placement.count; i++)
			assert_int_equal(placement.nodes[i], shard->wanted[i].node);
	}
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_policy_starts_with_equal_ranges),
		cmocka_unit_test(test_changing_the_key_keeps_the_shards),
		cmocka_unit_test(test_key_needs_level_2),
		cmocka_unit_test(test_plan_id_covers_the_key_only_in_the_change),
		cmocka_unit_test(test_limit_per_policy),
		cmocka_unit_test(test_limit_per_cluster),
		cmocka_unit_test(test_level_1_keeps_its_cluster_limit),
		cmocka_unit_test(test_lookup_survives_a_stale_index),
		cmocka_unit_test(test_wide_rebind_waits_for_every_shard),
		cmocka_unit_test(test_wide_operation_at_level_1_has_counts_only),
		cmocka_unit_test(test_wide_policy_change_moves_every_shard),
		cmocka_unit_test(test_cached_loads_place_like_counted_ones),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
