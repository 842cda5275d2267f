/* How a move's link to one destination reacts to answers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/node/node_internal.h"
#include "server/node/placement/copy_link.h"

enum { SHARD = 60, LEADER = 2 };

static struct moves moves;
static struct node node = { .moves = &moves };
static struct copy_link destination;
static const struct command_row row = { .version = 1, .key = { "k", 1 } };

static int set_up(void **state)
{
	(void)state;
	copy_link_init(&destination, SHARD);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	copy_link_clear(&destination, &moves);
	return moves.queued_bytes != 0;
}

/* Queues a round of one batch, as if it had been sent under the round's number. */
static void sent(uint64_t round, const struct command_row *content)
{
	assert_true(copy_link_add(&destination, &moves, round, round, content, NULL));
	struct copy_batch *batch = LIST_ENTRY(destination.batches.prev, struct copy_batch, link);

	batch->number = round;
	batch->node = LEADER;
}

static enum copy_answer answer(uint64_t round, enum status status)
{
	return copy_link_answered(
		&node, &destination, LEADER, &(struct message_adopt_reply){ .number = round, .status = status }, 0);
}

static void test_after_a_conflict_one_round_of_rows_travels_alone(void **state)
{
	(void)state;
	sent(1, &row);
	assert_int_equal(answer(1, STATUS_CONFLICT), COPY_ANSWER_OVERTAKEN);
	copy_link_clear(&destination, &moves);
	sent(2, NULL);
	assert_int_equal(answer(2, STATUS_OK), COPY_ANSWER_HANDLED);
	assert_int_equal(destination.window, 1);
	sent(3, &row);
	assert_int_equal(answer(3, STATUS_OK), COPY_ANSWER_HANDLED);
	assert_int_equal(destination.window, 2);
}

static void test_later_answers_leave_the_timeout_of_a_lost_batch(void **state)
{
	(void)state;
	sent(1, &row);
	sent(2, &row);
	destination.deadline_ns = 77;
	assert_int_equal(answer(2, STATUS_OK), COPY_ANSWER_HANDLED);
	assert_int_equal(destination.deadline_ns, 77);
	assert_int_equal(answer(1, STATUS_OK), COPY_ANSWER_HANDLED);
	assert_int_equal(destination.deadline_ns, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_after_a_conflict_one_round_of_rows_travels_alone, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_later_answers_leave_the_timeout_of_a_lost_batch, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
