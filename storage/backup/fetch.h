/* Reads a known sequence of objects ahead of their use, on threads of its own, so that their latencies overlap. A store
 * without `readers` is read on the caller's thread. One thread uses a fetch, and every call may block. */
#ifndef DOMICILE_STORAGE_BACKUP_FETCH_H
#define DOMICILE_STORAGE_BACKUP_FETCH_H

#include "base/buffer.h"
#include "storage/backup/names.h"

struct backup_wanted {
	struct backup_name name;
	uint64_t size; /* Bytes that the object is expected to have, or that are wanted of it. */
	bool partial;  /* Only the first `size` bytes are wanted. */
	bool cached;   /* The store's cache may answer, and keeps a fetched object under `tag`. */
	uint64_t tag;
};
/* Describes the object at a position of the sequence. It is called on any thread, for one position at a time. */
typedef void backup_wanted_fn(const void *arg, size_t position, struct backup_wanted *wanted);

struct backup_fetch;
struct backup_fetch *backup_fetch_start(struct backup_store *store, size_t count, backup_wanted_fn *describe,
	const void *arg) MUST; /* NULL: no memory. */
/* The next object, valid until the next call; END after the last. The failure of one does not end the sequence. */
enum status backup_fetch_next(struct backup_fetch *fetch, struct bytes *object, struct backup_error *error) MUST;
void backup_fetch_close(struct backup_fetch *fetch); /* Accepts NULL. */

/* One object, without threads. The caller drops the reference. */
enum status backup_fetch_one(struct backup_store *store, const struct backup_wanted *wanted, struct buffer **object,
	struct backup_error *error) MUST;

/* Presents borrowed bytes to a reader of objects (object.h), as the object of any name. It is not closed. */
struct backup_view {
	struct backup_store store;
	struct bytes object;
};
struct backup_store *backup_view_of(struct backup_view *view, struct bytes object);

#endif
