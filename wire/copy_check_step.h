/* The log entries of a copy check, the row that keeps its results, and the messages between a leader and the other
 * copies (docs/internals/copy-check.md). Needs FEATURE_COPY_CHECK. Pure. */
#ifndef DOMICILE_WIRE_COPY_CHECK_STEP_H
#define DOMICILE_WIRE_COPY_CHECK_STEP_H

#include "wire/copy_check.h"

#define COPY_CHECK_VERB_ASK    "check.copies.ask"    /* A struct copy_report with only `group` and `entry` set. */
#define COPY_CHECK_VERB_REPORT "check.copies.report" /* A struct copy_report. */

/* A step is the payload of a COMMAND_COPY_CHECK. In meta's log it follows this byte, which begins no map change. */
enum { COPY_CHECK_META_TAG = 0xff };

enum copy_check_step_kind {
	COPY_CHECK_BEGIN = 1, /* Each copy reads its first slice. */
	COPY_CHECK_NEXT,      /* Each copy reads the slice after that of the entry `previous`. */
	COPY_CHECK_REPEAT,    /* Each copy discards the slice of the entry `previous`, and reads it again. */
	COPY_CHECK_END,	      /* The leader's comparison of the digests. */
	COPY_CHECK_CHOOSE,    /* The operator's decision on a result without a majority. */
};

struct copy_check_step {
	uint8_t kind;			 /* enum copy_check_step_kind */
	uint32_t slice_size;		 /* BEGIN, NEXT and REPEAT: bytes of rows, and also of files, to read. Not 0. */
	uint64_t time_us;		 /* BEGIN: the leader's cluster time. */
	uint64_t previous;		 /* NEXT and REPEAT: a log index. */
	struct copy_check_result result; /* END and CHOOSE. */
};

/* A group's replicated state. Times are cluster times. */
struct copy_check_history {
	uint64_t group;	       /* Tells a split's child that the row is its parent's. */
	uint64_t first_us;     /* When the first check began; 0 if none has. */
	uint64_t checked_us;   /* When the last check began that read every copy and had a majority; 0 if none has. */
	uint64_t result_index; /* The log index of the last END or CHOOSE that took effect; 0 if none has. */
	struct copy_check_result latest;
	struct copy_check_result
		undecided; /* The last result without a majority, until one has or the operator chooses. */
};

enum slice_state {
	SLICE_PENDING = 1, /* The copy has yet to apply the entry, or is reading. */
	SLICE_ERASING,	   /* It has yielded to an erasure, which is still running. */
	SLICE_INTERRUPTED, /* It needs a COPY_CHECK_REPEAT. */
	SLICE_READ,	   /* It has read the slice, and has more rows or files. */
	SLICE_LAST,	   /* It has read everything. */
	SLICE_DAMAGED,
	SLICE_ABSENT, /* It takes no part in this check. */
};

/* Goes only to a node that may store the policy. */
struct copy_report {
	uint64_t group, replica;
	uint64_t entry;	       /* The log index of the slice. */
	uint64_t rows, digest; /* Of all slices so far. The digest is 0 unless the state is SLICE_LAST. */
	uint32_t rest_ms;      /* How long the copy's node wants to pause before the next slice. */
	uint8_t state;	       /* enum slice_state */
};

enum { /* Bytes. */
	COPY_CHECK_STEP_SIZE_MAX = 1 + COPY_CHECK_RESULT_SIZE_MAX,
	COPY_CHECK_HISTORY_SIZE_MAX = 33 + 2 * COPY_CHECK_RESULT_SIZE_MAX,
	COPY_REPORT_SIZE = 45,
};

void copy_check_step_encode(const struct copy_check_step *record, struct packer *packer);
void copy_check_history_encode(const struct copy_check_history *record, struct packer *packer);
void copy_report_encode(const struct copy_report *record, struct packer *packer);
bool copy_check_step_parse(struct bytes bytes, struct copy_check_step *record) MUST;
bool copy_check_history_parse(struct bytes bytes, struct copy_check_history *record) MUST;
bool copy_report_parse(struct bytes bytes, struct copy_report *record) MUST;

#endif
