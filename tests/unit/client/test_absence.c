/* When two reads show that a key has stayed absent. The simulator's scenario txn-absent covers the commit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/routing/txn/absence.h"

static const struct key_absence first = { .source = { .shard = 7, .map_epoch = 3 }, .index = 100, .deleted_index = 40 };

static void a_later_deletion_ends_an_absence(void **state)
{
	const struct key_absence present = { 0 };
	struct key_absence later = first;

	(void)state;
	later.index = 200;
	later.deleted_index = 100;
	assert_true(absence_continues(&first, &later));
	later.deleted_index = 101;
	assert_false(absence_continues(&first, &later));
	assert_false(absence_continues(&first, &present));
	assert_false(absence_continues(&present, &present));
}

static void another_log_proves_nothing(void **state)
{
	static const struct read_source others[] = { { 8, 3, 0, 0 }, { 7, 4, 0, 0 }, { 7, 3, 1, 0 }, { 7, 3, 0, 1 } };

	(void)state;
	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++)
		assert_false(absence_continues(&first, &(struct key_absence){ .source = others[i], .index = 200 }));
}

static void a_subject_without_keys_is_compared_by_its_entry(void **state)
{
	struct key_absence earlier = first, later;

	(void)state;
	earlier.keyless = true;
	assert_false(absence_continues(&earlier, &first));
	later = earlier;
	assert_true(absence_continues(&earlier, &later));
	later.entry_version = 5;
	assert_false(absence_continues(&earlier, &later));
	earlier.entry_version = 5;
	assert_true(absence_continues(&earlier, &later));
	later.erasing_id = 9;
	assert_false(absence_continues(&earlier, &later));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_later_deletion_ends_an_absence),
		cmocka_unit_test(another_log_proves_nothing),
		cmocka_unit_test(a_subject_without_keys_is_compared_by_its_entry),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
