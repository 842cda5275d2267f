/* The coordinator against scripted replies: what each shard is sent, and what the caller is told. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "client/routing/txn/coordinator_internal.h"
#include "tests/unit/client/subject_world.h"
#include "wire/command_txn.h"
#include "wire/txn.h"
#include "wire/txn_throttle.h"

#define MS	((uint64_t)1000000)
#define WALL_US ((uint64_t)1800000000 * 1000000)
#define EU	"eu/a"
#define OPEN	"open/b"
#define CUST	"cust/canary/orders"

enum { PIECES_MAX = 128, NO_STEP = 0, ID = 5 << 12 };

struct running {
	struct operation_machine machine;
	struct operation_action action;
	struct message_request ask; /* The last one sent. */
	struct txn_step step;
	void *buffer; /* NULL if the piece has no operation. */
};

static struct rig {
	struct lane lane_memory[8];
	struct lanes lanes;
	struct coordinator_client client;
	struct coordinator *coordinator;
	const struct coordinator_outcome *outcome; /* NULL until it is reported. */
	struct running running[PIECES_MAX];
	uint64_t now_ns, until_ns;
	bool done;
	uint32_t part_count;
	struct packer parts;
	struct key_absence absence; /* Of the first part, if it is known. */
	uint64_t versions[4];	    /* Of a read's rows. */
} rig;

static struct cluster_map *new_map(void)
{
	return subject_world_map((const uint64_t[]){ EU_OPEN, TIGHT }, 2);
}

static void connect_from(const char *place)
{
	struct cluster_map *map = new_map();

	free(rig.client.router);
	rig.client = (struct coordinator_client){ .router = router_blank(place), .lanes = &rig.lanes };
	assert_int_equal(world_learn(rig.client.router, map), STATUS_OK);
	free(map);
}

static int set_up(void **state)
{
	static uint8_t parts[3 << 20];

	(void)state;
	memset(&rig, 0, sizeof(rig));
	rig.now_ns = 1000 * MS;
	lanes_init(&rig.lanes, rig.lane_memory, 8, 5);
	pack_init(&rig.parts, parts, sizeof(parts));
	connect_from("eu/ie/eu-west-1");
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	coordinator_abandon(rig.coordinator);
	for (uint32_t i = 0; i < rig.lanes.count; i++)
		assert_int_equal(rig.lanes.at[i].open, 0);
	for (unsigned i = 0; i < PIECES_MAX; i++)
		free(rig.running[i].buffer);
	free(rig.coordinator);
	free(rig.client.router);
	return 0;
}

static void took(struct running *running, struct operation_action action, const struct message_reply *reply)
{
	struct message message;

	running->action = action;
	operation_check(&running->machine);
	if (action.kind == OPERATION_SEND) {
		operation_message(&running->machine, action.node, rig.now_ns, &message);
		running->ask = message.ask;
		running->step = (struct txn_step){ 0 };
		assert_true(message.ask.txn_step.size == 0 || txn_step_decode(message.ask.txn_step, &running->step));
	} else if (action.kind == OPERATION_FINISHED) {
		coordinator_ended(rig.coordinator, (uint32_t)(running - rig.running), &running->machine, &action, reply,
			rig.now_ns);
		free(running->buffer);
		running->buffer = NULL;
	}
}

static void drive(void)
{
	struct coordinator_action action;
	struct operation_spec spec;

	while ((action = coordinator_next(rig.coordinator, rig.now_ns)).kind != COORDINATOR_WAIT &&
		action.kind != COORDINATOR_DONE) {
		if (action.kind == COORDINATOR_OUTCOME) {
			assert_null(rig.outcome);
			rig.outcome = coordinator_outcome(rig.coordinator);
			continue;
		}
		assert_in_range(action.piece, 0, PIECES_MAX - 1);
		struct running *running = &rig.running[action.piece];
		assert_null(running->buffer);
		running->buffer = malloc(action.size);
		coordinator_request(rig.coordinator, &action, running->buffer, &spec);
		took(running, operation_start(&running->machine, &spec, rig.client.router, 42, rig.now_ns), NULL);
	}
	rig.until_ns = action.until_ns;
	rig.done = action.kind == COORDINATOR_DONE;
}

static void add(struct txn_part part)
{
	txn_part_pack(&part, &rig.parts);
	rig.part_count++;
}

static void put(const char *key, const char *value)
{
	add((struct txn_part){ .kind = TXN_PUT, .key = bytes_text(key), .value = bytes_text(value) });
}

static void expect(const char *key, uint64_t version)
{
	add((struct txn_part){ .kind = TXN_EXPECT, .key = bytes_text(key), .version = version });
}

static bool keep(void *arg, uint32_t position, const struct reply_row *row)
{
	(void)arg;
	assert_true(row->version != 0 || row->expires_us == 0);
	rig.versions[position] = row->version;
	return true;
}

