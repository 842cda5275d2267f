/* The checker of transaction histories: known anomalies, then random small histories against all serial orders. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/prng.h"
#include "tests/lib/serializability.h"

#define COUNT(type, ...) (sizeof((type[]){ __VA_ARGS__ }) / sizeof(type))
#define APPEND(k, e)                                                                                                   \
	{                                                                                                              \
		.kind = LIST_APPEND, .key = (k), .element = (e)                                                        \
	}
#define EMPTY(k)                                                                                                       \
	{                                                                                                              \
		.kind = LIST_READ, .key = (k)                                                                          \
	}
#define READ_AT(v, k, ...)                                                                                             \
	{                                                                                                              \
		.kind = LIST_READ, .key = (k), .version = (v), .list = (uint32_t[]){ __VA_ARGS__ },                    \
		.length = COUNT(uint32_t, __VA_ARGS__)                                                                 \
	}
#define READ(k, ...) READ_AT(0, k, __VA_ARGS__)
#define CONFLICT(k, n)                                                                                                 \
	{                                                                                                              \
		.kind = LIST_CONFLICT, .key = (k), .length = (n)                                                       \
	}
#define TXN(result, from, to, ...)                                                                                     \
	{                                                                                                              \
		.outcome = LIST_##result, .invoked = (from), .returned = (to),                                         \
		.ops = (struct list_op[]){ __VA_ARGS__ }, .op_count = COUNT(struct list_op, __VA_ARGS__)               \
	}
#define OK(...) TXN(COMMITTED, 0, 100, __VA_ARGS__) /* All of these overlap. */
#define EXPECT(anomaly, ...)                                                                                           \
	assert_int_equal(                                                                                              \
		list_history_check((struct list_txn[]){ __VA_ARGS__ }, COUNT(struct list_txn, __VA_ARGS__), &report),  \
		ANOMALY_##anomaly)

enum { X, Y };
static struct anomaly_report report;

static void test_serial_history_passes(void **state)
{
	(void)state;
	EXPECT(NONE, TXN(COMMITTED, 1, 2, EMPTY(X), APPEND(X, 1), APPEND(Y, 2)),
		TXN(COMMITTED, 3, 4, READ(X, 1), READ(Y, 2), APPEND(X, 3), APPEND(X, 4)),
		TXN(COMMITTED, 5, 6, READ(X, 1, 3, 4), READ(Y, 2)));
	assert_int_equal(list_history_check(NULL, 0, &report), ANOMALY_NONE);
}

static void test_g0(void **state)
{
	(void)state;
	EXPECT(G0, OK(APPEND(X, 1), APPEND(Y, 2)), OK(APPEND(X, 3), APPEND(Y, 4)), OK(READ(X, 1, 3), READ(Y, 4, 2)));
	assert_string_equal(report.text, "G0 (write cycle): T0 -ww-> T1 -ww-> T0");
}

static void test_g1a(void **state)
{
	(void)state;
	EXPECT(G1A, TXN(ABORTED, 0, 9, APPEND(X, 1)), OK(READ(X, 1)));
	EXPECT(NONE, TXN(ABORTED, 0, 9, READ(Y, 7), APPEND(X, 1)), OK(EMPTY(X)));
}

static void test_g1b(void **state)
{
	(void)state;
	EXPECT(G1B, OK(APPEND(X, 1), APPEND(X, 2)), OK(READ(X, 1)));
	EXPECT(G1B, OK(APPEND(X, 1), APPEND(X, 2)), OK(READ(X, 2)));
}

static void test_g1c(void **state)
{
	(void)state;
	EXPECT(G1C, OK(APPEND(X, 1), READ(Y, 2)), OK(APPEND(Y, 2), READ(X, 1)));
}

static void test_g_single(void **state)
{
	(void)state;
	EXPECT(G_SINGLE, OK(APPEND(X, 1), APPEND(Y, 2)), OK(READ(X, 1), EMPTY(Y)), OK(READ(Y, 2)));
	EXPECT(G_SINGLE, OK(APPEND(X, 1), APPEND(Y, 2)), OK(READ(X, 1), EMPTY(Y))); /* Nobody ever reads 2. */
	assert_int_equal(report.witness_count, 2);
}

static void test_g2(void **state)
{
	(void)state;
	EXPECT(G2, OK(EMPTY(X), APPEND(Y, 1)), OK(EMPTY(Y), APPEND(X, 2)), OK(READ(X, 2), READ(Y, 1)));
	EXPECT(G2, OK(APPEND(X, 1)), OK(APPEND(Y, 2)), OK(READ(X, 1), EMPTY(Y)),
		OK(EMPTY(X), READ(Y, 2))); /* Long fork. */
}

static void test_stale_read(void **state)
{
	(void)state;
	EXPECT(REAL_TIME, TXN(COMMITTED, 1, 2, APPEND(X, 1)), TXN(COMMITTED, 3, 4, EMPTY(X)));
	assert_string_equal(report.text, "real-time order violated: T0 -before-> T1 -rw-> T0");
	EXPECT(NONE, TXN(COMMITTED, 1, 3, APPEND(X, 1)), TXN(COMMITTED, 3, 4, EMPTY(X)));
	/* Each key alone is linearizable, but the reader sees the later write without the earlier one. */
	EXPECT(REAL_TIME, TXN(COMMITTED, 1, 2, APPEND(X, 1)), TXN(COMMITTED, 3, 4, APPEND(Y, 2)),
		OK(EMPTY(X), READ(Y, 2)));
}

static void test_lost_update(void **state)
{
	(void)state;
	EXPECT(LOST_UPDATE, OK(EMPTY(X), APPEND(X, 1)), OK(EMPTY(X), APPEND(X, 2)));
	EXPECT(LOST_UPDATE, OK(APPEND(X, 1)), OK(READ(X, 1), APPEND(X, 2)), OK(READ(X, 1), APPEND(X, 3)),
		OK(READ(X, 1, 3)));
}

static void test_impossible_lists(void **state)
{
	(void)state;
	EXPECT(DUPLICATE, OK(APPEND(X, 1)), OK(READ(X, 1, 1)));
	EXPECT(DUPLICATE, OK(APPEND(X, 1)), OK(APPEND(Y, 1)));
	EXPECT(GARBAGE, OK(APPEND(X, 1)), OK(READ(X, 1, 9)));
	EXPECT(GARBAGE, OK(APPEND(X, 1)), OK(READ(Y, 1)));
	EXPECT(DIVERGED, OK(APPEND(X, 1)), OK(APPEND(X, 2)), OK(READ(X, 1, 2)), OK(READ(X, 2)));
}

static void test_unknown_outcome_is_all_or_nothing(void **state)
{
	(void)state;
	const struct list_txn unknown = TXN(UNKNOWN, 3, 4, APPEND(X, 1), APPEND(Y, 2));

	EXPECT(NONE, unknown, TXN(COMMITTED, 5, 6, EMPTY(X), EMPTY(Y)));
	EXPECT(NONE, unknown, TXN(COMMITTED, 5, 6, EMPTY(X)), TXN(COMMITTED, 7, 8, READ(X, 1), READ(Y, 2)));
	EXPECT(REAL_TIME, unknown, TXN(COMMITTED, 5, 6, READ(X, 1)), TXN(COMMITTED, 7, 8, EMPTY(Y)));
	EXPECT(REAL_TIME, unknown, TXN(COMMITTED, 1, 2, READ(X, 1)));
	EXPECT(LOST_UPDATE, TXN(UNKNOWN, 0, 9, EMPTY(X), APPEND(X, 1)), OK(EMPTY(X), APPEND(X, 2)), OK(READ(X, 1)));
}

static void test_conflict_needs_an_earlier_write(void **state)
{
	(void)state;
	EXPECT(NONE, OK(APPEND(X, 1)), OK(CONFLICT(X, 0)), OK(READ(X, 1)));
	EXPECT(NONE, TXN(UNKNOWN, 0, 9, APPEND(X, 1)), OK(CONFLICT(X, 0)));
	EXPECT(FALSE_CONFLICT, TXN(ABORTED, 0, 9, APPEND(X, 1)), OK(CONFLICT(X, 0)));
	EXPECT(REAL_TIME, TXN(COMMITTED, 1, 2, CONFLICT(X, 0)), TXN(COMMITTED, 3, 4, APPEND(X, 1)), OK(READ(X, 1)));
}

static void test_versions(void **state)
{
	(void)state;
	EXPECT(NONE, OK(APPEND(X, 1), APPEND(Y, 2)), OK(READ_AT(7, X, 1), READ_AT(7, Y, 2)));
	EXPECT(VERSION, OK(APPEND(X, 1), APPEND(Y, 2)), OK(READ_AT(7, X, 1), READ_AT(8, Y, 2)));
	EXPECT(VERSION, OK(APPEND(X, 1)), OK(APPEND(X, 2)), OK(READ_AT(7, X, 1)), OK(READ_AT(6, X, 1, 2)));
}

static void test_bank(void **state)
{
	(void)state;
	assert_int_equal(bank_history_check((int64_t[]){ 5, 5, 0, 10 }, 2, 2, 10, &report), ANOMALY_NONE);
	assert_int_equal(bank_history_check((int64_t[]){ 11, -1 }, 1, 2, 10, &report), ANOMALY_OVERDRAFT);
	assert_int_equal(bank_history_check((int64_t[]){ 5, 5, 4, 5 }, 2, 2, 10, &report), ANOMALY_WRONG_TOTAL);
	assert_int_equal(report.witnesses[0], 1);
}

enum { WRITERS = 4, TXNS = WRITERS + 1, KEYS = 2 };
struct store {
	uint32_t lists[KEYS][WRITERS], lengths[KEYS];
};

/* Returns false if a read of the transaction differs from the store. */
static bool execute(const struct list_txn *txn, struct store *store)
{
	const struct store before = *store;

	for (const struct list_op *op = txn->ops; op < txn->ops + txn->op_count; op++) {
		if (op->kind == LIST_APPEND)
			store->lists[op->key][store->lengths[op->key]++] = op->element;
		else if (op->length != before.lengths[op->key] ||
			 memcmp(op->list, before.lists[op->key], op->length * sizeof(uint32_t)) != 0)
			return false;
	}
	return true;
}

/* Tries every order of the transactions in the mask `left`. */
static bool has_serial_order(
	const struct list_txn *txns, unsigned left, const struct store *store) // NOLINT(misc-no-recursion)
{
	for (unsigned i = 0; i < TXNS; i++) {
		struct store after = *store;
		bool may_be_next = left >> i & 1;

		for (unsigned j = 0; j < TXNS; j++)
			may_be_next = may_be_next && !((left >> j & 1) && txns[j].outcome == LIST_COMMITTED &&
							     txns[j].returned < txns[i].invoked);
		if ((left >> i & 1) && txns[i].outcome == LIST_UNKNOWN &&
			has_serial_order(txns, left & ~(1U << i), store))
			return true;
		if (may_be_next && execute(&txns[i], &after) && has_serial_order(txns, left & ~(1U << i), &after))
			return true;
	}
	return left == 0;
}

/* Executes transactions in order, with some stale reads and random times. The last one reads everything. */
static void generate(struct prng *prng, struct list_txn *txns, struct list_op ops[TXNS][2 * KEYS], struct store *store)
{
	for (uint32_t i = 0; i < TXNS; i++) {
		const bool last = i == WRITERS;
		uint32_t count = 0;

		for (uint32_t key = 0; key < KEYS; key++) {
			const uint32_t length = store->lengths[key];
			const bool stale = !last && length > 0 && prng_below(prng, 5) == 0;

			if (last || prng_below(prng, 2) == 0)
				ops[i][count++] = (struct list_op){ LIST_READ, key, .list = store->lists[key],
					.length = length - stale };
			if (!last && prng_below(prng, 2) == 0) {
				ops[i][count++] = (struct list_op)APPEND(key, i * KEYS + key);
				store->lists[key][store->lengths[key]++] = i * KEYS + key;
			}
		}
		const uint64_t invoked = last ? 100 : i + prng_below(prng, 5);
		txns[i] =
			(struct list_txn){ .outcome = !last && prng_below(prng, 5) == 0 ? LIST_UNKNOWN : LIST_COMMITTED,
				.invoked = invoked,
				.returned = invoked + prng_below(prng, 4),
				.ops = ops[i],
				.op_count = count };
	}
}

static void test_agrees_with_exhaustive_search(void **state)
{
	(void)state;
	enum { HISTORIES = 20000 };
	unsigned passed = 0;
	struct prng prng;

	prng_seed(&prng, 1);
	for (unsigned i = 0; i < HISTORIES; i++) {
		struct list_txn txns[TXNS];
		struct list_op ops[TXNS][2 * KEYS];
		struct store store = { 0 };

		generate(&prng, txns, ops, &store);
		const bool serializable = has_serial_order(txns, (1U << TXNS) - 1, &(struct store){ 0 });
		assert_int_equal(list_history_check(txns, TXNS, &report) == ANOMALY_NONE, serializable);
		passed += serializable;
	}
	assert_in_range(passed, HISTORIES / 5, HISTORIES * 4 / 5);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_serial_history_passes),
		cmocka_unit_test(test_g0),
		cmocka_unit_test(test_g1a),
		cmocka_unit_test(test_g1b),
		cmocka_unit_test(test_g1c),
		cmocka_unit_test(test_g_single),
		cmocka_unit_test(test_g2),
		cmocka_unit_test(test_stale_read),
		cmocka_unit_test(test_lost_update),
		cmocka_unit_test(test_impossible_lists),
		cmocka_unit_test(test_unknown_outcome_is_all_or_nothing),
		cmocka_unit_test(test_conflict_needs_an_earlier_write),
		cmocka_unit_test(test_versions),
		cmocka_unit_test(test_bank),
		cmocka_unit_test(test_agrees_with_exhaustive_search),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
