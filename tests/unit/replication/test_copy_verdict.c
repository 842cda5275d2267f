/* Which copies a check replaces, what a group remembers of it, and when the next one is due. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/check/verdict.h"

static const uint64_t WEEK_US = UINT64_C(7) * 86400 * 1000000;

/* One character for each member: v is a voter, l a learner and w a witness. Replica i + 1 is on node i + 11. */
static struct membership members_of(const char *roles)
{
	struct membership members = { 0 };

	for (; roles[members.count] != '\0'; members.count++) {
		const char role = roles[members.count];

		members.at[members.count] = (struct member){ .replica = members.count + 1U,
			.node = members.count + 11U,
			.role_new = role == 'v'	  ? ROLE_VOTER
				    : role == 'l' ? ROLE_LEARNER
						  : ROLE_WITNESS };
	}
	return members;
}

/* One character for each member: a letter is its digest, - is absent, ! is damaged and + has not read everything. */
static struct copy_check_result compare_after(
	const struct copy_check_result *undecided, const char *roles, const char *digests, uint64_t index)
{
	const struct membership members = members_of(roles);
	struct copy_check_result result = { .index = index, .began_us = index * 1000 };
	struct copy_report reports[REPLICAS_MAX];

	for (unsigned i = 0; i < members.count; i++)
		reports[i] = (struct copy_report){ .replica = i + 1,
			.digest = (uint64_t)digests[i],
			.state = digests[i] == '-'   ? SLICE_ABSENT
				 : digests[i] == '!' ? SLICE_DAMAGED
				 : digests[i] == '+' ? SLICE_READ
						     : SLICE_LAST };
	copy_check_compare(&members, reports, undecided, &result);
	return result;
}

static struct copy_check_result compare(const char *roles, const char *digests, uint64_t index)
{
	return compare_after(&(struct copy_check_result){ 0 }, roles, digests, index);
}

/* = agrees, X differs, ? undecided, ! damaged, - absent. */
static void expect_states(const struct copy_check_result *result, const char *expected)
{
	char states[REPLICAS_MAX + 1] = "";

	for (unsigned i = 0; i < result->count; i++)
		states[i] = " =X?!-"[result->copies[i].state];
	assert_string_equal(states, expected);
}

static void test_only_a_majority_replaces_a_copy(void **state)
{
	static const struct {
		const char *roles, *digests, *states;
		enum copy_verdict verdict;
	} cases[] = {
		{ "v", "a", "=", COPIES_CLEAN },
		{ "vvv", "aaa", "===", COPIES_CLEAN },
		{ "vvv", "baa", "X==", COPIES_REPLACED },
		{ "vvv", "abc", "???", COPIES_NO_MAJORITY },
		{ "vvv", "ab-", "?\?-", COPIES_NO_MAJORITY },
		{ "vvv", "ab!", "?\?!", COPIES_NO_MAJORITY },
		{ "vvv", "aa-", "==-", COPIES_INCOMPLETE },
		{ "vvv", "aa+", "==-", COPIES_INCOMPLETE },
		{ "vvv", "a--", "?--", COPIES_INCOMPLETE },
		{ "vvv", "aa!", "==!", COPIES_REPLACED },
		{ "vvw", "ab-", "??", COPIES_NO_MAJORITY },
		{ "vvw", "aa-", "==", COPIES_CLEAN },
		{ "vvvv", "aabb", "????", COPIES_NO_MAJORITY },
		{ "vvvvv", "aab--", "??\?--", COPIES_NO_MAJORITY },
		{ "vvvvv", "abaca", "=X=X=", COPIES_REPLACED },
		{ "vvvl", "aab-", "==X-", COPIES_REPLACED },
		{ "vvvl", "aaab", "===X", COPIES_REPLACED },
		{ "vvwl", "ab-a", "=X=", COPIES_REPLACED },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const struct copy_check_result result = compare(cases[i].roles, cases[i].digests, 1);

		expect_states(&result, cases[i].states);
		assert_int_equal(copy_check_verdict(&result), cases[i].verdict);
	}
}

static void test_a_choice_replaces_all_that_are_not_known_to_be_equal(void **state)
{
	const struct copy_check_result undecided = compare("vvvvv", "abb-c", 7);
	const struct membership grown = members_of("vvvvvl"), shrunk = members_of("v");
	struct copy_check_result choice;

	(void)state;
	assert_true(copy_check_choose(&grown, &undecided, 12, &choice));
	expect_states(&choice, "X==XXX");
	assert_int_equal(choice.index, 7);
	assert_false(copy_check_choose(&grown, &undecided, 14, &choice)); /* It was absent. */
	assert_false(copy_check_choose(&grown, &undecided, 16, &choice)); /* It has joined since. */
	assert_false(copy_check_choose(&shrunk, &undecided, 12, &choice));
}

static void test_a_snapshot_does_not_break_a_tie(void **state)
{
	const struct copy_check_result damaged = compare("vvv", "a!b", 1), absent = compare("vvv", "a-b", 1);
	struct copy_check_result result = compare_after(&damaged, "vvv", "aab", 2);

	(void)state;
	expect_states(&result, "???");
	result = compare_after(&result, "vvvv", "aaba", 3);
	expect_states(&result, "????");
	result = compare_after(&result, "vvvv", "aaaa", 4);
	expect_states(&result, "====");
	result = compare_after(&absent, "vvv", "aab", 2);
	expect_states(&result, "==X");
}

