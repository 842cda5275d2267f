/* The generated directory policy is valid, placeable, and confined to the regions of its homes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "policy/map/subject_directory.h"
#include "tests/unit/replication/meta_apply.h"

static struct policy home_in(const char *place)
{
	struct policy home = policy_of("home", place, 1, SPREAD_NODE);

	home.read_from = home.write_from = home.store_in;
	return home;
}

static struct policy applied_directory(struct cluster_map *map, const struct policy *a, const struct policy *b)
{
	struct policy directory;

	assert_true(subject_directory_rules(map, (const struct policy *const[]){ a, b }, 2, NULL, &directory));
	snprintf(directory.name, sizeof(directory.name), "directory");
	assert_int_equal(apply_rules(map, &directory, 1, NULL, 0).status, STATUS_OK);
	assert_null(subject_directory_gap(map, &directory, a));
	assert_null(subject_directory_gap(map, &directory, b));
	assert_int_equal(directory.reads, READS_LOCAL);
	return directory;
}

static void test_one_copy_in_each_region(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	const struct policy eu = home_in("eu"), us = home_in("us");
	const struct policy directory = applied_directory(map, &eu, &us);

	assert_int_equal(directory.copies, 4);
	assert_int_equal(directory.survive, SURVIVE_REGION);
	free(map);
}

static void test_two_regions_share_three_copies(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	struct policy de = home_in("eu/de"), us = home_in("us");
	const struct policy sweden = home_in("eu/se");
	const struct site *ireland = &map_region_find(map, "eu-west-1")->site;

	selectors_add(&de.read_from, "eu/ie");
	us.erase_within_s = 60;
	const struct policy directory = applied_directory(map, &de, &us);
	assert_int_equal(directory.copies, 3);
	assert_int_equal(directory.copy_in_count, 2);
	assert_int_equal(directory.erase_within_s, 60);
	assert_true(policy_may_read(&directory, ireland));
	assert_false(policy_may_write(&directory, ireland));
	assert_false(policy_may_store(&directory, ireland));
	assert_string_equal(subject_directory_gap(map, &directory, &sweden)->name, "eu-north-1");
	free(map);
}

static void test_one_node_has_one_copy(void **state)
{
	(void)state;
	struct cluster_map *map = map_new();
	struct policy anywhere = home_in("*"), elsewhere = home_in("us"), none;
	struct change change;

	change_init(&change, "eu/ie/eu-west-1", "eu/ie/eu-west-1/a/n1");
	assert_int_equal(apply(map, &change).status, STATUS_OK);
	assert_int_equal(applied_directory(map, &anywhere, &anywhere).copies, 1);
	assert_false(subject_directory_rules(map, (const struct policy *const[]){ &elsewhere }, 1, NULL, &none));
	free(map);
}

static void test_an_existing_directory_keeps_its_reads(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	const struct policy eu = home_in("eu"), *const homes[] = { &eu };
	struct policy previous = { .reads = READS_LEADER }, directory;

	/* NOLINTNEXTLINE(*-too-small-loop-variable): the bound is a small constant. */
	for (; previous.reads <= READS_LOCAL; previous.reads++) {
		assert_true(subject_directory_rules(map, homes, 1, &previous, &directory));
		assert_int_equal(directory.reads, previous.reads);
	}
	free(map);
}

static void test_names_are_valid_for_any_prefix(void **state)
{
	(void)state;
	char name[POLICY_NAME_MAX], longest[BINDING_PREFIX_MAX];

	subject_directory_name(bytes_text("/EU::cust/"), 1, name);
	assert_string_equal(name, "eu-cust-directory");
	subject_directory_name(bytes_text(""), 2, name);
	assert_string_equal(name, "directory-2");
	memset(longest, 'a', sizeof(longest));
	subject_directory_name(bytes_of(longest, sizeof(longest)), 10000, name);
	assert_non_null(strstr(name, "a-directory-10000"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_one_copy_in_each_region),
		cmocka_unit_test(test_two_regions_share_three_copies),
		cmocka_unit_test(test_one_node_has_one_copy),
		cmocka_unit_test(test_an_existing_directory_keeps_its_reads),
		cmocka_unit_test(test_names_are_valid_for_any_prefix),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
