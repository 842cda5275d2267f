/* Verdicts on a subject's entry and markers after recoveries from a lost quorum. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/subject/reconcile.h"

enum { A, B, POLICY_A = 71, POLICY_B, OLD = 50, LOST = 150, NEW = 250 };
static const struct shard_loss LOSS = { .survived = 100, .resumed = 200 };

static struct subject_rows no_rows(void)
{
	return (struct subject_rows){ .home_count = 2, .homes = { { .policy = POLICY_A }, { .policy = POLICY_B } } };
}

static void set_entry(struct subject_rows *rows, uint64_t id, uint32_t generation, unsigned home, bool pinned)
{
	rows->entry_version = id;
	rows->entry = (struct subject_entry){ id, generation, POLICY_A + home, pinned };
}

static void set_marker(
	struct subject_rows *rows, unsigned home, enum subject_state state, uint64_t id, uint32_t generation)
{
	const bool has_peer = state == SUBJECT_LEFT || state == SUBJECT_INCOMING;

	rows->homes[home].marker_version = id + generation;
	rows->homes[home].marker = (struct subject_marker){
		.state = (uint8_t)state, .id = id, .generation = generation, .peer = has_peer ? POLICY_B - home : 0
	};
}

static void own(struct subject_rows *rows, unsigned home)
{
	rows->homes[home].owned = true;
	rows->homes[home].outsiders = UINT64_C(1) << RECONCILE_DIRECTORY | UINT64_C(1) << (B - home);
}

static struct subject_verdict expect(const struct subject_rows *rows, enum subject_fault fault, enum repair_action safe)
{
	const struct subject_verdict verdict = subject_reconcile(rows);

	assert_int_equal(verdict.fault, fault);
	assert_int_equal(verdict.safe.action, safe);
	return verdict;
}

static void test_the_steps_of_a_move_and_an_erasure_are_no_fault(void **state)
{
	struct subject_rows rows = no_rows();

	(void)state;
	rows.directory_loss = rows.homes[A].loss = rows.homes[B].loss = LOSS;
	set_entry(&rows, OLD, 1, A, false);
	expect(&rows, SUBJECT_CONSISTENT, REPAIR_NONE);
	set_marker(&rows, A, SUBJECT_OPEN, OLD, 2);
	set_marker(&rows, B, SUBJECT_INCOMING, OLD, 3);
	rows.homes[A].job_version = NEW;
	expect(&rows, SUBJECT_CONSISTENT, REPAIR_NONE);
	set_marker(&rows, A, SUBJECT_LEFT, OLD, 3);
	set_marker(&rows, B, SUBJECT_OPEN, OLD, 3);
	expect(&rows, SUBJECT_IN_MOTION, REPAIR_NONE);
	set_entry(&rows, OLD, 3, B, true);
	rows.homes[A].marker.state = SUBJECT_TOMBSTONE;
	rows.homes[A].job_version = 0;
	expect(&rows, SUBJECT_CONSISTENT, REPAIR_NONE);
	set_marker(&rows, B, SUBJECT_ERASING, OLD, 5);
	rows.homes[B].job_version = NEW;
	expect(&rows, SUBJECT_IN_MOTION, REPAIR_NONE);
	rows.entry_version = rows.homes[B].job_version = 0;
	rows.homes[B].marker.state = SUBJECT_TOMBSTONE;
	expect(&rows, SUBJECT_CONSISTENT, REPAIR_NONE);
}

static void test_a_lost_entry_is_not_taken_for_an_erasure(void **state)
{
	struct subject_rows rows = no_rows();

	(void)state;
	rows.directory_loss = LOSS;
	rows.homes[A].loss = (struct shard_loss){ .survived = 180, .resumed = 200 };
	set_marker(&rows, A, SUBJECT_OPEN, LOST, 1);
	const struct subject_entry entry = expect(&rows, FAULT_ENTRY_MISSING, REPAIR_WRITE_ENTRY).safe.entry;
	assert_true(entry.id == LOST && entry.home == POLICY_A && entry.generation == 1);
	set_marker(&rows, A, SUBJECT_OPEN, OLD, 1);
	assert_true(expect(&rows, FAULT_SUBJECT_ERASED, REPAIR_RETIRE).safe.excludes);
	rows.directory_loss.earlier = OLD + 1;
	expect(&rows, FAULT_ENTRY_MISSING, REPAIR_NONE);
}

static void test_an_entry_that_was_only_prepared_is_not_taken_for_an_erasure(void **state)
{
	struct check_answer answer = { .state = CHECK_READY, .loss = LOSS };
	struct subject_rows rows = no_rows();
	struct unpacker unpacker;
	struct packer packer;
	uint8_t encoded[1024];

	(void)state;
	answer.loss.entries_held = OLD;
	pack_init(&packer, encoded, sizeof(encoded));
	check_answer_encode(&answer, &packer);
	unpack_init(&unpacker, pack_result(&packer));
	check_answer_decode(&unpacker, &answer);
	assert_true(unpack_end(&unpacker));
	rows.directory_loss = answer.loss;
	rows.homes[A].loss = LOSS;
	set_marker(&rows, A, SUBJECT_OPEN, OLD, 1);
	expect(&rows, FAULT_ENTRY_MISSING, REPAIR_WRITE_ENTRY);
	set_entry(&rows, NEW, 1, B, false);
	set_marker(&rows, B, SUBJECT_OPEN, NEW, 1);
	expect(&rows, FAULT_TWO_HOMES, REPAIR_NONE);
	set_marker(&rows, A, SUBJECT_OPEN, OLD - 1, 1);
	expect(&rows, FAULT_TWO_HOMES, REPAIR_RETIRE);
}

static void test_a_home_that_forgot_nothing_keeps_its_subject(void **state)
{
	struct subject_rows rows = no_rows();

	(void)state;
	set_marker(&rows, A, SUBJECT_OPEN, OLD, 1);
	assert_int_equal(expect(&rows, FAULT_ENTRY_MISSING, REPAIR_NONE).keep.action, REPAIR_WRITE_ENTRY);
	set_marker(&rows, B, SUBJECT_OPEN, OLD, 3);
	expect(&rows, FAULT_TWO_HOMES, REPAIR_NONE);
	set_marker(&rows, B, SUBJECT_TOMBSTONE, NEW, 3);
	expect(&rows, FAULT_SUBJECT_ERASED, REPAIR_NONE);
}

static void test_outsiders_cannot_have_an_owned_subject_deleted(void **state)
{
	struct subject_rows rows = no_rows();

	(void)state;
	rows.homes[A].loss = LOSS;
	own(&rows, A);
	set_marker(&rows, A, SUBJECT_OPEN, OLD, 1);
	expect(&rows, FAULT_SUBJECT_ERASED, REPAIR_NONE);
	set_entry(&rows, OLD, 3, B, true);
	set_marker(&rows, B, SUBJECT_OPEN, OLD, 3);
	expect(&rows, FAULT_TWO_HOMES, REPAIR_NONE);
	set_marker(&rows, B, SUBJECT_TOMBSTONE, OLD, 5);
	expect(&rows, FAULT_SUBJECT_ERASED, REPAIR_NONE);
	rows.homes[A].outsiders = 0;
	expect(&rows, FAULT_SUBJECT_ERASED, REPAIR_RETIRE);
}

static void test_an_exclusion_decides_unless_the_home_is_owned(void **state)
{
	struct subject_rows rows = no_rows();

	(void)state;
	rows.directory_loss = rows.homes[A].loss = LOSS;
	set_entry(&rows, OLD, 1, A, false);
	set_marker(&rows, A, SUBJECT_OPEN, OLD, 1);
	rows.homes[A].excluded = true;
	expect(&rows, FAULT_SUBJECT_ERASED, REPAIR_RETIRE);
	own(&rows, A);
	expect(&rows, FAULT_SUBJECT_ERASED, REPAIR_NONE);
}

static void test_the_exclusion_of_a_former_home_spares_the_present_one(void **state)
{
	struct subject_rows rows = no_rows();

	(void)state;
	rows.homes[A].loss = LOSS;
	rows.homes[A].excluded = true;
	set_entry(&rows, OLD, 3, B, true);
	set_marker(&rows, A, SUBJECT_OPEN, OLD, 1);
	set_marker(&rows, B, SUBJECT_OPEN, OLD, 3);
	assert_int_equal(expect(&rows, FAULT_TWO_HOMES, REPAIR_RETIRE).safe.marker.state, SUBJECT_LEFT);
}

static void test_an_outsider_cannot_draw_an_entry_from_an_owned_home(void **state)
{
	struct subject_rows rows = no_rows();

	(void)state;
	rows.directory_loss = LOSS;
	set_entry(&rows, OLD, 1, A, false);
	set_marker(&rows, B, SUBJECT_OPEN, OLD, 3);
	expect(&rows, FAULT_ENTRY_STALE, REPAIR_WRITE_ENTRY);
	own(&rows, A);
	expect(&rows, FAULT_ENTRY_STALE, REPAIR_NONE);
	set_marker(&rows, A, SUBJECT_LEFT, OLD, 3);
	rows.homes[A].marker.state = SUBJECT_TOMBSTONE;
	expect(&rows, FAULT_ENTRY_STALE, REPAIR_WRITE_ENTRY);
}

static void test_a_name_that_was_created_again(void **state)
{
	struct subject_rows rows = no_rows();

	(void)state;
	rows.homes[A].loss = LOSS;
	set_marker(&rows, A, SUBJECT_OPEN, OLD, 1);
	set_marker(&rows, B, SUBJECT_OPEN, NEW, 1);
	set_entry(&rows, NEW, 1, B, false);
	const struct subject_repair repair = expect(&rows, FAULT_TWO_HOMES, REPAIR_RETIRE).safe;
	assert_int_equal(repair.home, A);
	assert_false(repair.excludes);
	rows.directory_loss = (struct shard_loss){ .survived = OLD - 1, .resumed = 200 };
	expect(&rows, FAULT_TWO_HOMES, REPAIR_NONE);
}

static void test_a_name_that_was_created_while_its_owned_home_was_down(void **state)
{
	struct subject_rows rows = no_rows();

	(void)state;
	own(&rows, A);
	set_marker(&rows, A, SUBJECT_OPEN, OLD, 1);
	set_marker(&rows, B, SUBJECT_OPEN, NEW, 1);
	set_entry(&rows, NEW, 1, B, false);
	const struct subject_repair repair = expect(&rows, FAULT_TWO_HOMES, REPAIR_NONE).erase;
	assert_int_equal(repair.home, B);
	assert_false(repair.excludes);
	rows.homes[B].marker = repair.marker;
	rows.homes[B].marker.state = SUBJECT_TOMBSTONE;
	assert_int_equal(expect(&rows, FAULT_ENTRY_MISSING, REPAIR_NONE).keep.entry.home, POLICY_A);
}

static void test_an_only_copy_is_left_to_the_operator(void **state)
{
	struct subject_rows rows = no_rows();

	(void)state;
	rows.homes[B].loss = LOSS;
	set_entry(&rows, OLD, 3, B, true);
	assert_int_equal(expect(&rows, FAULT_SUBJECT_MISSING, REPAIR_NONE).keep.home, B);
	set_marker(&rows, B, SUBJECT_INCOMING, OLD, 3);
	assert_int_equal(expect(&rows, FAULT_SUBJECT_MISSING, REPAIR_NONE).keep.action, REPAIR_OPEN);
}

static void apply(struct subject_rows *rows, const struct subject_repair *repair)
{
	struct home_rows *home = &rows->homes[repair->home];

	if (repair->action == REPAIR_WRITE_ENTRY || repair->action == REPAIR_DELETE_ENTRY) {
		rows->entry_version = repair->action == REPAIR_WRITE_ENTRY ? NEW + 100 : 0;
		rows->entry = repair->entry;
		return;
	}
	home->marker = repair->marker;
	home->marker.state = repair->action == REPAIR_RETIRE ? SUBJECT_TOMBSTONE : repair->marker.state;
	home->marker_version = NEW + 100;
	home->excluded = false;
}

/* Takes one digit of a number that enumerates the states. */
static unsigned digit(unsigned *number, unsigned base)
{
	const unsigned value = *number % base;

	*number /= base;
	return value;
}

