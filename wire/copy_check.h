/* The result of comparing a shard's copies, and the admin verb that asks for a comparison
 * (docs/internals/copy-check.md). Nothing here holds a digest, so all of it may leave the policy's places. Needs
 * FEATURE_COPY_CHECK. Pure. */
#ifndef DOMICILE_WIRE_COPY_CHECK_H
#define DOMICILE_WIRE_COPY_CHECK_H

#include "base/codec.h"
#include "base/membership.h"
#include "base/status.h"

/* Both go to the shard's leader, take a struct copy_check_request and answer at once with a struct copy_check_answer.
 * Another node replies NOT_LEADER, with the leader if it knows one. After BUSY, ask again. */
#define COPY_CHECK_VERB_RUN  "check.copies"	 /* Starts a check at full speed, unless one began after `after`. */
#define COPY_CHECK_VERB_KEEP "check.copies.keep" /* Replaces the copies that differ from the one on `node`. */

/* The numbers of both enums are stored. */
enum copy_state {
	COPY_AGREES = 1, /* With the majority, or with the copy that the operator chose. */
	COPY_DIFFERS,	 /* It stops serving and is replaced. */
	COPY_UNDECIDED,	 /* It was read in full, but no majority agrees on anything. */
	COPY_DAMAGED,	 /* It could not read its files, and is replaced. */
	COPY_ABSENT,	 /* It was unreachable, locked or behind, and was not read in full. */
};
enum copy_verdict {
	COPIES_UNCHECKED,   /* No check has ended yet. */
	COPIES_CLEAN,	    /* Every copy agrees. */
	COPIES_INCOMPLETE,  /* Those that were read agree, but some are absent. */
	COPIES_REPLACED,    /* Some differ or are damaged. */
	COPIES_NO_MAJORITY, /* They disagree, and the operator has to choose. */
};

struct copy_result {
	uint64_t node, replica; /* The replica is 0 in a result that a split's child has inherited. */
	uint64_t rows;		/* How many it read. */
	uint8_t state;		/* enum copy_state */
	uint8_t variant;	/* From 1, and equal for copies with equal rows. 0 if it was not read in full. */
	bool recopied;		/* It has come from another copy while the shard was undecided, so it has no vote. */
};
struct copy_check_result {
	uint64_t index;	   /* Of the log entry that began the check; 0 if none has ended. */
	uint64_t began_us; /* Cluster time of that entry. */
	uint8_t count;	   /* Witnesses are left out. */
	struct copy_result copies[REPLICAS_MAX];
};

struct copy_check_request {
	uint64_t shard;
	/* RUN: 0 at first, and then the first answer's `after`. KEEP: the index of the result that the operator saw;
	 * the verb fails with CONFLICT unless that is the latest result, and has no majority. */
	uint64_t after;
	uint64_t node; /* KEEP only. */
};
struct copy_check_answer {
	uint64_t after;			 /* RUN has ended once result.index is above this. */
	uint64_t rows_read;		 /* Progress of the check under way. */
	struct copy_check_result result; /* The latest. KEEP has ended once its verdict is COPIES_REPLACED. */
};

enum {
	COPY_CHECK_REQUEST_SIZE = 24, /* Bytes, as are the next two. */
	COPY_CHECK_RESULT_SIZE_MAX = 17 + 27 * REPLICAS_MAX,
	COPY_CHECK_ANSWER_SIZE_MAX = 16 + COPY_CHECK_RESULT_SIZE_MAX,
};

enum copy_verdict copy_check_verdict(const struct copy_check_result *result);

void copy_check_result_codec(struct codec codec, struct copy_check_result *result);
void copy_check_request_encode(const struct copy_check_request *record, struct packer *packer);
void copy_check_answer_encode(const struct copy_check_answer *record, struct packer *packer);
bool copy_check_request_parse(struct bytes bytes, struct copy_check_request *record) MUST;
bool copy_check_answer_parse(struct bytes bytes, struct copy_check_answer *record) MUST;

#endif
