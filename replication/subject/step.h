/* What the directory or a destination shard does with one step of a subject's job. Pure.
 * See docs/internals/subjects.md.
 *
 * The row that a decision rests on may be stale. The caller therefore gives a logged verdict only after a command that
 * expects the row's version has been applied, even if that command writes nothing. */
#ifndef DOMICILE_REPLICATION_DIRECTORY_STEP_H
#define DOMICILE_REPLICATION_DIRECTORY_STEP_H

#include "wire/alias.h"
#include "wire/message.h"
#include "wire/subject.h"

enum step_action {
	STEP_REFUSE, /* Answer at once. */
	STEP_KEEP,   /* Leave the row as it is. */
	STEP_WRITE,
	STEP_DELETE,
};

struct step_verdict {
	enum step_action action;
	enum status answer;	      /* OK, END (a final no), BUSY (ask again) or CONFLICT (a batch is refused). */
	struct subject_entry entry;   /* The value of a STEP_WRITE at the directory. */
	struct alias_entry alias;     /* The same for SUBJECT_STEP_ALIAS. */
	struct subject_marker marker; /* The value of a STEP_WRITE at a destination. LEFT needs a job row too. */
	uint64_t deadline_us;	      /* The command's version must precede this Unix time; 0 if any will do. */
};

/* `sender` is the policy of the shard that runs the job. `entry` and `marker` are NULL if there is no such row.
 * `recoveries` changes whenever the destination is rebuilt after a lost quorum. */
struct step_verdict step_at_directory(
	const struct message_subject_step *step, uint64_t sender, const struct subject_entry *entry);
struct step_verdict step_at_index(const struct message_subject_step *step, const struct alias_entry *entry);
/* Whether the step would take the lack of the subject's entry for an erasure. A rebuilt directory may have lost the
 * entry instead, and then gives the second verdict. */
bool step_misses_entry(const struct message_subject_step *step, const struct subject_entry *entry);
struct step_verdict step_recreate_entry(const struct message_subject_step *step, uint64_t sender);
struct step_verdict step_at_destination(const struct message_subject_step *step, uint64_t sender,
	const struct subject_marker *marker, uint32_t recoveries);

/* When the marker's row expires; 0 for all but tombstones. `version` is the highest that the shard has applied. */
uint64_t step_marker_expiry_us(const struct subject_marker *marker, uint64_t now_us, uint64_t version);

#endif
