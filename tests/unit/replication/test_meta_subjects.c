/* Subject bindings in meta's state machine and in the map. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <cmocka.h>

#include "policy/map/subject.h"
#include "policy/map/subject_binding.h"
#include "tests/unit/replication/meta_binding.h"

static uint64_t id_of(const struct cluster_map *map, const char *policy)
{
	return map_policy_by_name(map, policy)->id;
}

static struct change_binding subjects_of(const char *prefix, const char *among)
{
	struct change_binding binding = binding_of(prefix, "dir");

	binding.subject = SUBJECT_BY_SEGMENT;
	binding.among = bytes_text(among);
	return binding;
}

static struct change_binding exact_key(const struct cluster_map *map, const char *key, const char *policy)
{
	struct change_binding binding = binding_of("", policy);

	change_binding_set_key(&binding, map, bytes_text(key));
	return binding;
}

/* "" is bound to default and "eu/" to eu. */
static struct cluster_map *with_homes(void)
{
	struct cluster_map *map = ruled();
	struct policy policies[] = { policy_of("de", "eu/de", 2, SPREAD_NODE), policy_of("us", "us", 2, SPREAD_NODE),
		policy_of("dir", "*", 3, SPREAD_REGION) };

	assert_int_equal(apply_rules(map, policies, 3, NULL, 0).status, STATUS_OK);
	return map;
}

static uint64_t begin(struct cluster_map *map, struct change_binding binding)
{
	const struct meta_result result = set_binding(map, binding);

	assert_int_equal(result.status, STATUS_OK);
	return result.id;
}

static struct cluster_map *with_subjects(const char *prefix, const char *among)
{
	struct cluster_map *map = with_homes();

	finish_fence(map, begin(map, subjects_of(prefix, among)));
	return map;
}

static bool has_subject(const struct cluster_map *map, const char *key)
{
	struct subject subject;

	return subject_of_key(map, bytes_text(key), &subject) == SUBJECT_KEY_USER;
}

/* The first shard of `policy` counts one row, and all others none. */
static void count_one_row(struct cluster_map *map, uint64_t id, const char *policy)
{
	assert_int_equal(report_fence(map, id, shard_of(map, policy, 0)->id, 1).status, STATUS_OK);
	finish_phase(map, id, PHASE_FENCE);
}

static void test_an_empty_prefix_becomes_a_subject_binding(void **state)
{
	(void)state;
	struct cluster_map *map = with_homes();
	struct change_binding wanted = subjects_of("cust/", "de,us");

	wanted.default_home = 2;
	const uint64_t id = begin(map, wanted);
	assert_int_equal(begin(map, wanted), id);
	assert_false(has_subject(map, "cust/1"));
	assert_non_null(map_binding_pending_of(map, bytes_text("cust/1")));
	map = reopened(map);
	finish_phase(map, id, PHASE_FENCE);
	assert_true(map_operation_awaits(map_operation_find(map, id), shard_of(map, "us", 0)->id));
	finish_phase(map, id, PHASE_SEAL);
	map = reopened(map);
	assert_true(has_subject(map, "cust/1"));
	assert_int_equal(binding_at(map, "cust/")->default_home, id_of(map, "us"));
	assert_int_equal(binding_at(map, "cust/")->directory, id_of(map, "dir"));
	uint64_t policies[4];
	assert_int_equal(map_policies_under(map, bytes_text("cust/1"), policies, 4), 2);
	assert_int_equal(map_policies_under(map, bytes_text("c"), policies, 4), 3);
	free(map);
}

static void test_one_change_may_bring_policies_and_an_enclosing_binding(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	struct policy policies[] = { policy_of("de", "eu/de", 2, SPREAD_NODE), policy_of("dir", "*", 3, SPREAD_NODE) };
	struct change_binding bindings[] = { binding_of("", "dir"), subjects_of("cust/", "de"),
		exact_key(map, "other/1", "de") };
	const struct meta_result result = apply_rules(map, policies, 2, bindings, 3);

	assert_int_equal(result.status, STATUS_OK);
	assert_int_equal(result.id, 0);
	assert_true(has_subject(map, "cust/1"));
	free(map);
}

