/* See reconcile.h. The rule numbers are those of docs/internals/recovery.md. */
#include "replication/subject/reconcile.h"

#include <assert.h>

enum { NO_HOME = RECONCILE_DIRECTORY + 1 };

static bool is_open(const struct home_rows *home)
{
	return home->marker.state == SUBJECT_OPEN || home->marker.state == SUBJECT_FROZEN;
}

static bool is_newer(const struct subject_marker *a, const struct subject_marker *b)
{
	return a->id != b->id ? a->id > b->id : a->generation > b->generation;
}

/* The shard may have forgotten what became of its marker. */
static bool predates_loss(const struct home_rows *home)
{
	return home->marker_version <= home->loss.survived ||
	       (home->job_version != 0 && home->job_version <= home->loss.survived);
}

/* K5: data of a policy with owners is deleted without --erase only on evidence from policies within its places. A
 * policy that has nodes outside them could lie. */
static bool believes(const struct subject_rows *rows, uint32_t home, uint32_t witness)
{
	return !rows->homes[home].owned || (rows->homes[home].outsiders >> witness & 1) == 0;
}

static uint32_t position_of(const struct subject_rows *rows, uint64_t policy)
{
	for (uint32_t i = 0; i < rows->home_count; i++)
		if (rows->homes[i].policy == policy)
			return i;
	return NO_HOME;
}

/* An entry that names an owned home is changed only on evidence that K5 admits, or if that home has a tombstone.
 * Returns whether the entry may be taken from the home that it names, on the word of `witness`. */
static bool entry_may_change(const struct subject_rows *rows, uint32_t witness)
{
	const uint32_t named = rows->entry_version != 0 ? position_of(rows, rows->entry.home) : NO_HOME;

	if (named == NO_HOME || believes(rows, named, witness))
		return true;
	const struct subject_marker *own = &rows->homes[named].marker;
	return own->state == SUBJECT_TOMBSTONE && own->id >= rows->entry.id;
}

/* A home that has erased the subject with this id or a later one, or is doing so. */
static uint32_t find_eraser(const struct subject_rows *rows, uint64_t id)
{
	for (uint32_t i = 0; i < rows->home_count; i++) {
		const struct subject_marker *marker = &rows->homes[i].marker;

		if (marker->id >= id &&
			(marker->state == SUBJECT_ERASING || (marker->state == SUBJECT_TOMBSTONE && marker->peer == 0)))
			return i;
	}
	return NO_HOME;
}

static bool has_successor(const struct subject_rows *rows, uint64_t id)
{
	for (uint32_t i = 0; i < rows->home_count; i++)
		if (rows->homes[i].marker.id > id)
			return true;
	return rows->entry_version != 0 && rows->entry.id > id;
}

static bool has_job(const struct subject_rows *rows)
{
	for (uint32_t i = 0; i < rows->home_count; i++)
		if (rows->homes[i].job_version != 0)
			return true;
	return false;
}

/* --- repairs and verdicts --- */

static struct subject_repair name_home(const struct subject_rows *rows, uint32_t home)
{
	const struct subject_marker *marker = &rows->homes[home].marker;

	return (struct subject_repair){ .action = REPAIR_WRITE_ENTRY,
		.entry = { marker->id, marker->generation, rows->homes[home].policy, true } };
}

static struct subject_repair write_marker(
	const struct subject_rows *rows, uint32_t home, enum repair_action action, struct subject_marker marker)
{
	marker.keep_until_us = rows->homes[home].marker.keep_until_us;
	return (struct subject_repair){ .action = action, .home = home, .marker = marker };
}

/* An exclusion covers the name, so it would also keep a later subject out of restores. */
static struct subject_repair erase_at(const struct subject_rows *rows, uint32_t home)
{
	const struct subject_marker *old = &rows->homes[home].marker;
	struct subject_repair repair = write_marker(rows, home, REPAIR_RETIRE,
		(struct subject_marker){
			.state = SUBJECT_ERASING, .id = old->id, .generation = (old->generation | 1) + 2 });

