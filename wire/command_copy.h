/* Payloads of the two shard commands of an online move (docs/internals/placement.md). Feature level 2. Pure; a decoded
 * batch borrows from its input. */
#ifndef DOMICILE_WIRE_COMMAND_COPY_H
#define DOMICILE_WIRE_COMMAND_COPY_H

#include "base/hash.h"
#include "wire/command.h"

/* The value of a COMMAND_IMPORT: the current state of some keys of a source shard. */
struct import_batch {
	uint64_t source;      /* Shard ID. */
	uint64_t position;    /* The rows are at least as new as this index of the source's log. */
	uint64_t stage_epoch; /* The operation's phase_epoch in the sender's map. */
	bool closes;	      /* The source is fenced and has nothing more for this destination. */
	struct bytes rows;    /* As in COMMAND_ADOPT, except that version 0 deletes the key. */
	struct bytes records; /* As in COMMAND_INHERIT. */
	/* Level 4; 0 before, and in a binding change. No write of the source started after newest_us, and each that
	 * started after floor_us has a record that is sent. See replication/session.h. */
	uint64_t floor_us, newest_us;
};

void import_batch_encode(const struct import_batch *batch, struct packer *packer);
/* Also checks the rows and records. Returns false if anything is malformed. */
bool import_batch_decode(struct bytes bytes, struct import_batch *batch) MUST;

enum copy_part { COPY_KEYS = 1, COPY_RECORDS = 2, COPY_SCANNED = 3 };

/* The value of a COMMAND_CHECKPOINT: what all destinations have acknowledged. A new leader resumes from it. */
struct copy_checkpoint {
	uint64_t copy_epoch;   /* Identifies the attempt; see struct map_operation. */
	uint64_t position;     /* Changes up to this index of the source's log were delivered. */
	uint64_t keys, bytes;  /* Delivered by the scan. */
	uint8_t part;	       /* enum copy_part: what the scan reads next. */
	bool sent_rows;	       /* The scan or the log supplied at least one row. */
	bool has_cursor;       /* False: the scan is at the start of its part. */
	struct hash128 cursor; /* Keyed hash of the last key scanned. The key itself would outlive its erasure. */
};
enum { COPY_CHECKPOINT_SIZE = 6 * 8 + 3 };

void copy_checkpoint_encode(const struct copy_checkpoint *checkpoint, struct packer *packer);
bool copy_checkpoint_decode(struct bytes bytes, struct copy_checkpoint *checkpoint) MUST;

#endif
