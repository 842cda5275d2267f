/* The pure rules of transaction recovery and admission. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "replication/txn/outcome.h"

enum { SHARDS = 3, START_US = 100, ANSWERS_MAX = 64, SEEDS = 3000, STEPS = 150 };

/* One transaction with a piece in each shard, and no client after the PREPAREs. */
struct model {
	struct shard {
		struct txn_standing standing;
		struct txn_admission admission;
		struct txn_vote votes[SHARDS];
		uint64_t version_max, prepared_at, committed_at;
		bool known, asked_to_prepare, discarded;
	} shards[SHARDS];
	struct answer {
		unsigned from, to;
		struct txn_item item;
	} answers[ANSWERS_MAX]; /* Each may be delivered at any later time, and often. */
	unsigned answer_count;
	uint64_t asking_ms;
};

static void prepare(struct shard *shard)
{
	if (!shard->asked_to_prepare && !shard->known && !txn_is_too_old(&shard->admission, START_US)) {
		shard->known = true;
		shard->prepared_at = ++shard->version_max;
		shard->standing = (struct txn_standing){ 0, 1, 1, shard->prepared_at, START_US };
	}
	shard->asked_to_prepare = true;
}

static void query(struct model *model, unsigned from, unsigned to, uint8_t kind)
{
	struct shard *shard = &model->shards[to];
	const struct txn_item asked = { .value = kind == TXN_QUERY_RESOLVED ? model->shards[from].committed_at
									    : START_US };
	const struct txn_reporter reporter = { &shard->admission, shard->version_max, false, TXN_RECOVER_MS };

	model->answers[model->answer_count++ % ANSWERS_MAX] = (struct answer){ to, from,
		txn_report(kind, &asked, shard->known ? &shard->standing : NULL, &reporter) };
	if (kind == TXN_QUERY_PREVENT && (!shard->known || txn_is_preventable(&shard->standing))) {
		shard->known = true;
		shard->standing = (struct txn_standing){ .outcome = TXN_ABORTED };
	}
}

static void lead(struct model *model, unsigned at, unsigned other)
{
	struct shard *shard = &model->shards[at];
	uint64_t version;

	if (shard->known && shard->standing.outcome == TXN_ABORTED) {
		txn_raise_floor(&shard->admission, START_US);
		shard->known = false;
	} else if (shard->known && shard->standing.outcome == TXN_COMMITTED) {
		query(model, at, other, TXN_QUERY_RESOLVED);
		shard->known = !txn_is_resolved_everywhere(shard->votes, SHARDS);
	} else if (shard->known) {
		const enum txn_decision decision =
			txn_decide(shard->votes, SHARDS, (struct txn_durations){ 0, model->asking_ms }, &version);

		if (decision == TXN_DECIDE_COMMIT) {
			shard->standing = (struct txn_standing){ TXN_COMMITTED, 1, 0, version, START_US };
			shard->committed_at = version;
			shard->version_max = version + 1;
		} else if (decision == TXN_DECIDE_ABORT) {
			shard->known = false;
			shard->discarded = true;
		} else {
			query(model, at, other, decision == TXN_DECIDE_ASK ? TXN_QUERY_STATE : TXN_QUERY_PREVENT);
		}
	}
}

static void deliver(struct model *model, unsigned number)
{
	const struct answer *answer = &model->answers[number % ANSWERS_MAX];

	txn_vote_update(&model->shards[answer->to].votes[answer->from], &answer->item);
}

static void run_model(struct model *model, struct prng *prng)
{
	for (unsigned i = 0; i < SHARDS; i++)
		model->shards[i].version_max = prng_below(prng, 50);
	for (unsigned step = 0; step < STEPS; step++) {
		const unsigned at = (unsigned)prng_below(prng, SHARDS), choice = (unsigned)prng_below(prng, 4);

		model->asking_ms = step < STEPS / 8 ? 0 : TXN_SILENT_MS;
		if (choice == 0)
			prepare(&model->shards[at]);
		else if (choice == 1 || model->answer_count == 0)
			lead(model, at, (unsigned)prng_below(prng, SHARDS));
		else
			deliver(model, (unsigned)prng_below(prng, model->answer_count));
	}
	for (unsigned step = 0; step < 8 * SHARDS * SHARDS; step++) { /* Now nothing is lost. */
		lead(model, step % SHARDS, step / SHARDS % SHARDS);
		if (model->answer_count > 0)
			deliver(model, model->answer_count - 1);
	}
}

static void test_all_shards_commit_exactly_if_all_prepared(void **state)
{
	unsigned commits = 0;

	(void)state;
	for (uint64_t seed = 1; seed <= SEEDS; seed++) {
		struct model model = { 0 };
		struct prng prng;
		uint64_t expected = 0;
		bool all = true;

		prng_seed(&prng, seed);
		run_model(&model, &prng);
		for (const struct shard *shard = model.shards; shard < model.shards + SHARDS; shard++) {
			all = all && shard->prepared_at != 0;
			expected = shard->prepared_at > expected ? shard->prepared_at : expected;
		}
		for (const struct shard *shard = model.shards; shard < model.shards + SHARDS; shard++) {
			assert_int_equal(shard->committed_at, all ? expected : 0);
			assert_int_equal(shard->discarded, !all && shard->prepared_at != 0);
			assert_false(shard->known);
		}
		commits += all;
	}
	assert_in_range(commits, SEEDS / 10, SEEDS - SEEDS / 10);
}

static void test_a_lagging_replica_does_not_report_resolved(void **state)
{
	const struct txn_item asked = { .value = 10 };
	struct txn_reporter reporter = { .version_max = 9 };

	(void)state;
	assert_int_equal(txn_report(TXN_QUERY_RESOLVED, &asked, NULL, &reporter).state, TXN_INCOMPLETE);
	reporter.current = true;
	assert_int_equal(txn_report(TXN_QUERY_RESOLVED, &asked, NULL, &reporter).state, TXN_RESOLVED);
}

static void test_a_full_table_drops_its_oldest_reservation(void **state)
{
	struct txn_admission admission = { .floor_us = 1, .drain_until_us = 2 }, decoded;
	uint8_t row[TXN_ADMISSION_SIZE_MAX];
	struct packer packer;

	(void)state;
	for (uint64_t key = 0; key <= TXN_RESERVATIONS_MAX; key++)
		txn_reserve(&admission, key, key == 1 ? 0 : 50, key);
	pack_init(&packer, row, sizeof(row));
	txn_admission_encode(&admission, &packer);
	assert_false(txn_admission_decode(bytes_of(row, packer.size - 1), &decoded));
	assert_true(txn_admission_decode(pack_result(&packer), &decoded));
	assert_int_equal(decoded.floor_us, 1);
	assert_int_equal(decoded.drain_until_us, 2);
	assert_false(txn_is_reserved(&decoded, 0, 51, 100));
	assert_true(txn_is_reserved(&decoded, 1, 0, 100));
	assert_false(txn_is_reserved(&decoded, 2, 50, 100));
	assert_true(txn_is_reserved(&decoded, TXN_RESERVATIONS_MAX, 51, 100));
	assert_true(txn_unreserve(&decoded, 1, 100 + TXN_RESERVATION_US));
	assert_int_equal(decoded.reservation_count, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_all_shards_commit_exactly_if_all_prepared),
		cmocka_unit_test(test_a_lagging_replica_does_not_report_resolved),
		cmocka_unit_test(test_a_full_table_drops_its_oldest_reservation),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