	repair.excludes = !has_successor(rows, old->id);
	return repair;
}

static struct subject_repair leave(const struct subject_rows *rows, uint32_t home, uint64_t to, uint32_t generation)
{
	const struct subject_marker *old = &rows->homes[home].marker;

	return write_marker(rows, home, REPAIR_RETIRE,
		(struct subject_marker){ .state = SUBJECT_LEFT,
			.id = old->id,
			.generation = generation > old->generation ? generation : old->generation,
			.peer = to });
}

static struct subject_repair open_at(const struct subject_rows *rows, uint32_t home, uint64_t id, uint32_t generation)
{
	return write_marker(rows, home, REPAIR_OPEN,
		(struct subject_marker){ .state = SUBJECT_OPEN, .id = id, .generation = generation | 1 });
}

static const struct subject_repair NO_REPAIR = { .action = REPAIR_NONE };
static const struct subject_repair DELETE_ENTRY = { .action = REPAIR_DELETE_ENTRY };
static const struct subject_verdict CONSISTENT = { .fault = SUBJECT_CONSISTENT };
static const struct subject_verdict IN_MOTION = { .fault = SUBJECT_IN_MOTION };

enum evidence { UNDECIDED, FOR_KEEPING, FOR_ERASING };

static struct subject_verdict verdict_of(enum subject_fault fault, uint32_t home, struct subject_repair keep,
	struct subject_repair erase, enum evidence evidence)
{
	struct subject_verdict verdict = { .fault = fault, .home = home };

	if (evidence == UNDECIDED) {
		verdict.keep = keep;
		verdict.erase = erase;
	} else {
		verdict.safe = evidence == FOR_KEEPING ? keep : erase;
	}
	return verdict;
}

static enum evidence keep_if(bool certain)
{
	return certain ? FOR_KEEPING : UNDECIDED;
}

static enum evidence erase_if(bool certain)
{
	return certain ? FOR_ERASING : UNDECIDED;
}

/* --- a subject that is open somewhere --- */

static bool directory_lost(const struct subject_rows *rows, uint64_t id)
{
	return id > rows->directory_loss.survived && id < rows->directory_loss.resumed;
}

/* K3: a missing entry means an erasure only if no recovery or merge of the directory can have lost it, and the home has
 * lost writes. */
static bool entry_was_removed(const struct subject_rows *rows, uint64_t id)
{
	return (rows->entry_version == 0 || rows->entry.id > id) && !directory_lost(rows, id) &&
	       id >= rows->directory_loss.earlier;
}

static struct subject_verdict judge_two_homes(const struct subject_rows *rows, uint32_t older, uint32_t newer)
{
	const struct subject_marker *old = &rows->homes[older].marker, *other = &rows->homes[newer].marker;
	const bool forgot = predates_loss(&rows->homes[older]) && believes(rows, older, newer);

	if (old->id == other->id)
		return verdict_of(FAULT_TWO_HOMES, older, NO_REPAIR,
			leave(rows, older, rows->homes[newer].policy, other->generation),
			erase_if(forgot && old->generation < other->generation));
	/* An owned home that forgot nothing never gave the subject up. The other was created while it was silent, and
	 * is the one that --erase deletes. */
	if (!believes(rows, older, newer) && !predates_loss(&rows->homes[older]))
		return verdict_of(
			FAULT_TWO_HOMES, newer, NO_REPAIR, leave(rows, newer, rows->homes[older].policy, 0), UNDECIDED);
	/* If the directory lost the entry, a client may have created the name again without any erasure. */
	return verdict_of(FAULT_TWO_HOMES, older, NO_REPAIR, erase_at(rows, older),
		erase_if(forgot && entry_was_removed(rows, old->id)));
}

static struct subject_verdict judge_missing_entry(const struct subject_rows *rows, uint32_t home)
{
	const uint64_t id = rows->homes[home].marker.id;