static void start_for(enum operation operation, const struct place *written_for)
{
	const struct coordinator_spec spec = { .request = { .operation = (uint8_t)operation,
						       .value = pack_result(&rig.parts),
						       .written_for = written_for,
						       .deadline_ns = rig.now_ns + 10000 * MS },
		.part_count = rig.part_count,
		.absences = &rig.absence,
		.absence_count = absence_is_known(&rig.absence),
		.keep = operation == OPERATION_GET_MANY ? keep : NULL };

	rig.coordinator =
		coordinator_init(malloc(coordinator_size(rig.part_count)), &spec, &rig.client, rig.now_ns, WALL_US);
	drive();
}

static void start_transfer(void)
{
	expect(EU, 3);
	put(EU, "90");
	put(OPEN, "110");
	start_for(OPERATION_TXN, NULL);
}

static void start_read(const char *first, const char *second)
{
	expect(first, 0);
	expect(second, 0);
	start_for(OPERATION_GET_MANY, NULL);
}

static unsigned open_count(void)
{
	unsigned count = 0;

	for (unsigned i = 0; i < PIECES_MAX; i++)
		count += rig.running[i].buffer != NULL;
	return count;
}

/* The operation that is waiting for a shard of this policy, which must be that step. */
static struct running *at(uint64_t policy, uint8_t step)
{
	unsigned i = 0;

	while (i < PIECES_MAX - 1 && !(rig.running[i].buffer && rig.running[i].ask.policy == policy))
		i++;
	assert_non_null(rig.running[i].buffer);
	assert_int_equal(rig.running[i].step.kind, step);
	return &rig.running[i];
}

static void answer_with(struct running *running, struct message_reply reply)
{
	reply.map_epoch = reply.map_epoch != 0 ? reply.map_epoch : 7;
	took(running, operation_replied(&running->machine, running->machine.attempt_current, &reply, rig.now_ns),
		&reply);
	drive();
}

static void answer(uint64_t policy, uint8_t step, enum status status, uint64_t version)
{
	answer_with(at(policy, step), (struct message_reply){ .status = status, .version = version });
}

/* `deleted` is the log index after which an absent key was not deleted. */
static void answer_row(uint64_t policy, uint64_t version, uint64_t index, uint64_t deleted)
{
	const struct reply_row row = { .version = version, .expires_us = deleted };
	struct running *running = at(policy, NO_STEP);

	assert_int_equal(running->ask.operation, OPERATION_GET_MANY);
	answer_with(running, (struct message_reply){ .version = 1, .index = index, .row_count = 1, .rows = &row });
}

static void answer_home(uint64_t home)
{
	uint8_t out[SUBJECT_ENTRY_SIZE];
	const struct subject_entry entry = { .id = ID, .generation = 2, .home = home, .pinned = true };
	const struct reply_row row = { .value = subject_entry_encode(&entry, out), .version = ID };

	answer_with(at(DIRECTORY, NO_STEP), (struct message_reply){ .row_count = 1, .rows = &row });
}

/* To the nearest read of the directory, and then to the strong one. */
static void answer_no_home(void)
{
	answer(DIRECTORY, NO_STEP, STATUS_NOT_FOUND, 0);
	answer(DIRECTORY, NO_STEP, STATUS_NOT_FOUND, 0);
}

static void lose(struct running *running)
{
	took(running, operation_lost(&running->machine, running->machine.attempt_current, true, rig.now_ns), NULL);
}

static void time_out(struct running *running)
{
	rig.now_ns = running->machine.spec.deadline_ns;
	took(running, operation_expired(&running->machine, rig.now_ns), NULL);
	drive();
}

static void wait_for_retry(void)
{
	if (open_count() == 0 && !rig.done) {
		rig.now_ns = rig.until_ns;
		drive();
	}
}

static void assert_outcome(enum status status)
{
	assert_non_null(rig.outcome);
	assert_int_equal(rig.outcome->status, status);
}

