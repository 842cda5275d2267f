/* The manifest of one backup in one target. It is written last, so a backup exists once its manifest does. It needs no
 * other manifest: an incremental backup repeats the pieces of its base. */
#ifndef DOMICILE_STORAGE_BACKUP_MANIFEST_H
#define DOMICILE_STORAGE_BACKUP_MANIFEST_H

#include "base/backup_key.h"
#include "base/buffer.h"
#include "policy/map/map.h"
#include "storage/backup/names.h"

/* A finished scan of one hash range. */
struct backup_piece {
	/* The hashes for which it counts; its chunks may hold others, which a restore skips. `after` is the lowest and
	 * `through` the highest of its chunks. For these hashes, a restore ignores changes stamped up to `after`, which
	 * may be incomplete, and needs all later ones. */
	struct backup_rect rect;
	struct backup_chunk *chunks; /* In key order. */
	uint32_t chunk_count;
};

struct backup_manifest_policy {
	struct backup_stream_id stream;
	uint64_t base;		     /* The ID of the backup that scanned; the manifest's own if it is full. */
	uint64_t parent;	     /* The ID of the previous backup on that base; 0 if it is full. */
	uint64_t base_cut;	     /* The earliest version that can be restored from this base. */
	uint64_t size;		     /* Stored bytes that this backup added to its parent. */
	uint64_t total_size;	     /* Stored bytes that a restore of it reads. */
	struct backup_piece *pieces; /* Sorted by hash; together they cover the ring exactly once. */
	uint32_t piece_count;
	struct backup_rect *idle; /* Rectangles without changes, copied from watermarks, which get replaced. */
	uint32_t idle_count;
};

/* A policy that the same backup stored in another target. */
struct backup_elsewhere {
	char policy[POLICY_NAME_MAX];
	char target[POLICY_NAME_MAX];
};

struct backup_manifest {
	uint8_t cluster[BACKUP_CLUSTER_SIZE];
	char cluster_name[CLUSTER_NAME_MAX];
	uint64_t id;
	uint64_t cut;		       /* The version whose state it holds. */
	uint64_t started_us, ended_us; /* Unix time. */
	uint64_t epoch;		       /* Of the map in `rules`. */
	struct backup_manifest_policy *policies;
	uint32_t policy_count;
	struct backup_elsewhere *elsewhere;
	uint32_t elsewhere_count;
	struct buffer *rules; /* At the cut; see storage/backup/rules.h. */
	uint64_t stored_us;   /* Unix time by the store's clock. It is not encoded, and only a listing sets it. */
	uint8_t level;	      /* The feature level of `rules`, or 0. Only a listing sets it. */
};

/* The Unix time of the backup's state. That is the cut's, unless versions were ahead of the clock. */
static inline uint64_t backup_manifest_time_us(const struct backup_manifest *manifest)
{
	const struct clock_doubt ahead = clock_doubt_of_version(backup_cut_us(manifest->cut), manifest->ended_us);

	return ahead.through_us != 0 && manifest->ended_us != 0 ? manifest->ended_us : backup_cut_us(manifest->cut);
}

void backup_manifest_encode(const struct backup_manifest *manifest, struct packer *packer);
/* CORRUPT, UNSUPPORTED or NO_MEMORY leave the manifest empty. */
enum status backup_manifest_decode(struct bytes bytes, struct backup_manifest *manifest) MUST;
void backup_manifest_clear(struct backup_manifest *manifest); /* Frees all that it points to, and zeroes it. */
const struct backup_manifest_policy *backup_manifest_find(const struct backup_manifest *manifest, const char *policy);

/* Blocks. */
enum status backup_manifest_get(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], uint64_t id, struct backup_manifest *manifest,
	struct backup_error *error) MUST;

#endif
