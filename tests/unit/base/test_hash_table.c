/* struct hash_table against a set of flags, with items that share hashes and buckets. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/hash_table.h"
#include "base/prng.h"

enum { ITEMS = 600, STEPS = 3000 };

struct item {
	bool present;
	struct hash_link link;
};

/* Three items have each hash, and many hashes each bucket. */
static uint64_t hash_of(size_t number)
{
	return number / 3 * 16;
}

static void check_items(const struct hash_table *table, const struct item items[ITEMS])
{
	size_t count = 0;

	for (size_t i = 0; i < ITEMS; i++) {
		unsigned found = 0;

		for (struct hash_link *link = hash_table_find(table, hash_of(i)); link;
			link = hash_table_find_next(link)) {
			assert_int_equal(link->hash, hash_of(i));
			found += link == &items[i].link;
		}
		assert_int_equal(found, items[i].present);
		count += found;
	}
	assert_int_equal(table->count, count);
}

static void items_are_found_through_growth_and_removal(void **state)
{
	static struct item items[ITEMS];
	struct hash_table table = { 0 };
	struct prng prng;

	(void)state;
	prng_seed(&prng, 1);
	for (unsigned step = 0; step < STEPS; step++) {
		const size_t at = prng_below(&prng, ITEMS);

		if (step % 50 == 0)
			check_items(&table, items);
		if (items[at].present) {
			hash_table_remove(&table, &items[at].link);
		} else {
			assert_true(hash_table_reserve(&table, 1));
			hash_table_add(&table, &items[at].link, hash_of(at));
		}
		items[at].present = !items[at].present;
	}
	assert_false(hash_table_reserve(&table, SIZE_MAX));
	HASH_TABLE_EACH_SAFE(link, &table)
	{
		hash_table_remove(&table, link);
		*LIST_ENTRY(link, struct item, link) = (struct item){ 0 };
	}
	assert_int_equal(table.count, 0);
	check_items(&table, items);
	hash_table_deinit(&table);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(items_are_found_through_growth_and_removal) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
