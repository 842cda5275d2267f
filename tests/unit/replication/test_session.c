/* tests/unit/replication/test_session.c: exactly once, against a model that keeps every record for ever and evicts by
 * the plain reading of the rules. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/array.h"
#include "base/prng.h"
#include "replication/session.h"

static struct session_table *table_new(uint32_t clients_max)
{
	return session_table_init(calloc(1, session_table_size(clients_max)), clients_max);
}

static struct session_result record_of(uint64_t client, uint64_t sequence, uint64_t index)
{
	return (struct session_result){ .client = client,
		.sequence = sequence,
		.version = index * 4096 + sequence,
		.index = index,
		.status = (uint32_t)(index % 3 == 0 ? STATUS_NOT_FOUND : STATUS_OK),
		.part = (uint32_t)(index % 5) };
}

static void note_client(void *arg, uint64_t client, uint32_t slot)
{
	(void)slot;
	*(uint64_t *)arg = client;
}

/* Returns the client that was evicted, or 0. */
static uint64_t record(struct session_table *table, uint64_t client, uint64_t sequence, uint64_t index)
{
	struct session_result result = record_of(client, sequence, index);
	uint64_t evicted = 0;
	session_record(table, &result, note_client, &evicted);
	return evicted;
}

static enum session_verdict check_fully(const struct session_table *table, uint64_t client, uint64_t sequence,
	uint64_t low_water, bool retry, struct session_result *result)
{
	return session_check(table, &(struct session_write){ client, sequence, low_water, .retry = retry }, result);
}

static enum session_verdict check(const struct session_table *table, uint64_t client, uint64_t sequence, bool retry)
{
	struct session_result result;
	return check_fully(table, client, sequence, 0, retry, &result);
}

static void test_a_repeat_answers_as_the_first_time(void **state)
{
	(void)state;
	struct session_table *table = table_new(4);
	struct session_result result;
	assert_int_equal(check_fully(table, 7, 1, 1, false, &result), SESSION_NEW);
	assert_int_equal(record(table, 7, 1, 10), 0);
	assert_int_equal(check_fully(table, 7, 1, 1, true, &result), SESSION_REPEAT);
	assert_int_equal(result.version, 10 * 4096 + 1);
	assert_int_equal(result.index, 10);
	assert_int_equal(result.status, STATUS_OK);
	assert_int_equal(check_fully(table, 7, 1, 1, false, &result), SESSION_REPEAT);
	free(table);
}

/* Two origins reorder a pipeline: 5 may come before 4. */
static void test_a_pipeline_may_arrive_out_of_order(void **state)
{
	(void)state;
	struct session_table *table = table_new(4);
	record(table, 7, 5, 10);
	assert_int_equal(check(table, 7, 4, false), SESSION_NEW);
	assert_int_equal(check(table, 7, 4, true), SESSION_NEW);
	record(table, 7, 4, 11);
	assert_int_equal(check(table, 7, 4, true), SESSION_REPEAT);
	assert_int_equal(check(table, 7, 5, true), SESSION_REPEAT);
	free(table);
}

static void test_the_ring_forgets_what_is_a_ring_older(void **state)
{
	(void)state;
	struct session_table *table = table_new(4);
	record(table, 7, 1, 10);
	record(table, 7, 1 + SESSION_RESULTS, 11);
	assert_int_equal(check(table, 7, 1, true), SESSION_UNKNOWN);
	assert_int_equal(check(table, 7, 1, false), SESSION_UNKNOWN);
	assert_int_equal(check(table, 7, 2, true), SESSION_NEW);
	free(table);
}

static void test_below_its_own_low_water_mark_nothing_is_applied(void **state)
{
	(void)state;
	struct session_table *table = table_new(4);
	struct session_result result;
	assert_int_equal(check_fully(table, 7, 3, 4, false, &result), SESSION_UNKNOWN);
	assert_int_equal(check_fully(table, 7, 4, 4, false, &result), SESSION_NEW);
	assert_int_equal(check_fully(table, 7, 0, 0, false, &result), SESSION_UNKNOWN);
	free(table);
}