/* False once all states were given. */
static bool state_numbered(unsigned number, struct subject_rows *rows)
{
	static const uint8_t states[] = { 0, SUBJECT_OPEN, SUBJECT_LEFT, SUBJECT_INCOMING, SUBJECT_ERASING,
		SUBJECT_TOMBSTONE };

	*rows = no_rows();
	for (unsigned home = A; home <= B; home++) {
		const uint8_t marker = states[digit(&number, 6)];
		const uint64_t id = digit(&number, 2) ? OLD : LOST;
		const uint32_t generation = 1 + 2 * digit(&number, 2);

		if (marker != 0)
			set_marker(rows, home, marker, id, generation);
		rows->homes[home].loss = digit(&number, 2) ? LOSS : (struct shard_loss){ 0 };
	}
	rows->directory_loss = digit(&number, 2) ? LOSS : (struct shard_loss){ 0 };
	const unsigned entry = digit(&number, 17);
	if (entry < 16)
		set_entry(rows, entry & 1 ? OLD : LOST, 1 + (entry & 2), entry >> 2 & 1, entry & 8);
	return number == 0;
}

static void test_every_state_has_a_way_out(void **state)
{
	struct subject_rows rows;

	(void)state;
	for (unsigned number = 0; state_numbered(number / 2, &rows); number++) {
		struct subject_verdict verdict;

		for (unsigned repairs = 0; (verdict = subject_reconcile(&rows)).fault != SUBJECT_CONSISTENT;
			repairs++) {
			const bool keeps = number % 2 == 0 && verdict.keep.action != REPAIR_NONE;
			const struct subject_repair *chosen = keeps ? &verdict.keep : &verdict.erase;
			const struct subject_repair *repair =
				verdict.safe.action != REPAIR_NONE ? &verdict.safe : chosen;

			assert_in_range(repairs, 0, 4);
			assert_int_not_equal(repair->action, REPAIR_NONE);
			apply(&rows, repair);
		}
		assert_false(rows.homes[A].marker.state == SUBJECT_OPEN && rows.homes[B].marker.state == SUBJECT_OPEN);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_steps_of_a_move_and_an_erasure_are_no_fault),
		cmocka_unit_test(test_a_lost_entry_is_not_taken_for_an_erasure),
		cmocka_unit_test(test_an_entry_that_was_only_prepared_is_not_taken_for_an_erasure),
		cmocka_unit_test(test_a_home_that_forgot_nothing_keeps_its_subject),
		cmocka_unit_test(test_outsiders_cannot_have_an_owned_subject_deleted),
		cmocka_unit_test(test_an_exclusion_decides_unless_the_home_is_owned),
		cmocka_unit_test(test_the_exclusion_of_a_former_home_spares_the_present_one),
		cmocka_unit_test(test_an_outsider_cannot_draw_an_entry_from_an_owned_home),
		cmocka_unit_test(test_a_name_that_was_created_again),
		cmocka_unit_test(test_a_name_that_was_created_while_its_owned_home_was_down),
		cmocka_unit_test(test_an_only_copy_is_left_to_the_operator),
		cmocka_unit_test(test_every_state_has_a_way_out),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
