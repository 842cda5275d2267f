/* A bundle is one object with the segments of many shards (docs/internals/backup-format.md). Its head lists them under
 * the catalog key, and its body holds their records under the policy's key. An index is a copy of several heads. */
#ifndef DOMICILE_STORAGE_BACKUP_BUNDLE_H
#define DOMICILE_STORAGE_BACKUP_BUNDLE_H

#include "storage/backup/fetch.h"
#include "storage/backup/object.h"
#include "storage/backup/segment.h"

enum {
	BACKUP_SEGMENT_ALONE_BYTES = 1 << 20, /* A segment with this many bytes of records is an object of its own. */
	BACKUP_BUNDLE_FINAL_BYTES = 4 << 20,  /* A bundle of this size is not merged again. */
};

/* One stream in its target. Everything is borrowed. */
struct backup_stream_access {
	struct backup_store *store;
	const struct backup_key *catalog, *key; /* `key` is the policy's, and is needed only for records. */
	const struct backup_stream_id *stream;
};

/* A segment that has not been stored yet. */
struct backup_new_segment {
	struct backup_segment segment; /* The caller sets `rect`, `epoch` and `idle`. */
	struct bytes records;	       /* From backup_record_encode(). */
};

/* The salt of the `number`th object of a job that was given one salt. */
struct backup_salt backup_salt_numbered(const struct backup_salt *salt, uint64_t number);

/* These two block. */
enum status backup_segment_put(const struct backup_stream_access *access, const struct backup_salt *salt,
	const struct backup_new_segment *segment, struct backup_error *error) MUST;
/* The caller sets the bundle's `node`, `series`, `first` and `last`, and this sets the rest. */
enum status backup_bundle_put(const struct backup_stream_access *access, const struct backup_salt *salt,
	struct backup_bundle *bundle, const struct backup_new_segment *segments, size_t count,
	struct backup_error *error) MUST;

/* Stores a bundle whose records were added to `body`, which was begun with a salt other than `salt`. */
enum status backup_bundle_finish(const struct backup_stream_access *access, const struct backup_salt *salt,
	struct backup_bundle *bundle, const struct backup_segments *segments, struct backup_writer *body,
	struct backup_error *error) MUST;

struct backup_wanted backup_bundle_wanted(
	const struct backup_stream_id *stream, const struct backup_bundle *bundle, bool only_head);
/* Appends the segments in the head. `object` is the bundle, or its start. A failure appends none. */
enum status backup_bundle_read_head(const struct backup_stream_access *access, const struct backup_bundle *bundle,
	struct bytes object, struct backup_segments *segments, struct backup_error *error) MUST;
/* The reader borrows `view` and `object`. */
enum status backup_bundle_open_body(const struct backup_stream_access *access, const struct backup_bundle *bundle,
	struct bytes object, struct backup_view *view, struct backup_reader **reader, struct backup_error *error) MUST;
/* The hashes that a CLEAR record of a bundle applies to. False if the record is malformed. */
bool backup_bundle_clear_range(const struct backup_record *clear, uint64_t *first, uint64_t *last) MUST;

/* Heads and indexes are sequences of records, each with some segments of the bundle that `label` names. */
void backup_table_add(struct backup_writer *writer, struct bytes label, const struct backup_segment *at, size_t count);
enum status backup_table_decode(const struct backup_record *record, struct backup_segments *segments) MUST;

#endif