static void test_eviction_in_order_of_last_use(void **state)
{
	(void)state;
	struct session_table *table = table_new(3);
	record(table, 1, 1, 10);
	record(table, 2, 1, 11);
	record(table, 3, 1, 12);
	record(table, 1, 2, 13);
	assert_false(session_evicted_ever(table));
	assert_int_equal(record(table, 4, 1, 14), 2);
	assert_true(session_evicted_ever(table));
	assert_int_equal(record(table, 5, 1, 15), 3);
	assert_int_equal(record(table, 6, 1, 16), 1);
	assert_int_equal(check(table, 1, 2, true), SESSION_UNKNOWN);
	assert_int_equal(check(table, 1, 3, false), SESSION_NEW);
	assert_int_equal(check(table, 6, 1, true), SESSION_REPEAT);
	free(table);
}

/* 9 was applied, the client evicted, and 10 brings it back: its being in the table does not show that 9 is new. */
static void test_a_client_that_came_back_does_not_apply_twice(void **state)
{
	(void)state;
	struct session_table *table = table_new(2);
	record(table, 1, 9, 10);
	record(table, 2, 1, 11);
	assert_int_equal(record(table, 3, 1, 12), 1);
	assert_int_equal(record(table, 1, 10, 13), 2);
	assert_int_equal(check(table, 1, 9, true), SESSION_UNKNOWN);
	/* Nor does an old write that was long under way and comes back first. */
	assert_int_equal(check(table, 2, 1, true), SESSION_UNKNOWN);
	free(table);
}

static void test_restore_refuses_what_record_never_left(void **state)
{
	(void)state;
	struct session_table *table = table_new(1);
	struct session_result result = record_of(1, 70, 10);
	assert_true(session_restore(table, &result));
	assert_false(session_restore(table, &result)); /* twice */
	result.sequence = 6;			       /* the same slot, older */
	assert_false(session_restore(table, &result));
	result = record_of(2, 1, 11); /* no room */
	assert_false(session_restore(table, &result));
	result = record_of(0, 1, 11);
	assert_false(session_restore(table, &result));
	assert_int_equal(check(table, 1, 70, true), SESSION_REPEAT);
	free(table);
}

/* --- the model ---------------------------------------------------------------------------------------- */

enum { MODEL_CLIENTS = 24, MODEL_SEQUENCES = 400 };
struct model {
	uint32_t clients_max;
	bool evicted_ever;
	bool held[MODEL_CLIENTS];
	uint64_t last_index[MODEL_CLIENTS];
	uint64_t index[MODEL_CLIENTS][MODEL_SEQUENCES]; /* of the record in the table; 0: none */
	bool applied[MODEL_CLIENTS][MODEL_SEQUENCES];	/* ever, in the table or not */
};

static unsigned model_count(const struct model *model)
{
	unsigned count = 0;
	for (unsigned i = 0; i < MODEL_CLIENTS; i++)
		count += model->held[i];
	return count;
}

static enum session_verdict model_check(const struct model *model, unsigned client, uint64_t sequence, bool retry)
{
	if (model->index[client][sequence] != 0)
		return SESSION_REPEAT;
	for (uint64_t s = sequence + SESSION_RESULTS; s < MODEL_SEQUENCES; s += SESSION_RESULTS) {
		if (model->index[client][s] != 0)
			return SESSION_UNKNOWN;
	}
	return retry && model->evicted_ever ? SESSION_UNKNOWN : SESSION_NEW;
}

static unsigned model_record(struct model *model, unsigned client, uint64_t sequence, uint64_t index)
{
	unsigned evicted = 0;
	if (!model->held[client] && model_count(model) == model->clients_max) {
		for (unsigned i = 1; i < MODEL_CLIENTS; i++) {
			if (model->held[i] && (evicted == 0 || model->last_index[i] < model->last_index[evicted]))
				evicted = i;
		}
		model->held[evicted] = false;
		model->evicted_ever = true;
		memset(model->index[evicted], 0, sizeof(model->index[evicted]));
	}
	model->held[client] = true;
	model->last_index[client] = index;
	for (uint64_t s = sequence % SESSION_RESULTS; s < sequence; s += SESSION_RESULTS)
		model->index[client][s] = 0;
	model->index[client][sequence] = index;
	model->applied[client][sequence] = true;
	return evicted;
}

static int compare_indexes(const void *a, const void *b)
{
	return ARRAY_ORDER(((const struct session_result *)a)->index, ((const struct session_result *)b)->index);
}