static void test_keys_under_the_prefix_prevent_it(void **state)
{
	(void)state;
	struct cluster_map *map = with_homes();

	for (unsigned i = 0; i < 2; i++) { /* Also if the enclosing policy is a home. */
		const uint64_t id = begin(map, subjects_of("cust/", i == 0 ? "de,us" : "default"));

		count_one_row(map, id, "default");
		assert_int_equal(map_operation_find(map, id)->state, OPERATION_FAILED);
		assert_non_null(strstr(map_operation_find(map, id)->text, "needs an empty prefix"));
		assert_null(binding_at(map, "cust/"));
	}
	free(map);
}

static void test_exactly_bound_keys_are_counted(void **state)
{
	(void)state;
	struct cluster_map *map = with_homes();

	finish_fence(map, begin(map, exact_key(map, "cust/1", "us")));
	finish_fence(map, begin(map, exact_key(map, "other/1", "de")));
	const uint64_t id = begin(map, subjects_of("cust/", "de"));
	assert_int_equal(map_operation_find(map, id)->source_count, 2);
	assert_refused(set_binding(map, exact_key(map, "cust/2", "de")), STATUS_CONFLICT, "operation");
	count_one_row(map, id, "us");
	assert_int_equal(map_operation_find(map, id)->state, OPERATION_FAILED);
	free(map);
}

static void test_an_exact_binding_cannot_take_a_key_from_its_subject(void **state)
{
	(void)state;
	struct cluster_map *map = with_subjects("cust/", "default,de");
	const struct change_binding exact = exact_key(map, "cust/1/a", "us");
	const uint64_t id = begin(map, exact);
	uint64_t target;

	assert_int_equal(map_operation_moves(map, map_operation_find(map, id), id_of(map, "default"),
				 bytes_text("cust/1/a"), &target),
		MOVE_STAYS);
	finish_fence(map, id);
	assert_true(has_subject(map, "cust/1/a"));
	assert_false(map_fence_moved(map, id, id_of(map, "default"), true,
		(const uint64_t[]){ exact.hash.high, exact.hash.low }, bytes_text("")));
	free(map);
}

static void test_no_binding_lies_inside_a_subject_binding(void **state)
{
	(void)state;
	struct cluster_map *map = with_subjects("cust/", "de,us");
	struct change_binding both[] = { binding_of("x/y/", "de"), subjects_of("x/", "de") };

	assert_refused(set_binding(map, binding_of("cust/1/", "de")), STATUS_CONFLICT, "inside subject binding");
	assert_refused(set_binding(map, subjects_of("cust/1/", "de")), STATUS_CONFLICT, "inside subject binding");
	assert_refused(set_binding(map, subjects_of("e", "de")), STATUS_CONFLICT, "inside subject binding");
	assert_refused(apply_rules(map, NULL, 0, both, 2), STATUS_CONFLICT, "inside subject binding");
	assert_refused(set_binding(map, binding_of("cust/", "de")), STATUS_CONFLICT, "is a subject binding");
	assert_refused(set_binding(map, subjects_of("eu/", "eu")), STATUS_CONFLICT, "cannot become");
	free(map);
}

static void test_every_home_obeys_the_enclosing_policy(void **state)
{
	(void)state;
	struct cluster_map *map = with_subjects("eu/cust/", "eu,de");
	struct policy wider = policy_of("de", "*", 2, SPREAD_NODE);

	assert_refused(set_binding(map, subjects_of("eu/x/", "de,us")), STATUS_RESIDENCY_REFUSED, "us loosens eu");
	assert_refused(set_binding(map, subjects_of("eu/cust/", "eu,de,us")), STATUS_RESIDENCY_REFUSED, "us loosens");
	assert_refused(apply_rules(map, &wider, 1, NULL, 0), STATUS_RESIDENCY_REFUSED, "de loosens eu");
	assert_refused(set_binding(map, binding_of("eu/", "de")), STATUS_RESIDENCY_REFUSED, "eu loosens de");
	free(map);
}

