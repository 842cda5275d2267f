/* The self-test of encryption. It uses the options and the Env of every engine, and reads the files back without
 * RocksDB, so it also catches a RocksDB that accepts the Env and then ignores it. Blocks. */
#define _GNU_SOURCE /* memmem */
#include "storage/engine/engine_internal.h"

#include <stdio.h>
#include <string.h>

#include "base/random.h"

enum { CANARY_SIZE = 24, FILE_SIZE_MAX = 1 << 20 };

struct canary {
	struct engine_shared *shared;
	char key[CANARY_SIZE], value[CANARY_SIZE]; /* Random, so compression leaves them as they are. */
	bool decrypted;				   /* A file had both after decryption. */
};

static void canary_path(const struct engine_shared *shared, char path[ENGINE_PATH_MAX])
{
	snprintf(path, ENGINE_PATH_MAX, "%s/canary", shared->dir);
}

enum status engine_canary_remove(struct engine_shared *shared)
{
	char dir[ENGINE_PATH_MAX];

	canary_path(shared, dir);
	return engine_erase_dir(shared, dir);
}

static enum status write_canary(const struct canary *canary, const char *dir)
{
	char *message = NULL;
	rocksdb_t *db;
	const enum status status = engine_db_open(canary->shared, NULL, dir, ENGINE_NEW, &db);

	if (status != STATUS_OK)
		return status;
	rocksdb_put(db, canary->shared->write, canary->key, CANARY_SIZE, canary->value, CANARY_SIZE, &message);
	if (!message)
		rocksdb_flush(db, canary->shared->flush, &message);
	engine_db_close(db);
	return message ? engine_failed(NULL, message) : STATUS_OK;
}

/* LZ4 may encode the first or last bytes as part of a match, so only the middle is searched for. */
static bool contains(const struct buffer *file, const char canary[CANARY_SIZE])
{
	return memmem(file->data, file->size, canary + CANARY_SIZE / 4, CANARY_SIZE / 2) != NULL;
}

static enum status check_file(void *arg, const struct engine_file *file)
{
	struct canary *canary = arg;
	struct buffer *stored, *content = NULL;
	enum status status = engine_file_read_stored(file->path, FILE_SIZE_MAX, &stored);

	if (status == STATUS_OK &&
		(file->key == DATA_KEY_NONE || contains(stored, canary->key) || contains(stored, canary->value)))
		status = STATUS_UNSUPPORTED;
	if (status == STATUS_OK)
		status = engine_file_read(canary->shared, file->path, FILE_SIZE_MAX, &content);
	if (status == STATUS_OK && contains(content, canary->key) && contains(content, canary->value))
		canary->decrypted = true;
	buffer_unref(stored);
	buffer_unref(content);
	return status;
}

static enum status run_test(struct engine_shared *shared)
{
	struct canary canary = { .shared = shared };
	char dir[ENGINE_PATH_MAX];

	canary_path(shared, dir);
	enum status status = engine_disk_short(shared, 0) ? STATUS_NO_SPACE : engine_canary_remove(shared);
	if (status == STATUS_OK)
		status = disk_make_dir(dir);
	if (status == STATUS_OK && !engine_has_space_to_open(dir))
		status = STATUS_NO_SPACE;
	if (status == STATUS_OK)
		status = random_bytes(canary.key, CANARY_SIZE);
	if (status == STATUS_OK)
		status = random_bytes(canary.value, CANARY_SIZE);
	if (status == STATUS_OK)
		status = write_canary(&canary, dir);
	if (status == STATUS_OK)
		status = engine_files_each(dir, check_file, &canary);
	if (status == STATUS_OK && !canary.decrypted)
		status = STATUS_UNSUPPORTED;
	const enum status removed = engine_canary_remove(shared);
	return status == STATUS_OK ? removed : status;
}

enum status engine_encryption_self_test(struct engine_shared *shared)
{
	if (!engine_encrypts(shared))
		return STATUS_KEY_UNAVAILABLE;
	pthread_mutex_lock(&shared->canary_lock);
	const enum status status = run_test(shared);
	shared->canary_due = status != STATUS_OK;
	pthread_mutex_unlock(&shared->canary_lock);
	return status == STATUS_NO_SPACE ? STATUS_OK : status;
}
