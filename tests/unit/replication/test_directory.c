/* The decisions of the jobs that move and erase subjects (replication/subject/). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/subject/progress.h"
#include "replication/subject/step.h"
#include "replication/group/hlc.h"

enum { ID = 77, SOURCE = 10, DESTINATION = 20, NOW_US = 1000000, UNTIL_US = 5000000 };

static struct message_subject_step step_of(uint8_t kind, uint32_t generation, uint32_t round)
{
	return (struct message_subject_step){
		.kind = kind, .id = ID, .generation = generation, .round = round, .until_us = UNTIL_US
	};
}

static struct subject_marker marker_of(int state, uint32_t generation, uint64_t peer)
{
	return (struct subject_marker){ .state = (uint8_t)state, .id = ID, .generation = generation, .peer = peer };
}

static struct step_verdict at_destination(
	uint8_t kind, uint32_t generation, uint32_t round, const struct subject_marker *marker)
{
	const struct message_subject_step step = step_of(kind, generation, round);

	return step_at_destination(&step, SOURCE, marker, 0);
}

static void assert_verdict(struct step_verdict verdict, enum step_action action, enum status answer)
{
	assert_int_equal(verdict.action, action);
	assert_int_equal(verdict.answer, answer);
}

static void test_only_a_first_round_creates_a_marker_and_it_has_a_deadline(void **state)
{
	struct subject_marker tombstone = marker_of(SUBJECT_TOMBSTONE, 1, SOURCE);

	(void)state;
	tombstone.keep_until_us = UNTIL_US + 1;
	const struct step_verdict verdict = at_destination(SUBJECT_STEP_COPY, 3, 1, &tombstone);
	assert_verdict(verdict, STEP_WRITE, STATUS_OK);
	assert_int_equal(verdict.marker.state, SUBJECT_INCOMING);
	assert_int_equal(verdict.marker.peer, SOURCE);
	assert_int_equal(verdict.marker.keep_until_us, UNTIL_US + 1);
	assert_int_equal(verdict.deadline_us, UNTIL_US);
	assert_int_equal(at_destination(SUBJECT_STEP_COPY, 3, 1, NULL).deadline_us, UNTIL_US);
	assert_verdict(at_destination(SUBJECT_STEP_COPY, 3, 2, NULL), STEP_REFUSE, STATUS_CONFLICT);
}

static void test_a_late_batch_is_refused(void **state)
{
	struct subject_marker marker = marker_of(SUBJECT_INCOMING, 3, SOURCE);

	(void)state;
	marker.round = 2;
	assert_verdict(at_destination(SUBJECT_STEP_COPY, 3, 1, &marker), STEP_REFUSE, STATUS_CONFLICT);
	assert_verdict(at_destination(SUBJECT_STEP_COPY, 1, 2, &marker), STEP_REFUSE, STATUS_CONFLICT);
	assert_verdict(at_destination(SUBJECT_STEP_COPY, 3, 2, &marker), STEP_KEEP, STATUS_OK);
	assert_int_equal(at_destination(SUBJECT_STEP_COPY, 3, 3, &marker).marker.round, 3);
	for (int other = SUBJECT_OPEN; other <= SUBJECT_TOMBSTONE; other++) {
		marker = marker_of(other, 3, 0);
		if (other != SUBJECT_INCOMING)
			assert_verdict(at_destination(SUBJECT_STEP_COPY, 3, 1, &marker), STEP_REFUSE, STATUS_CONFLICT);
	}
	marker = marker_of(SUBJECT_TOMBSTONE, 1, 0);
	marker.id++;
	assert_verdict(at_destination(SUBJECT_STEP_COPY, 3, 1, &marker), STEP_REFUSE, STATUS_CONFLICT);
}

static void test_a_copy_waits_until_older_keys_are_gone(void **state)
{
	(void)state;
	for (int old = SUBJECT_OPEN; old < SUBJECT_TOMBSTONE; old++) {
		const struct subject_marker marker = marker_of(old, 3, SOURCE);

		assert_verdict(at_destination(SUBJECT_STEP_COPY, 7, 1, &marker), STEP_REFUSE, STATUS_BUSY);
	}
}

static void test_only_the_committed_attempt_opens(void **state)
{
	const struct subject_marker incoming = marker_of(SUBJECT_INCOMING, 7, SOURCE);
	const struct subject_marker frozen = marker_of(SUBJECT_FROZEN, 7, SOURCE);
	const struct step_verdict verdict = at_destination(SUBJECT_STEP_OPEN, 7, 0, &incoming);

	(void)state;
	assert_verdict(verdict, STEP_WRITE, STATUS_OK);
	assert_int_equal(verdict.marker.state, SUBJECT_OPEN);
	assert_int_equal(verdict.marker.peer, 0);
	assert_verdict(at_destination(SUBJECT_STEP_OPEN, 3, 0, &incoming), STEP_KEEP, STATUS_OK);
	assert_verdict(at_destination(SUBJECT_STEP_OPEN, 7, 0, &frozen), STEP_KEEP, STATUS_OK);
	assert_verdict(at_destination(SUBJECT_STEP_OPEN, 7, 0, NULL), STEP_KEEP, STATUS_OK);
}

static void test_a_discard_ends_with_a_tombstone(void **state)
{
	const struct subject_marker incoming = marker_of(SUBJECT_INCOMING, 3, SOURCE);
	const struct subject_marker newer = marker_of(SUBJECT_INCOMING, 7, SOURCE);
	const struct step_verdict left = at_destination(SUBJECT_STEP_DISCARD, 5, 0, &incoming);
	const struct step_verdict buried = at_destination(SUBJECT_STEP_DISCARD, 5, 0, NULL);

	(void)state;
	assert_verdict(left, STEP_WRITE, STATUS_BUSY);
	assert_int_equal(left.marker.state, SUBJECT_LEFT);
	assert_int_equal(left.marker.peer, SOURCE);
	assert_verdict(at_destination(SUBJECT_STEP_DISCARD, 5, 0, &left.marker), STEP_REFUSE, STATUS_BUSY);
	assert_verdict(buried, STEP_WRITE, STATUS_OK);
	assert_true(step_marker_expiry_us(&buried.marker, NOW_US, 0) > UNTIL_US);
	assert_true(
		step_marker_expiry_us(&buried.marker, NOW_US, (uint64_t)UNTIL_US << 12) > UNTIL_US + SUBJECT_CLAIM_US);
	assert_int_equal(step_marker_expiry_us(&left.marker, NOW_US, 0), 0);
	assert_verdict(at_destination(SUBJECT_STEP_COPY, 3, 1, &buried.marker), STEP_REFUSE, STATUS_CONFLICT);
	assert_verdict(at_destination(SUBJECT_STEP_DISCARD, 5, 0, &buried.marker), STEP_KEEP, STATUS_OK);
	assert_verdict(at_destination(SUBJECT_STEP_DISCARD, 5, 0, &newer), STEP_KEEP, STATUS_OK);
}

static void test_the_directory_ignores_late_steps(void **state)
{
	struct subject_entry entry = { ID, 7, SOURCE, true };
	struct message_subject_step step = step_of(SUBJECT_STEP_SET_HOME, 3, 0);

	(void)state;
	step.home = DESTINATION;
	assert_verdict(step_at_directory(&step, SOURCE, &entry), STEP_KEEP, STATUS_OK);
	step.generation = 9;
	assert_verdict(step_at_directory(&step, SOURCE, &entry), STEP_WRITE, STATUS_OK);
	assert_int_equal(step_at_directory(&step, SOURCE, &entry).entry.home, DESTINATION);
	entry.id++;
	/* NOLINTNEXTLINE(*-too-small-loop-variable): the bound is a small constant. */
	for (step.kind = SUBJECT_STEP_PIN; step.kind <= SUBJECT_STEP_REMOVE; step.kind++) {
		assert_verdict(step_at_directory(&step, SOURCE, &entry), STEP_KEEP, STATUS_OK);
		assert_verdict(step_at_directory(&step, SOURCE, NULL), STEP_KEEP, STATUS_OK);
	}
}

