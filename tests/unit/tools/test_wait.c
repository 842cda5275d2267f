/* domctl's wait on a simulated clock: its limits, and what it prints to a terminal and to a file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include "tools/cli/advice.c" // NOLINT(bugprone-suspicious-include)
#include "tools/cli/errors.c" // NOLINT(bugprone-suspicious-include)
#include "tools/cli/output.c" // NOLINT(bugprone-suspicious-include)
#include "tools/cli/wait.c"   // NOLINT(bugprone-suspicious-include)

#include <cmocka.h> /* After errors.c, because it defines a macro `fail`. */

#define ERASE "\r\033[K"

static struct invocation invocation;
static uint64_t now_us;
static bool has_terminal, has_timeout;
static FILE *capture;
static int real_stderr;

uint64_t clock_boot_ns(void)
{
	return now_us * 1000;
}

uint64_t clock_wall_us(void)
{
	return now_us;
}

int usleep(useconds_t us) /* NOLINT(readability-inconsistent-declaration-parameter-name): libc's is reserved. */
{
	now_us += us;
	return 0;
}

int isatty(int fd) /* NOLINT(readability-inconsistent-declaration-parameter-name) */
{
	return has_terminal && fd == STDERR_FILENO;
}

bool flag_given(const struct invocation *of, const char *name)
{
	(void)of;
	return has_timeout && strcmp(name, "timeout") == 0;
}

static int set_up(void **state)
{
	(void)state;
	invocation = (struct invocation){ .timeout_ms = 700 };
	now_us = 5 * SECOND_US;
	has_terminal = has_timeout = false;
	paint_init(COLOR_NEVER);
	capture = tmpfile();
	real_stderr = dup(STDERR_FILENO);
	return capture == NULL || dup2(fileno(capture), STDERR_FILENO) < 0;
}

static int tear_down(void **state)
{
	(void)state;
	dup2(real_stderr, STDERR_FILENO);
	close(real_stderr);
	return fclose(capture);
}

static const char *printed(void)
{
	static char text[1024];
	const ssize_t size = pread(fileno(capture), text, sizeof(text) - 1, 0);

	assert_true(size >= 0);
	text[size] = '\0';
	return text;
}

static void wait_out(struct wait *wait, const char *what)
{
	while (wait_for(wait, "%s", what))
		;
	wait_end(wait);
}

static void test_it_polls_until_the_deadline(void **state)
{
	struct wait wait = wait_begin(&invocation, 1000, 300);

	(void)state;
	wait_out(&wait, "a node");
	assert_int_equal(wait.pauses, 4); /* The caller looks once more after the deadline. */
	assert_false(wait_pause(&wait));
	assert_int_equal(wait_elapsed_ms(&wait), 1200);

	wait = wait_begin(&invocation, 0, 300);
	assert_false(wait_pause(&wait));
	assert_int_equal(wait_elapsed_ms(&wait), 0);
}

static void test_work_counts_against_a_deadline_but_not_against_pauses(void **state)
{
	struct wait timed = wait_begin(&invocation, 1000, 10), endless = wait_begin(&invocation, WAIT_FOREVER, 10);
	struct wait counted = wait_begin_counted(&invocation, 3, 10);

	(void)state;
	now_us += 400 * DAY_S * SECOND_US;
	assert_true(wait_expired(&timed));
	assert_true(wait_pause(&endless));
	wait_out(&counted, "a node");
	assert_int_equal(counted.pauses, 3);
}

static void test_the_timeout_flag_replaces_the_default(void **state)
{
	(void)state;
	assert_int_equal(wait_timeout_ms(&invocation, WAIT_FOREVER), WAIT_FOREVER);
	has_timeout = true;
	assert_int_equal(wait_timeout_ms(&invocation, WAIT_FOREVER), 700);
}

static void test_a_terminal_shows_what_it_waits_for(void **state)
{
	struct wait wait = wait_begin(&invocation, 900, 100);

	(void)state;
	has_terminal = true;
	wait_out(&wait, "a short moment");
	wait = wait_begin(&invocation, 2000, 1000);
	wait_out(&wait, "node a");
	assert_string_equal(printed(), ERASE "waiting for node a (1 s)" ERASE "waiting for node a (2 s)" ERASE);
}

static void test_the_line_fits_80_columns(void **state)
{
	struct wait wait = wait_begin(&invocation, WAIT_FOREVER, 100);

	(void)state;
	has_terminal = true;
	now_us += HOUR_S * SECOND_US;
	assert_true(wait_for(&wait, "%0200d", 0));
	assert_in_range(strlen(printed()) - strlen(ERASE), 70, 79);
	wait_end(&wait);
}

static void test_it_is_silent_without_a_terminal_or_with_quiet(void **state)
{
	struct wait wait = wait_begin(&invocation, 20000, 100);

	(void)state;
	wait_out(&wait, "a node");
	has_terminal = invocation.quiet = true;
	wait = wait_begin(&invocation, 20000, 100);
	wait_out(&wait, "a node");
	assert_false(wait_progress_due(&wait));
	wait = wait_begin(NULL, 20000, 100);
	wait_out(&wait, "a node");
	assert_string_equal(printed(), "");
}

static void test_progress_goes_to_a_file_every_5_s(void **state)
{
	struct wait wait = wait_begin(&invocation, 12000, 100);

	(void)state;
	while (wait_pause(&wait))
		if (wait_progress_due(&wait))
			wait_progress(&wait, "%u done", wait.pauses);
	wait_end(&wait);
	assert_string_equal(printed(), "50 done\n100 done\n");
}

static void test_only_a_failure_or_its_own_wait_erases_the_line(void **state)
{
	static const char expected[] = ERASE "half" ERASE "domctl: too late\n";
	struct wait outer = wait_begin(&invocation, WAIT_FOREVER, 100), inner = wait_begin(&invocation, 200, 100);

	(void)state;
	has_terminal = true;
	wait_progress(&outer, "half");
	wait_out(&inner, "the map");
	assert_string_equal(printed(), ERASE "half");
	(fail)(&invocation, "DOM-Q003", "too late", NULL, NULL);
	const size_t size = strlen(printed());

	wait_end(&outer);
	assert_int_equal(strlen(printed()), size);
	assert_memory_equal(printed(), expected, strlen(expected));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_it_polls_until_the_deadline),
		TEST(test_work_counts_against_a_deadline_but_not_against_pauses),
		TEST(test_the_timeout_flag_replaces_the_default),
		TEST(test_a_terminal_shows_what_it_waits_for),
		TEST(test_the_line_fits_80_columns),
		TEST(test_it_is_silent_without_a_terminal_or_with_quiet),
		TEST(test_progress_goes_to_a_file_every_5_s),
		TEST(test_only_a_failure_or_its_own_wait_erases_the_line),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