static void commits_when_every_piece_is_prepared(void **state)
{
	(void)state;
	start_transfer();
	const struct running *eu = at(EU_ONLY, TXN_STEP_PREPARE), *open = at(EU_OPEN, TXN_STEP_PREPARE);
	const struct txn_id id = eu->step.id;
	assert_true(txn_id_equal(id, open->step.id));
	assert_int_equal(eu->step.start_us, WALL_US);
	assert_int_equal(txn_shard_of_piece(eu->step.list, open->step.piece), open->ask.shard);
	assert_true(txn_writes(eu->ask.value, bytes_text(EU)));
	assert_false(txn_writes(eu->ask.value, bytes_text(OPEN)));
	answer_with(at(EU_ONLY, TXN_STEP_PREPARE), (struct message_reply){ .version = 90, .copies = 2 });
	assert_null(rig.outcome);
	assert_int_equal(open_count(), 1);
	answer_with(at(EU_OPEN, TXN_STEP_PREPARE), (struct message_reply){ .version = 70, .copies = 3 });
	assert_outcome(STATUS_OK);
	assert_int_equal(rig.outcome->version, 90);
	assert_int_equal(rig.outcome->copies, 2);
	assert_int_equal(at(EU_OPEN, TXN_STEP_COMMIT)->step.version, 90);
	assert_true(txn_id_equal(at(EU_ONLY, TXN_STEP_COMMIT)->step.id, id));
	answer(EU_ONLY, TXN_STEP_COMMIT, STATUS_OK, 0);
	time_out(at(EU_OPEN, TXN_STEP_COMMIT));
	assert_true(rig.done);
	assert_outcome(STATUS_OK);
}

static void a_conflict_aborts_each_piece_after_its_prepare(void **state)
{
	const struct reply_row row = { .key = bytes_text(EU), .version = 4 };

	(void)state;
	start_transfer();
	answer_with(at(EU_ONLY, TXN_STEP_PREPARE),
		(struct message_reply){ .status = STATUS_CONFLICT, .row_count = 1, .rows = &row });
	assert_outcome(STATUS_CONFLICT);
	assert_true(bytes_equal(rig.outcome->key, row.key));
	assert_int_equal(rig.outcome->version, 4);
	answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_OK, 70);
	answer(EU_OPEN, TXN_STEP_ABORT, STATUS_OK, 0);
	assert_true(rig.done);
}

static void a_repeated_transaction_keeps_its_age(void **state)
{
	const struct reply_row row = { .key = bytes_text(EU), .version = 4 };

	(void)state;
	start_transfer();
	for (unsigned round = 0; round < 2; round++) {
		answer_with(at(EU_ONLY, TXN_STEP_PREPARE),
			(struct message_reply){ .status = round == 0 ? STATUS_CONFLICT : STATUS_OK,
				.row_count = round == 0,
				.rows = &row });
		answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_OK, 70);
		answer(EU_OPEN, round == 0 ? TXN_STEP_ABORT : TXN_STEP_COMMIT, STATUS_OK, 0);
		if (round == 1)
			answer(EU_ONLY, TXN_STEP_COMMIT, STATUS_OK, 0);
		free(rig.coordinator);
		rig.outcome = NULL;
		rig.now_ns += 300 * MS;
		start_for(OPERATION_TXN, NULL);
		const struct txn_step *step = &at(EU_OPEN, TXN_STEP_PREPARE)->step;
		assert_int_equal(step->start_us - step->first_us, round == 0 ? 300000 : 0);
	}
}

/* EU was absent at index 5 of its shard. Nothing but its lock may be sent yet. */
static void start_after_absence(void)
{
	struct router_target target;
	char why[ROUTER_WHY_MAX];

	assert_int_equal(router_resolve(rig.client.router, bytes_text(EU), false, NULL, &target, why), STATUS_OK);
	rig.absence = (struct key_absence){ .source = { .shard = target.shard, .map_epoch = 7 }, .index = 5 };
	expect(EU, 0);
	put(OPEN, "110");
	start_for(OPERATION_TXN, NULL);
	at(EU_ONLY, TXN_STEP_PREPARE);
	assert_int_equal(open_count(), 1);
}

static void an_absence_is_checked_between_lock_and_writes(void **state)
{
	(void)state;
	start_after_absence();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	assert_int_equal(open_count(), 1);
	answer_row(EU_ONLY, 0, 9, 5);
	assert_null(rig.outcome);
	answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_OK, 70);
	assert_outcome(STATUS_OK);
	assert_int_equal(at(EU_ONLY, TXN_STEP_COMMIT)->step.version, 90);
}

static void a_broken_absence_prepares_no_write(void **state)
{
	(void)state;
	start_after_absence();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	answer_row(EU_ONLY, 0, 9, 6);
	assert_outcome(STATUS_CONFLICT);
	assert_true(bytes_equal(rig.outcome->key, bytes_text(EU)));
	answer(EU_ONLY, TXN_STEP_ABORT, STATUS_OK, 0);
	assert_true(rig.done);
}

static void an_unknown_lock_of_an_absence_changes_nothing(void **state)
{
	(void)state;
	start_after_absence();
	time_out(at(EU_ONLY, TXN_STEP_PREPARE));
	assert_outcome(STATUS_BUSY);
	answer(EU_ONLY, TXN_STEP_ABORT, STATUS_OK, 0);
	assert_true(rig.done);
}

