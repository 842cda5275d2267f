/* struct hash_index against a set of flags, with hashes that collide and wrap around the end of the slots. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdbool.h>

#include "base/hash_index.h"
#include "base/prng.h"

enum { ITEMS = 32, STEPS = 4000 };

static uint64_t hash_at(const void *hashes, uint32_t position)
{
	return ((const uint64_t *)hashes)[position];
}

static unsigned visits(const struct hash_index *index, uint64_t hash, uint32_t position)
{
	unsigned count = 0;

	HASH_INDEX_EACH(at, index, hash)
	{
		count += at == position;
	}
	return count;
}

static void items_are_found_until_they_are_removed(void **state)
{
	uint32_t slots[2 * ITEMS] = { 0 };
	uint64_t hashes[ITEMS] = { 0 };
	bool present[ITEMS] = { false };
	struct hash_index index;
	struct prng prng;

	(void)state;
	prng_seed(&prng, 1);
	hash_index_init(&index, slots, ITEMS);
	for (unsigned step = 0; step < STEPS; step++) {
		const uint32_t at = (uint32_t)prng_below(&prng, ITEMS);

		if (present[at]) {
			hash_index_remove(&index, at, hash_at, hashes);
		} else {
			hashes[at] = UINT32_MAX - 8 + prng_below(&prng, 16);
			hash_index_add(&index, hashes[at], at);
		}
		present[at] = !present[at];
		for (uint32_t i = 0; i < ITEMS; i++)
			assert_int_equal(visits(&index, hashes[i], i), present[i]);
	}
}

static void a_full_index_keeps_the_order_and_a_reset_empties_it(void **state)
{
	uint32_t slots[2 * ITEMS] = { 0 }, expected = 0;
	struct hash_index index = { 0 };

	(void)state;
	assert_int_equal(visits(&index, 7, 0), 0);
	assert_int_equal(hash_index_slots(ITEMS), 2 * ITEMS);
	assert_int_equal(hash_index_slots(ITEMS + 1), 4 * ITEMS);
	hash_index_init(&index, slots, ITEMS);
	for (uint32_t i = 0; i < ITEMS; i++)
		hash_index_add(&index, 7, i);
	HASH_INDEX_EACH(at, &index, 7)
	{
		assert_int_equal(at, expected++);
	}
	assert_int_equal(expected, ITEMS);
	hash_index_reset(&index, ITEMS / 2);
	hash_index_add(&index, 7, 1);
	assert_int_equal(visits(&index, 7, 0), 0);
	assert_int_equal(visits(&index, 7, 1), 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(items_are_found_until_they_are_removed),
		cmocka_unit_test(a_full_index_keeps_the_order_and_a_reset_empties_it),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