static void test_a_lost_entry_is_written_again(void **state)
{
	struct subject_entry entry = { ID - 1, 1, DESTINATION, true };
	const struct message_subject_step locate = step_of(SUBJECT_STEP_LOCATE, 4, 0);
	const struct message_subject_step remove = step_of(SUBJECT_STEP_REMOVE, 4, 0);

	(void)state;
	assert_true(step_misses_entry(&locate, NULL) && step_misses_entry(&locate, &entry));
	assert_false(step_misses_entry(&remove, NULL));
	const struct step_verdict verdict = step_recreate_entry(&locate, SOURCE);
	assert_verdict(verdict, STEP_WRITE, STATUS_OK);
	assert_false(step_misses_entry(&locate, &verdict.entry));
	assert_verdict(step_at_directory(&locate, SOURCE, &verdict.entry), STEP_KEEP, STATUS_OK);
}

/* Runs the job until it deletes keys. */
static struct job_progress erase_in_doubt(bool has_left)
{
	const struct subject_marker running = marker_of(SUBJECT_OPEN, 2, DESTINATION);
	struct job_progress progress = job_resume(&running, true, 0, 1);
	struct subject_marker written;

	while (progress.phase != JOB_DELETE_KEYS) {
		progress.declined = progress.phase == JOB_REVOKE && has_left;
		job_advance(&progress, job_next_marker(&progress, NOW_US, &written) ? &written : NULL, 0);
	}
	return progress;
}

