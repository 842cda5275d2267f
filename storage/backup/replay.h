/* Computes the state of one policy at a version: its base, overlaid with the archived changes, filtered by the bindings
 * and subject markers at that version (docs/internals/restore.md). Memory does not grow with rows or changes. Blocks.
 */
#ifndef DOMICILE_STORAGE_BACKUP_REPLAY_H
#define DOMICILE_STORAGE_BACKUP_REPLAY_H

#include "policy/map/subject.h"
#include "storage/backup/manifest.h"
#include "storage/backup/record.h"

/* What storage/ cannot decode, because its format belongs to wire/. server/node/restore/formats.h has the one
 * implementation. */
struct backup_formats {
	/* Whether the value of a CLEAR record selects the key. */
	bool (*clear_selects)(struct bytes clear, struct bytes key, const uint8_t hash_secret[16]);
	/* Whether the rows beside this marker are the subject's valid copy at `version`. */
	bool (*marker_counts)(struct bytes marker, uint64_t version);
	/* The policy that the subject has left for; 0 if it has not left. */
	uint64_t (*marker_destination)(struct bytes marker);
	/* The home that a directory entry names; 0 if the entry is pinned, so that only a marker can tell. */
	uint64_t (*entry_home)(struct bytes entry);
	/* The subject's id and generation; both are 0 if the marker is malformed. */
	void (*marker_identity)(struct bytes marker, uint64_t *id, uint32_t *generation);
	/* Whether a hold row with this value preserves its subject's keys. */
	bool (*hold_preserves)(struct bytes row);
};

enum backup_row_kind {
	BACKUP_ROW_KEY = 1,
	BACKUP_ROW_SUBJECT, /* A subject has `home`. It may be reported by its home and by its directory. */
	/* Follows the last hold row, if there is any, and has no fields. Those rows must be durable before the next. */
	BACKUP_ROW_END_OF_HOLDS,
};
struct backup_row {
	enum backup_row_kind kind;
	struct bytes key;   /* Of a SUBJECT: the key of its marker or entry. */
	struct bytes value; /* Of a KEY, like `expires_us`. */
	uint64_t version;
	uint64_t expires_us;	/* Unix time, after that of the version; 0: never. */
	struct subject subject; /* By the rules. Its binding is NULL if the key has no subject. */
	uint64_t home;		/* The ID, in the rules, of the policy that holds the key or subject. */
	/* Not 0: the subject left `home` at this version, for policy `destination`. That may already have it too, which
	 * only the exclusions tell (exclusion_set.h). */
	uint64_t left, destination;
	/* From the subject's marker in `home`. Both are 0 for a directory entry, and for a key without a subject. */
	uint64_t subject_id;
	uint32_t generation;
	bool preserved;	       /* A legal hold or `retain` keeps the key, even if `expires_us` has passed. */
	bool guards_selection; /* This is a hold row, and `selects` has accepted a key of its subject. */
	bool large;	       /* `value` is the manifest of a large value. */
};

struct backup_replay_options { /* Everything is borrowed until the replay is closed. */
	struct backup_store *store;
	const struct backup_key *catalog, *key; /* `key` is the policy's. */
	const struct backup_manifest_policy *policy;
	uint64_t version;
	const struct cluster_map *rules;     /* At `version`. */
	const struct restore_roster *roster; /* Optional: the parts that are restored together with this one. */
	const struct backup_formats *formats;
	const char *scratch;	     /* An existing directory that no other open replay uses. */
	struct data_keys *data_keys; /* Optional: the node's, for the scratch files. */
	/* Optional. Called every few thousand records, with the stored bytes that were read and that will be read in
	 * all. Returning false fails the call with CANCELLED. */
	bool (*progress)(void *arg, uint64_t done, uint64_t total);
	/* Optional. Whether the exclusions of this cluster count; by default all do. */
	bool (*obeys)(void *arg, const uint8_t cluster[LINEAGE_ID_SIZE]);
	/* Optional. Whether the restore wants this key. It only sets `guards_selection`, and drops no row. */
	bool (*selects)(void *arg, struct bytes key);
	void *arg;
	bool skips_damaged_exclusions; /* The operator accepts that what they erased comes back. */
	uint64_t uneven_end; /* Not 0: the changes up to it count too, as far as each shard has archived them. */
	/* Unix time at which the restore began; 0: unknown. A version that is ahead of it expires no row. */
	uint64_t started_us;
	/* Not 0: the backup's state reflects every exclusion up to this version, so merged batches of those are read
	 * only for a row that may lag behind. At most the base's cut, and 0 if a later cluster's exclusions count. */
	uint64_t settled;
	/* Not 0: the backup's cluster lost the policy's nodes at this version, which is above `settled`. The backup
	 * reflects none of its erasures from then on. */
	uint64_t lost;
	const struct hash128 *subject; /* Optional. Only this subject's rows are judged. Its hash is by `rules`. */
};

/* Checks that the version can be restored, and authenticates every object that it needs. Writes nothing. `visit` is
 * optional, and gets every PUT record, including obsolete ones. */
typedef void backup_visit_fn(void *arg, const struct backup_record *record);
enum status backup_replay_verify(
	const struct backup_replay_options *options, backup_visit_fn *visit, struct backup_error *error) MUST;

struct backup_replay;
/* Checks that the version can be restored, and loads the changes. */
enum status backup_replay_open(
	const struct backup_replay_options *options, struct backup_replay **replay, struct backup_error *error) MUST;
/* END after the last row. Each key comes once, and the same options give the same order: the subjects at home, their
 * hold rows, the unchanged rows of each piece in key order, then the changed rows by hashes of their subjects and keys.
 * The internal rows of a large value follow their key. The row is valid until the next call.
 */
enum status backup_replay_next(struct backup_replay *replay, struct backup_row *row, struct backup_error *error) MUST;
void backup_replay_close(struct backup_replay *replay); /* Removes the scratch files. Accepts NULL. */

#endif