/* The table as the driver would rebuild it. */
static struct session_table *rebuilt(const struct model *model, struct prng *prng)
{
	struct session_table *table = table_new(model->clients_max);
	static struct session_result records[MODEL_CLIENTS * SESSION_RESULTS];
	size_t count = 0;
	for (unsigned c = 0; c < MODEL_CLIENTS; c++) {
		for (uint64_t s = 0; s < MODEL_SEQUENCES; s++) {
			if (model->index[c][s] != 0)
				records[count++] = record_of(c, s, model->index[c][s]);
		}
	}
	ARRAY_SORT(records, count, compare_indexes);
	if (model->evicted_ever && prng_chance(prng, 500000))
		session_set_evicted_ever(table);
	for (size_t i = 0; i < count; i++)
		assert_true(session_restore(table, &records[i]));
	if (model->evicted_ever)
		session_set_evicted_ever(table);
	return table;
}

static void run_model(uint64_t seed)
{
	struct prng prng;
	prng_seed(&prng, seed);
	static struct model model;
	memset(&model, 0, sizeof(model));
	model.clients_max = (uint32_t)(1 + prng_below(&prng, MODEL_CLIENTS));
	struct session_table *table = table_new(model.clients_max);
	uint64_t newest[MODEL_CLIENTS] = { 0 };
	for (uint64_t index = 1; index <= 1500; index++) {
		unsigned client = (unsigned)(1 + prng_below(&prng, MODEL_CLIENTS - 1));
		bool retry = prng_chance(&prng, 300000);
		uint64_t reach = retry ? 1 + prng_below(&prng, SESSION_RESULTS + 8) : 0;
		uint64_t sequence = newest[client] + 1 + prng_below(&prng, 3);
		if (reach != 0)
			sequence = newest[client] > reach ? newest[client] - reach : 1;
		if (sequence >= MODEL_SEQUENCES)
			continue;
		if (sequence > newest[client])
			newest[client] = sequence;
		struct session_result result;
		enum session_verdict verdict = check_fully(table, client, sequence, 0, retry, &result);
		assert_int_equal(verdict, model_check(&model, client, sequence, retry));
		if (verdict == SESSION_REPEAT) {
			struct session_result first = record_of(client, sequence, model.index[client][sequence]);
			assert_memory_equal(&result, &first, sizeof(result));
		} else if (verdict == SESSION_NEW) {
			if (retry)
				assert_false(model.applied[client][sequence]); /* what it is all for */
			assert_int_equal(
				record(table, client, sequence, index), model_record(&model, client, sequence, index));
		}
		assert_int_equal(session_evicted_ever(table), model.evicted_ever);
		if (prng_chance(&prng, 20000)) {
			struct session_table *again = rebuilt(&model, &prng);
			assert_int_equal(session_digest(again), session_digest(table));
			free(table);
			table = again;
		}
	}
	free(table);
}

static void test_model(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 60; seed++)
		run_model(seed);
}

/* Many ids in one small index: probes wrap and deletions shift. */
static void test_index_with_many_clients(void **state)
{
	(void)state;
	struct session_table *table = table_new(100);
	struct prng prng;
	prng_seed(&prng, 5);
	uint64_t clients[3000];
	for (uint64_t i = 0; i < 3000; i++) {
		clients[i] = prng_next(&prng) | 1;
		uint64_t evicted = record(table, clients[i], 1, i + 1);
		assert_int_equal(evicted, i < 100 ? 0 : clients[i - 100]);
		for (uint64_t back = 0; back < 110 && back <= i; back++)
			assert_int_equal(check(table, clients[i - back], 1, true),
				back < 100 ? SESSION_REPEAT : SESSION_UNKNOWN);
	}
	free(table);
}

static void test_digest_sees_every_field(void **state)
{
	(void)state;
	struct session_table *a = table_new(4), *b = table_new(4);
	struct session_result one = record_of(1, 1, 10), other = one;
	session_record(a, &one, note_client, NULL);
	other.status = STATUS_CONFLICT;
	session_record(b, &other, note_client, NULL);
	assert_int_not_equal(session_digest(a), session_digest(b));
	free(b);
	b = table_new(4);
	other = one;
	other.part++;
	session_record(b, &other, note_client, NULL);
	assert_int_not_equal(session_digest(a), session_digest(b));
	free(b);
	b = table_new(4);
	session_record(b, &one, note_client, NULL);
	assert_int_equal(session_digest(a), session_digest(b));
	session_set_evicted_ever(b);
	assert_int_not_equal(session_digest(a), session_digest(b));
	free(a);
	free(b);
}

/* --- start times -------------------------------------------------------------------------------------- */