static void an_unknown_piece_is_left_to_the_shards(void **state)
{
	(void)state;
	start_transfer();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	time_out(at(EU_OPEN, TXN_STEP_PREPARE));
	assert_outcome(STATUS_UNKNOWN_OUTCOME);
	assert_true(rig.done);
}

static void a_refusal_settles_an_unknown_piece(void **state)
{
	(void)state;
	start_transfer();
	for (unsigned i = 0; i < 3; i++)
		answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_UNKNOWN_OUTCOME, 0);
	answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_ACCESS_DENIED, 0);
	assert_outcome(STATUS_ACCESS_DENIED);
	at(EU_ONLY, TXN_STEP_ABORT);
}

static void a_fence_restarts_the_attempt(void **state)
{
	(void)state;
	start_transfer();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_STALE_MAP, 0);
	answer(EU_ONLY, TXN_STEP_ABORT, STATUS_OK, 0);
	assert_int_equal(coordinator_attempts(rig.coordinator), 2);
	assert_null(rig.outcome);
}

static void a_fence_is_not_final_for_a_resent_prepare(void **state)
{
	(void)state;
	start_transfer();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	const uint64_t sequence = at(EU_OPEN, TXN_STEP_PREPARE)->ask.sequence;
	lose(at(EU_OPEN, TXN_STEP_PREPARE));
	assert_int_equal(at(EU_OPEN, TXN_STEP_PREPARE)->ask.sequence, sequence);
	answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_STALE_MAP, 0);
	assert_int_equal(open_count(), 1);
	time_out(at(EU_OPEN, TXN_STEP_PREPARE));
	assert_outcome(STATUS_UNKNOWN_OUTCOME);
}

static const struct message_reply not_our_turn = { .status = STATUS_BUSY, .more = true };

static void waiting_for_a_turn_releases_the_other_pieces(void **state)
{
	(void)state;
	start_transfer();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	answer_with(at(EU_OPEN, TXN_STEP_PREPARE), not_our_turn);
	answer(EU_ONLY, TXN_STEP_ABORT, STATUS_OK, 0);
	assert_int_equal(coordinator_attempts(rig.coordinator), 2);
	assert_null(rig.outcome);
}

static const struct message_reply throttled = { .status = STATUS_BUSY, .version = TXN_THROTTLED };

static void a_throttled_transaction_waits_without_locks(void **state)
{
	(void)state;
	start_transfer();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	answer_with(at(EU_OPEN, TXN_STEP_PREPARE), throttled);
	answer(EU_ONLY, TXN_STEP_ABORT, STATUS_OK, 0);
	assert_int_equal(open_count(), 1);
	answer_with(at(EU_OPEN, TXN_STEP_PREPARE), throttled);
	wait_for_retry();
	assert_int_equal(open_count(), 1);
	answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_OK, 95);
	assert_null(rig.outcome);
	assert_int_equal(open_count(), 1);
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 91);
	assert_outcome(STATUS_OK);
	assert_int_equal(rig.outcome->version, 95);
}

static void a_throttled_prepare_that_was_resent_aborts_nothing(void **state)
{
	(void)state;
	start_transfer();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	lose(at(EU_OPEN, TXN_STEP_PREPARE));
	answer_with(at(EU_OPEN, TXN_STEP_PREPARE), throttled);
	assert_int_equal(open_count(), 1);
	time_out(at(EU_OPEN, TXN_STEP_PREPARE));
	assert_outcome(STATUS_UNKNOWN_OUTCOME);
}

static void a_resent_prepare_waits_for_its_turn(void **state)
{
	(void)state;
	start_transfer();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	lose(at(EU_OPEN, TXN_STEP_PREPARE));
	answer_with(at(EU_OPEN, TXN_STEP_PREPARE), not_our_turn);
	assert_int_equal(open_count(), 1);
	assert_int_equal(at(EU_OPEN, TXN_STEP_PREPARE)->action.kind, OPERATION_WAIT);
	assert_null(rig.outcome);
}

static void a_newer_map_makes_a_new_plan(void **state)
{
	struct cluster_map *map = new_map();

	(void)state;
	start_transfer();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	struct running *open = at(EU_OPEN, TXN_STEP_PREPARE);
	answer_with(open, (struct message_reply){ .status = STATUS_STALE_MAP, .map_epoch = 8 });
	assert_int_equal(open->action.kind, OPERATION_FETCH_MAP);
	map->epoch = 8;
	bind_key(map, OPEN, TIGHT);
	assert_int_equal(world_learn(rig.client.router, map), STATUS_OK);
	free(map);
	took(open, operation_map_arrived(&open->machine, rig.now_ns), NULL);
	drive();
	answer(EU_ONLY, TXN_STEP_ABORT, STATUS_OK, 0);
	const struct running *moved = at(TIGHT, TXN_STEP_PREPARE);
	assert_int_equal(txn_shard_of_piece(moved->step.list, moved->step.piece), moved->ask.shard);
}

