/* Lookup, growth and eviction of struct hash_slots. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash_slots.h"

enum { CAPACITY = 64 };

struct item {
	struct hash_slot head;
	uint64_t value;
};

static struct hash_slots table;

static int set_up(void **state)
{
	const size_t size = HASH_SLOTS_SIZE(CAPACITY, sizeof(struct item));

	*state = malloc(size);
	assert_non_null(*state);
	hash_slots_init(&table, memset(*state, 0xa5, size), CAPACITY, sizeof(struct item));
	return 0;
}

static int tear_down(void **state)
{
	free(*state);
	return 0;
}

/* Three neighbours share each bucket. */
static struct hash128 hash_of(uint64_t value)
{
	return (struct hash128){ .low = value, .high = value / 3 };
}

static void add(uint64_t value)
{
	struct item *item = hash_slots_take(&table, hash_of(value));

	assert_int_equal(item->value, 0);
	item->value = value;
}

static bool has(uint64_t value)
{
	const struct item *item = hash_slots_find(&table, hash_of(value));

	assert_true(item == NULL || item->value == value);
	return item != NULL;
}

static void nothing_is_evicted_below_the_capacity(void **state)
{
	(void)state;
	assert_null(hash_slots_find(&(struct hash_slots){ 0 }, hash_of(1)));
	for (uint64_t value = 1; value <= CAPACITY; value++) {
		assert_false(has(value));
		add(value);
		for (uint64_t earlier = 1; earlier <= value; earlier++)
			assert_true(has(earlier));
	}
	assert_ptr_equal(hash_slots_take(&table, hash_of(7)), hash_slots_find(&table, hash_of(7)));
	add(CAPACITY + 1); /* Every slot is recent. */
	assert_false(has(1));
	assert_true(has(2));
}

static void a_slot_in_use_outlasts_a_stream_of_others(void **state)
{
	unsigned found = 0;

	(void)state;
	add(1);
	for (uint64_t value = 2; value <= 1000; value++) {
		assert_true(has(1));
		add(value);
	}
	for (uint64_t value = 1; value <= 1000; value++)
		found += has(value);
	assert_int_equal(found, CAPACITY);
	assert_true(has(1000));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(nothing_is_evicted_below_the_capacity, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_slot_in_use_outlasts_a_stream_of_others, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
