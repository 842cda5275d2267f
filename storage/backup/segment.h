/* A segment is every change of a hash range in an interval of stamps. It is an object of its own, or a part of a bundle
 * (bundle.h). Pure. */
#ifndef DOMICILE_STORAGE_BACKUP_SEGMENT_H
#define DOMICILE_STORAGE_BACKUP_SEGMENT_H

#include "storage/backup/coverage.h"

struct backup_segment {
	struct backup_rect rect;
	uint64_t size;	    /* Stored bytes; in a bundle, its share of them. */
	uint64_t epoch;	    /* See backup_name_segment(). */
	uint64_t stored_us; /* When it first reached the target: Unix time by the store's clock; 0 if it is unknown. */
	size_t bundle;	    /* 0, or 1 plus the position of its bundle in the archive. Not encoded. */
	bool has_changes;
	bool idle;   /* It is a watermark's kind of claim: the shard's next segment begins at the same `after`. */
	bool joined; /* It stands for several segments, whose versions kept pace with the store's clock. */
};

struct backup_segments {
	struct backup_segment *at; /* The caller frees it. */
	size_t count;
};

enum { BACKUP_SEGMENT_SIZE = BACKUP_RECT_SIZE + 3 * 8 + 1 }; /* Encoded bytes. */
void backup_segment_encode(const struct backup_segment *segment, struct packer *packer);
bool backup_segment_next(struct unpacker *unpacker, struct backup_segment *segment); /* False at the end, or if bad. */

/* Replaces consecutive segments of a hash range with one, and drops idle claims that others cover. It keeps what
 * readers derive from them: coverage, sizes, epochs, each range's last changes, and where versions left the store's
 * clock. */
void backup_segments_join(struct backup_segments *segments);

/* The Unix time in a version; see replication/group/hlc.h. */
static inline uint64_t backup_version_us(uint64_t version)
{
	return version >> 12;
}

#endif
