/* See engine_scrub.h. A file is read without a lock or a reference, so RocksDB may delete it meanwhile, and an install
 * may put another in its place. A fault therefore counts only if the same instance still needs the file afterwards. */
#include "storage/engine/engine_scrub.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "storage/engine/engine_internal.h"
#include "storage/engine/file_checksums.h"
#include "storage/engine/engine_live_files.h"

enum { NAME_SIZE = 40, IDENTITY_SIZE_MAX = 64 };

struct scrub_step {
	struct engine *engine;
	struct live_files live;
	char name[NAME_SIZE], path[ENGINE_PATH_MAX]; /* Of the file that is being read. */
	char *message;				     /* RocksDB's, if it has reported an error. */
	uint64_t bytes;
};

/* The caller holds the swap lock. */
static enum status list_files(struct engine *engine, uint64_t after, struct live_files *live)
{
	const enum status status = engine_usable(engine);

	if (status != STATUS_OK)
		return status == STATUS_CORRUPT ? status : STATUS_BUSY;
	return live_files_list(engine->db, after, live) ? STATUS_OK : STATUS_BUSY;
}

static void select_file(struct scrub_step *step, const char *name)
{
	char suffix[1 + NAME_SIZE];

	snprintf(step->name, sizeof(step->name), "%s", name);
	snprintf(suffix, sizeof(suffix), "/%s", name);
	engine_path(step->engine->shared, step->engine->id, suffix, step->path);
}

static bool read_exactly(void *arg, void *to, size_t size)
{
	return uncached_read(arg, to, size) == size;
}

static enum status verify_stream(struct scrub_step *step, file_verify_fn *verify, uint64_t size)
{
	struct uncached_reader *reader = uncached_open(step->engine->shared->options, step->path, &step->message);
	const enum status status = verify(read_exactly, reader, size);

	uncached_close(reader);
	step->bytes += size;
	return status;
}

/* `text` has `size` bytes, and ends with a NUL afterwards. */
static void read_text(struct scrub_step *step, char *text, size_t size)
{
	struct uncached_reader *reader = uncached_open(step->engine->shared->options, step->path, &step->message);
	const size_t got = uncached_read(reader, text, size - 1);

	uncached_close(reader);
	text[got] = '\0';
	step->bytes += got;
}

/* RocksDB changes CURRENT on the disk before it lists the new MANIFEST as live, so a later one is no fault. */
static enum status verify_current(struct scrub_step *step)
{
	char text[NAME_SIZE], expected[NAME_SIZE], path[ENGINE_PATH_MAX];
	enum disk_kind kind;

	select_file(step, "CURRENT");
	read_text(step, text, sizeof(text));
	const uint64_t number = strtoull(text + strcspn(text, "0123456789"), NULL, 10);
	snprintf(expected, sizeof(expected), "MANIFEST-%06" PRIu64 "\n", number);
	if (strcmp(text, expected) != 0 || number < step->live.manifest)
		return STATUS_CORRUPT;
	snprintf(expected, sizeof(expected), "/MANIFEST-%06" PRIu64, number);
	engine_path(step->engine->shared, step->engine->id, expected, path);
	return number == step->live.manifest || disk_kind(path, &kind) == STATUS_OK ? STATUS_OK : STATUS_CORRUPT;
}

/* An open accepts any content, and replaces a missing file. */
static enum status verify_identity(struct scrub_step *step)
{
	char text[IDENTITY_SIZE_MAX];
	enum disk_kind kind;

	select_file(step, "IDENTITY");
	if (disk_kind(step->path, &kind) != STATUS_NOT_FOUND)
		read_text(step, text, sizeof(text));
	return step->message == NULL ? STATUS_OK : STATUS_CORRUPT;
}

/* An open does not read the OPTIONS files. */
static enum status verify_small_files(struct scrub_step *step)
{
	char name[NAME_SIZE];