static void lock_conflicts_are_retried_until_the_deadline(void **state)
{
	struct txn_id last = { 0 };

	(void)state;
	start_transfer();
	while (!rig.outcome) {
		const struct txn_step *step = &at(EU_ONLY, TXN_STEP_PREPARE)->step;
		assert_false(txn_id_equal(step->id, last));
		assert_int_equal(step->first_us, WALL_US);
		last = step->id;
		answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_TXN_ABORTED, step->start_us << 12);
		answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_OK, 70);
		answer(EU_OPEN, TXN_STEP_ABORT, STATUS_OK, 0);
		wait_for_retry();
	}
	assert_outcome(STATUS_BUSY);
	assert_non_null(strstr(rig.outcome->text, "locked"));
	assert_in_range(coordinator_attempts(rig.coordinator), 50, 200);
}

static void closing_finishes_the_attempt_but_begins_no_other(void **state)
{
	(void)state;
	start_transfer();
	coordinator_cancel(rig.coordinator);
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	assert_null(rig.outcome);
	answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_TXN_ABORTED, 0);
	assert_outcome(STATUS_CLOSED);
	answer(EU_ONLY, TXN_STEP_ABORT, STATUS_OK, 0);
	assert_true(rig.done);
}

static void a_wrong_clock_is_corrected(void **state)
{
	const uint64_t shard_us = WALL_US - 3600 * (uint64_t)1000000;

	(void)state;
	start_transfer();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_TXN_ABORTED, shard_us << 12);
	answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_TXN_ABORTED, shard_us << 12);
	assert_int_equal(at(EU_ONLY, TXN_STEP_PREPARE)->step.start_us, shard_us);
}

static uint64_t first_us_after_correction(uint64_t shard_us)
{
	start_transfer();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_TXN_ABORTED, shard_us << 12);
	answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_TXN_ABORTED, shard_us << 12);
	assert_int_equal(at(EU_ONLY, TXN_STEP_PREPARE)->step.start_us, shard_us);
	return at(EU_ONLY, TXN_STEP_PREPARE)->step.first_us;
}

static void a_corrected_clock_keeps_the_claim_to_a_reservation(void **state)
{
	(void)state;
	assert_int_equal(first_us_after_correction(WALL_US + TXN_AGE_MAX_US / 2), WALL_US);
}

static void a_clock_far_behind_gives_no_seniority(void **state)
{
	const uint64_t shard_us = WALL_US + 3600 * (uint64_t)1000000;

	(void)state;
	assert_int_equal(first_us_after_correction(shard_us), shard_us);
}

static void a_large_transaction_has_small_pieces_and_blames_the_link(void **state)
{
	static char value[PIECE_FULL_BYTES + 1];

	(void)state;
	memset(value, 'v', PIECE_FULL_BYTES);
	expect(EU, 3);
	put(EU, value);
	put(EU "2", value);
	put(OPEN, "1");
	start_for(OPERATION_TXN, NULL);
	assert_int_equal(open_count(), 3);
	answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_OK, ID);
	rig.now_ns += 3000 * MS;
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_TXN_ABORTED, 0);
	assert_non_null(strstr(rig.coordinator->outcome.text, "too slowly"));
}

static void shards_of_different_times_are_not_called_locked(void **state)
{
	const uint64_t ahead_us = WALL_US + 3600 * (uint64_t)1000000;

	(void)state;
	start_transfer();
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_TXN_ABORTED, ahead_us << 12);
	answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_TXN_ABORTED, 0);
	assert_non_null(strstr(rig.coordinator->outcome.text, "kept the keys locked"));
	answer(EU_OPEN, TXN_STEP_PREPARE, STATUS_TXN_ABORTED, (uint64_t)WALL_US << 12);
	assert_non_null(
		strstr(rig.coordinator->outcome.text, "the clocks were ahead; nothing was changed; retry in 3600 s"));
	assert_null(strstr(rig.coordinator->outcome.text, "backup")); /* It is not safe below level 4. */
}

static void one_forbidden_key_keeps_all_back(void **state)
{
	const struct place us = { .text = "us/us-east-1" };

	(void)state;
	put(OPEN, "1");
	put(EU, "2");
	put("tight/c", "3");
	start_for(OPERATION_TXN, &us);
	assert_outcome(STATUS_RESIDENCY_REFUSED);
	assert_true(bytes_equal(rig.outcome->key, bytes_text(EU)));
	assert_int_equal(rig.outcome->policy, EU_ONLY);
	assert_true(rig.done);
}