	if (entry_was_removed(rows, id) && predates_loss(&rows->homes[home]))
		return verdict_of(FAULT_SUBJECT_ERASED, home, name_home(rows, home), erase_at(rows, home),
			erase_if(believes(rows, home, RECONCILE_DIRECTORY)));
	return verdict_of(FAULT_ENTRY_MISSING, home, name_home(rows, home), erase_at(rows, home),
		keep_if(directory_lost(rows, id) && entry_may_change(rows, home)));
}

/* The entry has the marker's id. */
static struct subject_verdict judge_stale_entry(const struct subject_rows *rows, uint32_t home)
{
	const struct subject_marker *marker = &rows->homes[home].marker;
	const uint32_t named = position_of(rows, rows->entry.home);
	/* Either the directory has forgotten a move, or both of its ends have. */
	const bool explained = rows->entry.generation < marker->generation
				       ? marker->id < rows->directory_loss.resumed
				       : predates_loss(&rows->homes[home]) && named != NO_HOME &&
						 marker->id < rows->homes[named].loss.resumed;

	return verdict_of(FAULT_ENTRY_STALE, home, name_home(rows, home), erase_at(rows, home),
		keep_if(explained && entry_may_change(rows, home)));
}

static struct subject_verdict judge_only_home(const struct subject_rows *rows, uint32_t home)
{
	const struct home_rows *at = &rows->homes[home];
	const bool has_entry = rows->entry_version != 0 && rows->entry.id == at->marker.id;
	const bool attempts = at->marker.state == SUBJECT_FROZEN || at->marker.generation % 2 == 0;

	if (!has_entry || rows->entry.home != at->policy || rows->entry.generation > at->marker.generation) {
		if (attempts && at->job_version != 0) /* It ends or reopens; after a recovery, by J13. */
			return IN_MOTION;
		return has_entry ? judge_stale_entry(rows, home) : judge_missing_entry(rows, home);
	}
	for (uint32_t i = 0; i < rows->home_count && !has_job(rows); i++)
		if (rows->homes[i].marker.state == SUBJECT_INCOMING)
			return verdict_of(FAULT_COPY_ABANDONED, i, NO_REPAIR, leave(rows, i, at->policy, 0),
				erase_if(believes(rows, i, home)));
	return CONSISTENT;
}

static struct subject_verdict judge_open(const struct subject_rows *rows, uint32_t newest)
{
	for (uint32_t i = 0; i < rows->home_count; i++) {
		const struct home_rows *home = &rows->homes[i];
		const uint32_t eraser = find_eraser(rows, home->marker.id);
		/* E3: a former home's exclusion must not erase a subject that has moved on. */
		const bool excluded = home->excluded && i == newest;

		if (!is_open(home) || (eraser == NO_HOME && !excluded))
			continue;
		const bool witnessed = eraser != NO_HOME && believes(rows, i, eraser) &&
				       (predates_loss(home) || home->marker.id < rows->homes[eraser].loss.resumed);
		return verdict_of(FAULT_SUBJECT_ERASED, i, NO_REPAIR, erase_at(rows, i),
			erase_if(witnessed || (excluded && !home->owned)));
	}
	for (uint32_t i = 0; i < rows->home_count; i++)
		if (i != newest && is_open(&rows->homes[i]))
			return judge_two_homes(rows, i, newest);
	return judge_only_home(rows, newest);
}

/* --- a subject that is open nowhere --- */

/* The copy may lack keys, and its source has deleted its own. */
static struct subject_verdict judge_only_copy(const struct subject_rows *rows, uint32_t home)
{
	const struct subject_marker *marker = &rows->homes[home].marker;
	const struct subject_repair open = open_at(rows, home, marker->id, marker->generation);
	const uint32_t eraser = find_eraser(rows, marker->id);

	if (eraser == NO_HOME && !entry_was_removed(rows, marker->id))
		return verdict_of(FAULT_SUBJECT_MISSING, home, open, erase_at(rows, home), UNDECIDED);
	return verdict_of(FAULT_COPY_ABANDONED, home, open, erase_at(rows, home),
		erase_if(believes(rows, home, eraser != NO_HOME ? eraser : RECONCILE_DIRECTORY)));
}

