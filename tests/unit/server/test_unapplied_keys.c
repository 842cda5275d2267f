/* The table of keys that large unapplied transactions write. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/hash.h"
#include "server/replica/queues/unapplied_keys.h"

enum { KEYS = 250 }; /* In each entry. */

static uint64_t hash_of(uint64_t entry, uint64_t key)
{
	const uint64_t name[] = { entry, key };

	return hash64(bytes_of(name, sizeof(name)));
}

/* Entry `index` writes the keys of `entry`. */
static bool add(struct unapplied_keys *keys, uint64_t entry, uint64_t index, uint64_t applied)
{
	uint64_t hashes[KEYS];

	for (unsigned i = 0; i < KEYS; i++)
		hashes[i] = hash_of(entry, i);
	return unapplied_keys_add(keys, hashes, KEYS, index, applied);
}

static void assert_found(const struct unapplied_keys *keys, uint64_t entry, uint64_t index)
{
	for (unsigned i = 0; i < KEYS; i++)
		assert_int_equal(unapplied_keys_find(keys, hash_of(entry, i)), index);
}

static void test_a_key_has_its_last_entry_and_no_other_key_has_any(void **state)
{
	struct unapplied_keys keys = { 0 };

	(void)state;
	assert_found(&keys, 1, 0);
	assert_true(add(&keys, 1, 1, 0));
	assert_true(add(&keys, 2, 2, 0));
	assert_true(add(&keys, 1, 3, 0));
	assert_found(&keys, 1, 3);
	assert_found(&keys, 2, 2);
	assert_found(&keys, 3, 0);
	unapplied_keys_clear(&keys);
}

static void test_a_stream_of_entries_keeps_only_the_unapplied(void **state)
{
	enum { LAG = 8 };
	struct unapplied_keys keys = { 0 };

	(void)state;
	for (uint64_t index = 1; index < 1000; index++) {
		const uint64_t applied = index > LAG ? index - LAG : 0;

		assert_true(add(&keys, index, index, applied));
		assert_found(&keys, applied + 1, applied + 1);
		assert_true(keys.size <= 6 * LAG * KEYS);
	}
	unapplied_keys_clear(&keys);
}

static void test_a_full_table_refuses_keys_and_loses_none(void **state)
{
	struct unapplied_keys keys = { 0 };
	uint64_t count = 0;

	(void)state;
	while (add(&keys, count + 1, count + 1, 0))
		count++;
	assert_true(count * KEYS >= UNAPPLIED_KEYS_MAX);
	assert_true(keys.size * sizeof(*keys.slots) <= 2 << 20);
	assert_int_equal(keys.last, count);
	for (uint64_t index = 1; index <= count; index++)
		assert_found(&keys, index, index);
	unapplied_keys_clear(&keys);
	assert_true(add(&keys, 1, count + 1, count));
	unapplied_keys_clear(&keys);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_key_has_its_last_entry_and_no_other_key_has_any),
		cmocka_unit_test(test_a_stream_of_entries_keeps_only_the_unapplied),
		cmocka_unit_test(test_a_full_table_refuses_keys_and_loses_none),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
