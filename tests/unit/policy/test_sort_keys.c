/* The narrowed search in a principal's grants, compared with a linear one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/prng.h"
#include "policy/access/evaluate.h"
#include "policy/map/access_sort_keys.h"

enum { GRANTS_MAX = 40, TEXT_MAX = 24, CAPACITY = 2047 };

struct sample {
	uint8_t data[TEXT_MAX];
	size_t size;
};

static struct bytes bytes_in(const struct sample *sample)
{
	return bytes_of(sample->data, sample->size);
}

static int by_bytes(const void *a, const void *b)
{
	return bytes_compare(bytes_in(a), bytes_in(b));
}

/* Mostly zero bytes, so that padding and ties beyond eight bytes are common. */
static struct sample random_text(struct prng *prng, size_t shared)
{
	static const uint8_t letters[] = { 0, 0, 0, 0, 0, 0, 1, 0xff };
	struct sample sample = { .size = shared + prng_below(prng, 14) };

	for (size_t i = 0; i < sample.size; i++)
		sample.data[i] = i < shared ? 1 : letters[prng_below(prng, sizeof(letters))];
	return sample;
}

/* redis:a has `before` grants, so that those of redis:b start anywhere in a block of the summary. */
static void fill(struct access_table *table, const struct sample *prefixes, size_t count, uint8_t before)
{
	uint8_t encoded[CAPACITY], records[CAPACITY];
	struct packer grants, packer;
	const char *why = NULL;

	pack_init(&grants, encoded, sizeof(encoded));
	for (uint8_t letter = 0; letter < before; letter++)
		access_grant_encode((struct access_grant){ bytes_of(&letter, 1), ACCESS_READ }, &grants);
	pack_init(&packer, records, sizeof(records));
	access_principal_encode(
		&(struct access_principal){ .name = bytes_text("redis:a"), .rate = 1, .grants = pack_result(&grants) },
		&packer);
	pack_init(&grants, encoded, sizeof(encoded));
	for (size_t i = 0; i < count; i++) {
		if (i == 0 || by_bytes(&prefixes[i - 1], &prefixes[i]) != 0)
			access_grant_encode(
				(struct access_grant){ bytes_in(&prefixes[i]), 1U << prefixes[i].size % 3 }, &grants);
	}
	access_principal_encode(
		&(struct access_principal){ .name = bytes_text("redis:b"), .grants = pack_result(&grants) }, &packer);
	const struct access_change change = access_change_to(table, table->settings, pack_result(&packer));
	assert_int_equal(access_change_check(table, &change, &why), STATUS_OK);
	access_change_apply(table, &change, 1);
}

static void check_key(const struct access_table *table, struct bytes key)
{
	const struct access_caller caller = access_caller_of(table, bytes_text("redis:b"));
	const struct grant_range range = sort_keys_narrow(table, caller.entries[0], key);
	struct access_grant grant;
	struct unpacker grants;
	uint8_t rights = 0;

	unpack_init(&grants, access_table_principal(table, caller.entries[0]).grants);
	for (uint32_t at = caller.entries[0]->first_grant; access_grant_next(&grants, &grant); at++) {
		assert_true(at >= range.low || bytes_compare(grant.prefix, key) < 0);
		assert_true(at < range.high || bytes_compare(grant.prefix, key) > 0);
		rights |= bytes_starts_with(key, grant.prefix) ? grant.rights : 0;
	}
	assert_int_equal(access_rights(&caller, key), rights);
}

static void agrees_with_a_linear_search(void **state)
{
	void *memory = malloc(access_table_memory(CAPACITY));
	struct sample prefixes[GRANTS_MAX];
	struct access_table table;
	struct prng prng;

	(void)state;
	prng_seed(&prng, 1);
	access_table_init(&table, memory, CAPACITY);
	for (unsigned round = 0; round < 1000; round++) {
		const size_t count = 1 + prng_next(&prng) % GRANTS_MAX, shared = prng_below(&prng, 4);

		for (size_t i = 0; i < count; i++)
			prefixes[i] = random_text(&prng, shared);
		qsort(prefixes, count, sizeof(prefixes[0]), by_bytes);
		fill(&table, prefixes, count, (uint8_t)(round % 11));
		for (unsigned i = 0; i < 50; i++) {
			const struct sample key = random_text(&prng, i % 5 == 0 ? 0 : shared);

			check_key(&table, bytes_in(&key));
			check_key(&table, bytes_in(&prefixes[i % count]));
		}
	}
	free(memory);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(agrees_with_a_linear_search) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