static void a_single_piece_is_one_write(void **state)
{
	struct txn_part part;

	(void)state;
	for (unsigned i = 0; i < 300; i++)
		put(EU, i < 299 ? "earlier" : "last");
	start_for(OPERATION_TXN, NULL);
	assert_true(txn_part_at(at(EU_ONLY, NO_STEP)->ask.value, 0, &part));
	assert_true(bytes_equal(part.value, bytes_text("last")));
	assert_int_equal(txn_write_count(at(EU_ONLY, NO_STEP)->ask.value), 1);
	answer(EU_ONLY, NO_STEP, STATUS_OK, 90);
	assert_outcome(STATUS_OK);
	assert_true(rig.done);
}

static void the_largest_transaction_is_split(void **state)
{
	static char value[VALUE_SIZE_MAX + 1];
	bool numbered[PIECES_MAX] = { 0 };
	unsigned written = 0;
	char key[32];

	(void)state;
	memset(value, 'v', VALUE_SIZE_MAX);
	for (unsigned i = 0; i < COORDINATOR_KEYS_MAX; i++) {
		snprintf(key, sizeof(key), "%s%u", i % 2 ? EU : OPEN, i);
		put(key, i % 5000 == 0 ? value : "v");
		expect(key, 0);
	}
	start_for(OPERATION_TXN, NULL);
	for (unsigned i = 0; i < open_count(); i++) {
		const struct running *running = &rig.running[i];
		struct unpacker parts;
		struct txn_part part;
		assert_int_equal(txn_check(running->ask.value), STATUS_OK);
		assert_int_equal(txn_shard_of_piece(running->step.list, running->step.piece), running->ask.shard);
		assert_int_equal(txn_shard_of_piece(running->step.list, open_count()), 0);
		assert_false(numbered[running->step.piece]);
		numbered[running->step.piece] = true;
		for (unpack_init(&parts, running->ask.value); txn_part_next(&parts, &part);)
			assert_true(txn_writes(running->ask.value, part.key));
		written += txn_write_count(running->ask.value);
	}
	assert_int_equal(written, COORDINATOR_KEYS_MAX);
	assert_in_range(open_count(), 40, 46);
}

static void a_subject_is_located_first(void **state)
{
	(void)state;
	put(CUST, "1");
	put(EU, "2");
	start_for(OPERATION_TXN, NULL);
	assert_int_equal(open_count(), 1);
	answer_home(TIGHT);
	const struct running *home = at(TIGHT, TXN_STEP_PREPARE);
	assert_int_equal(home->ask.subject.id, ID);
	assert_int_equal(txn_shard_of_piece(home->step.list, home->step.piece), home->ask.shard);
}

static void a_subject_without_a_home_is_locked_in_the_directory(void **state)
{
	struct subject subject;
	struct txn_part part;

	(void)state;
	expect(CUST, 0);
	put(EU, "2");
	start_for(OPERATION_TXN, NULL);
	answer_no_home();
	assert_true(txn_part_at(at(DIRECTORY, TXN_STEP_PREPARE)->ask.value, 0, &part));
	assert_int_equal(subject_of_key(router_map(rig.client.router), part.key, &subject), SUBJECT_KEY_RESERVED);
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	answer(DIRECTORY, TXN_STEP_PREPARE, STATUS_CONFLICT, ID);
	answer(EU_ONLY, TXN_STEP_ABORT, STATUS_OK, 0);
	assert_null(rig.outcome);
	answer_home(TIGHT);
	at(TIGHT, TXN_STEP_PREPARE);
}

static void an_erased_subject_is_not_prepared(void **state)
{
	(void)state;
	expect(CUST, 0);
	put(EU, "2");
	start_for(OPERATION_TXN, NULL);
	answer_home(TIGHT);
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 90);
	answer(TIGHT, TXN_STEP_PREPARE, STATUS_NOT_HOME, 0);
	answer(DIRECTORY, NO_STEP, STATUS_NOT_FOUND, 0);
	assert_null(rig.outcome);
	at(EU_ONLY, TXN_STEP_ABORT);
}

static void a_read_is_repeated_until_nothing_changes(void **state)
{
	(void)state;
	start_read(OPEN, EU);
	answer_row(EU_ONLY, 10, 5, 0);
	assert_int_equal(open_count(), 1);
	answer_row(EU_OPEN, 20, 5, 0);
	assert_int_equal(at(EU_ONLY, NO_STEP)->ask.limit, 1);
	answer_row(EU_ONLY, 30, 6, 0);
	answer_row(EU_OPEN, 20, 6, 0);
	for (unsigned round = 0; round < 2; round++) {
		assert_null(rig.outcome);
		answer_row(EU_ONLY, 30, 6, 0);
		answer_row(EU_OPEN, 0, 7 + round, 7);
	}
	assert_outcome(STATUS_OK);
	assert_int_equal(rig.versions[0], 0);
	assert_int_equal(rig.versions[1], 30);
	assert_true(rig.done);
}