static void test_a_split_does_not_break_a_tie(void **state)
{
	struct copy_check_history history = { .undecided = compare("vvv", "a!b", 1) };
	struct membership members = members_of("vvv");
	struct copy_check_result choice;

	(void)state;
	for (unsigned i = 0; i < members.count; i++)
		history.undecided.copies[i].replica += 100;
	copy_check_inherit(&history, 9);
	const struct copy_check_result result = compare_after(&history.undecided, "vvv", "aab", 2);

	expect_states(&result, "???");
	assert_true(copy_check_choose(&members, &history.undecided, 13, &choice));
	expect_states(&choice, "XX=");
	assert_int_equal(choice.copies[0].replica, 1);
}

/* The entry follows the check's BEGIN and all earlier results. */
static bool record(struct copy_check_history *history, uint8_t kind, struct copy_check_result result)
{
	const uint64_t index = 1 + (result.index > history->result_index ? result.index : history->result_index);

	return copy_check_record(history, &(struct copy_check_step){ .kind = kind, .result = result }, index);
}

/* The choice condemns the first and the third copy, and the check that was under way would condemn the second. */
static void test_a_choice_voids_the_check_under_way(void **state)
{
	const struct membership members = members_of("vvv");
	struct copy_check_step choice = { .kind = COPY_CHECK_CHOOSE };
	struct copy_check_history history = { 0 };

	(void)state;
	assert_true(record(&history, COPY_CHECK_END, compare("vvv", "ab-", 10)));
	assert_true(copy_check_choose(&members, &history.undecided, 12, &choice.result));
	assert_true(copy_check_record(&history, &choice, 21));
	assert_false(record(&history, COPY_CHECK_END, compare("vvv", "aba", 20)));
	assert_true(record(&history, COPY_CHECK_END, compare("vvv", "bbb", 22)));
}

static void test_an_undecided_shard_stays_so_until_it_is_decided(void **state)
{
	const struct membership members = members_of("vvv");
	struct copy_check_history history = { 0 };
	struct copy_check_result choice;

	(void)state;
	assert_true(record(&history, COPY_CHECK_END, compare("vvv", "aaa", 5)));
	assert_false(record(&history, COPY_CHECK_END, compare("vvv", "aab", 5))); /* From a second leader. */
	assert_true(record(&history, COPY_CHECK_END, compare("vvv", "abc", 10)));
	assert_true(record(&history, COPY_CHECK_END, compare("vvv", "a--", 20)));
	assert_int_equal(history.undecided.index, 10);
	assert_int_equal(history.checked_us, 5000);
	assert_true(copy_check_choose(&members, &history.undecided, 13, &choice));
	assert_true(record(&history, COPY_CHECK_CHOOSE, choice));
	assert_int_equal(history.undecided.index, 0);
	assert_int_equal(history.latest.index, 20);
	assert_false(record(&history, COPY_CHECK_CHOOSE, choice)); /* It would replace the new copies. */
}

static void test_the_schedule(void **state)
{
	struct copy_check_history history = { .first_us = 1 };
	const uint64_t began_us = 1000 * WEEK_US;

	(void)state;
	assert_true(copy_check_due(&history, began_us, WEEK_US));
	assert_true(copy_check_overdue(&history, WEEK_US + 2, WEEK_US));
	assert_true(record(&history, COPY_CHECK_END, compare("vvv", "aaa", WEEK_US)));
	assert_false(copy_check_due(&history, began_us + WEEK_US / 2 - 1, WEEK_US));
	assert_true(copy_check_due(&history, began_us + WEEK_US / 2, WEEK_US));
	assert_false(copy_check_due(&history, began_us - 1000000, WEEK_US));
	assert_true(copy_check_due(&history, began_us - WEEK_US, WEEK_US)); /* The clock was ahead. */
	assert_true(record(&history, COPY_CHECK_END, compare("vvv", "aa-", WEEK_US + 2)));
	assert_false(copy_check_due(&history, began_us + WEEK_US / 17, WEEK_US));
	assert_true(copy_check_due(&history, began_us + WEEK_US / 15, WEEK_US));
	assert_false(copy_check_overdue(&history, began_us + WEEK_US, WEEK_US));
	assert_true(copy_check_overdue(&history, began_us + WEEK_US + 1, WEEK_US)); /* One copy was not read. */
	assert_true(record(&history, COPY_CHECK_END, compare("vvv", "aab", WEEK_US + 4)));
	assert_true(copy_check_due(&history, began_us + WEEK_US / 1000, WEEK_US));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_a_majority_replaces_a_copy),
		cmocka_unit_test(test_a_choice_replaces_all_that_are_not_known_to_be_equal),
		cmocka_unit_test(test_an_undecided_shard_stays_so_until_it_is_decided),
		cmocka_unit_test(test_a_snapshot_does_not_break_a_tie),
		cmocka_unit_test(test_a_choice_voids_the_check_under_way),
		cmocka_unit_test(test_a_split_does_not_break_a_tie),
		cmocka_unit_test(test_the_schedule),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
