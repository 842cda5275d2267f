/* An object store: a directory, an S3 bucket, or memory. Names are relative paths (storage/backup/names.h). Every call
 * may block, and several threads may call at once.
 *
 * Failures: NOT_FOUND, NO_SPACE, DENIED, CANNOT_CONNECT (after bounded retries), CANCELLED, NO_MEMORY or IO. */
#ifndef DOMICILE_STORAGE_BACKUP_STORE_H
#define DOMICILE_STORAGE_BACKUP_STORE_H

#include <stdatomic.h>

#include "base/bytes.h"
#include "storage/backup/error.h"

enum { BACKUP_NAME_MAX = 320, BACKUP_LOCATION_MAX = 512 }; /* Bytes of a name and of a URL, with the NUL. */

struct backup_entry {
	const char *name;
	uint64_t size;
	uint64_t modified_us; /* Unix time, by the store's clock. */
};
/* Anything but OK ends the listing and is returned from it; the callback then sets the error. */
typedef enum status backup_entry_fn(void *arg, const struct backup_entry *entry, struct backup_error *error);

/* Part of an object. The caller sets the first three fields. */
struct backup_range {
	uint64_t offset;
	void *data;
	size_t capacity; /* Not 0. */
	size_t size;	 /* Bytes read; less than `capacity` only at the end of the object. */
};

struct backup_cache;
struct backup_store;
struct backup_version_ops;
struct backup_store_ops {
	enum status (*put)(struct backup_store *store, const char *name, struct bytes data, struct backup_error *error);
	enum status (*get)(
		struct backup_store *store, const char *name, struct backup_range *range, struct backup_error *error);
	enum status (*list)(struct backup_store *store, const char *prefix, const char *after, backup_entry_fn *visit,
		void *arg, struct backup_error *error);
	enum status (*remove)(struct backup_store *store, const char *name, struct backup_error *error);
	enum status (*clean)(struct backup_store *store, uint64_t before_us, struct backup_error *error);
	void (*close)(struct backup_store *store);
	/* May be NULL; the objects are then removed one by one. */
	enum status (*remove_many)(
		struct backup_store *store, const char *const *names, size_t count, struct backup_error *error);
};
/* The first member of each implementation. */
struct backup_store {
	const struct backup_store_ops *ops;
	size_t read_size; /* Bytes that a reader should ask for at a time. */
	unsigned readers; /* Threads that may fetch ahead for one reader (storage/backup/fetch.h). */
	unsigned fan_in;  /* Bundles that are merged at a time (storage/backup/merge.h); more if requests cost money. */
	struct backup_cache *cache; /* Owned; may be NULL. See storage/backup/cache.h. */
	bool is_directory;	    /* Another volume can be mounted in its place at any time. */
	atomic_bool cancelled;
	atomic_bool read_only;			   /* Puts, removals and cleaning fail with DENIED. */
	struct backup_store *wrapped;		   /* The store that this one forwards to, or NULL. */
	const struct backup_version_ops *versions; /* storage/backup/store_versions.h. NULL if it never keeps any. */
};

/* Creates or replaces the object atomically. It is durable on return. */
enum status backup_store_put(
	struct backup_store *store, const char *name, struct bytes data, struct backup_error *error) MUST;
enum status backup_store_get(
	struct backup_store *store, const char *name, struct backup_range *range, struct backup_error *error) MUST;
/* Visits the objects below `prefix`, which is empty or ends with a slash, at any depth and in no particular order. */
enum status backup_store_list(struct backup_store *store, const char *prefix, backup_entry_fn *visit, void *arg,
	struct backup_error *error) MUST;
/* The same for the names that sort after `after`, which may be empty. The others cost no requests. */
enum status backup_store_list_after(struct backup_store *store, const char *prefix, const char *after,
	backup_entry_fn *visit, void *arg, struct backup_error *error) MUST;
/* Also OK if there is no such object. The removal is durable on return. */
enum status backup_store_remove(struct backup_store *store, const char *name, struct backup_error *error) MUST;
/* Removes any number of objects, in no particular order and with few requests. After a failure any of them may remain.
 */
enum status backup_store_remove_many(
	struct backup_store *store, const char *const *names, size_t count, struct backup_error *error) MUST;
/* Discards unfinished uploads that began before this Unix time. */
enum status backup_store_clean(struct backup_store *store, uint64_t before_us, struct backup_error *error) MUST;
/* Makes running and future calls fail with CANCELLED. Does not block. */
void backup_store_cancel(struct backup_store *store);
/* While *stop is true, the calling thread's requests to any store that waits fail with CANCELLED. NULL undoes it. */
void backup_cancel_thread_on(const atomic_bool *stop);
bool backup_thread_is_cancelled(void);
void backup_store_close(struct backup_store *store); /* Accepts NULL. No call may be running. */

#endif
