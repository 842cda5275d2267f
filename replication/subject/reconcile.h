/* Whether a subject's entry and markers agree, and how to repair them if a recovery from a lost quorum has made a shard
 * forget steps. Pure. See docs/internals/recovery.md.
 *
 * The rows must have existed at one instant. A verdict has one repair, so the subject is judged again after it. */
#ifndef DOMICILE_REPLICATION_DIRECTORY_RECONCILE_H
#define DOMICILE_REPLICATION_DIRECTORY_RECONCILE_H

#include "wire/check.h"
#include "wire/subject.h"

enum { RECONCILE_HOMES_MAX = 32, RECONCILE_DIRECTORY = RECONCILE_HOMES_MAX };

/* What one home's shard has of the subject. */
struct home_rows {
	uint64_t policy;
	struct shard_loss loss;
	uint64_t marker_version, job_version; /* 0: there is no such row. */
	struct subject_marker marker;	      /* All zero if there is none. */
	bool excluded;			      /* A backup target has an erasure that the shard's recovery has undone. */
	bool owned;
	uint64_t outsiders; /* If `owned`: bits of the homes, and RECONCILE_DIRECTORY, that have nodes outside it. */
};

struct subject_rows {
	struct shard_loss directory_loss;
	uint64_t entry_version; /* 0: there is no entry. */
	struct subject_entry entry;
	uint32_t home_count;
	struct home_rows homes[RECONCILE_HOMES_MAX];
};

enum subject_fault {
	SUBJECT_CONSISTENT,
	SUBJECT_IN_MOTION,     /* A job is changing the rows, and will end by itself. */
	FAULT_ENTRY_MISSING,   /* A marker has no entry. */
	FAULT_ENTRY_STALE,     /* The entry does not lead to the open marker. */
	FAULT_ENTRY_OF_ERASED, /* The entry of an erased subject is back. */
	FAULT_SUBJECT_MISSING, /* The subject has had a marker, and no home has it open. */
	FAULT_TWO_HOMES,
	FAULT_SUBJECT_ERASED, /* An erased subject is back. */
	FAULT_COPY_ABANDONED, /* A copy that is not served, and that no job will open or delete. */
};

enum repair_action {
	REPAIR_NONE,
	REPAIR_WRITE_ENTRY,
	REPAIR_DELETE_ENTRY,
	REPAIR_OPEN,   /* Writes an OPEN marker. */
	REPAIR_RETIRE, /* Writes a LEFT or ERASING marker; then the keys are deleted, and it becomes a tombstone. */
};

struct subject_repair {
	enum repair_action action;
	uint32_t home; /* Of the marker; a position in `homes`. */
	struct subject_entry entry;
	struct subject_marker marker;
	bool excludes; /* The name is erased, and no later subject has it. */
};

struct subject_verdict {
	enum subject_fault fault;
	uint32_t home;		    /* Where the fault is; a position in `homes`, or RECONCILE_DIRECTORY. */
	struct subject_repair safe; /* REPAIR_NONE unless the evidence decides. */
	/* Otherwise the operator's choices; `keep` may be REPAIR_NONE. */
	struct subject_repair keep, erase;
};

struct subject_verdict subject_reconcile(const struct subject_rows *rows);

#endif
