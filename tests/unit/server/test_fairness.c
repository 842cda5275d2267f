/* Who must wait for whom on a hot key. The simulator's scenario txn-turns shows the effect between regions. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/group/hlc.h"
#include "server/node/txn/fairness.h"
#include "tests/unit/server/txn_parts.h"

enum { NEAR = 1, FAR, FARTHER, MS = 1000000, TIMEOUT_MS = 10000, LAG_MS = 70 };

static struct fairness fairness;

static int set_up(void **state)
{
	(void)state;
	memset(&fairness, 0, sizeof(fairness));
	return 0;
}

static uint64_t version_at(uint64_t ms)
{
	return hlc_next(0, ms * 1000);
}

static void note(const struct command *command, enum status status, uint32_t part, uint64_t at_ms)
{
	fairness_note(&fairness, command, (struct fairness_result){ status, part, version_at(at_ms) }, at_ms * MS);
}

static struct command cas(uint64_t client, const char *key, uint64_t version)
{
	return (struct command){ .kind = COMMAND_CAS, .client = client, .key = bytes_text(key), .version = version };
}

/* The client expected a version that it had not expected before. */
static void applied(uint64_t client, enum status status, uint64_t at_ms)
{
	const struct command command = cas(client, "hot", version_at(at_ms - LAG_MS));
	note(&command, status, 0, at_ms);
}

