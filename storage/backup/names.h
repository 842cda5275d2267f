/* The names of objects in a target (docs/internals/backup-format.md). No name holds a user's key. Pure. */
#ifndef DOMICILE_STORAGE_BACKUP_NAMES_H
#define DOMICILE_STORAGE_BACKUP_NAMES_H

#include "policy/clock_doubt.h"
#include "policy/rules.h"
#include "storage/backup/coverage.h"
#include "storage/backup/store.h"

#define BACKUP_IDENTITY_NAME	"identity"
#define BACKUP_MANIFESTS_PREFIX "manifests/"
#define BACKUP_DATA_PREFIX	"data/"

enum { BACKUP_CLUSTER_SIZE = 16 };

struct backup_name {
	char text[BACKUP_NAME_MAX];
};

/* The archive of one policy of one cluster. */
struct backup_stream_id {
	uint8_t cluster[BACKUP_CLUSTER_SIZE];
	char policy[POLICY_NAME_MAX];
	uint64_t number; /* Changes whenever older segments stop being true of the policy with this name. */
};

/* One object of a scan. It holds, in key order, the rows after cursor `from` and up to cursor `to`. Chunks with the
 * same base, hash range and attempt form a piece once they link BACKUP_CURSOR_START to BACKUP_CURSOR_END. Chunks that
 * are not on that path, such as a deposed leader's, are ignored. */
struct backup_chunk {
	uint64_t base;	  /* The ID of the backup that scans. */
	uint64_t attempt; /* Differs between scans whose chunks must not be mixed. */
	/* The shard's range. The rows reflect every change stamped up to `after`, and none above `through`. */
	struct backup_rect rect;
	uint64_t from, to; /* Keyed hashes of keys, or the two constants. */
	uint64_t size;	   /* Stored bytes. Not in the name. */
};
#define BACKUP_CURSOR_START ((uint64_t)0)
#define BACKUP_CURSOR_END   UINT64_MAX

/* An object with the segments of many shards (bundle.h). A node numbers those that it writes within a series, and never
 * uses a number twice. A merged bundle holds all of those numbered `first` to `last`. */
struct backup_bundle {
	uint64_t after;	  /* Below the stamps of its records; equal to `through` if it has none. */
	uint64_t through; /* The highest of its segments. */
	uint64_t node, series, first, last;
	uint64_t head_size;
	uint64_t size, stored_us; /* As in struct backup_entry. Not in the name. */
};

struct backup_name backup_name_bundle(const struct backup_stream_id *stream, const struct backup_bundle *bundle);
/* An index has only `through`, the highest of its bundles, and `series`, a digest of their positions. */
struct backup_name backup_name_index(const struct backup_stream_id *stream, const struct backup_bundle *index);
/* Positions for listings of backup_prefix_changes(). After the first come the segments that begin at `version` or
 * later, and then all bundles. After the second come the bundles that end at `version` or later. Indexes are last. */
struct backup_name backup_segments_from(const struct backup_stream_id *stream, uint64_t version);
struct backup_name backup_bundles_from(const struct backup_stream_id *stream, uint64_t version);

struct backup_name backup_name_chunk(const struct backup_stream_id *stream, const struct backup_chunk *chunk);
/* `epoch` is that of the rules which its writer had archived; 0 if the target archives none. */
struct backup_name backup_name_segment(
	const struct backup_stream_id *stream, const struct backup_rect *rect, uint64_t epoch);
struct backup_name backup_name_watermark(const struct backup_stream_id *stream, uint64_t node);
/* It is among the watermarks, so that one listing finds both. */
struct backup_name backup_name_clock_mark(const struct backup_stream_id *stream, struct clock_doubt doubt);
struct backup_name backup_name_manifest(const uint8_t cluster[BACKUP_CLUSTER_SIZE], uint64_t backup);
/* The rules of map epoch `epoch`, which apply from version `stamp` on. `previous` is the epoch that its writer archived
 * before, or 0. */
struct backup_name backup_name_rules(
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], uint64_t stamp, uint64_t epoch, uint64_t previous);

/* Prefixes for listings. */
struct backup_name backup_prefix_data(const uint8_t cluster[BACKUP_CLUSTER_SIZE]); /* All of a cluster's streams. */
struct backup_name backup_prefix_stream(const struct backup_stream_id *stream);
struct backup_name backup_prefix_base(const struct backup_stream_id *stream, uint64_t base);
struct backup_name backup_prefix_changes(const struct backup_stream_id *stream);
struct backup_name backup_prefix_watermarks(const struct backup_stream_id *stream);
struct backup_name backup_prefix_rules(const uint8_t cluster[BACKUP_CLUSTER_SIZE]);

enum backup_object_kind {
	BACKUP_OBJECT_OTHER,
	BACKUP_OBJECT_CHUNK,
	BACKUP_OBJECT_SEGMENT,
	BACKUP_OBJECT_WATERMARK,
	BACKUP_OBJECT_CLOCK_MARK,
	BACKUP_OBJECT_MANIFEST,
	BACKUP_OBJECT_RULES,
	BACKUP_OBJECT_BUNDLE,
	BACKUP_OBJECT_INDEX,
};
/* Only the fields that the kind's name has are set. */
struct backup_parsed_name {
	enum backup_object_kind kind;
	struct backup_stream_id stream; /* Manifests and rules have only its `cluster`. */
	struct backup_chunk chunk;
	struct backup_rect segment; /* Of a bundle: all hashes, and its `after` and `through`. */
	struct backup_bundle bundle;
	struct clock_doubt doubt;
	uint64_t node, backup, stamp, epoch, previous;
};
/* The kind is OTHER unless one of the functions above produces exactly this name. */
void backup_name_parse(const char *name, struct backup_parsed_name *parsed);

int backup_stream_id_compare(const struct backup_stream_id *a, const struct backup_stream_id *b);
bool backup_stream_id_equal(const struct backup_stream_id *a, const struct backup_stream_id *b);
/* The length of the policy name at the start of `text`; 0 if there is none that can be part of an object name. */
size_t backup_policy_name_length(const char *text);

#endif
