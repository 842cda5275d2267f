/* See engine_kept.h. An empty file marks a condemned engine's directory, so that an install which a restart completes
 * keeps it too. A kept copy is renamed before it is deleted, so that a crash leaves all of it or none. */
#include "storage/engine/engine_kept.h"

#include "base/array.h"
#include "base/log.h"
#include "storage/engine/engine_internal.h"

static const char MARKER[] = "/CONDEMNED";

static size_t position_of(const struct engine_kept *kept, uint64_t id)
{
	size_t at = 0;

	while (at < kept->count && kept->ids[at] != id)
		at++;
	return at;
}

bool engine_kept_exists(struct engine_shared *shared, uint64_t id)
{
	pthread_mutex_lock(&shared->lock);
	const bool exists = position_of(&shared->kept, id) < shared->kept.count;
	pthread_mutex_unlock(&shared->lock);
	return exists;
}

bool engine_has_kept_copy(const struct engine *engine)
{
	return engine_kept_exists(engine->shared, engine->id);
}

uint64_t engine_kept_next(struct engine_shared *shared, uint64_t after)
{
	uint64_t next = 0;

	pthread_mutex_lock(&shared->lock);
	for (size_t i = 0; i < shared->kept.count; i++) {
		if (shared->kept.ids[i] > after && (next == 0 || shared->kept.ids[i] < next))
			next = shared->kept.ids[i];
	}
	pthread_mutex_unlock(&shared->lock);
	return next;
}

static bool remember(struct engine_shared *shared, uint64_t id)
{
	pthread_mutex_lock(&shared->lock);
	const bool added = ARRAY_APPEND(shared->kept.ids, shared->kept.count, id);
	pthread_mutex_unlock(&shared->lock);
	return added;
}

static void forget(struct engine_shared *shared, uint64_t id)
{
	struct engine_kept *kept = &shared->kept;

	pthread_mutex_lock(&shared->lock);
	const size_t at = position_of(kept, id);
	if (at < kept->count)
		kept->ids[at] = kept->ids[--kept->count];
	pthread_mutex_unlock(&shared->lock);
}

/* A disk that cannot take the marker has no room for the copy either. */
void engine_kept_mark(const struct engine *engine)
{
	char path[ENGINE_PATH_MAX];
	struct disk_file *file;

	engine_path(engine->shared, engine->id, MARKER, path);
	if (disk_open(path, DISK_CREATE, &file) != STATUS_OK)
		return;
	disk_close(file);
	engine_path(engine->shared, engine->id, "", path);
	(void)!disk_sync_dir(path);
}

/* A failure loses only evidence. */
void engine_kept_flush(const struct engine *engine, rocksdb_t *db)
{
	char *message = NULL;

	if (engine->shared->canary_due || engine_disk_short(engine->shared, 2 * engine->unflushed))
		return;
	rocksdb_flush(db, engine->shared->flush, &message);
	rocksdb_free(message);
}

bool engine_kept_is_due(struct engine_shared *shared, uint64_t id)
{
	char path[ENGINE_PATH_MAX];
	enum disk_kind kind;

	engine_path(shared, id, MARKER, path);
	return disk_kind(path, &kind) == STATUS_OK;
}

void engine_kept_take(struct engine_shared *shared, uint64_t id)
{
	char path[ENGINE_PATH_MAX], kept[ENGINE_PATH_MAX];

	if (!engine_kept_is_due(shared, id))
		return;
	engine_path(shared, id, "", path);
	engine_path(shared, id, ENGINE_KEPT_SUFFIX, kept);
	pthread_mutex_lock(&shared->kept.files);
	if (!engine_kept_exists(shared, id) && remember(shared, id)) {
		if (disk_rename(path, kept) == STATUS_OK)
			log_info("kept the files of a differing copy", LOG_H("replica", id), LOG_S("path", kept));
		else
			forget(shared, id);
	}
	pthread_mutex_unlock(&shared->kept.files);
}

enum status engine_kept_remove(struct engine_shared *shared, uint64_t id, const char *reason)
{
	char kept[ENGINE_PATH_MAX], removing[ENGINE_PATH_MAX];

	if (!engine_kept_exists(shared, id))
		return STATUS_OK;
	engine_path(shared, id, ENGINE_KEPT_SUFFIX, kept);
	engine_path(shared, id, ENGINE_KEPT_REMOVING_SUFFIX, removing);
	pthread_mutex_lock(&shared->kept.files);
	enum status status = disk_rename(kept, removing);
	if (status == STATUS_OK)
		log_info("deleting the kept files of a differing copy", LOG_H("replica", id), LOG_S("reason", reason));
	if (status == STATUS_NO_SPACE) /* Even a new name can need a block. */
		status = engine_erase_dir(shared, kept);
	if (status == STATUS_OK || status == STATUS_NOT_FOUND)
		status = disk_sync_dir(shared->dir);
	if (status == STATUS_OK)
		status = engine_erase_dir(shared, removing);
	if (status == STATUS_OK)
		forget(shared, id);
	pthread_mutex_unlock(&shared->kept.files);
	return status;
}