static void test_only_the_default_and_additions_may_change(void **state)
{
	(void)state;
	struct cluster_map *map = with_subjects("cust/", "de,us");
	struct change_binding wanted = subjects_of("cust/", "eu,us,de");
	struct change deletion = { .kind = CHANGE_POLICY_DELETE, .deleted_policy = "us" };

	assert_refused(set_binding(map, subjects_of("cust/", "de,eu")), STATUS_CONFLICT, "us cannot be removed");
	wanted.default_home = 3;
	assert_int_equal(begin(map, wanted), 0);
	assert_true(subject_may_live_in(binding_at(map, "cust/"), id_of(map, "eu")));
	assert_int_equal(binding_at(map, "cust/")->default_home, id_of(map, "de"));
	wanted.default_home = 0;
	assert_int_equal(begin(map, wanted), 0);
	assert_int_equal(binding_at(map, "cust/")->default_home, 0);
	snprintf(wanted.policy, sizeof(wanted.policy), "de");
	assert_refused(set_binding(map, wanted), STATUS_CONFLICT, "directory");
	wanted.subject = SUBJECT_BY_TAG;
	assert_refused(set_binding(map, wanted), STATUS_CONFLICT, "subject: segment");
	assert_refused(apply(map, &deletion), STATUS_CONFLICT, "is used by");
	snprintf(deletion.deleted_policy, sizeof(deletion.deleted_policy), "dir");
	assert_refused(apply(map, &deletion), STATUS_CONFLICT, "is used by");
	free(map);
}

static void test_malformed_lists_are_refused(void **state)
{
	(void)state;
	struct cluster_map *map = with_homes();
	struct change_binding wanted = subjects_of("cust/", "de");

	assert_refused(set_binding(map, subjects_of("cust/", "")), STATUS_INVALID, "malformed");
	assert_refused(set_binding(map, subjects_of("cust/", "de,")), STATUS_INVALID, "malformed");
	assert_refused(set_binding(map, subjects_of("cust/", "de,de")), STATUS_INVALID, "twice");
	assert_refused(set_binding(map, subjects_of("cust/", "de,fr")), STATUS_NOT_FOUND, "fr");
	wanted.default_home = 2;
	assert_refused(set_binding(map, wanted), STATUS_INVALID, "malformed");
	assert_refused(set_binding(offline(map), subjects_of("cust/", "de")), STATUS_UNSUPPORTED, "level 2");
	free(map);
}

static void test_removal_needs_empty_homes_and_an_empty_directory(void **state)
{
	(void)state;
	struct cluster_map *map = with_subjects("cust/", "de,us");
	static const char *const policies[] = { "de", "us", "dir" };

	for (unsigned i = 0; i < 3; i++) {
		const uint64_t id = unset_binding(map, "cust/").id;

		assert_true(has_subject(map, "cust/1"));
		assert_int_equal(unset_binding(map, "cust/").id, id);
		assert_refused(set_binding(map, subjects_of("cust/", "de,us")), STATUS_CONFLICT, "still changing");
		count_one_row(map, id, policies[i]);
		assert_int_equal(map_operation_find(map, id)->state, OPERATION_FAILED);
		assert_true(has_subject(map, "cust/1"));
	}
	finish_fence(map, unset_binding(map, "cust/").id);
	assert_null(binding_at(map, "cust/"));
	free(map);
}

static void test_an_enclosing_move_leaves_subjects_in_place(void **state)
{
	(void)state;
	struct cluster_map *map = with_subjects("eu/cust/", "eu,de");
	const uint64_t eu = id_of(map, "eu"), id = unset_binding(map, "eu/").id;
	const struct bytes key = bytes_text("eu/cust/1/a");
	uint64_t target;

	assert_int_equal(map_operation_moves(map, map_operation_find(map, id), eu, key, &target), MOVE_STAYS);
	finish_fence(map, id);
	assert_true(map_lives_in(map, map_shard_of(map, eu, key), key));
	assert_false(map_lives_in(map, map_shard_of(map, id_of(map, "us"), key), key));
	assert_false(map_fence_moved(map, id, eu, false, NULL, bytes_text("eu/")));
	assert_false(map_fence_moved(map, id, eu, false, NULL, bytes_text("eu/cust/1")));
	free(map);
}