static void a_key_that_came_and_went_has_changed(void **state)
{
	const struct reply_row absent = { 0 };

	(void)state;
	start_read(OPEN, EU);
	for (unsigned round = 0; round < 2; round++) {
		answer_row(EU_ONLY, 10, 5, 0);
		answer_row(EU_OPEN, 0, 5 + 2 * round, 7 * round);
	}
	assert_null(rig.outcome);
	/* The key may also have been in another shard meanwhile. */
	for (unsigned round = 0; round < 2; round++) {
		answer_row(EU_ONLY, 10, 5, 0);
		answer_with(at(EU_OPEN, NO_STEP),
			(struct message_reply){ .map_epoch = 7 + round, .index = 7, .row_count = 1, .rows = &absent });
	}
	assert_null(rig.outcome);
}

static void one_reply_suffices_only_if_it_is_a_snapshot(void **state)
{
	const struct reply_row rows[] = { { .version = 10 }, { .version = 20 } },
			       later[] = { rows[0], { .version = 21 } };

	(void)state;
	start_read("eu/{t}a", "eu/{t}b");
	answer_with(at(EU_ONLY, NO_STEP), (struct message_reply){ .row_count = 2, .rows = rows });
	assert_null(rig.outcome);
	answer_with(at(EU_ONLY, NO_STEP), (struct message_reply){ .row_count = 2, .rows = later });
	answer_with(at(EU_ONLY, NO_STEP), (struct message_reply){ .version = 1, .row_count = 2, .rows = later });
	assert_outcome(STATUS_OK);
	assert_int_equal(rig.versions[1], 21);
}

static void a_reply_in_two_parts_is_checked(void **state)
{
	const struct reply_row rows[] = { { .version = 10 }, { .version = 20 } };

	(void)state;
	start_read("eu/{t}a", "eu/{t}b");
	answer_with(at(EU_ONLY, NO_STEP),
		(struct message_reply){ .version = 1, .more = true, .row_count = 1, .rows = rows });
	answer_row(EU_ONLY, 20, 5, 0);
	assert_null(rig.outcome);
	answer_with(at(EU_ONLY, NO_STEP), (struct message_reply){ .row_count = 2, .rows = rows });
	assert_outcome(STATUS_OK);
}

static void a_starved_read_locks_with_read_access(void **state)
{
	struct cluster_map *map = new_map();
	uint64_t version = 10;

	(void)state;
	map->epoch = 8;
	for (uint32_t i = 0; i < map->policy_count; i++)
		map->policies[i].write_from = selectors("us");
	assert_int_equal(world_learn(rig.client.router, map), STATUS_OK);
	free(map);
	start_read(OPEN, EU);
	for (unsigned round = 0; round < 4; round++) {
		answer_row(EU_ONLY, version++, 5, 0);
		answer_row(EU_OPEN, 20, 5, 0);
		wait_for_retry();
	}
	answer(EU_ONLY, TXN_STEP_LOCK, STATUS_OK, 1);
	assert_int_equal(open_count(), 1);
	answer(EU_OPEN, TXN_STEP_LOCK, STATUS_TXN_ABORTED, 0);
	for (unsigned round = 0; round < 2; round++) {
		answer_row(EU_ONLY, version, 5, 0);
		answer_row(EU_OPEN, 20, 5, 0);
	}
	assert_outcome(STATUS_OK);
	answer(EU_ONLY, TXN_STEP_ABORT, STATUS_OK, 0);
	assert_true(rig.done);
}

static void a_subject_that_came_and_went_has_changed(void **state)
{
	(void)state;
	start_read(CUST, EU);
	for (unsigned round = 0; round < 4; round++) {
		assert_null(rig.outcome);
		answer_row(EU_ONLY, 10, 5, 0);
		answer_no_home();
		answer_row(DIRECTORY, 0, round == 0 ? 5 : 8, round == 0 ? 0 : 7);
	}
	assert_outcome(STATUS_OK);
	assert_int_equal(rig.versions[0], 0);
}

/* CUST's subject had no entry at index 5 of the directory. */
static void start_after_keyless_absence(void)
{
	const struct cluster_map *map = router_map(rig.client.router);
	struct subject subject;

	assert_int_equal(subject_of_key(map, bytes_text(CUST), &subject), SUBJECT_KEY_USER);
	rig.absence = (struct key_absence){
		.source = { .shard = router_shard_at(map, DIRECTORY, subject.hash.low)->id, .map_epoch = 7 },
		.index = 5,
		.keyless = true,
	};
	expect(CUST, 0);
	put(EU, "2");
	start_for(OPERATION_TXN, NULL);
}