/* What a replica does with one copy. Returns true if it was applied. */
static bool apply(struct session_table *table, struct session_write write, uint64_t index, session_evicted_fn *evicted,
	void *arg, struct session_result *result)
{
	if (session_check(table, &write, result) != SESSION_NEW || !session_admits(table, write.start_us, index))
		return false;
	*result = record_of(write.client, write.sequence, index);
	result->start_us = write.start_us;
	session_record(table, result, evicted, arg);
	return true;
}

static void count_eviction(void *arg, uint64_t client, uint32_t slot)
{
	(void)client, (void)slot;
	++*(uint64_t *)arg;
}

static void test_retries_are_applied_after_100000_clients(void **state)
{
	(void)state;
	enum { GONE = 100000, ACTIVE = 16384, RECORDS = SESSION_CLIENTS_DEFAULT * SESSION_RESULTS };
	struct session_table *table = table_new(SESSION_CLIENTS_DEFAULT);
	struct session_result result;
	uint64_t index = 0, evictions = 0;
	session_set_evicted_ever(table); /* By an earlier release. */
	for (uint64_t client = 1; client <= GONE; client++)
		assert_true(apply(table, (struct session_write){ client, 1, .start_us = client }, ++index,
			count_eviction, &evictions, &result));
	assert_int_equal(evictions, GONE - RECORDS);
	/* All have a write in flight, and the leader applies every second one before it fails. */
	for (unsigned retry = 0; retry <= 1; retry++) {
		for (uint64_t i = 0; i < ACTIVE; i += retry ? 1 : 2) {
			const struct session_write write = { GONE + 1 + i, 1, .start_us = GONE + 1, .retry = retry };
			assert_int_equal(apply(table, write, ++index, count_eviction, &evictions, &result),
				!retry || i % 2 == 1);
			assert_int_equal(session_check(table, &write, &result), SESSION_REPEAT);
		}
	}
	const struct session_write forgotten = { 1, 1, .start_us = 1, .retry = true };
	assert_int_equal(session_check(table, &forgotten, &result), SESSION_UNKNOWN);
	free(table);
}

static void test_a_wrong_clock_does_not_raise_the_floor(void **state)
{
	(void)state;
	struct session_table *table = table_new(1);
	assert_true(session_admits(table, 50 + SESSION_AHEAD_MAX_US, 50));
	assert_false(session_admits(table, 51 + SESSION_AHEAD_MAX_US, 50));
	assert_int_equal(session_start_us(table, 50), 50);
	const uint64_t floor_us = 5 * (uint64_t)SESSION_AHEAD_MAX_US; /* From a shard whose time is ahead. */
	session_raise_bounds(table, (struct session_bounds){ floor_us, floor_us });
	assert_false(session_admits(table, floor_us, 50));
	assert_true(session_admits(table, session_start_us(table, 50), 50));
	free(table);
}

enum { WRITERS = 90, WRITER_SLOTS = 3, WRITES = 3000 };
typedef struct session_result rows_by_slot[WRITERS + 1][WRITER_SLOTS];

static void delete_row(void *arg, uint64_t client, uint32_t slot)
{
	struct session_result *row = &(*(rows_by_slot *)arg)[client][slot];
	assert_int_equal(row->client, client);
	*row = (struct session_result){ 0 };
}

static struct session_table *reloaded(struct session_table *table, rows_by_slot *rows)
{
	static struct session_result sorted[(WRITERS + 1) * WRITER_SLOTS];
	struct session_table *again = table_new(1);
	const size_t count = sizeof(sorted) / sizeof(sorted[0]);
	memcpy(sorted, rows, sizeof(sorted));
	ARRAY_SORT(sorted, count, compare_indexes);
	session_raise_bounds(again, session_bounds(table));
	if (session_evicted_ever(table))
		session_set_evicted_ever(again);
	for (size_t i = 0; i < count; i++)
		assert_true(sorted[i].client == 0 || session_restore(again, &sorted[i]));
	assert_int_equal(session_digest(again), session_digest(table));
	return again;
}

/* Copies arrive in any order, start times are off, and several records share an index. A second replica is reloaded
 * from its rows now and then, and must stay equal. */