static void test_an_erasure_first_learns_whether_the_subject_has_left(void **state)
{
	const struct job_progress stayed = erase_in_doubt(false), left = erase_in_doubt(true);

	(void)state;
	assert_true(stayed.erases && stayed.marker.state == SUBJECT_ERASING && stayed.marker.peer == DESTINATION);
	assert_true(!left.erases && left.marker.state == SUBJECT_LEFT);
}

static void test_an_entry_that_lags_does_not_locate_the_subject_elsewhere(void **state)
{
	struct subject_entry entry = { ID, 1, DESTINATION, true };
	const struct message_subject_step locate = step_of(SUBJECT_STEP_LOCATE, 4, 0);

	(void)state;
	assert_verdict(step_at_directory(&locate, SOURCE, &entry), STEP_KEEP, STATUS_OK);
	entry.generation = 5;
	assert_verdict(step_at_directory(&locate, SOURCE, &entry), STEP_KEEP, STATUS_END);
}

static void test_a_job_waits_for_the_previous_home(void **state)
{
	const struct subject_entry entry = { ID, 1, SOURCE, false };
	const struct message_subject_step pin = step_of(SUBJECT_STEP_PIN, 3, 0),
					  remove = step_of(SUBJECT_STEP_REMOVE, 5, 0);

	(void)state;
	assert_verdict(step_at_directory(&pin, DESTINATION, &entry), STEP_REFUSE, STATUS_BUSY);
	assert_verdict(step_at_directory(&remove, DESTINATION, &entry), STEP_REFUSE, STATUS_BUSY);
	assert_verdict(step_at_directory(&pin, SOURCE, &entry), STEP_WRITE, STATUS_OK);
	assert_true(step_at_directory(&pin, SOURCE, &entry).entry.pinned);
	assert_verdict(step_at_directory(&remove, SOURCE, &entry), STEP_DELETE, STATUS_OK);
}

/* Runs the job through these phases, each answered with a version of `time_us`. */
static void expect_phases(struct job_progress *progress, const enum job_phase *phases, uint64_t time_us)
{
	for (; *phases != JOB_DONE; phases++) {
		struct subject_marker written;

		assert_int_equal(progress->phase, *phases);
		const bool writes = job_next_marker(progress, NOW_US, &written);
		job_advance(progress, writes ? &written : NULL, hlc_next(0, time_us));
	}
}

