/* The bindings that a partial restore creates, and how it reports what it leaves out. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/policy/policies.h"
#include "tools/restore/bindings.c"  // NOLINT(bugprone-suspicious-include)
#include "tools/restore/omissions.c" // NOLINT(bugprone-suspicious-include)

enum { WORLD, EU, US, DIRECTORY, UNUSED, FIRST_ID = 10 }; /* Positions of the policies. */

static struct cluster_map *rules, *today;
static struct binding_question question;

static int set_up(void **state)
{
	static const struct policy policies[] = { { .name = "world" }, { .name = "eu" }, { .name = "us" },
		{ .name = "directory" }, { .name = "unused" } };

	(void)state;
	rules = map_new();
	today = map_new();
	today->cluster[0] = rules->cluster[0] ^ 1;
	for (rules->policy_count = 0; rules->policy_count <= UNUSED; rules->policy_count++) {
		rules->policies[rules->policy_count] = policies[rules->policy_count];
		rules->policies[rules->policy_count].id = FIRST_ID + rules->policy_count;
	}
	bind_prefix(rules, "", FIRST_ID + WORLD);
	bind_prefix(rules, "eu/", FIRST_ID + EU);
	bind_prefix(rules, "us/", FIRST_ID + US);
	add_binding(rules, (struct map_binding){ .prefix = "cust/",
				   .prefix_size = 5,
				   .subject = SUBJECT_BY_SEGMENT,
				   .among = { FIRST_ID + EU },
				   .among_count = 1,
				   .directory = FIRST_ID + DIRECTORY });
	question = (struct binding_question){ .rules = rules, .today = today, .name = bytes_text("") };
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	free(rules);
	free(today);
	return 0;
}

static enum binding_fate fate(const char *prefix)
{
	return binding_fate_of(&question, map_binding_by_prefix(rules, bytes_text(prefix)));
}

static void test_no_omitted_prefix_falls_to_the_catch_all(void **state)
{
	(void)state;
	question.restored[US] = true;
	assert_int_equal(fate("us/"), BINDING_FOR_KEYS);
	assert_int_equal(fate(""), BINDING_NOT_NEEDED);
	assert_int_equal(fate("eu/"), BINDING_NOT_NEEDED);
	question.restored[WORLD] = true;
	assert_int_equal(fate(""), BINDING_FOR_KEYS);
	assert_int_equal(fate("eu/"), BINDING_AS_GUARD);
	assert_int_equal(fate("cust/"), BINDING_AS_GUARD);
	bind_prefix(today, "", 1);
	assert_int_equal(fate("eu/"), BINDING_AS_GUARD);
	question.restored[WORLD] = false;
	assert_int_equal(fate("eu/"), BINDING_LEFT_TO_CLUSTER);
	bind_prefix(today, "eu/", 1);
	assert_int_equal(fate("eu/"), BINDING_NOT_NEEDED);
}

static void test_a_prefix_brings_guards_only_with_a_new_binding(void **state)
{
	(void)state;
	question.scope = RESTORE_PREFIX;
	question.name = bytes_text("orders/");
	question.restored[WORLD] = true;
	assert_int_equal(fate(""), BINDING_FOR_KEYS);
	assert_int_equal(fate("eu/"), BINDING_AS_GUARD);
	bind_prefix(today, "orders/", 1);
	assert_int_equal(fate(""), BINDING_NOT_NEEDED);
	assert_int_equal(fate("eu/"), BINDING_NOT_NEEDED);
}

static void test_the_own_cluster_keeps_a_binding_removed(void **state)
{
	(void)state;
	today->cluster[0] = rules->cluster[0];
	question.restored[WORLD] = true;
	assert_int_equal(fate("eu/"), BINDING_AS_GUARD);
	bind_prefix(today, "", 1);
	assert_int_equal(fate("eu/"), BINDING_NOT_NEEDED);
}

static bool fails(enum omission_cause cause, const char *name, bool directory)
{
	json_t *omissions = json_array();

	omissions_add(omissions, rules, (struct omission){ cause, name, 0, "bank", directory, NULL });
	const bool requested = omissions_first_requested(omissions) != NULL;

	assert_int_equal(json_array_size(omissions), 1);
	json_decref(omissions);
	return requested;
}

static void test_only_keys_that_were_asked_for_fail_the_restore(void **state)
{
	(void)state;
	assert_true(fails(OMITTED_NO_BACKUP, "eu", false));
	assert_true(fails(OMITTED_AFTER_HOLE, "eu", false));
	assert_false(fails(OMITTED_NO_BACKUP, "directory", true));
	assert_false(fails(OMITTED_NO_BACKUP, "unused", false));
	assert_false(fails(OMITTED_BY_TARGET, "eu", false));
	assert_false(fails(OMITTED_AFTER_BACKUP, "eu", false));
	assert_false(fails(OMITTED_UNREAD_TARGET, "eu", false));
}

static void test_an_omission_names_its_key_ranges(void **state)
{
	json_t *omissions = json_array(), *expected = json_pack("[ss]", "cust/", "eu/");

	(void)state;
	omissions_add(omissions, rules, (struct omission){ .cause = OMITTED_BY_SELECTION, .name = "eu" });
	assert_true(json_equal(json_object_get(json_array_get(omissions, 0), "prefixes"), expected));
	json_decref(expected);
	json_decref(omissions);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_no_omitted_prefix_falls_to_the_catch_all, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_prefix_brings_guards_only_with_a_new_binding, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_the_own_cluster_keeps_a_binding_removed, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_only_keys_that_were_asked_for_fail_the_restore, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_an_omission_names_its_key_ranges, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