static void test_a_subjects_rows_share_a_shard(void **state)
{
	(void)state;
	struct cluster_map *map = with_subjects("cust/", "de,us");
	const uint64_t de = id_of(map, "de");
	uint8_t marker[SUBJECT_ROW_KEY_MAX];
	struct subject subject;

	assert_int_equal(subject_of_key(map, bytes_text("cust/1"), &subject), SUBJECT_KEY_USER);
	const struct map_shard *shard = map_shard_of(map, de, subject_row_key(&subject, SUBJECT_ROW_MARKER, marker));
	const struct map_operation merge = {
		.kind = OPERATION_MERGE, .hash_first = shard->hash_first, .hash_last = shard->hash_last
	};
	for (char key[] = "cust/1/a"; key[7] <= 'z'; key[7]++) {
		assert_ptr_equal(map_shard_of(map, de, bytes_text(key)), shard);
		assert_true(map_lives_in(map, shard, bytes_text(key)));
		assert_true(map_operation_has(map, &merge, bytes_text(key)));
	}
	free(map);
}

static void test_no_home_is_added_while_a_shard_splits(void **state)
{
	(void)state;
	struct cluster_map *map = with_subjects("cust/", "de");
	const struct change split = { .kind = CHANGE_SHARD_SPLIT, .range.shard = shard_of(map, "us", 0)->id };

	assert_int_equal(apply(map, &split).status, STATUS_OK);
	assert_refused(set_binding(map, subjects_of("cust/", "de,us")), STATUS_CONFLICT, "splitting");
	assert_refused(set_binding(map, subjects_of("other/", "us")), STATUS_CONFLICT, "splitting");
	assert_int_equal(set_binding(map, subjects_of("cust/", "de")).status, STATUS_OK);
	free(map);
}

static void test_a_change_survives_encoding(void **state)
{
	(void)state;
	struct change_binding wanted = subjects_of("cust/", "de,us"), decoded;
	struct change change = { .kind = CHANGE_APPLY, .bindings = &wanted, .binding_count = 1 }, copy;
	const struct change_scratch scratch = { .bindings = &decoded, .binding_max = 1 };
	uint8_t bytes[256];
	struct packer packer;

	wanted.default_home = 2;
	pack_init(&packer, bytes, sizeof(bytes));
	change_encode(&change, &packer);
	assert_int_equal(change_decode(pack_result(&packer), &scratch, &copy), STATUS_OK);
	assert_false(decoded.exact);
	assert_int_equal(decoded.subject, SUBJECT_BY_SEGMENT);
	assert_int_equal(decoded.default_home, 2);
	assert_true(bytes_equal(decoded.among, wanted.among));
	assert_string_equal(decoded.policy, "dir");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_an_empty_prefix_becomes_a_subject_binding),
		cmocka_unit_test(test_one_change_may_bring_policies_and_an_enclosing_binding),
		cmocka_unit_test(test_keys_under_the_prefix_prevent_it),
		cmocka_unit_test(test_exactly_bound_keys_are_counted),
		cmocka_unit_test(test_an_exact_binding_cannot_take_a_key_from_its_subject),
		cmocka_unit_test(test_no_binding_lies_inside_a_subject_binding),
		cmocka_unit_test(test_every_home_obeys_the_enclosing_policy),
		cmocka_unit_test(test_only_the_default_and_additions_may_change),
		cmocka_unit_test(test_malformed_lists_are_refused),
		cmocka_unit_test(test_removal_needs_empty_homes_and_an_empty_directory),
		cmocka_unit_test(test_an_enclosing_move_leaves_subjects_in_place),
		cmocka_unit_test(test_a_subjects_rows_share_a_shard),
		cmocka_unit_test(test_no_home_is_added_while_a_shard_splits),
		cmocka_unit_test(test_a_change_survives_encoding),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