static void test_a_move_leaves_with_the_generation_of_its_copy(void **state)
{
	const struct subject_marker open = marker_of(SUBJECT_OPEN, 1, 0);
	struct job_progress progress = job_resume(&open, false, DESTINATION, 0);
	struct message_subject_step copy, step;

	(void)state;
	expect_phases(&progress, (enum job_phase[]){ JOB_PIN, JOB_PROBE, JOB_BEGIN, JOB_DONE }, NOW_US);
	assert_int_equal(job_step(&progress, &copy), DESTINATION);
	assert_true(copy.generation > progress.marker.generation && progress.marker.generation > 1);
	assert_int_equal(copy.until_us, progress.marker.keep_until_us);
	expect_phases(
		&progress, (enum job_phase[]){ JOB_COPY, JOB_FREEZE, JOB_COPY_FROZEN, JOB_LEAVE, JOB_DONE }, NOW_US);
	progress = job_resume(&progress.marker, true, 0, 0); /* Too late for an erasure here. */
	assert_int_equal(job_step(&progress, &step), DESTINATION);
	assert_int_equal(step.generation, copy.generation);
	expect_phases(&progress,
		(enum job_phase[]){ JOB_OPEN, JOB_RELEASE, JOB_DELETE_KEYS, JOB_SET_HOME, JOB_BURY, JOB_DONE }, NOW_US);
	assert_int_equal(progress.phase, JOB_DONE);
	assert_int_equal(progress.marker.state, SUBJECT_TOMBSTONE);
	assert_int_equal(progress.marker.peer, DESTINATION);
}

static void test_a_copy_has_time_at_a_destination_whose_versions_are_ahead(void **state)
{
	const struct subject_marker open = marker_of(SUBJECT_OPEN, 1, 0);
	const uint64_t destination_us = NOW_US + 100 * SUBJECT_CLAIM_US;
	struct job_progress progress = job_resume(&open, false, DESTINATION, 0);
	struct message_subject_step copy;

	(void)state;
	expect_phases(&progress, (enum job_phase[]){ JOB_PIN, JOB_DONE }, NOW_US);
	expect_phases(&progress, (enum job_phase[]){ JOB_PROBE, JOB_DONE }, destination_us);
	expect_phases(&progress, (enum job_phase[]){ JOB_BEGIN, JOB_DONE }, NOW_US);
	assert_int_equal(job_step(&progress, &copy), DESTINATION);
	assert_int_equal(copy.until_us, destination_us + SUBJECT_CLAIM_US);
}

static void test_a_new_leader_reopens_above_the_abandoned_copy(void **state)
{
	(void)state;
	for (int running = SUBJECT_OPEN; running <= SUBJECT_FROZEN; running++) {
		const struct subject_marker marker = marker_of(running, 2, DESTINATION);
		struct job_progress progress = job_resume(&marker, false, DESTINATION, 0);

		expect_phases(&progress, (enum job_phase[]){ JOB_ABANDON, JOB_DONE }, NOW_US);
		assert_int_equal(progress.marker.state, SUBJECT_OPEN);
		assert_true(progress.marker.generation > 3);
		progress = job_resume(&progress.marker, false, DESTINATION, 0);
		expect_phases(
			&progress, (enum job_phase[]){ JOB_DISCARD, JOB_PIN, JOB_PROBE, JOB_BEGIN, JOB_DONE }, NOW_US);
	}
}

static void test_an_erasure_discards_the_copy_and_outlives_all_claims(void **state)
{
	const struct subject_marker frozen = marker_of(SUBJECT_FROZEN, 2, DESTINATION);
	const uint64_t directory_us = 100 * SUBJECT_CLAIM_US;
	struct job_progress progress = job_resume(&frozen, true, 0, 0);

	(void)state;
	expect_phases(&progress,
		(enum job_phase[]){
			JOB_BEGIN_ERASE, JOB_DELETE_KEYS, JOB_DISCARD, JOB_REMOVE_ENTRY, JOB_BURY, JOB_DONE },
		directory_us);
	assert_int_equal(progress.marker.peer, 0);
	assert_true(progress.marker.generation > 3);
	assert_true(step_marker_expiry_us(&progress.marker, NOW_US, 0) > directory_us + SUBJECT_CLAIM_US);
}

static void test_a_job_with_nothing_to_do_is_cancelled(void **state)
{
	const struct subject_marker open = marker_of(SUBJECT_OPEN, 1, 0);
	struct job_progress progress = job_resume(&open, false, 0, 0);
	struct subject_marker written;

	(void)state;
	assert_int_equal(progress.phase, JOB_CANCEL);
	assert_false(job_next_marker(&progress, NOW_US, &written));
	progress = job_resume(NULL, true, 0, 0);
	assert_int_equal(progress.phase, JOB_CANCEL);
	assert_false(job_next_marker(&progress, NOW_US, &written));
}

