/* tests/unit/storage/test_rows.c: rows in front of an engine that is a plain array here. Whatever is written, read,
 * handed over, forgotten, in any order and with little room: what is known of a row is the last word on it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/prng.h"
#include "storage/engine/rows.h"

enum { OWNERS = 2, KEYS = 300, STEPS = 200000, ROOM = 16 << 10 };

static struct rows rows;
static struct prng prng;
/* 0: there is no such row. What is `below` was handed over. */
static struct owner {
	struct rows_ahead ahead;
	uint32_t last[KEYS], below[KEYS];
	uint32_t sealed[KEYS]; /* `last` at the time of rows_seal(). */
	bool in_transit;
	uint64_t read_at; /* a read of `read_key` from below that is under way since so many writes */
	uint32_t read_key, read_value;
	bool reading;
} owners[OWNERS];

static struct buffer *value_of(uint32_t value)
{
	struct buffer *buffer = NULL;
	if (value != 0) {
		buffer = buffer_new(sizeof(value) + value % 200);
		assert_non_null(buffer);
		memset(buffer->data, 0, buffer->size);
		memcpy(buffer->data, &value, sizeof(value));
	}
	return buffer;
}

static struct row *row_of(uint32_t key, uint32_t value)
{
	struct row *row = row_new('k', bytes_of(&key, sizeof(key)), value_of(value));
	assert_non_null(row);
	return row;
}

/* UINT32_MAX: not known. */
static uint32_t find(const struct owner *owner, uint32_t key)
{
	uint8_t tagged[1 + sizeof(key)] = { 'k' };
	struct buffer *row = NULL;
	uint32_t value = 0;
	memcpy(tagged + 1, &key, sizeof(key));
	if (!rows_find(&rows, &owner->ahead, bytes_of(tagged, sizeof(tagged)), &row))
		return UINT32_MAX;
	if (row)
		memcpy(&value, row->data, sizeof(value));
	buffer_unref(row);
	return value;
}

/* Calls alternate between sealing the rows and writing them. */
static void hand_over(struct owner *owner)
{
	assert_true(owner->ahead.count <= KEYS);
	owner->in_transit = !owner->in_transit;
	if (owner->in_transit) {
		rows_seal(&owner->ahead);
		memcpy(owner->sealed, owner->last, sizeof(owner->last));
		return;
	}
	LIST_EACH_SAFE(link, &owner->ahead.sealed)
	{
		const struct row *row = LIST_ENTRY(link, struct row, link);
		uint32_t key, value = 0;
		memcpy(&key, row->key + 1, sizeof(key));
		if (row->value)
			memcpy(&value, row->value->data, sizeof(value));
		owner->below[key] = value;
	}
	rows_handed_over(&rows, &owner->ahead);
	assert_memory_equal(owner->below, owner->sealed, sizeof(owner->last));
	assert_true(rows.size <= rows.size_max);
}

/* Mostly one; else enough for several groups, with keys that stand twice. */
static void put_some(struct owner *owner)
{
	struct list batch;
	list_init(&batch);
	for (uint64_t left = prng_below(&prng, 50) == 0 ? prng_below(&prng, 100) : 1; left > 0; left--) {
		uint32_t key = (uint32_t)prng_below(&prng, KEYS);
		owner->last[key] = prng_below(&prng, 4) == 0 ? 0 : 1 + (uint32_t)prng_below(&prng, 1 << 30);
		list_push_back(&batch, &row_of(key, owner->last[key])->link);
	}
	rows_put(&rows, &owner->ahead, &batch);
	assert_true(list_empty(&batch));
}

static void step(struct owner *owner)
{
	uint32_t key = (uint32_t)prng_below(&prng, KEYS);
	switch (prng_below(&prng, 8)) {
	case 0:
	case 1:
	case 2:
		put_some(owner);
		break;
	case 3: /* a read that begins now, and ends when others have written */
		owner->reading = find(owner, key) == UINT32_MAX;
		owner->read_at = owner->ahead.written;
		owner->read_key = key;
		owner->read_value = owner->below[key];
		break;
	case 4:
		if (owner->reading)
			rows_keep(&rows, &owner->ahead, row_of(owner->read_key, owner->read_value), owner->read_at);
		owner->reading = false;
		break;
	case 5:
		if (prng_below(&prng, 20) == 0)
			hand_over(owner);
		break;
	case 6: /* opened anew: what was handed over is what there is */
		if (prng_below(&prng, 200) != 0)
			break;
		rows_begin(&rows, &owner->ahead);
		memcpy(owner->last, owner->below, sizeof(owner->last));
		owner->reading = owner->in_transit = false;
		break;
	default:
		break;
	}
}

static void test_last_word(void **state)
{
	uint32_t known = 0;
	(void)state;
	prng_seed(&prng, 5);
	assert_true(rows_init(&rows, ROOM, 1));
	for (unsigned i = 0; i < OWNERS; i++)
		rows_begin(&rows, &owners[i].ahead);
	for (unsigned i = 0; i < STEPS; i++) {
		struct owner *owner = &owners[prng_below(&prng, OWNERS)];
		uint32_t key = (uint32_t)prng_below(&prng, KEYS), value;
		step(owner);
		value = find(owner, key);
		if (value == UINT32_MAX) /* then it is not ahead either */
			assert_int_equal(owner->below[key], owner->last[key]);
		else
			assert_int_equal(value, owner->last[key]);
		known += value != UINT32_MAX;
	}
	assert_true(known > STEPS / 10);
	assert_true(known < STEPS - STEPS / 10); /* there was too little room for all */
	for (unsigned i = 0; i < OWNERS; i++)
		rows_begin(&rows, &owners[i].ahead);
	rows_deinit(&rows);
}

/* What is asked for again and again outlives what went by once. */
static void test_second_chance(void **state)
{
	struct owner *owner = &owners[0];
	(void)state;
	assert_true(rows_init(&rows, ROOM, 2));
	rows_begin(&rows, &owner->ahead);
	for (uint32_t key = 0; key < 10000; key++) {
		rows_keep(&rows, &owner->ahead, row_of(key, 1), owner->ahead.written);
		assert_int_equal(find(owner, 0), 1);
	}
	assert_int_equal(find(owner, 1), UINT32_MAX);
	/* One that would take most of the room is not kept at all. */
	struct row *large = row_new('k', bytes_text("large"), buffer_new(ROOM / 2));
	assert_non_null(large);
	rows_keep(&rows, &owner->ahead, large, owner->ahead.written);
	struct buffer *row;
	assert_false(rows_find(&rows, &owner->ahead, bytes_text("klarge"), &row));
	rows_begin(&rows, &owner->ahead);
	rows_deinit(&rows);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_last_word),
		cmocka_unit_test(test_second_chance),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