static void an_absence_without_a_home_is_checked_under_a_lock(void **state)
{
	(void)state;
	start_after_keyless_absence();
	answer_no_home();
	answer_no_home();
	answer_row(DIRECTORY, 0, 6, 0);
	answer(DIRECTORY, TXN_STEP_PREPARE, STATUS_OK, 90);
	assert_int_equal(open_count(), 1);
	answer_row(DIRECTORY, 0, 9, 7);
	assert_outcome(STATUS_CONFLICT);
	answer(DIRECTORY, TXN_STEP_ABORT, STATUS_OK, 0);
	assert_true(rig.done);
}

/* The subject has got a home since, which has no marker at its index 20. */
static void find_new_home(uint64_t entry_deleted)
{
	uint8_t out[SUBJECT_ENTRY_SIZE];
	const struct subject_entry entry = { .id = ID, .generation = 1, .home = TIGHT };
	const struct reply_row row = { .value = subject_entry_encode(&entry, out), .version = ID };

	start_after_keyless_absence();
	answer_with(at(DIRECTORY, NO_STEP), (struct message_reply){ .row_count = 1, .rows = &row });
	answer_with(at(TIGHT, NO_STEP), (struct message_reply){ .status = STATUS_NOT_HOME, .index = 20 });
	answer_with(at(DIRECTORY, NO_STEP), (struct message_reply){ .row_count = 1, .rows = &row });
	answer_row(DIRECTORY, ID, 9, entry_deleted);
}

static void an_absence_continues_at_the_first_home(void **state)
{
	(void)state;
	find_new_home(5);
	answer(TIGHT, TXN_STEP_PREPARE, STATUS_OK, 90);
	answer_row(TIGHT, 0, 30, 20);
	answer(EU_ONLY, TXN_STEP_PREPARE, STATUS_OK, 70);
	assert_outcome(STATUS_OK);
}

static void a_key_that_came_and_went_at_the_first_home_has_changed(void **state)
{
	(void)state;
	find_new_home(5);
	answer(TIGHT, TXN_STEP_PREPARE, STATUS_OK, 90);
	answer_row(TIGHT, 0, 30, 21);
	assert_outcome(STATUS_CONFLICT);
}

static void an_erasure_breaks_an_absence_without_a_home(void **state)
{
	(void)state;
	find_new_home(6);
	assert_outcome(STATUS_CONFLICT);
	assert_true(rig.done);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(commits_when_every_piece_is_prepared),
		TEST(a_conflict_aborts_each_piece_after_its_prepare),
		TEST(a_repeated_transaction_keeps_its_age),
		TEST(an_absence_is_checked_between_lock_and_writes),
		TEST(a_broken_absence_prepares_no_write),
		TEST(an_unknown_lock_of_an_absence_changes_nothing),
		TEST(an_unknown_piece_is_left_to_the_shards),
		TEST(a_refusal_settles_an_unknown_piece),
		TEST(a_fence_restarts_the_attempt),
		TEST(a_fence_is_not_final_for_a_resent_prepare),
		TEST(waiting_for_a_turn_releases_the_other_pieces),
		TEST(a_throttled_transaction_waits_without_locks),
		TEST(a_throttled_prepare_that_was_resent_aborts_nothing),
		TEST(a_resent_prepare_waits_for_its_turn),
		TEST(a_newer_map_makes_a_new_plan),
		TEST(lock_conflicts_are_retried_until_the_deadline),
		TEST(closing_finishes_the_attempt_but_begins_no_other),
		TEST(a_wrong_clock_is_corrected),
		TEST(a_corrected_clock_keeps_the_claim_to_a_reservation),
		TEST(a_clock_far_behind_gives_no_seniority),
		TEST(a_large_transaction_has_small_pieces_and_blames_the_link),
		TEST(shards_of_different_times_are_not_called_locked),
		TEST(one_forbidden_key_keeps_all_back),
		TEST(a_single_piece_is_one_write),
		TEST(the_largest_transaction_is_split),
		TEST(a_subject_is_located_first),
		TEST(a_subject_without_a_home_is_locked_in_the_directory),
		TEST(an_erased_subject_is_not_prepared),
		TEST(a_read_is_repeated_until_nothing_changes),
		TEST(a_key_that_came_and_went_has_changed),
		TEST(one_reply_suffices_only_if_it_is_a_snapshot),
		TEST(a_reply_in_two_parts_is_checked),
		TEST(a_starved_read_locks_with_read_access),
		TEST(a_subject_that_came_and_went_has_changed),
		TEST(an_absence_without_a_home_is_checked_under_a_lock),
		TEST(an_absence_continues_at_the_first_home),
		TEST(a_key_that_came_and_went_at_the_first_home_has_changed),
		TEST(an_erasure_breaks_an_absence_without_a_home),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