static void test_a_subject_is_frozen_only_for_a_small_backlog(void **state)
{
	(void)state;
	assert_true(job_may_freeze(&(struct copy_backlog){ .drained_rounds = 1 }));
	assert_false(job_may_freeze(&(struct copy_backlog){ .keys = 1, .bytes = 10, .largest = 10 }));
	assert_false(job_may_freeze(&(struct copy_backlog){ 1000, 100000, 100, 1 }));
	assert_true(job_may_freeze(&(struct copy_backlog){ 1000, 100000, 100, 100 }));
	assert_false(job_may_freeze(&(struct copy_backlog){ 100000, 1000000, 10, 100 }));
	assert_false(job_may_freeze(&(struct copy_backlog){ 200, 200 << 20, 1 << 20, 100 }));
	assert_true(job_may_freeze(&(struct copy_backlog){ 1, 200 << 20, 1 << 20, 100 })); /* One hot key. */
}

static struct step_verdict after_recovery(uint8_t kind, uint32_t round, const struct subject_marker *marker)
{
	const struct message_subject_step step = step_of(kind, 3, round);

	return step_at_destination(&step, SOURCE, marker, 1);
}

static void test_a_rebuilt_destination_refuses_an_earlier_copy_for_good(void **state)
{
	const struct subject_marker earlier = at_destination(SUBJECT_STEP_COPY, 3, 1, NULL).marker;
	const struct subject_marker later = after_recovery(SUBJECT_STEP_COPY, 1, NULL).marker;
	const struct step_verdict spoiled = after_recovery(SUBJECT_STEP_OPEN, 1, &earlier);
	const struct step_verdict buried = after_recovery(SUBJECT_STEP_OPEN, 1, NULL);

	(void)state;
	assert_verdict(after_recovery(SUBJECT_STEP_COPY, 2, &earlier), STEP_REFUSE, STATUS_CONFLICT);
	assert_verdict(spoiled, STEP_WRITE, STATUS_END);
	assert_int_equal(at_destination(SUBJECT_STEP_OPEN, 3, 1, &spoiled.marker).answer, STATUS_END);
	assert_verdict(buried, STEP_WRITE, STATUS_END);
	assert_verdict(after_recovery(SUBJECT_STEP_COPY, 1, &buried.marker), STEP_REFUSE, STATUS_CONFLICT);
	assert_int_equal(after_recovery(SUBJECT_STEP_OPEN, 1, &buried.marker).answer, STATUS_END);
	assert_int_equal(after_recovery(SUBJECT_STEP_OPEN, 1, &later).marker.state, SUBJECT_OPEN);
	assert_verdict(after_recovery(SUBJECT_STEP_OPEN, 0, NULL), STEP_KEEP, STATUS_OK);
}

static void test_a_revoked_copy_never_opens(void **state)
{
	const struct subject_marker incoming = marker_of(SUBJECT_INCOMING, 3, SOURCE);
	const struct subject_marker open = marker_of(SUBJECT_OPEN, 3, 0), erasing = marker_of(SUBJECT_ERASING, 5, 0);
	const struct step_verdict revoked = at_destination(SUBJECT_STEP_REVOKE, 3, 0, &incoming);

	(void)state;
	assert_verdict(revoked, STEP_WRITE, STATUS_OK);
	assert_int_equal(at_destination(SUBJECT_STEP_OPEN, 3, 1, &revoked.marker).answer, STATUS_END);
	assert_verdict(at_destination(SUBJECT_STEP_REVOKE, 3, 0, &open), STEP_KEEP, STATUS_END);
	assert_verdict(at_destination(SUBJECT_STEP_REVOKE, 3, 0, &erasing), STEP_KEEP, STATUS_END);
	assert_verdict(at_destination(SUBJECT_STEP_REVOKE, 3, 0, NULL), STEP_KEEP, STATUS_OK);
}

