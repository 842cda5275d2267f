/* See step.h. The rule numbers are those of docs/internals/subjects.md. */
#include "replication/directory/step.h"

#include <assert.h>

enum { TOMBSTONE_MARGIN_US = 60 * 1000 * 1000 };

static uint64_t later(uint64_t a_us, uint64_t b_us)
{
	return a_us > b_us ? a_us : b_us;
}

static struct step_verdict verdict_of(enum step_action action, enum status answer)
{
	return (struct step_verdict){ .action = action, .answer = answer };
}

struct step_verdict step_at_directory(
	const struct message_subject_step *step, uint64_t sender, const struct subject_entry *entry)
{
	struct step_verdict verdict = verdict_of(STEP_KEEP, STATUS_OK);

	assert(subject_step_is_for_directory(step->kind));
	if (entry == NULL || entry->id != step->id)
		return verdict;
	verdict.entry = *entry;
	verdict.entry.pinned = true;
	if (step->kind == SUBJECT_STEP_SET_HOME) {
		verdict.entry.home = step->home;
		verdict.entry.generation = step->generation;
		verdict.action = step->generation > entry->generation ? STEP_WRITE : STEP_KEEP;
	} else if (entry->home != sender) { /* J7: the previous home has not deleted its keys yet. */
		verdict = verdict_of(STEP_REFUSE, STATUS_BUSY);
	} else if (step->kind == SUBJECT_STEP_REMOVE) {
		verdict.action = STEP_DELETE;
	} else if (!entry->pinned) {
		verdict.action = STEP_WRITE;
	}
	return verdict;
}

/* Negative if the marker is absent or older than the step, positive if it is newer. */
static int compare_age(const struct subject_marker *marker, const struct message_subject_step *step)
{
	if (marker == NULL)
		return -1;
	if (marker->id != step->id)
		return marker->id < step->id ? -1 : 1;
	return (marker->generation > step->generation) - (marker->generation < step->generation);
}

static struct step_verdict write_marker(const struct message_subject_step *step, const struct subject_marker *old,
	enum subject_state state, uint64_t peer)
{
	struct step_verdict verdict = verdict_of(STEP_WRITE, STATUS_OK);

	verdict.marker = (struct subject_marker){ .state = (uint8_t)state,
		.id = step->id,
		.generation = step->generation,
		.peer = peer,
		.keep_until_us = later(step->until_us, old != NULL ? old->keep_until_us : 0),
		.round = state == SUBJECT_INCOMING ? step->round : 0 };
	return verdict;
}

static bool holds_no_keys(const struct subject_marker *marker)
{
	return marker == NULL || marker->state == SUBJECT_TOMBSTONE;
}

static struct step_verdict decide_copy(
	const struct message_subject_step *step, uint64_t sender, const struct subject_marker *marker)
{
	const int age = compare_age(marker, step);

	if (age < 0 && !holds_no_keys(marker))
		return verdict_of(STEP_REFUSE, STATUS_BUSY);
	if (age < 0 && step->round == 1 && step->until_us != 0) {
		struct step_verdict verdict = write_marker(step, marker, SUBJECT_INCOMING, sender);

		verdict.deadline_us = step->until_us;
		return verdict;
	}
	if (age != 0 || marker->state != SUBJECT_INCOMING || step->round < marker->round)
		return verdict_of(STEP_REFUSE, STATUS_CONFLICT);
	if (step->round > marker->round)
		return write_marker(step, marker, SUBJECT_INCOMING, sender);
	return verdict_of(STEP_KEEP, STATUS_OK);
}

static struct step_verdict decide_discard(
	const struct message_subject_step *step, uint64_t sender, const struct subject_marker *marker)
{
	const int age = compare_age(marker, step);

	if (age < 0 && holds_no_keys(marker)) /* J4: a delayed COPY must find a newer marker. */
		return write_marker(step, marker, SUBJECT_TOMBSTONE, sender);
	if (age < 0 && marker->state == SUBJECT_INCOMING) {
		struct step_verdict verdict = write_marker(step, marker, SUBJECT_LEFT, sender);

		verdict.answer = STATUS_BUSY;
		return verdict;
	}
	if (age > 0 || holds_no_keys(marker))
		return verdict_of(STEP_KEEP, STATUS_OK);
	return verdict_of(STEP_REFUSE, STATUS_BUSY);
}

struct step_verdict step_at_destination(
	const struct message_subject_step *step, uint64_t sender, const struct subject_marker *marker)
{
	if (step->kind == SUBJECT_STEP_COPY)
		return decide_copy(step, sender, marker);
	if (step->kind == SUBJECT_STEP_DISCARD)
		return decide_discard(step, sender, marker);
	assert(step->kind == SUBJECT_STEP_OPEN);
	if (compare_age(marker, step) == 0 && marker->state == SUBJECT_INCOMING)
		return write_marker(step, marker, SUBJECT_OPEN, 0);
	return verdict_of(STEP_KEEP, STATUS_OK);
}

uint64_t step_marker_expiry_us(const struct subject_marker *marker, uint64_t now_us)
{
	if (marker->state != SUBJECT_TOMBSTONE)
		return 0;
	const uint64_t keep_until_us = later(marker->keep_until_us, now_us);
	return keep_until_us < LIFE_US_MAX - TOMBSTONE_MARGIN_US ? keep_until_us + TOMBSTONE_MARGIN_US : LIFE_US_MAX;
}
