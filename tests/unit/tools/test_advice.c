/* A failure never recommends the command or switch that has just failed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "tools/cli/advice.c" // NOLINT(bugprone-suspicious-include)

static const struct flag start_empty = { .name = "start-empty", .kind = FLAG_SWITCH };
static const struct flag confirm = { .name = "confirm", .kind = FLAG_TEXT };
static const struct command doctor = { .noun = "doctor" }, recover = { .noun = "shard", .verb = "recover" };

static void check(const struct command *command, const struct flag *given, const char *advice, const char *expected)
{
	static struct invocation invocation;
	char text[256];

	invocation = (struct invocation){ .command = command, .given_count = given != NULL, .given = { { given } } };
	snprintf(text, sizeof(text), "%s", advice);
	advice_remove_circular(&invocation, text);
	assert_string_equal(text, expected != NULL ? expected : advice);
}

static void test_the_own_command_is_removed(void **state)
{
	(void)state;
	check(&doctor, NULL, "see `domctl doctor`", "");
	check(&doctor, NULL, "the replica has diverged; run domctl doctor", "the replica has diverged");
	check(&doctor, NULL, "run `domctl doctor`, or increase --timeout", "increase --timeout");
	check(&doctor, NULL, "a; see `domctl doctor` for details; b; run domctl doctor", "a; b");
	check(&recover, &start_empty, "wait, or run `domctl shard recover --start-empty`", "wait");
}

static void test_a_given_switch_is_removed(void **state)
{
	static const char advice[] = "start a node that has a copy; or pass --start-empty, and then restore a backup";

	(void)state;
	check(&recover, &start_empty, advice, "start a node that has a copy");
	check(&recover, NULL, advice, NULL);
}

static void test_advice_that_leads_somewhere_stays(void **state)
{
	(void)state;
	check(&recover, NULL, "wait for the election, or see `domctl doctor`", NULL);
	check(&recover, NULL, "start the node and run `domctl shard recover`", NULL);
	check(&recover, NULL, "run `domctl shard recover --all`", NULL);
	check(&recover, &confirm, "pass --confirm acme", NULL);
	check(&doctor, NULL, "run `domctl doctor --production`", NULL);
	check(&doctor, NULL, "run `domctl doctor` from the node's version", NULL);
	check(NULL, NULL, "see `domctl doctor`", NULL);
}

static void test_arguments_are_quoted_only_if_needed(void **state)
{
	(void)state;
	assert_string_equal(shell_word("10.0.0.1:7400,db-2:7400").text, "10.0.0.1:7400,db-2:7400");
	assert_string_equal(shell_word("[::1]:7400").text, "'[::1]:7400'");
	assert_string_equal(shell_word("Ada's $dir").text, "'Ada'\\''s $dir'");
	assert_string_equal(shell_word("").text, "''");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_own_command_is_removed),
		cmocka_unit_test(test_a_given_switch_is_removed),
		cmocka_unit_test(test_advice_that_leads_somewhere_stays),
		cmocka_unit_test(test_arguments_are_quoted_only_if_needed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
