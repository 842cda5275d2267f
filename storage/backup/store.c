/* See storage/backup/store.h. */
#include "storage/backup/store.h"

#include <assert.h>

#include "storage/backup/cache.h"

static _Thread_local const atomic_bool *thread_stop;

static enum status cancelled(struct backup_error *error)
{
	return backup_fail(error, STATUS_CANCELLED, "the node is stopping, or the target was removed");
}

static enum status read_only(struct backup_error *error)
{
	return backup_fail(error, STATUS_DENIED, "the target was added with --read-only");
}

enum status backup_store_put(
	struct backup_store *store, const char *name, struct bytes data, struct backup_error *error)
{
	assert(strlen(name) < BACKUP_NAME_MAX);
	if (store->read_only)
		return read_only(error);
	return store->cancelled ? cancelled(error) : store->ops->put(store, name, data, error);
}

enum status backup_store_get(
	struct backup_store *store, const char *name, struct backup_range *range, struct backup_error *error)
{
	assert(range->capacity > 0);
	range->size = 0;
	return store->cancelled ? cancelled(error) : store->ops->get(store, name, range, error);
}

enum status backup_store_list(
	struct backup_store *store, const char *prefix, backup_entry_fn *visit, void *arg, struct backup_error *error)
{
	return backup_store_list_after(store, prefix, "", visit, arg, error);
}

enum status backup_store_list_after(struct backup_store *store, const char *prefix, const char *after,
	backup_entry_fn *visit, void *arg, struct backup_error *error)
{
	assert(prefix[0] == '\0' || prefix[strlen(prefix) - 1] == '/');
	return store->cancelled ? cancelled(error) : store->ops->list(store, prefix, after, visit, arg, error);
}

enum status backup_store_remove(struct backup_store *store, const char *name, struct backup_error *error)
{
	if (store->read_only)
		return read_only(error);
	return store->cancelled ? cancelled(error) : store->ops->remove(store, name, error);
}

enum status backup_store_remove_many(
	struct backup_store *store, const char *const *names, size_t count, struct backup_error *error)
{
	enum status status = STATUS_OK;

	if (count > 1 && store->ops->remove_many && !store->read_only && !store->cancelled)
		return store->ops->remove_many(store, names, count, error);
	for (size_t i = 0; i < count && status == STATUS_OK; i++)
		status = backup_store_remove(store, names[i], error);
	return status;
}

enum status backup_store_clean(struct backup_store *store, uint64_t before_us, struct backup_error *error)
{
	if (store->read_only)
		return read_only(error);
	if (store->cancelled)
		return cancelled(error);
	return store->ops->clean ? store->ops->clean(store, before_us, error) : STATUS_OK;
}

void backup_store_cancel(struct backup_store *store)
{
	for (; store; store = store->wrapped)
		store->cancelled = true;
}

void backup_cancel_thread_on(const atomic_bool *stop)
{
	thread_stop = stop;
}

bool backup_thread_is_cancelled(void)
{
	return thread_stop && *thread_stop;
}

void backup_store_close(struct backup_store *store)
{
	if (!store)
		return;
	backup_cache_free(store->cache);
	store->ops->close(store);
}