static void test_no_copy_is_applied_twice_whatever_the_clocks(void **state)
{
	(void)state;
	static rows_by_slot rows;
	static struct session_write writes[WRITES];
	static bool applied[WRITES];
	struct session_table *table = table_new(1), *other = table_new(1);
	struct session_result result;
	struct prng prng;
	uint64_t evictions = 0, retries_applied = 0;
	prng_seed(&prng, 9);
	for (uint64_t i = 0; i < WRITES; i++) {
		writes[i] = (struct session_write){ .client = 1 + prng_below(&prng, WRITERS),
			.sequence = (i + 1) * SESSION_RESULTS + prng_below(&prng, WRITER_SLOTS),
			.start_us = 1 + i + prng_below(&prng, 100) };
		for (unsigned copy = 0; copy < 3; copy++) {
			const uint64_t at = i - prng_below(&prng, i < 300 ? i + 1 : 300), index = 1 + i / 8;
			writes[at].retry = prng_chance(&prng, 500000);
			const bool applies = apply(table, writes[at], index, count_eviction, &evictions, &result);
			assert_int_equal(apply(other, writes[at], index, delete_row, &rows, &result), applies);
			if (!applies)
				continue;
			assert_false(applied[at]);
			applied[at] = true;
			retries_applied += writes[at].retry && evictions > 0;
			rows[result.client][session_slot(result.sequence)] = result;
		}
		if (i % 50 == 0) {
			struct session_table *again = reloaded(other, &rows);
			free(other);
			other = again;
		}
		assert_int_equal(session_digest(other), session_digest(table));
	}
	assert_true(retries_applied > 100);
	free(table);
	free(other);
}

/* Retries of an older client overtake their first copies, which come after many evictions and get new start times. */
static void test_a_retry_without_a_start_time_pins_its_slot(void **state)
{
	(void)state;
	enum { PINNED = SESSION_RESULTS / 4 };
	static rows_by_slot rows;
	struct session_table *table = table_new(1);
	struct session_result result;
	uint64_t index = 0;
	for (uint64_t client = 1; client <= PINNED + 1; client++) {
		const struct session_write retry = { client, 1, .start_us = SESSION_START_UNKNOWN, .retry = true };
		assert_int_equal(apply(table, retry, ++index, delete_row, &rows, &result), client <= PINNED);
		if (client <= PINNED)
			rows[client][1] = result;
		else
			assert_int_equal(session_check(table, &retry, &result), SESSION_UNKNOWN);
	}
	assert_false(session_admits(table, SESSION_START_UNKNOWN, index));
	for (uint64_t i = 0; i < WRITES; i++) {
		/* Client 1 reuses its pinned slot. The others take turns, and several share an index. */
		const struct session_write write = { i == 0 ? 1 : PINNED + 1 + i % (WRITERS - PINNED),
			(i + 1) * SESSION_RESULTS + 1, .start_us = session_start_us(table, index) };
		index += i % 5 == 0;
		assert_true(apply(table, write, index, delete_row, &rows, &result));
		rows[result.client][1] = result;
		if (i % 500 == 0) {
			struct session_table *again = reloaded(table, &rows);
			free(table);
			table = again;
		}
	}
	assert_true(session_evicted_ever(table));
	assert_true(session_bounds(table).newest_us < SESSION_AHEAD_MAX_US);
	for (uint64_t client = 1; client <= PINNED; client++) {
		const struct session_write first = { client, 1, .start_us = session_start_us(table, index) };
		assert_int_equal(session_check(table, &first, &result), client == 1 ? SESSION_UNKNOWN : SESSION_REPEAT);
	}
	free(table);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_repeat_answers_as_the_first_time),
		cmocka_unit_test(test_a_pipeline_may_arrive_out_of_order),
		cmocka_unit_test(test_the_ring_forgets_what_is_a_ring_older),
		cmocka_unit_test(test_below_its_own_low_water_mark_nothing_is_applied),
		cmocka_unit_test(test_eviction_in_order_of_last_use),
		cmocka_unit_test(test_a_client_that_came_back_does_not_apply_twice),
		cmocka_unit_test(test_restore_refuses_what_record_never_left),
		cmocka_unit_test(test_model),
		cmocka_unit_test(test_retries_are_applied_after_100000_clients),
		cmocka_unit_test(test_a_wrong_clock_does_not_raise_the_floor),
		cmocka_unit_test(test_no_copy_is_applied_twice_whatever_the_clocks),
		cmocka_unit_test(test_a_retry_without_a_start_time_pins_its_slot),
		cmocka_unit_test(test_index_with_many_clients),
		cmocka_unit_test(test_digest_sees_every_field),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
