/* Who must wait for whom on a hot key. tests/cluster/test_redis_scripts shows the effect between regions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/node/gateway/fairness.h"
#include "wire/txn.h"

enum { NEAR = 1, FAR, FARTHER, MS = 1000000 };

static struct fairness fairness;

static int set_up(void **state)
{
	(void)state;
	memset(&fairness, 0, sizeof(fairness));
	return 0;
}

static struct command cas(uint64_t client, const char *key, uint64_t version)
{
	return (struct command){ .kind = COMMAND_CAS, .client = client, .key = bytes_text(key), .version = version };
}

/* The client expected a version that it had not expected before. */
static void applied(uint64_t client, enum status status, uint64_t at_ms)
{
	const struct command command = cas(client, "hot", at_ms);
	fairness_note(&fairness, &command, status, 0, at_ms * MS);
}

static bool waits(uint64_t client, const char *key, uint64_t at_ms)
{
	const struct command command = cas(client, key, 1);
	return fairness_must_wait(&fairness, &command, at_ms * MS);
}

static void the_longest_starved_goes_first(void **state)
{
	(void)state;
	applied(FARTHER, STATUS_CONFLICT, 100);
	applied(FAR, STATUS_CONFLICT, 110);
	assert_false(waits(NEAR, "hot", 120));
	applied(FAR, STATUS_CONFLICT, 300);
	applied(FARTHER, STATUS_CONFLICT, 400);
	assert_true(waits(NEAR, "hot", 410));
	assert_true(waits(FAR, "hot", 410));
	assert_false(waits(FARTHER, "hot", 410));
	assert_false(waits(NEAR, "other", 410));
	applied(FARTHER, STATUS_OK, 500);
	assert_true(waits(FARTHER, "hot", 900)); /* The next turn counts from that success. */
	assert_false(waits(FAR, "hot", 900));
	applied(FAR, STATUS_OK, 910);
	assert_false(waits(NEAR, "hot", 920));
}

static void quick_conflicts_and_polling_earn_no_turn(void **state)
{
	const struct command poll = cas(FARTHER, "hot", 0);

	(void)state;
	for (uint64_t ms = 100; ms < 140; ms++)
		applied(FAR, STATUS_CONFLICT, ms);
	for (uint64_t ms = 200; ms < 1000; ms += 100) {
		fairness_note(&fairness, &poll, STATUS_CONFLICT, 0, ms * MS);
		assert_false(waits(NEAR, "hot", ms));
	}
}

static void a_turn_ends_without_success(void **state)
{
	(void)state;
	applied(FAR, STATUS_CONFLICT, 100);
	applied(FAR, STATUS_CONFLICT, 200);
	assert_true(waits(NEAR, "hot", 440));
	assert_false(waits(NEAR, "hot", 450));
	for (uint64_t ms = 1000; ms <= 1300; ms += 100)
		applied(FAR, STATUS_CONFLICT, ms);
	assert_true(waits(NEAR, "hot", 1300));
	applied(FAR, STATUS_CONFLICT, 1400);
	assert_false(waits(NEAR, "hot", 1400));
}

static void a_transaction_counts_for_the_key_that_failed(void **state)
{
	uint8_t bytes[128];
	struct packer parts;
	struct command command = { .kind = COMMAND_TXN, .client = FAR };

	(void)state;
	for (uint64_t ms = 100; ms <= 200; ms += 100) {
		pack_init(&parts, bytes, sizeof(bytes));
		txn_part_pack(
			&(struct txn_part){ .kind = TXN_EXPECT, .key = bytes_text("cold"), .version = 1 }, &parts);
		txn_part_pack(
			&(struct txn_part){ .kind = TXN_EXPECT, .key = bytes_text("hot"), .version = ms }, &parts);
		command.value = pack_result(&parts);
		fairness_note(&fairness, &command, STATUS_CONFLICT, 1, ms * MS);
	}
	assert_false(waits(NEAR, "cold", 210));
	command.client = NEAR;
	assert_true(fairness_must_wait(&fairness, &command, UINT64_C(210) * MS));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(the_longest_starved_goes_first, set_up),
		cmocka_unit_test_setup(quick_conflicts_and_polling_earn_no_turn, set_up),
		cmocka_unit_test_setup(a_turn_ends_without_success, set_up),
		cmocka_unit_test_setup(a_transaction_counts_for_the_key_that_failed, set_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
