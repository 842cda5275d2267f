/* When a recovery poll is complete, and when two term histories conflict. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "replication/recovery/poll.h"
#include "replication/recovery/term_history.h"

static struct recovery_poll poll;

/* Each digit is a replica id. */
static struct membership voters(const char *ids)
{
	struct membership membership = { 0 };
	for (; *ids; ids++) {
		const uint8_t id = (uint8_t)(*ids - '0');
		membership.at[membership.count++] =
			(struct member){ .replica = id, .node = id, .role_new = ROLE_VOTER, .region = id, .zone = id };
	}
	return membership;
}

static enum poll_result answer(uint64_t replica, uint64_t last, bool recovering, struct membership membership)
{
	const struct message_recover_reply reply = { poll.nonce, { last, 1 }, recovering, membership, { 0 }, false };
	poll_add(&poll, replica, replica, &reply);
	return poll_result(&poll);
}

static void test_poll_follows_the_newest_membership(void **state)
{
	(void)state;
	poll_begin(&poll, 7);
	assert_int_equal(answer(1, 10, true, voters("123")), POLL_WAITING);
	assert_int_equal(answer(2, 20, false, voters("145")), POLL_WAITING);
	assert_int_equal(answer(3, 10, false, voters("123")), POLL_WAITING);
	assert_int_equal(answer(5, 20, false, voters("145")), POLL_PARTIAL);
	assert_int_equal(answer(4, 30, false, voters("145")), POLL_COMPLETE);
	assert_int_equal(poll.floor.index, 30);
	assert_int_equal(poll.term, 5);
}

static void test_a_learner_sets_no_floor(void **state)
{
	struct membership members = voters("1234");
	(void)state;
	members.at[3].role_new = ROLE_LEARNER;
	poll_begin(&poll, 7);
	for (unsigned round = 0; round < 2; round++) {
		poll_next_round(&poll);
		assert_int_equal(answer(1, 0, true, members), POLL_WAITING);
		assert_int_equal(answer(4, 19, false, members), POLL_WAITING);
		assert_int_equal(answer(2, 17, false, members), POLL_PARTIAL);
		assert_int_equal(answer(3, 18, false, members), POLL_COMPLETE);
		assert_int_equal(poll.floor.index, 18);
	}
}

static void test_poll_ignores_another_round(void **state)
{
	(void)state;
	poll_begin(&poll, 7);
	poll_next_round(&poll);
	poll_add(&poll, 1, 1, &(struct message_recover_reply){ .nonce = 7, .membership = voters("1") });
	assert_int_equal(poll_result(&poll), POLL_WAITING);
}

static void test_poll_knows_when_a_quorum_is_lost(void **state)
{
	struct membership witnessed = voters("123");
	(void)state;
	poll_begin(&poll, 7);
	assert_int_equal(answer(1, 10, true, voters("1")), POLL_QUORUM_LOST);
	assert_int_equal(answer(2, 20, false, voters("12")), POLL_COMPLETE);
	witnessed.at[2].role_new = ROLE_WITNESS;
	witnessed.rule_new = (struct quorum_rule){ .copies = 2, .degrade = DEGRADE_MAY };
	assert_int_equal(answer(3, 30, true, witnessed), POLL_QUORUM_LOST);
}

static enum poll_result round_with_witness(uint64_t copy_last, uint64_t witness_last)
{
	struct membership witnessed = voters("123");
	witnessed.at[2].role_new = ROLE_WITNESS;
	witnessed.rule_new = (struct quorum_rule){ .copies = 2, .degrade = DEGRADED };
	poll_next_round(&poll);
	assert_int_equal(answer(1, 10, true, witnessed), POLL_WAITING);
	assert_int_equal(answer(2, copy_last, false, witnessed), POLL_PARTIAL);
	return answer(3, witness_last, false, witnessed);
}

static void test_poll_knows_when_only_a_witness_is_ahead(void **state)
{
	(void)state;
	poll_begin(&poll, 7);
	assert_int_equal(round_with_witness(20, 30), POLL_COMPLETE);
	assert_int_equal(round_with_witness(30, 40), POLL_COMPLETE); /* The copy leads, and answers first. */
	assert_int_equal(poll.floor.index, 40);
	assert_int_equal(round_with_witness(35, 40), POLL_QUORUM_LOST);
	assert_int_equal(poll_best_copy(&poll).index, 35);
}

