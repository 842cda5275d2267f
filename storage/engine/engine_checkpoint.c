/* See engine_checkpoint.h. RocksDB never modifies a table file, so two instances can share one and unlink it
 * independently. */
#include "storage/engine/engine_checkpoint.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "storage/engine/engine_internal.h"

static const char SUFFIX[] = ".checkpoint";
static const char STAGING_SUFFIX[] = ".checkpoint.tmp"; /* RocksDB builds the directory under this name. */

enum status engine_checkpoint_remove(struct engine_shared *shared, uint64_t id)
{
	char path[ENGINE_PATH_MAX];
	engine_path(shared, id, STAGING_SUFFIX, path);
	enum status status = engine_erase_dir(shared, path);
	engine_path(shared, id, SUFFIX, path);
	return status == STATUS_OK ? engine_erase_dir(shared, path) : status;
}

struct sweep {
	struct engine_shared *shared;
	enum status status;
};

static bool remove_if_checkpoint(void *arg, const char *name)
{
	struct sweep *sweep = arg;
	char *suffix;
	uint64_t id = strtoull(name, &suffix, 16);
	if (strcmp(suffix, SUFFIX) == 0 || strcmp(suffix, STAGING_SUFFIX) == 0)
		sweep->status = engine_checkpoint_remove(sweep->shared, id);
	return sweep->status == STATUS_OK;
}

enum status engine_checkpoint_remove_all(struct engine_shared *shared)
{
	struct sweep sweep = { shared, STATUS_OK };
	enum status status = disk_list(shared->dir, remove_if_checkpoint, &sweep);
	return status == STATUS_OK ? sweep.status : status;
}

enum status engine_checkpoint_begin(struct engine *engine)
{
	enum status status = engine_writable(engine);
	if (status == STATUS_OK)
		engine->users++; /* Keeps an install or a reopen from replacing the instance. */
	return status;
}

enum status engine_checkpoint_run(struct engine *engine)
{
	const uint64_t never_flush = UINT64_MAX;
	char path[ENGINE_PATH_MAX];
	char *message = NULL;
	assert(engine->users > 0);
	enum status status = engine_keys_check_id(engine->shared, engine->id);
	if (status == STATUS_OK)
		status = engine_checkpoint_remove(engine->shared, engine->id);
	if (status != STATUS_OK)
		return status;
	rocksdb_checkpoint_t *checkpoint = rocksdb_checkpoint_object_create(engine->db, &message);
	if (message)
		return engine_failed(NULL, message);
	engine_path(engine->shared, engine->id, SUFFIX, path);
	rocksdb_checkpoint_create(checkpoint, path, never_flush, &message);
	rocksdb_checkpoint_object_destroy(checkpoint);
	return message ? engine_failed(NULL, message) : STATUS_OK;
}

void engine_checkpoint_end(struct engine *engine)
{
	assert(engine->users > 0);
	engine->users--;
}

static enum status write_durably(
	struct engine_shared *shared, rocksdb_t *db, const struct engine_batch *batch, uint64_t index, uint64_t term)
{
	char *message = NULL;
	rocksdb_writebatch_t *rows = rocksdb_writebatch_create();
	for (struct list *link = batch->rows.next; link != &batch->rows; link = link->next)
		engine_row_put(rows, LIST_ENTRY(link, struct row, link));
	engine_position_put(rows, index, term);
	rocksdb_write(db, shared->write, rows, &message);
	rocksdb_writebatch_destroy(rows);
	if (!message)
		rocksdb_flush(db, shared->flush, &message);
	return message ? engine_failed(NULL, message) : STATUS_OK;
}

enum status engine_checkpoint_edit(
	struct engine_shared *shared, uint64_t id, const struct engine_batch *batch, uint64_t index, uint64_t term)
{
	char path[ENGINE_PATH_MAX];
	rocksdb_t *db;
	uint64_t found_index, found_term;
	if (batch->lacks)
		return STATUS_NO_MEMORY;
	if (engine_disk_short(shared, batch->size))
		return STATUS_NO_SPACE;
	engine_path(shared, id, SUFFIX, path);
	enum status status = engine_db_open(shared, NULL, path, ENGINE_EDITS, &db);
	if (status != STATUS_OK)
		return status;
	status = engine_position_read(NULL, db, shared->read, &found_index, &found_term);
	if (status == STATUS_OK)
		status = found_index == index ? write_durably(shared, db, batch, index, term) : STATUS_CONFLICT;
	engine_db_close(db);
	return status == STATUS_OK ? disk_sync_dir(path) : status;
}

enum status engine_checkpoint_install(struct engine_shared *shared, uint64_t id, uint64_t to)
{
	char path[ENGINE_PATH_MAX], ready[ENGINE_PATH_MAX];
	assert(!engine_find(shared, to));
	engine_path(shared, id, SUFFIX, path);
	engine_path(shared, to, ".ready", ready);
	if (engine_keys_check_id(shared, to) == STATUS_KEY_UNAVAILABLE)
		return STATUS_KEY_UNAVAILABLE;
	enum status status = engine_keys_check(shared, path);
	if (status == STATUS_OK)
		status = disk_rename(path, ready);
	if (status == STATUS_OK)
		status = disk_sync_dir(shared->dir);
	return status == STATUS_OK ? engine_dir_replace(shared, to) : status;
}