	snprintf(name, sizeof(name), "MANIFEST-%06" PRIu64, step->live.manifest);
	select_file(step, name);
	enum status status = verify_stream(step, manifest_file_verify, step->live.manifest_size);
	if (status == STATUS_OK)
		status = verify_current(step);
	return status == STATUS_OK ? verify_identity(step) : status;
}

static enum status verify_data_file(struct scrub_step *step)
{
	const struct live_files *live = &step->live;
	char name[NAME_SIZE];

	snprintf(name, sizeof(name), "%06" PRIu64 ".%s", live->next, live->next_is_blob ? "blob" : "sst");
	select_file(step, name);
	if (live->next_is_blob)
		return verify_stream(step, blob_file_verify, live->next_size);
	step->bytes += live->next_size;
	uncached_verify_table(step->engine->shared->options, step->path, live->next_size, &step->message);
	return step->message == NULL ? STATUS_OK : STATUS_CORRUPT;
}

/* Damage overrides a full disk, which a reopen would clear. */
static void mark_damaged(struct engine *engine)
{
	if (engine_usable(engine) == STATUS_OK)
		engine->failure = STATUS_CORRUPT;
}

/* OK if the file that failed is no longer needed. */
static enum status confirm_damage(const struct scrub_step *step, bool data_file)
{
	struct engine *engine = step->engine;
	struct live_files now;

	pthread_rwlock_rdlock(&engine->swap);
	enum status status = list_files(engine, step->live.next - 1, &now);
	if (status == STATUS_OK && now.instance != step->live.instance)
		status = STATUS_BUSY;
	if (status == STATUS_OK && (data_file ? now.next == step->live.next : now.manifest == step->live.manifest)) {
		log_warn("an engine's file failed verification", LOG_H("replica", engine->id),
			LOG_S("file", step->name));
		if (step->message != NULL && engine_message_disk_error(step->message) != ENGINE_NO_DISK_ERROR)
			engine->disk_error = ENGINE_READ_ERROR;
		mark_damaged(engine);
		status = STATUS_CORRUPT;
	}
	pthread_rwlock_unlock(&engine->swap);
	return status;
}

enum status engine_scrub_next(struct engine *engine, struct engine_scrub *cursor, uint64_t *bytes)
{
	struct scrub_step step = { .engine = engine };

	pthread_rwlock_rdlock(&engine->swap);
	enum status status = list_files(engine, cursor->verified, &step.live);
	pthread_rwlock_unlock(&engine->swap);
	if (status != STATUS_OK)
		return status;
	if (cursor->begun && (step.live.next == 0 || step.live.next > cursor->newest))
		return STATUS_END;

	status = cursor->begun ? verify_data_file(&step) : verify_small_files(&step);
	if (status == STATUS_NO_MEMORY || (step.message != NULL && engine_message_spares_files(step.message)))
		status = STATUS_BUSY;
	else if (status != STATUS_OK)
		status = confirm_damage(&step, cursor->begun);
	free(step.message);
	*bytes += step.bytes;

	if (status == STATUS_OK && cursor->begun)
		cursor->verified = step.live.next;
	else if (status == STATUS_OK)
		*cursor = (struct engine_scrub){ .begun = true, .newest = step.live.newest };
	return status;
}

void engine_forget_cached_rows(struct engine *engine)
{
	struct rows *rows = &engine->shared->rows;

	pthread_rwlock_rdlock(&engine->swap);
	pthread_mutex_lock(&rows->lock);
	if (engine_usable(engine) == STATUS_OK && engine_hand_over_locked(engine, true) == STATUS_OK)
		rows_forget_idle(rows, &engine->ahead);
	pthread_mutex_unlock(&rows->lock);
	pthread_rwlock_unlock(&engine->swap);
}

void engine_condemn(struct engine *engine)
{
	if (engine_writable(engine) == STATUS_OK)
		(void)!engine_hand_over(engine); /* So that the kept copy has the rows that are still in memory. */
	mark_damaged(engine);
	engine->condemned = engine_damaged(engine);
	if (engine->condemned)
		engine_kept_mark(engine);
}

bool engine_condemned(const struct engine *engine)
{
	return engine->condemned;
}