/* Voters 1, 2 and 3 are giving way to 3, 4 and 5. Earlier releases left the old rule's areas without members. */
static void test_poll_sees_a_lost_old_quorum_with_empty_areas(void **state)
{
	struct membership joint = voters("12345");
	(void)state;
	joint.joint = true;
	joint.rule_old = (struct quorum_rule){ .copies = 1, .areas = 3 };
	for (unsigned i = 0; i < joint.count; i++) {
		joint.at[i].role_old = i < 3 ? ROLE_VOTER : ROLE_LEARNER;
		joint.at[i].role_new = i < 2 ? ROLE_LEARNER : ROLE_VOTER;
	}
	poll_begin(&poll, 7);
	for (uint64_t replica = 1; replica <= joint.count; replica++)
		answer(replica, 10, replica == 1, joint);
	assert_int_equal(poll_result(&poll), POLL_COMPLETE);
	assert_int_equal(answer(2, 10, true, joint), POLL_QUORUM_LOST);
}

static void answer_unchecked(uint64_t replica, struct membership membership)
{
	const struct message_recover_reply reply = { 7, { 10, 1 }, false, membership, { 0 }, true };
	poll_add(&poll, replica, replica, &reply);
}

static void test_poll_waits_for_an_unchecked_quorum(void **state)
{
	(void)state;
	poll_begin(&poll, 7);
	answer_unchecked(2, voters("123"));
	assert_int_equal(answer(1, 10, true, voters("123")), POLL_PARTIAL);
	assert_int_equal(answer(3, 10, false, voters("123")), POLL_PARTIAL);
	assert_false(poll_has_answer(&poll, 2));
	assert_int_equal(answer(2, 10, true, voters("123")), POLL_QUORUM_LOST);
	assert_int_equal(answer(2, 10, false, voters("123")), POLL_COMPLETE);

	answer_unchecked(4, voters("12345"));
	assert_int_equal(answer(5, 10, false, voters("12345")), POLL_COMPLETE); /* Two of five cannot commit. */
}

enum { LOG_SIZE = 20 };

static void random_log(struct prng *prng, uint64_t terms[LOG_SIZE], struct term_history *history, bool gaps)
{
	history->count = 0;
	terms[0] = 0;
	for (uint64_t i = 1; i < LOG_SIZE; i++) {
		const bool begins = i == 1 || prng_below(prng, 4) == 0;
		terms[i] = terms[i - 1] + (begins ? 1 + prng_below(prng, 2) : 0);
		if (begins && (!gaps || prng_below(prng, 2) == 0))
			term_history_add(history, (struct term_record){ terms[i], i, terms[i], terms[i - 1] });
	}
}

/* A complete history finds exactly the entries that its log lacks. One with gaps finds no others. */
static void test_history_agrees_with_the_log(void **state)
{
	const struct term_history none = { 0 };
	struct term_history history;
	uint64_t terms[LOG_SIZE];
	struct prng prng;
	(void)state;
	prng_seed(&prng, 1);
	for (unsigned run = 0; run < 5000; run++) {
		const bool gaps = run % 2 == 1;
		random_log(&prng, terms, &history, gaps);
		const struct log_position entry = { 1 + prng_below(&prng, LOG_SIZE - 1),
			1 + prng_below(&prng, terms[LOG_SIZE - 1]) };
		const bool lacks = terms[entry.index] != entry.term;
		if (!gaps || !lacks)
			assert_int_equal(term_history_conflicts(&none, entry, &history), lacks);
	}
}

static void test_history_keeps_the_latest_terms(void **state)
{
	struct term_history history = { 0 }, decoded;
	uint8_t bytes[TERM_HISTORY_SIZE_MAX];
	struct packer packer;
	(void)state;
	for (uint64_t term = 1; term <= 100; term++)
		term_history_add(&history, (struct term_record){ term, 10 * term, 1000 + term, term - 1 });
	pack_init(&packer, bytes, sizeof(bytes));
	term_history_encode(&history, 999, &packer);
	assert_int_equal(term_history_decode(pack_result(&packer), &decoded), STATUS_OK);
	assert_int_equal(decoded.count, TERM_HISTORY_MAX - 1);
	assert_int_equal(term_history_id(&decoded, 99), 1099);
	assert_int_equal(term_history_id(&decoded, 100), 0);
	assert_int_equal(term_history_decode(bytes_of(bytes, packer.size - 1), &decoded), STATUS_CORRUPT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_poll_follows_the_newest_membership),
		cmocka_unit_test(test_a_learner_sets_no_floor),
		cmocka_unit_test(test_poll_ignores_another_round),
		cmocka_unit_test(test_poll_knows_when_a_quorum_is_lost),
		cmocka_unit_test(test_poll_knows_when_only_a_witness_is_ahead),
		cmocka_unit_test(test_poll_sees_a_lost_old_quorum_with_empty_areas),
		cmocka_unit_test(test_poll_waits_for_an_unchecked_quorum),
		cmocka_unit_test(test_history_agrees_with_the_log),
		cmocka_unit_test(test_history_keeps_the_latest_terms),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
