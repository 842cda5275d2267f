/* Large files of bindings in meta's state machine: batches, their order, and the limit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "replication/meta/meta_batch.h"
#include "tests/unit/replication/meta_binding.h"

enum { MANY = BATCH_THRESHOLD + 1 };
static struct change_binding file[MAP_BINDINGS_MAX];

/* Has the bindings "" and "eu/". */
static struct cluster_map *full_size_map(void)
{
	struct cluster_map *small = ruled();
	struct cluster_map *map =
		cluster_map_init(calloc(1, cluster_map_size(&map_limits_default)), &map_limits_default);

	assert_true(cluster_map_copy(small, map));
	free(small);
	return map;
}

/* Binds "c/N/" in scattered order. */
static void fill_file(uint32_t count)
{
	for (uint32_t i = 0; i < count; i++) {
		char prefix[32];

		snprintf(prefix, sizeof(prefix), "c/%u/", i * 7919 % count);
		file[i] = binding_of(prefix, "eu");
		file[i].line = i + 1;
	}
}

static const char *home_of(const struct cluster_map *map, const char *key)
{
	return map_policy_find(map, map_binding_of(map, bytes_text(key))->policy)->name;
}

static void test_the_limit_is_one_operation(void **state)
{
	(void)state;
	struct cluster_map *map = full_size_map();

	fill_file(MAP_BINDINGS_MAX - 1);
	assert_refused(apply_rules(map, NULL, 0, file, MAP_BINDINGS_MAX - 1), STATUS_INVALID, "limit of 10000");
	fill_file(MAP_BINDINGS_MAX - 2);
	const uint64_t id = apply_rules(map, NULL, 0, file, MAP_BINDINGS_MAX - 2).id;
	assert_int_equal(map->operation_count, 1);
	assert_int_equal(map->operations[0].prefix_size, strlen("c/"));
	assert_string_equal(home_of(map, "c/77/x"), "default");
	/* A second run, as after an interruption, joins the first. */
	assert_int_equal(apply_rules(map, NULL, 0, file, MAP_BINDINGS_MAX - 2).id, id);
	finish_fence(map, id);
	assert_int_equal(map->binding_count, MAP_BINDINGS_MAX);
	assert_string_equal(home_of(map, "c/77/x"), "eu");
	assert_string_equal(home_of(map, "c/x"), "default");
	free(map);
}

static void test_nested_bindings_go_first(void **state)
{
	(void)state;
	struct cluster_map *map = full_size_map();

	fill_file(MANY);
	file[MANY] = binding_of("c/", "eu");
	file[MANY + 1] = binding_of("", "eu");
	change_binding_set_key(&file[MANY + 1], map, bytes_text("c/1/key"));
	assert_int_equal(apply_rules(map, NULL, 0, file, MANY + 2).status, STATUS_OK);
	assert_int_equal(map->operation_count, 3);
	assert_true(map->operations[0].exact);
	assert_int_equal(map->operations[1].batch_size, MANY);
	for (uint32_t i = 0; i < 3; i++) {
		for (uint32_t later = i + 1; later < 3; later++)
			assert_int_equal(map->operations[later].phase, PHASE_WAIT);
		finish_fence(map, map->operations[i].id);
	}
	assert_string_equal(home_of(map, "c/x"), "eu");
	free(map);
}

static void test_a_subject_binding_goes_between_exact_keys_and_prefixes(void **state)
{
	(void)state;
	struct cluster_map *map = full_size_map();

	fill_file(MANY);
	file[MANY] = binding_of("c/1/people/", "default");
	file[MANY].subject = SUBJECT_BY_SEGMENT;
	file[MANY].among = bytes_text("eu");
	for (unsigned i = 1; i <= 2; i++) {
		file[MANY + i] = binding_of("", "eu");
		change_binding_set_key(&file[MANY + i], map, bytes_text(i == 1 ? "x" : "y"));
	}
	assert_int_equal(apply_rules(map, NULL, 0, file, MANY + 3).status, STATUS_OK);
	assert_int_equal(map->operation_count, 3);
	assert_int_equal(map->operations[1].prefix_size, strlen("c/1/people/"));
	for (uint32_t i = 0; i < 3; i++) {
		assert_int_equal(map->operations[2].phase == PHASE_WAIT, i < 2);
		finish_fence(map, map->operations[i].id);
		assert_int_equal(map->operations[i].state, OPERATION_DONE);
	}
	free(map);
}

static void test_a_cancelled_batch_leaves_no_binding(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();

	fill_file(MANY);
	const struct change cancel = { .kind = CHANGE_CANCEL,
		.cancelled_operation = apply_rules(map, NULL, 0, file, MANY).id };
	map = reopened(map);
	assert_int_equal(apply(map, &cancel).status, STATUS_OK);
	assert_int_equal(map->binding_count, 2);
	free(map);
}

/* The batch's prefix "c/" would include the keys of the running operation. */
static void test_no_batch_overlaps_a_running_operation(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();

	assert_int_equal(set_binding(map, binding_of("c/other/", "eu")).status, STATUS_OK);
	fill_file(MANY);
	assert_refused(apply_rules(map, NULL, 0, file, MANY), STATUS_CONFLICT, "room");
	free(map);
}

static void test_a_key_under_a_new_prefix_waits_for_its_own_binding(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();
	const struct bytes key = bytes_text("new/key");
	struct policy fresh = *map_policy_by_name(map, "default");

	finish_fence(map, unset_binding(map, "").id);
	snprintf(fresh.name, sizeof(fresh.name), "fresh");
	file[0] = binding_of("new/", "fresh");
	file[1] = binding_of("", "default");
	change_binding_set_key(&file[1], map, key);
	const uint64_t id = apply_rules(map, &fresh, 1, file, 2).id;
	const uint64_t around = map_policy_by_name(map, "fresh")->id;

	assert_string_equal(home_of(map, "new/key"), "fresh");
	assert_true(map_key_would_be_stranded(map, key, around));
	assert_false(map_key_would_be_stranded(map, bytes_text("new/other"), around));
	finish_fence(map, id);
	assert_string_equal(home_of(map, "new/key"), "default");
	assert_false(map_key_would_be_stranded(map, key, map_policy_by_name(map, "default")->id));
	free(map);
}

static void test_level_1_has_no_batches(void **state)
{
	(void)state;
	struct cluster_map *map = offline(ruled());

	fill_file(MANY);
	const struct meta_result result = apply_rules(map, NULL, 0, file, MANY);
	assert_int_equal(result.status, STATUS_CONFLICT);
	assert_non_null(strstr(result.flaw.cure, "upgrade finalize"));
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_limit_is_one_operation),
		cmocka_unit_test(test_nested_bindings_go_first),
		cmocka_unit_test(test_a_subject_binding_goes_between_exact_keys_and_prefixes),
		cmocka_unit_test(test_a_cancelled_batch_leaves_no_binding),
		cmocka_unit_test(test_no_batch_overlaps_a_running_operation),
		cmocka_unit_test(test_a_key_under_a_new_prefix_waits_for_its_own_binding),
		cmocka_unit_test(test_level_1_has_no_batches),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