/* An unpinned entry without a marker belongs to a subject that was never written. */
static struct subject_verdict judge_lone_entry(const struct subject_rows *rows)
{
	const struct subject_entry *entry = &rows->entry;
	uint32_t home = position_of(rows, entry->home), generation = entry->generation;
	bool had_marker = entry->pinned, home_forgot = false;

	for (uint32_t i = 0; i < rows->home_count; i++) {
		const struct subject_marker *marker = &rows->homes[i].marker;

		home_forgot = home_forgot || entry->id < rows->homes[i].loss.resumed;
		had_marker = had_marker || marker->id == entry->id;
		if (marker->id == entry->id && marker->generation > generation) {
			home = position_of(rows, marker->peer);
			generation = marker->generation;
		}
	}
	if (!had_marker)
		return CONSISTENT;
	if (!home_forgot && entry->id < rows->directory_loss.resumed)
		return verdict_of(FAULT_ENTRY_OF_ERASED, RECONCILE_DIRECTORY, NO_REPAIR, DELETE_ENTRY, FOR_ERASING);
	if (home == NO_HOME)
		return verdict_of(FAULT_SUBJECT_MISSING, RECONCILE_DIRECTORY, NO_REPAIR, DELETE_ENTRY, UNDECIDED);
	return verdict_of(
		FAULT_SUBJECT_MISSING, home, open_at(rows, home, entry->id, generation), DELETE_ENTRY, UNDECIDED);
}

static struct subject_verdict judge_closed(const struct subject_rows *rows)
{
	const uint32_t eraser = rows->entry_version != 0 ? find_eraser(rows, rows->entry.id) : NO_HOME;

	if (eraser != NO_HOME) {
		const struct home_rows *home = &rows->homes[eraser];

		/* J7: an erasure waits for an entry that names another home. */
		if (home->job_version != 0 && home->marker.id == rows->entry.id && home->policy == rows->entry.home)
			return IN_MOTION;
		const bool explained = home->policy == rows->entry.home ||
				       rows->entry.id < rows->directory_loss.resumed ||
				       rows->entry.id < home->loss.resumed;
		return verdict_of(FAULT_ENTRY_OF_ERASED, RECONCILE_DIRECTORY, NO_REPAIR, DELETE_ENTRY,
			erase_if(explained && entry_may_change(rows, eraser)));
	}
	if (has_job(rows))
		return IN_MOTION;
	for (uint32_t i = 0; i < rows->home_count; i++)
		if (rows->homes[i].marker.state == SUBJECT_INCOMING)
			return judge_only_copy(rows, i);
	return rows->entry_version != 0 ? judge_lone_entry(rows) : CONSISTENT;
}

struct subject_verdict subject_reconcile(const struct subject_rows *rows)
{
	uint32_t newest = NO_HOME;

	assert(rows->home_count <= RECONCILE_HOMES_MAX);
	for (uint32_t i = 0; i < rows->home_count; i++) {
		const struct home_rows *home = &rows->homes[i];
		const struct subject_marker *marker = &home->marker;

		/* A subject is not checked while its job is between the commit point of a move and its end. */
		if (marker->state == SUBJECT_LEFT && home->job_version != 0)
			return IN_MOTION;
		/* An interrupted repair. */
		if (home->job_version == 0 && !marker->intact &&
			(marker->state == SUBJECT_LEFT || marker->state == SUBJECT_ERASING))
			return verdict_of(FAULT_COPY_ABANDONED, i, NO_REPAIR,
				write_marker(rows, i, REPAIR_RETIRE, *marker), FOR_ERASING);
		if (is_open(home) && (newest == NO_HOME || is_newer(marker, &rows->homes[newest].marker)))
			newest = i;
	}
	return newest != NO_HOME ? judge_open(rows, newest) : judge_closed(rows);
}
