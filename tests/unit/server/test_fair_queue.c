/* The order in which the admission queue takes principals and connections. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/node/admission/fair_queue.h"

enum { EACH = 1000, SMALL = 1000, LARGE = 100 * SMALL };

static struct fair_item items[3][EACH];

static void push_all(struct fair_queue *queue, unsigned row, uint32_t cost, uint64_t principal, uint64_t connection)
{
	for (unsigned i = 0; i < EACH; i++) {
		items[row][i].cost = cost;
		assert_true(fair_queue_push(queue, &items[row][i], principal, connection));
	}
}

/* Each row must leave in its order. */
static void pop_some(struct fair_queue *queue, unsigned count, unsigned taken[3])
{
	while (count-- > 0) {
		const struct fair_item *item = fair_queue_pop(queue);
		unsigned row = 0;

		while (row < 3 && (taken[row] == EACH || item != &items[row][taken[row]]))
			row++;
		assert_true(row < 3);
		taken[row]++;
	}
}

static void test_principals_share_the_cost_whatever_their_sizes_and_connections(void **state)
{
	struct fair_queue queue;
	unsigned taken[3] = { 0 };

	(void)state;
	fair_queue_init(&queue);
	push_all(&queue, 0, LARGE, 1, 10);
	push_all(&queue, 1, LARGE, 1, 11);
	push_all(&queue, 2, SMALL, 2, 10);
	pop_some(&queue, 860, taken);
	assert_int_equal(taken[0], 4);
	assert_int_equal(taken[1], 4);
	pop_some(&queue, 3 * EACH - 860, taken);
	assert_null(fair_queue_pop(&queue));
	fair_queue_deinit(&queue);
}

static void test_a_connection_leaves_with_all_its_principals(void **state)
{
	struct fair_queue queue;
	struct list removed;
	unsigned taken[3] = { 0 }, count = 0;

	(void)state;
	fair_queue_init(&queue);
	list_init(&removed);
	push_all(&queue, 0, SMALL, 1, 10);
	push_all(&queue, 1, SMALL, 1, 11);
	push_all(&queue, 2, SMALL, 2, 10);
	fair_queue_remove_connection(&queue, 10, &removed);
	while (list_pop_front(&removed) != NULL)
		count++;
	assert_int_equal(count, 2 * EACH);
	assert_false(fair_queue_has_principal(&queue, 2));
	fair_queue_remove(&queue, &items[1][EACH - 1]);
	pop_some(&queue, EACH - 1, taken);
	assert_true(fair_queue_empty(&queue));
	fair_queue_deinit(&queue);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_principals_share_the_cost_whatever_their_sizes_and_connections),
		cmocka_unit_test(test_a_connection_leaves_with_all_its_principals),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
