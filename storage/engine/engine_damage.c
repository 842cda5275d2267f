/* See engine_damage.h. Also decides which of RocksDB's failures are damage, and which are the environment's fault. */
#include "storage/engine/engine_damage.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/io_error.h"
#include "storage/engine/engine_internal.h"

/* File systems report their own failed checksums as EBADMSG or EUCLEAN, and the block layer a bad sector as ENODATA or
 * EILSEQ. */
bool engine_errno_is_damage(int error)
{
	return error == EIO || error == EBADMSG || error == EUCLEAN || error == ENODATA || error == EILSEQ;
}

/* The errno value, if the message names a cause that says nothing about the files; otherwise 0. */
static int environment_error(const char *message)
{
	static const struct {
		const char *text;
		int error;
	} causes[] = { { "Too many open files in system", ENFILE }, { "Too many open files", EMFILE },
		{ "No space left", ENOSPC }, { "quota exceeded", ENOSPC }, { "Cannot allocate memory", ENOMEM },
		{ "Permission denied", EACCES }, { "Operation not permitted", EPERM },
		{ "Read-only file system", EROFS }, { "Resource temporarily unavailable", EAGAIN } };

	for (size_t i = 0; i < sizeof(causes) / sizeof(causes[0]); i++)
		if (strstr(message, causes[i].text) != NULL)
			return causes[i].error;
	return 0;
}

bool engine_message_spares_files(const char *message)
{
	return strstr(message, ENGINE_KEY_MESSAGE) != NULL || environment_error(message) != 0;
}

enum engine_disk_error engine_message_disk_error(const char *message)
{
	if (strstr(message, ENGINE_UNREADABLE_MESSAGE) != NULL)
		return ENGINE_READ_ERROR;
	return strstr(message, "Input/output error") != NULL ? ENGINE_WRITE_ERROR : ENGINE_NO_DISK_ERROR;
}

/* The causes come before the kind of error, because RocksDB may wrap any of them in a Corruption. */
static enum status status_of(const char *message)
{
	const int error = environment_error(message);

	if (strstr(message, ENGINE_KEY_MESSAGE) != NULL)
		return STATUS_KEY_UNAVAILABLE;
	if (error != 0)
		return error == ENOSPC ? STATUS_NO_SPACE : io_error_record(error);
	if (engine_message_disk_error(message) == ENGINE_READ_ERROR ||
		strstr(message, ENGINE_MISSING_MESSAGE) != NULL || strstr(message, ENGINE_HEADER_MESSAGE) != NULL ||
		strncmp(message, "Corruption", strlen("Corruption")) == 0 || strstr(message, "Corruption:") != NULL)
		return STATUS_CORRUPT;
	return io_error_record(EIO);
}

/* The first failure sticks, except that damage replaces a full disk: reopening the engine would not help. */
enum status engine_failed(struct engine *engine, char *message)
{
	assert(message != NULL);
	const enum status status = status_of(message);
	const enum engine_disk_error disk_error = engine_message_disk_error(message);

	rocksdb_free(message);
	if (engine == NULL)
		return status;
	int before = status == STATUS_CORRUPT && engine->failure == STATUS_NO_SPACE ? STATUS_NO_SPACE : STATUS_OK;

	if (engine->failure == before)
		engine->disk_error = (int)disk_error;
	atomic_compare_exchange_strong(&engine->failure, &before, (int)status);
	return status;
}

enum status engine_open_failed(struct engine *engine, char *message)
{
	const enum engine_disk_error disk_error = engine_message_disk_error(message);
	const bool blames_files =
		environment_error(message) == 0 && disk_error != ENGINE_WRITE_ERROR && strstr(message, "lock ") == NULL;
	const enum status status = engine_failed(NULL, message);

	if (engine != NULL)
		engine->disk_error = (int)disk_error;
	return status == STATUS_IO && blames_files ? STATUS_CORRUPT : status;
}

enum engine_disk_error engine_disk_error(const struct engine *engine)
{
	return engine->failure == STATUS_OK ? ENGINE_NO_DISK_ERROR : (enum engine_disk_error)engine->disk_error;
}

/* False if the instance is still in use. */
static bool close_instance(struct engine *engine)
{
	rocksdb_t *db = NULL;

	pthread_rwlock_wrlock(&engine->swap);
	const bool in_use = engine->users > 0;

	if (!in_use) {
		engine_rows_forget(engine);
		pthread_mutex_lock(&engine->shared->lock);
		engine_memtable_gone(engine);
		db = engine->db;
		engine->db = NULL;
		pthread_mutex_unlock(&engine->shared->lock);
		engine->failure = STATUS_CORRUPT;
	}
	pthread_rwlock_unlock(&engine->swap);
	if (db != NULL && engine->condemned)
		engine_kept_flush(engine, db);
	if (db != NULL)
		engine_db_close(db);
	return !in_use;
}

enum status engine_discard(struct engine *engine)
{
	char path[ENGINE_PATH_MAX];

	if (engine->flushing || engine->compacting || !close_instance(engine))
		return STATUS_BUSY;
	if (!engine_kept_is_due(engine->shared, engine->id)) {
		engine_path(engine->shared, engine->id, "", path);
		return engine_empty_dir(path);
	}
	/* Installs an empty directory, so that no crash leaves the label without one. */
	engine_path(engine->shared, engine->id, ".ready", path);
	enum status status = disk_make_dir(path);

	if (status == STATUS_OK)
		status = disk_sync_dir(engine->shared->dir);
	return status == STATUS_OK ? engine_dir_replace(engine->shared, engine->id) : status;
}

enum status engine_recreate(struct engine *engine)
{
	char path[ENGINE_PATH_MAX];
	rocksdb_t *db;

	assert(engine->db == NULL);
	engine_path(engine->shared, engine->id, "", path);
	if (engine_disk_short(engine->shared, 0))
		return STATUS_NO_SPACE;
	const enum status status = engine_db_open(engine->shared, engine, path, ENGINE_NEW, &db);

	if (status == STATUS_OK) {
		engine->condemned = false;
		engine_attach_instance(engine, db, 0, 0);
	}
	return status;
}
