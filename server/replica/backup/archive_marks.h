/* A shard's replicated state for backups (docs/internals/backup.md): how far each stream has come, and where in the log
 * the shard's range changed. Written to the engine in the batch of the entry that changes it. A shard without streams
 * has none of it. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_ARCHIVE_MARKS_H
#define DOMICILE_SERVER_REPLICA_ARCHIVE_MARKS_H

#include "policy/map/backup.h"
#include "server/replica/group_driver.h"
#include "wire/command_archive.h"

enum { ARCHIVE_STREAMS_MAX = BACKUP_STREAMS_PER_POLICY, ARCHIVE_RESIZES_MAX = 16 };

/* The target has every change of `range` up to this log index and version. */
struct archive_position {
	uint64_t index, version;
	struct hash_range range;
};

struct archive_scan {
	uint64_t base;		/* The latest one; 0: none. A gap keeps it and resets the cursor. */
	uint64_t cursor, bytes; /* See struct backup_chunk. */
	struct hash_range range;
};

struct archive_stream {
	uint64_t id;
	uint64_t started;   /* The version of its last START. */
	uint64_t map_epoch; /* Of a map that had the stream. */
	bool gap;	    /* It started after a gap, and no scan has been recorded since. */
	struct archive_position position;
	struct archive_scan scan;
};

/* A range fence, or the closing batch of a merge. Only meta knows whether it changed the shard's range, so nothing
 * after it is archived until an ARCHIVE_RANGE says so. */
struct archive_handoff {
	uint64_t index, version; /* Of its entry. Index 0: there is none. */
	uint64_t since;		 /* Hashes that the shard gains have had no change after this version. */
	uint64_t operation, map_epoch;
	struct hash_range range; /* While it is open, the fenced range. In a resize, the shard's new range. */
};

struct archive_marks {
	uint64_t group; /* Differs from the replica's only in the first state of a split's child. */
	struct hash_range range;
	uint64_t map_epoch; /* Of the map that `range` is from. */
	uint64_t forgotten; /* A stream whose position is below this index cannot continue. */
	struct archive_handoff open;
	uint32_t stream_count, resize_count;
	struct archive_stream streams[ARCHIVE_STREAMS_MAX];
	struct archive_handoff resizes[ARCHIVE_RESIZES_MAX]; /* Handoffs that changed the range; oldest first. */
};

/* NULL if the shard has no stream. Valid until the next entry is applied. */
const struct archive_marks *driver_archive(const struct driver *driver);
const struct archive_stream *archive_stream_find(const struct archive_marks *marks, uint64_t id); /* Accepts NULL. */
/* The version that a merge's destination must stay above, if this shard is the fenced source. */
uint64_t driver_handoff_version(const struct driver *driver);

/* Gives every stream a gap, because the targets may hold changes that this replica never had. For a forced recovery,
 * after which the log continues from `index`. */
void archive_break(struct driver *driver, struct engine_batch *batch, uint64_t index);

#endif
