/* A clock mark that a target still lacks stays with that target while others come and go. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/node/backup/capture_internal.h"

static void test_a_pending_mark_outlives_the_removal_of_another_target(void **unused)
{
	static struct backup_state state;
	struct capture_clock clocks[BACKUP_TARGETS_MAX] = { 0 };

	(void)unused;
	state.target_count = BACKUP_TARGETS_MAX;
	for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++)
		state.targets[i].id = 1 + i;
	for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++)
		capture_clock_of(clocks, &state, 1 + i)->unstored = i < 2;

	for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++) /* The first is removed, and another is added. */
		state.targets[i].id++;
	assert_false(capture_clock_of(clocks, &state, 1 + BACKUP_TARGETS_MAX)->unstored);
	assert_true(capture_clock_of(clocks, &state, 2)->unstored);
	assert_false(capture_clock_of(clocks, &state, 3)->unstored);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_pending_mark_outlives_the_removal_of_another_target),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