/* A rebuilt source repeats its OPEN after the subject has left the destination and the tombstone has expired. */
static void test_a_refused_source_does_not_reopen_a_subject_that_went_on(void **state)
{
	struct subject_marker left = marker_of(SUBJECT_LEFT, 3, DESTINATION);
	struct message_subject_step step;

	(void)state;
	left.intact = true;
	struct job_progress progress = job_resume(&left, false, DESTINATION, 1);
	progress.declined = true;
	expect_phases(&progress, (enum job_phase[]){ JOB_OPEN, JOB_DONE }, NOW_US);
	progress.declined = true;
	expect_phases(&progress, (enum job_phase[]){ JOB_LOCATE, JOB_CONCEDE, JOB_DONE }, NOW_US);
	assert_int_equal(job_step(&progress, &step), DESTINATION);
	assert_int_equal(step.generation, 3);
	assert_verdict(step_at_destination(&step, SOURCE, NULL, 0), STEP_KEEP, STATUS_OK);
	expect_phases(&progress, (enum job_phase[]){ JOB_OPEN, JOB_DELETE_KEYS, JOB_DONE }, NOW_US);
}

static void test_a_marker_keeps_its_count_of_recoveries(void **state)
{
	struct subject_marker marker = marker_of(SUBJECT_INCOMING, 3, SOURCE), decoded;
	uint8_t value[SUBJECT_MARKER_SIZE];

	(void)state;
	marker.recoveries = 2;
	const struct bytes encoded = subject_marker_encode(&marker, value);
	assert_int_equal(subject_marker_decode(encoded, &decoded), STATUS_OK);
	assert_int_equal(decoded.recoveries, 2);
	assert_int_equal(subject_marker_decode(bytes_of(value, encoded.size - 1), &decoded), STATUS_INVALID);
}

static void test_the_alias_index_ignores_late_steps(void **state)
{
	const struct alias_entry entry = { .subject = 7, .home = 1, .claimed = 100, .generation = 3 };
	static const struct {
		uint64_t subject, version, home;
		uint32_t generation;
		enum step_action action;
	} cases[] = {
		{ 7, 100, 2, 5, STEP_WRITE },
		{ 7, 100, 2, 1, STEP_KEEP }, /* An earlier move. */
		{ 7, 100, 0, 1, STEP_DELETE },
		{ 7, 101, 0, 1, STEP_DELETE }, /* The text row was restored. */
		{ 7, 99, 0, 5, STEP_KEEP },    /* The subject was created again, and has claimed the alias again. */
		{ 8, 100, 0, 5, STEP_KEEP },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		const struct message_subject_step step = { .kind = SUBJECT_STEP_ALIAS,
			.id = cases[i].subject,
			.version = cases[i].version,
			.home = cases[i].home,
			.generation = cases[i].generation };

		assert_int_equal(step_at_index(&step, &entry).action, cases[i].action);
		assert_int_equal(step_at_index(&step, NULL).action, STEP_KEEP);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_a_first_round_creates_a_marker_and_it_has_a_deadline),
		cmocka_unit_test(test_a_late_batch_is_refused),
		cmocka_unit_test(test_a_copy_waits_until_older_keys_are_gone),
		cmocka_unit_test(test_only_the_committed_attempt_opens),
		cmocka_unit_test(test_a_discard_ends_with_a_tombstone),
		cmocka_unit_test(test_the_directory_ignores_late_steps),
		cmocka_unit_test(test_the_alias_index_ignores_late_steps),
		cmocka_unit_test(test_a_lost_entry_is_written_again),
		cmocka_unit_test(test_an_erasure_first_learns_whether_the_subject_has_left),
		cmocka_unit_test(test_an_entry_that_lags_does_not_locate_the_subject_elsewhere),
		cmocka_unit_test(test_a_job_waits_for_the_previous_home),
		cmocka_unit_test(test_a_move_leaves_with_the_generation_of_its_copy),
		cmocka_unit_test(test_a_copy_has_time_at_a_destination_whose_versions_are_ahead),
		cmocka_unit_test(test_a_new_leader_reopens_above_the_abandoned_copy),
		cmocka_unit_test(test_an_erasure_discards_the_copy_and_outlives_all_claims),
		cmocka_unit_test(test_a_job_with_nothing_to_do_is_cancelled),
		cmocka_unit_test(test_a_subject_is_frozen_only_for_a_small_backlog),
		cmocka_unit_test(test_a_rebuilt_destination_refuses_an_earlier_copy_for_good),
		cmocka_unit_test(test_a_revoked_copy_never_opens),
		cmocka_unit_test(test_a_refused_source_does_not_reopen_a_subject_that_went_on),
		cmocka_unit_test(test_a_marker_keeps_its_count_of_recoveries),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
