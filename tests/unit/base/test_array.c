/* Growth and overflow of the arrays of base/array.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <malloc.h>

#include "base/array.h"
#include "base/prng.h"

enum { STEPS = 5000 };

struct pair {
	uint64_t first, second;
};

static void appended_items_survive_growth_and_a_falling_count(void **state)
{
	struct pair *items = NULL;
	uint32_t count = 0;
	struct prng prng;

	(void)state;
	prng_seed(&prng, 1);
	for (unsigned step = 0; step < STEPS; step++) {
		const uint64_t next = count;

		assert_true(ARRAY_APPEND(items, count, (struct pair){ next, ~next }));
		assert_true(malloc_usable_size(items) >= count * sizeof(*items));
		if (prng_below(&prng, 100) != 0)
			continue;
		for (uint64_t i = 0; i < count; i++)
			assert_true(items[i].first == i && items[i].second == ~i);
		count = (uint32_t)prng_below(&prng, count);
	}
	free(items);
}

static void reserving_keeps_the_content_and_grows_seldom(void **state)
{
	uint8_t *data = NULL;
	size_t size = 0, capacity = 0;
	unsigned growths = 0;
	struct prng prng;

	(void)state;
	prng_seed(&prng, 2);
	for (unsigned step = 0; step < STEPS; step++) {
		const size_t more = step == 0 ? 1000 : prng_below(&prng, 40), before = capacity;

		assert_true(ARRAY_RESERVE(data, capacity, size, more));
		assert_in_range(capacity, size + more, malloc_usable_size(data));
		growths += capacity != before;
		for (size_t i = 0; i < more; i++, size++)
			data[size] = (uint8_t)size;
	}
	for (size_t i = 0; i < size; i++)
		assert_int_equal(data[i], (uint8_t)i);
	assert_in_range(growths, 1, 10);
	free(data);
}

static void sizes_that_overflow_change_nothing(void **state)
{
	struct pair *items = NULL;
	uint8_t *bytes = NULL;
	size_t capacity = 0;
	uint32_t narrow = 0;

	(void)state;
	assert_true(ARRAY_RESERVE(items, capacity, 0, 2));
	const struct pair *const before = items;
	const size_t capacity_before = capacity;

	assert_false(ARRAY_RESERVE(items, capacity, 2, SIZE_MAX));		    /* The sum. */
	assert_false(ARRAY_RESERVE(items, capacity, 2, SIZE_MAX / sizeof(*items))); /* The product. */
	assert_false(ARRAY_MAKE_ROOM(items, SIZE_MAX / 2 + 1));
	assert_ptr_equal(items, before);
	assert_int_equal(capacity, capacity_before);
	assert_false(ARRAY_RESERVE(bytes, narrow, 0, (size_t)UINT32_MAX + 1)); /* The capacity's type. */
	assert_null(bytes);
	assert_int_equal(narrow, 0);
	free(items);
}

static int compare_numbers(const void *a, const void *b)
{
	return ARRAY_ORDER(*(const uint64_t *)a, *(const uint64_t *)b);
}

static void sorting_orders_distant_numbers(void **state)
{
	uint64_t numbers[] = { UINT64_MAX, 0, UINT64_C(1) << 32 }, *none = NULL;
	const uint64_t sorted[] = { 0, UINT64_C(1) << 32, UINT64_MAX };

	(void)state;
	ARRAY_SORT(none, 0, compare_numbers);
	ARRAY_SORT(numbers, 3, compare_numbers);
	assert_memory_equal(numbers, sorted, sizeof(sorted));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(appended_items_survive_growth_and_a_falling_count),
		cmocka_unit_test(reserving_keeps_the_content_and_grows_seldom),
		cmocka_unit_test(sizes_that_overflow_change_nothing),
		cmocka_unit_test(sorting_orders_distant_numbers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
