/* A watermark is the object in which a node claims, for one stream, the rectangles in which nothing changed. The node
 * overwrites it, but keeps each claim until it claims the same hashes again with no gap in between. Nobody else may
 * ever make that claim again, because the shard can lose its quorum or start anew after a gap. */
#ifndef DOMICILE_STORAGE_BACKUP_WATERMARK_H
#define DOMICILE_STORAGE_BACKUP_WATERMARK_H

#include "storage/backup/bundle.h"

/* Beyond this many earlier claims, the oldest are dropped. */
enum { BACKUP_WATERMARK_KEPT_MAX = 4096 };

struct backup_claim {
	struct backup_rect idle;
	uint64_t started; /* The shard's segments are unbroken from this version to `idle.after`. */
};

/* The owner sets `node`, and frees `idle`. */
struct backup_watermark {
	uint64_t node;
	bool loaded;		  /* `idle` includes what the target had. */
	struct backup_rect *idle; /* The latest first. */
	size_t idle_count;
};

struct backup_watermark_update {
	const struct backup_claim *claims;
	size_t count;	/* At least 1. */
	uint64_t epoch; /* Of the rules, as in a segment's name. */
	uint64_t now;	/* A version. Earlier claims beyond it were made by a clock that was ahead, and are dropped. */
};

/* Adds claims and stores the result. The first call reads the stored watermark. Blocks. */
enum status backup_watermark_put(const struct backup_stream_access *access, const struct backup_salt *salt,
	struct backup_watermark *watermark, const struct backup_watermark_update *update,
	struct backup_error *error) MUST;

/* Appends the claims of the object `name` to an array, or none of them if it is invalid. */
enum status backup_watermark_decode(const char *name, struct bytes content, uint64_t *epoch, struct backup_rect **idle,
	size_t *idle_count, struct backup_error *error) MUST;

#endif
