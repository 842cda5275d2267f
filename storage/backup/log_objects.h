/* The objects of archived ledgers and access logs: their names, and reading them. See docs/internals/backup.md.
 * Calls that take a store block. */
#ifndef DOMICILE_STORAGE_BACKUP_LOG_OBJECTS_H
#define DOMICILE_STORAGE_BACKUP_LOG_OBJECTS_H

#include "policy/access_log/archive.h"
#include "storage/backup/names.h"
#include "storage/backup/object.h"

/* The archive of one cluster in one target. */
struct log_archive {
	struct backup_store *store;
	const struct backup_key *catalog;
	const uint8_t *cluster;
	struct backup_error *error;
};

/* An object with consecutive blocks of one access log. */
struct log_object {
	uint64_t first;	      /* Sequence of its first block. */
	uint64_t previous_us; /* Time of the block before that. */
	uint64_t end_us;      /* No block in it is later. Not in the name, like `size`. */
	uint64_t size;
};

struct backup_name log_name_index(const struct log_archive *archive, uint64_t node);
struct backup_name log_name_map(const struct log_archive *archive, uint64_t node);
struct backup_name log_name_ledger(const struct log_archive *archive, uint64_t node, uint64_t first);
/* For a ledger object whose records the node no longer has. `end` is the chain's position after them. */
struct backup_name log_name_replaced_ledger(
	const struct log_archive *archive, uint64_t node, uint64_t first, const struct ledger_position *end);
struct backup_name log_name_access(
	const struct log_archive *archive, uint64_t node, uint64_t policy, const struct log_object *object);

/* Whether the status says that an object is absent or altered, rather than that the target cannot be read. */
static inline bool log_object_is_bad(enum status status)
{
	return status == STATUS_NOT_FOUND || status == STATUS_CORRUPT || status == STATUS_DENIED;
}

/* The nodes that have an index or, with `any`, a ledger. Sorted. The caller frees *nodes, also after a failure. */
enum status log_archive_nodes(const struct log_archive *archive, bool any, uint64_t **nodes, size_t *count) MUST;
enum status log_index_get(const struct log_archive *archive, uint64_t node, struct log_index *index) MUST;
/* The objects of a log, oldest first. The caller frees *objects, also after a failure. */
enum status log_archive_objects(const struct log_archive *archive, uint64_t node, const struct archived_log *log,
	struct log_object **objects, size_t *count) MUST;

/* The ledger file that starts with record `first`. *end is the chain's position after it. */
enum status log_ledger_get(const struct log_archive *archive, uint64_t node, uint64_t first, struct buffer **file,
	struct ledger_position *end) MUST;

struct log_reading {
	uint64_t node;
	const struct archived_log *log;
	const struct backup_key *key; /* The policy's. */
	uint64_t since_us;	      /* Objects with only earlier blocks are left out, except for the last. */
	uint64_t expired_us;	      /* Objects with no later block are left out. */
	uint64_t sequence;	      /* The next block to read. The call advances it, to 0 at the end. */
	size_t objects_max;	      /* For one call. */
	void (*visit)(void *arg, struct bytes blocks);
	void *arg;
};
/* Passes each object's blocks to `visit`, without duplicates and only up to log->end. It skips altered objects, so that
 * a verifier finds their blocks missing. */
enum status log_archive_read(const struct log_archive *archive, struct log_reading *reading) MUST;

#endif
