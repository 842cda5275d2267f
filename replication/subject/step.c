/* See step.h. */
#include "replication/subject/step.h"

#include <assert.h>

#include "replication/group/hlc.h"

enum { TOMBSTONE_MARGIN_US = 60 * 1000 * 1000 };

static uint64_t later(uint64_t a_us, uint64_t b_us)
{
	return a_us > b_us ? a_us : b_us;
}

static struct step_verdict verdict_of(enum step_action action, enum status answer)
{
	return (struct step_verdict){ .action = action, .answer = answer };
}

/* J7: a move begins, and an erasure ends, only when the entry names the sender, because the previous home has then
 * deleted its keys. The entry never goes back. */
struct step_verdict step_at_directory(
	const struct message_subject_step *step, uint64_t sender, const struct subject_entry *entry)
{
	struct step_verdict verdict = verdict_of(STEP_KEEP, STATUS_OK);

	assert(subject_step_is_for_directory(step->kind));
	if (step->kind == SUBJECT_STEP_LOCATE) {
		/* A recovered directory may still name the home before the sender. */
		const bool at_sender = entry != NULL && entry->id == step->id &&
				       (entry->home == sender || entry->generation < step->generation);

		return verdict_of(STEP_KEEP, at_sender ? STATUS_OK : STATUS_END);
	}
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

/* AL6: a delayed step must not touch a later claim, nor undo a later move. */
struct step_verdict step_at_index(const struct message_subject_step *step, const struct alias_entry *entry)
{
	struct step_verdict verdict = verdict_of(STEP_KEEP, STATUS_OK);

	assert(step->kind == SUBJECT_STEP_ALIAS);
	if (entry == NULL || entry->subject != step->id || entry->claimed > step->version)
		return verdict;
	if (step->home == 0) {
		verdict.action = STEP_DELETE;
	} else if (step->generation > entry->generation) {
		verdict.action = STEP_WRITE;
		verdict.alias = *entry;
		verdict.alias.home = step->home;
		verdict.alias.generation = step->generation;
	}
	return verdict;
}

bool step_misses_entry(const struct message_subject_step *step, const struct subject_entry *entry)
{
	return step->kind == SUBJECT_STEP_LOCATE && (entry == NULL || entry->id < step->id);
}

/* A source gives up its keys for a missing entry only if the directory cannot have lost it, since the destination may
 * never have opened. Otherwise the entry is written again. It is not pinned, so if a delayed step writes it after an
 * erasure, the name can still be used again. */
struct step_verdict step_recreate_entry(const struct message_subject_step *step, uint64_t sender)
{
	struct step_verdict verdict = verdict_of(STEP_WRITE, STATUS_OK);

	verdict.entry = (struct subject_entry){ .id = step->id, .generation = 1, .home = sender };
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

/* J4: messages can be delayed without bound. A batch is therefore refused after a later round, after a discard, and
 * after its deadline if it would create the marker. */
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

/* No later COPY is taken, and no OPEN that may be refused. */
static struct step_verdict spoil_copy(const struct subject_marker *marker, enum status answer)
{
	struct step_verdict verdict = { .action = STEP_WRITE, .answer = answer, .marker = *marker };

	verdict.marker.recoveries = SUBJECT_IN_DOUBT;
	return verdict;
}

/* J13: the source was rebuilt. A subject that has left again, or was erased, is for the directory to report. */
static struct step_verdict decide_revoke(const struct message_subject_step *step, const struct subject_marker *marker)
{
	if (compare_age(marker, step) < 0 || marker->state == SUBJECT_LEFT || marker->state == SUBJECT_TOMBSTONE)
		return verdict_of(STEP_KEEP, STATUS_OK);
	if (marker->state == SUBJECT_INCOMING)
		return marker->id == step->id ? spoil_copy(marker, STATUS_OK) : verdict_of(STEP_KEEP, STATUS_OK);
	return verdict_of(STEP_KEEP, STATUS_END);
}

/* J14: a recovered destination may have forgotten rows for which the source has acknowledgements. It opens no earlier
 * copy while the source is intact, and only an attempt's first batch creates the marker. */
static bool copy_is_lost(
	const struct message_subject_step *step, const struct subject_marker *marker, uint32_t recoveries)
{
	const int age = compare_age(marker, step);

	if (age != 0)
		return age < 0;
	return marker->state == SUBJECT_INCOMING ? marker->recoveries != recoveries : holds_no_keys(marker);
}

/* The source will reopen, so the refusal must hold for a delayed OPEN too. */
static struct step_verdict refuse_open(
	const struct message_subject_step *step, uint64_t sender, const struct subject_marker *marker)
{
	if (!holds_no_keys(marker))
		return compare_age(marker, step) == 0 ? spoil_copy(marker, STATUS_END)
						      : verdict_of(STEP_KEEP, STATUS_END);
	struct step_verdict verdict = write_marker(step, marker, SUBJECT_TOMBSTONE, sender);
	verdict.answer = STATUS_END;
	return verdict;
}

static struct step_verdict decide_stamped_copy(const struct message_subject_step *step, uint64_t sender,
	const struct subject_marker *marker, uint32_t recoveries)
{
	struct step_verdict verdict = decide_copy(step, sender, marker);

	if (compare_age(marker, step) == 0 && copy_is_lost(step, marker, recoveries))
		return verdict_of(STEP_REFUSE, STATUS_CONFLICT);
	verdict.marker.recoveries = recoveries;
	return verdict;
}

struct step_verdict step_at_destination(const struct message_subject_step *step, uint64_t sender,
	const struct subject_marker *marker, uint32_t recoveries)
{
	if (step->kind == SUBJECT_STEP_COPY)
		return decide_stamped_copy(step, sender, marker, recoveries);
	if (step->kind == SUBJECT_STEP_REVOKE)
		return decide_revoke(step, marker);
	if (step->kind == SUBJECT_STEP_OPEN && step->round != 0 && copy_is_lost(step, marker, recoveries))
		return refuse_open(step, sender, marker);
	if (step->kind == SUBJECT_STEP_DISCARD)
		return decide_discard(step, sender, marker);
	assert(step->kind == SUBJECT_STEP_OPEN);
	if (compare_age(marker, step) == 0 && marker->state == SUBJECT_INCOMING)
		return write_marker(step, marker, SUBJECT_OPEN, 0);
	return verdict_of(STEP_KEEP, STATUS_OK);
}

uint64_t step_marker_expiry_us(const struct subject_marker *marker, uint64_t now_us, uint64_t version)
{
	if (marker->state != SUBJECT_TOMBSTONE)
		return 0;
	/* J8: a renewed claim may count from a version of this shard. */
	const uint64_t keep_until_us =
		later(later(marker->keep_until_us, now_us), hlc_wall_us(version) + SUBJECT_CLAIM_US);
	return keep_until_us < LIFE_US_MAX - TOMBSTONE_MARGIN_US ? keep_until_us + TOMBSTONE_MARGIN_US : LIFE_US_MAX;
}