static bool waits(uint64_t client, const char *key, uint64_t at_ms)
{
	const struct command command = cas(client, key, version_at(at_ms));
	return fairness_must_wait(&fairness, &command, TIMEOUT_MS, at_ms * MS);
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

/* The versions are an hour ahead of the clock, so only their counter rises: by one in each millisecond here. */
static uint64_t version_ahead(uint64_t ms)
{
	return version_at(3600000) + ms;
}

static void applied_ahead(uint64_t client, enum status status, uint64_t lag_ms, uint64_t at_ms)
{
	struct command command = cas(client, "hot", version_ahead(at_ms - lag_ms));

	command.clock_us = at_ms * 1000;
	fairness_note(&fairness, &command, (struct fairness_result){ status, 0, version_ahead(at_ms) }, at_ms * MS);
}

static bool waits_ahead(uint64_t client, uint64_t at_ms)
{
	const struct command command = cas(client, "hot", version_ahead(at_ms));
	return fairness_must_wait(&fairness, &command, TIMEOUT_MS, at_ms * MS);
}

static void the_order_holds_while_versions_stand_still(void **state)
{
	(void)state;
	applied_ahead(FARTHER, STATUS_CONFLICT, LAG_MS, 100);
	applied_ahead(FAR, STATUS_CONFLICT, LAG_MS, 110);
	applied_ahead(FAR, STATUS_CONFLICT, LAG_MS, 1300);
	applied_ahead(FARTHER, STATUS_CONFLICT, LAG_MS, 1400);
	assert_true(waits_ahead(FAR, 1410));
	assert_false(waits_ahead(FARTHER, 1410));
}

static void a_client_is_distant_while_versions_stand_still(void **state)
{
	(void)state;
	for (uint64_t ms = 100; ms <= 500; ms++) {
		applied_ahead(NEAR, STATUS_OK, 1, ms);
		if (ms % 100 == 0)
			applied_ahead(FAR, STATUS_CONFLICT, ms < 500 ? 20 : LAG_MS, ms);
		assert_int_equal(waits_ahead(NEAR, ms), ms == 500);
	}
}

static void quick_conflicts_and_polling_earn_no_turn(void **state)
{
	const struct command poll = cas(FARTHER, "hot", 0);

	(void)state;
	for (uint64_t ms = 100; ms < 140; ms++)
		applied(FAR, STATUS_CONFLICT, ms);
	for (uint64_t ms = 200; ms < 1000; ms += 100) {
		note(&poll, STATUS_CONFLICT, 0, ms);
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
	for (uint64_t ms = 10000; ms < 20000; ms += 100) { /* A turn of 3 s, none for twice as long, and the next. */
		applied(FAR, STATUS_CONFLICT, ms);
		assert_int_equal(waits(NEAR, "hot", ms), (ms >= 10100 && ms < 13100) || ms >= 19200);
	}
}

static void others_commit_between_two_turns(void **state)
{
	(void)state;
	fairness.all_clients = true;
	applied(FAR, STATUS_CONFLICT, 100);
	applied(FAR, STATUS_CONFLICT, 300);
	applied(FAR, STATUS_OK, 500);
	applied(FAR, STATUS_CONFLICT, 510); /* One is enough now. */
	for (uint64_t ms = 520; ms < 560; ms += 10) {
		assert_false(waits(NEAR, "hot", ms));
		applied(NEAR, STATUS_OK, ms);
	}
	assert_true(waits(NEAR, "hot", 560));
}

/* Several connections of one node have watched the same version. */
static void simultaneous_losses_do_not_end_a_turn(void **state)
{
	(void)state;
	applied(FAR, STATUS_CONFLICT, 100);
	for (unsigned i = 0; i < 10; i++)
		applied(FAR, STATUS_CONFLICT, 500);
	assert_true(waits(NEAR, "hot", 1300));
}

static void a_write_that_must_fail_or_hurry_does_not_wait(void **state)
{
	const struct command stale = cas(NEAR, "hot", version_at(199)), current = cas(NEAR, "hot", version_at(200));

	(void)state;
	applied(FAR, STATUS_CONFLICT, 100);
	applied(FAR, STATUS_CONFLICT, 200);
	assert_true(fairness_must_wait(&fairness, &current, 500, UINT64_C(210) * MS));
	assert_false(fairness_must_wait(&fairness, &current, 499, UINT64_C(210) * MS));
	assert_false(fairness_must_wait(&fairness, &stale, TIMEOUT_MS, UINT64_C(210) * MS));
	const struct command create = cas(NEAR, "hot", 0);

	assert_false(fairness_must_wait(&fairness, &create, TIMEOUT_MS, UINT64_C(210) * MS));
	note(&(struct command){ .kind = COMMAND_DELETE, .key = bytes_text("hot") }, STATUS_OK, 0, 215);
	assert_true(fairness_must_wait(&fairness, &create, TIMEOUT_MS, UINT64_C(220) * MS));
}

static void nearby_library_clients_starve_later_and_leave_room(void **state)
{
	(void)state;
	for (uint64_t ms = 100; ms <= 1100; ms += 100) {
		assert_false(waits(NEAR, "hot", ms));
		for (uint64_t client = 100; client < 100 + FAIRNESS_WAYS; client++) {
			const struct command lost = cas(client, "hot", version_at(ms - 2));
			note(&lost, STATUS_CONFLICT, 0, ms);
		}
		if (ms == 1000)
			applied(FAR, STATUS_CONFLICT, ms);
	}
	assert_true(waits(NEAR, "hot", 1100));
	applied(FAR, STATUS_CONFLICT, 1200);
	for (uint64_t client = 100; client < 100 + FAIRNESS_WAYS; client++)
		applied(client, STATUS_OK, 1210);
	assert_true(waits(NEAR, "hot", 1220));
}

static void a_transaction_counts_for_the_key_that_failed(void **state)
{
	uint8_t bytes[128];
	struct packer parts;
	struct command command = { .kind = COMMAND_TXN, .client = FAR, .by_writer = true };

	(void)state;
	for (uint64_t ms = 100; ms <= 200; ms += 100) {
		pack_init(&parts, bytes, sizeof(bytes));
		txn_part_pack(
			&(struct txn_part){ .kind = TXN_EXPECT, .key = bytes_text("cold"), .version = 1 }, &parts);
		txn_part_pack(
			&(struct txn_part){
				.kind = TXN_EXPECT, .key = bytes_text("hot"), .version = version_at(ms - LAG_MS) },
			&parts);
		command.value = pack_result(&parts);
		note(&command, STATUS_CONFLICT, 1, ms);
	}
	assert_false(waits(NEAR, "cold", 210));
	assert_true(waits(NEAR, "hot", 210));
}

/* A front end's script on the keys "hot" and "warm", which fails on the first. */
static void script_applied(enum status status, struct bytes step, uint64_t at_ms)
{
	struct command command =
		TXN(expecting("hot", version_at(at_ms - LAG_MS)), expecting("warm", 1), putting("hot", "v"));

	command.client = FAR;
	command.front_end = true;
	command.txn_step = step;
	note(&command, status, 0, at_ms);
}

static void script_loses(uint64_t first_ms, uint64_t last_ms)
{
	for (uint64_t ms = first_ms; ms <= last_ms; ms += 100) {
		struct command set = TXN(putting("hot", "v"));

		set.client = FAR; /* The same node's combined SETs are no success of the script. */
		set.front_end = true;
		note(&set, STATUS_OK, 0, ms);
		script_applied(STATUS_CONFLICT, bytes_of(NULL, 0), ms);
	}
}

static bool put_is_held(const char *key, uint64_t since_ms, uint64_t at_ms)
{
	const struct command put = { .kind = COMMAND_PUT, .client = FAR, .key = bytes_text(key) };
	return fairness_holds(&fairness, &put, since_ms * MS, at_ms * MS);
}

static struct bytes prepare_step(uint64_t age_ms)
{
	const struct txn_step step = {
		.kind = TXN_STEP_PREPARE, .id = { 1, 1 }, .first_us = 1, .start_us = 1 + age_ms * 1000
	};
	return step_bytes(step, &(struct txn_participant){ 9, 1 }, 1);
}

static void plain_writes_wait_for_a_front_end_that_keeps_losing(void **state)
{
	struct command other = cas(NEAR, "hot", 1);

	(void)state;
	script_loses(100, 200);
	assert_false(put_is_held("hot", 210, 210));
	script_loses(300, 300);
	assert_true(put_is_held("hot", 310, 310));
	assert_true(put_is_held("warm", 310, 310));
	assert_false(put_is_held("cold", 310, 310));
	assert_false(put_is_held("hot", 290, 310));
	assert_true(fairness_holds(&fairness, &other, UINT64_C(310) * MS, UINT64_C(310) * MS));
	other.front_end = true;
	assert_false(fairness_holds(&fairness, &other, UINT64_C(310) * MS, UINT64_C(310) * MS));
	script_applied(STATUS_OK, bytes_of(NULL, 0), 400);
	assert_false(put_is_held("hot", 310, 400) || put_is_held("warm", 310, 400));
}

static void only_a_front_end_that_loses_to_plain_writes_holds_them(void **state)
{
	struct command other = cas(NEAR, "hot", 1);

	(void)state;
	for (uint64_t ms = 100; ms <= 400; ms += 100) {
		note(&other, STATUS_OK, 0, ms);
		applied(FARTHER, STATUS_CONFLICT, ms);
	}
	assert_false(put_is_held("hot", 410, 410));
	other.front_end = true;
	for (uint64_t ms = 1100; ms <= 1400; ms += 100) {
		note(&other, STATUS_OK, 0, ms);
		script_applied(STATUS_CONFLICT, bytes_of(NULL, 0), ms);
	}
	assert_false(put_is_held("hot", 1410, 1410));
}

static void a_library_compare_and_set_holds_no_plain_writes(void **state)
{
	const struct command put = { .kind = COMMAND_PUT, .client = NEAR, .key = bytes_text("hot") };

	(void)state;
	fairness.all_clients = true;
	for (uint64_t ms = 100; ms <= 300; ms += 100) {
		note(&put, STATUS_OK, 0, ms);
		applied(FAR, STATUS_CONFLICT, ms);
	}
	assert_false(put_is_held("hot", 310, 310));
}

static void plain_writes_wait_for_a_bounded_time(void **state)
{
	(void)state;
	script_loses(1100, 3300);
	assert_true(put_is_held("hot", 1310, 3300));
	assert_false(put_is_held("hot", 1310, 3310));
	assert_true(put_is_held("hot", 3310, 3540));
	assert_false(put_is_held("hot", 3310, 3550));
	script_loses(15100, 15300);
	for (uint64_t ms = 15400; ms <= 18100; ms += 100) /* It keeps losing in another shard. */
		script_applied(STATUS_OK, prepare_step(0), ms);
	assert_true(put_is_held("hot", 18100, 18190));
	assert_false(put_is_held("hot", 18100, 18200));
}

static void a_prepare_is_refused_instead_of_held(void **state)
{
	(void)state;
	script_loses(100, 300);
	struct command prepare = TXN(putting("warm", "v"));
	prepare.client = NEAR;
	prepare.txn_step = prepare_step(1999);
	assert_false(fairness_holds(&fairness, &prepare, UINT64_C(310) * MS, UINT64_C(310) * MS));
	assert_true(fairness_refuses_prepare(&fairness, &prepare, UINT64_C(310) * MS));
	prepare.txn_step = prepare_step(2000);
	assert_false(fairness_refuses_prepare(&fairness, &prepare, UINT64_C(310) * MS));
}

/* FAR expects two keys without writing them, and fails on the first. */
static struct command conditions(const char *first, const char *second, uint64_t at_ms)
{
	struct command command = TXN(expecting(first, version_at(at_ms - LAG_MS)), expecting(second, 1));

	command.client = FAR;
	command.by_writer = true;
	return command;
}

static void a_reader_gets_no_turn(void **state)
{
	(void)state;
	fairness.all_clients = true;
	for (uint64_t ms = 100; ms <= 500; ms += 100) {
		const struct command put = { .kind = COMMAND_PUT, .client = NEAR, .key = bytes_text("own") };
		struct command command = TXN(expecting("own", version_at(ms - LAG_MS)),
			expecting("hot", version_at(ms - LAG_MS)), putting("own", "v"));

		command.client = FAR;
		note(&put, STATUS_OK, 0, ms);
		note(&command, STATUS_CONFLICT, 0, ms);
		note(&command, STATUS_CONFLICT, 1, ms);
		assert_false(waits(NEAR, "hot", ms) || put_is_held("hot", ms, ms));
	}
	assert_true(put_is_held("own", 510, 510));
}

static void a_turn_on_another_key_does_not_prolong_one(void **state)
{
	(void)state;
	for (uint64_t ms = 100; ms < 9200; ms += 100) {
		const char other[] = { (char)('a' + ms / 1000), '\0' }; /* Each has a new turn. */
		const struct command command = conditions(other, "hot", ms);

		if (ms <= 200)
			applied(FAR, STATUS_CONFLICT, ms);
		struct command alone = conditions(other, other, ms);
		note(&alone, STATUS_CONFLICT, 0, ms);
		if (ms > 200 && ms % 1000 != 0)
			note(&command, STATUS_CONFLICT, 1, ms);
		assert_int_equal(waits(NEAR, "hot", ms), ms >= 200 && ms < 3200);
	}
}

static void a_commit_without_writes_ends_the_turn(void **state)
{
	struct command prepare = conditions("hot", "warm", 300), commit = { .kind = COMMAND_TXN, .client = FAR };

	(void)state;
	applied(FAR, STATUS_CONFLICT, 100);
	applied(FAR, STATUS_CONFLICT, 200);
	prepare.txn_step = prepare_step(0);
	note(&prepare, STATUS_OK, 0, 300);
	for (uint64_t id = 0; id <= 1; id++) {
		assert_true(waits(NEAR, "hot", 310));
		commit.txn_step = step_bytes((struct txn_step){ .kind = TXN_STEP_COMMIT, .id = { id, id } }, NULL, 0);
		note(&commit, STATUS_OK, 0, 310);
	}
	assert_false(waits(NEAR, "hot", 310));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(the_longest_starved_goes_first, set_up),
		cmocka_unit_test_setup(the_order_holds_while_versions_stand_still, set_up),
		cmocka_unit_test_setup(a_client_is_distant_while_versions_stand_still, set_up),
		cmocka_unit_test_setup(quick_conflicts_and_polling_earn_no_turn, set_up),
		cmocka_unit_test_setup(a_turn_ends_without_success, set_up),
		cmocka_unit_test_setup(others_commit_between_two_turns, set_up),
		cmocka_unit_test_setup(simultaneous_losses_do_not_end_a_turn, set_up),
		cmocka_unit_test_setup(a_write_that_must_fail_or_hurry_does_not_wait, set_up),
		cmocka_unit_test_setup(nearby_library_clients_starve_later_and_leave_room, set_up),
		cmocka_unit_test_setup(a_library_compare_and_set_holds_no_plain_writes, set_up),
		cmocka_unit_test_setup(a_transaction_counts_for_the_key_that_failed, set_up),
		cmocka_unit_test_setup(plain_writes_wait_for_a_front_end_that_keeps_losing, set_up),
		cmocka_unit_test_setup(only_a_front_end_that_loses_to_plain_writes_holds_them, set_up),
		cmocka_unit_test_setup(plain_writes_wait_for_a_bounded_time, set_up),
		cmocka_unit_test_setup(a_prepare_is_refused_instead_of_held, set_up),
		cmocka_unit_test_setup(a_reader_gets_no_turn, set_up),
		cmocka_unit_test_setup(a_turn_on_another_key_does_not_prolong_one, set_up),
		cmocka_unit_test_setup(a_commit_without_writes_ends_the_turn, set_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
