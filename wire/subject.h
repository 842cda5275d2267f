/* The values of a subject's directory entry, marker and job. Pure. See docs/internals/subjects.md. */
#ifndef DOMICILE_WIRE_SUBJECT_H
#define DOMICILE_WIRE_SUBJECT_H

#include "base/pack.h"
#include "base/status.h"

/* A claim is valid for this long after the version of the entry that it is based on. */
#define SUBJECT_CLAIM_US (UINT64_C(10) * 60 * 1000 * 1000)

enum { SUBJECT_ENTRY_SIZE = 22, SUBJECT_MARKER_SIZE = 38 /* at most */, SUBJECT_JOB_HEAD_SIZE = 14 };

struct subject_entry {
	uint64_t id;	     /* 0 in a new entry, whose id is its row version; decoding fills it in. */
	uint32_t generation; /* At least 1. */
	uint64_t home;	     /* Policy ID. */
	bool pinned;	     /* A marker exists or has existed, and the entry allows no further claim. */
};

enum subject_state {
	SUBJECT_OPEN = 1,
	SUBJECT_FROZEN,	   /* Moving to `peer`; the keys are still valid here but not served. */
	SUBJECT_LEFT,	   /* Moved to `peer` with this generation; the keys here are being deleted. */
	SUBJECT_INCOMING,  /* Being copied from `peer`; the keys here are not valid yet. */
	SUBJECT_ERASING,   /* The keys are being deleted. */
	SUBJECT_TOMBSTONE, /* No keys. Moved to `peer` with this generation, or erased if `peer` is 0. */
};

struct subject_marker {
	uint8_t state; /* enum subject_state */
	uint64_t id;
	uint32_t generation;
	uint64_t peer;		/* Policy ID; see enum subject_state. */
	uint64_t keep_until_us; /* The latest known deadline of a claim or copy; a tombstone must outlive it. */
	uint32_t round;		/* INCOMING only: the latest round of the copy that has arrived. */
	bool intact;		/* LEFT only: all keys are still here, and `peer` may not have opened yet. */
	uint32_t recoveries;	/* OPEN, FROZEN, INCOMING: the shard's count when the running attempt began. */
};
/* A value of `recoveries` that no shard has: the attempt is known to be in doubt. */
#define SUBJECT_IN_DOUBT UINT32_MAX

enum subject_job_kind { SUBJECT_JOB_MOVE = 1, SUBJECT_JOB_ERASE };

struct subject_job {
	uint8_t kind;	      /* enum subject_job_kind */
	uint64_t destination; /* Policy ID for a move; otherwise 0. */
	struct bytes name;    /* Borrowed from the encoded value. */
};

/* Decoding gives INVALID for a malformed value and UNSUPPORTED for a newer format. */
struct bytes subject_entry_encode(const struct subject_entry *entry, uint8_t out[SUBJECT_ENTRY_SIZE]);
enum status subject_entry_decode(struct bytes value, uint64_t row_version, struct subject_entry *entry) MUST;
struct bytes subject_marker_encode(const struct subject_marker *marker, uint8_t out[SUBJECT_MARKER_SIZE]);
enum status subject_marker_decode(struct bytes value, struct subject_marker *marker) MUST;
/* `out` needs SUBJECT_JOB_HEAD_SIZE + job->name.size bytes. */
struct bytes subject_job_encode(const struct subject_job *job, uint8_t *out);
enum status subject_job_decode(struct bytes value, struct subject_job *job) MUST;

#endif
