/* One access log on disk: segments named access/POLICY/FIRST_SEQUENCE.alog in the data directory, both numbers in hex.
 * A block that declares a new base is durable before the segments below that base are deleted.
 * Segments are encrypted with the node's data key, if it has one. Calls block. One thread at a time. */
#ifndef DOMICILE_STORAGE_LOG_STORE_H
#define DOMICILE_STORAGE_LOG_STORE_H

#include "base/buffer.h"
#include "storage/access_log/segment.h"

struct log_store;

/* Calls `fn` with the policy of each log in the data directory, until it returns false. */
enum status log_store_list(const char *data, bool (*fn)(void *arg, uint64_t policy), void *arg) MUST;
/* Reads the start of every log's segments. Any thread. */
enum status log_store_key_usage(const char *data, key_usage_fn *fn, void *arg) MUST;
/* An empty log, without I/O. NULL if out of memory. `data` and `keys` must outlive it. */
struct log_store *log_store_new(const char *data, struct data_keys *keys, uint64_t policy);
/* Loads an existing log. Damage is not an error: the segment stays until it is trimmed, and appends continue after
 * the last valid block, in a new one. */
enum status log_store_open(struct log_store *store) MUST;
/* Reads the next segment of a round over all of them. Returns false, without reading, when the round is over. */
bool log_store_check_next(struct log_store *store);
/* Returns CORRUPT or IO, once, for a damaged or unreadable segment that an open or a check has found, and the
 * sequence that names it, or 0 if the open has deleted it; otherwise OK. */
enum status log_store_take_damage(struct log_store *store, uint64_t *first) MUST;
void log_store_free(struct log_store *store);

/* The last durable block, without its body. after.sequence is 0 if there is none. */
const struct log_block *log_store_last(const struct log_store *store);
uint64_t log_store_size(const struct log_store *store); /* Bytes. */
bool log_store_is_empty(const struct log_store *store); /* It has at most two blocks' overhead, so no records. */
bool log_store_has_only_empty_blocks(const struct log_store *store);
/* When the oldest segment will be more than keep_s old, in microseconds since 1970; UINT64_MAX for an empty log. */
uint64_t log_store_expiry_us(const struct log_store *store, uint32_t keep_s);

struct log_append {
	/* Gives time_us, map_epoch, keep_s, size_mib, state and handed_over. The store sets the other fields. */
	struct log_header header;
	bool trim_all; /* Deletes all earlier blocks. */
	const struct bytes *bodies;
	size_t count; /* At least 1. */
};
/* Appends one block per body, syncs and trims. *written says how many are durable, also after a failure. */
enum status log_store_append(struct log_store *store, const struct log_append *append, size_t *written) MUST;

/* Deletes the log's files and directory, and leaves an empty log. After a failure it can be called again. */
enum status log_store_remove(struct log_store *store) MUST;

/* Whether a segment is plain text or has an older key, although the node encrypts. */
bool log_store_reencrypt_due(const struct log_store *store);
enum status log_store_reencrypt(struct log_store *store) MUST; /* Rewrites a few such segments. */

struct log_segment {
	struct buffer *bytes; /* The caller's reference. Empty if the file has disappeared. */
	uint64_t next;	      /* First sequence of the following segment; 0 if this is the last. */
};
/* Loads the segment that holds block `sequence`, or the first one. Skips segments that end before `since_us`.
 * NOT_FOUND: the log is empty. */
enum status log_store_load(
	const struct log_store *store, uint64_t sequence, uint64_t since_us, struct log_segment *segment) MUST;

#endif
