/* Keeps the chunks of large values in RocksDB's blob files, which compactions do not rewrite. Only a flush with many
 * chunks writes one, so an engine has none below feature level 2. See docs/internals/requests.md. */
#include "storage/engine/engine_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "storage/engine/engine_pacer.h"

enum {
	FLUSH_CHUNK_BYTES_MIN = 2 << 20, /* Fewer are not worth a file. */
	PACED_NS_MAX = 1000 * 1000 * 1000,
	RELOCATION_STEP = 256 << 20, /* Bytes of blob files that one compaction copies before it deletes them. */
};

/* RocksDB 9.4 to 9.7.3 keeps deleted blob files open (facebook/rocksdb#13066), so an erasure would not free them. */
bool engine_blobs_supported(void)
{
	return !ROCKSDB_LEAKS_BLOBS;
}

/* A failure leaves the options as they were or only fails to record them, and neither harms the data. */
static bool set_options(struct engine *engine, int count, const char *const names[], const char *const values[])
{
	char *message = NULL;

	rocksdb_set_options(engine->db, count, names, values, &message);
	const bool good = message == NULL;
	rocksdb_free(message);
	return good;
}

static uint64_t property(const struct engine *engine, const char *name)
{
	uint64_t value = 0;

	return rocksdb_property_int(engine->db, name, &value) == 0 ? value : 0;
}

uint64_t engine_blobs_size(const struct engine *engine)
{
	return property(engine, "rocksdb.live-blob-file-size");
}

uint64_t engine_blobs_share(const struct engine *engine, uint64_t table_bytes)
{
	const uint64_t tables = property(engine, "rocksdb.live-sst-files-size");

	return tables == 0 ? 0 : (uint64_t)((double)engine_blobs_size(engine) * (double)table_bytes / (double)tables);
}

uint64_t engine_blobs_garbage(const struct engine *engine)
{
	return property(engine, "rocksdb.live-blob-file-garbage-size");
}

/* --- flushes ------------------------------------------------------------------------------------- */

void engine_blobs_written(struct engine *engine, uint64_t bytes)
{
	if (bytes > 0 && atomic_fetch_add(&engine->blobs.waiting, bytes) == 0)
		engine->blobs.waiting_since_ns = clock_boot_ns();
}

void engine_blobs_flush_begin(struct engine *engine)
{
	struct engine_blobs *blobs = &engine->blobs;

	blobs->flushing = atomic_exchange(&blobs->waiting, 0);
	blobs->filled_ns = blobs->flushing > 0 ? clock_boot_ns() - blobs->waiting_since_ns : 0;
}

/* A paced flush keeps its thread waiting, so the pool gets one more for each. */
static void add_flush_threads(struct engine_shared *shared, unsigned paced)
{
	pthread_mutex_lock(&shared->lock);
	if (paced > shared->paced_threads) {
		shared->paced_threads = paced;
		rocksdb_env_set_high_priority_background_threads(shared->env, shared->flush_threads + (int)paced);
	}
	pthread_mutex_unlock(&shared->lock);
}

void engine_blobs_flush(struct engine *engine, char **message)
{
	struct engine_blobs *blobs = &engine->blobs;
	const bool wanted = engine_blobs_supported() && blobs->flushing >= FLUSH_CHUNK_BYTES_MIN;
	const uint64_t duration_ns = blobs->filled_ns / 4 * 3; /* It ends before the next one is due. */
	char path[ENGINE_PATH_MAX];

	if (wanted != blobs->enabled && (wanted || !engine->compacting) &&
		set_options(engine, 1, (const char *[]){ "enable_blob_files" },
			(const char *[]){ wanted ? "true" : "false" }))
		blobs->enabled = wanted;
	if (!wanted) {
		rocksdb_flush(engine->db, engine->shared->flush, message);
		return;
	}
	engine_path(engine->shared, engine->id, "", path);
	struct flush_pacer pacer = { .dir = path,
		.size = blobs->flushing,
		.duration_ns = duration_ns < PACED_NS_MAX ? duration_ns : PACED_NS_MAX,
		.backlog = &blobs->waiting };
	add_flush_threads(engine->shared, flush_pacer_begin(&pacer));
	rocksdb_flush(engine->db, engine->shared->flush, message);
	flush_pacer_end(&pacer);
}

/* --- the files on disk, which the C API does not list ---------------------------------------------- */

struct census {
	char dir[ENGINE_PATH_MAX];
	uint64_t below;		 /* Only files with a lower number are counted. */
	uint64_t oldest, newest; /* File numbers; 0 if there is no file. */
	uint64_t count, size;	 /* The size is as RocksDB counts it, without encryption headers. */
	enum status status;
};

static bool count_file(void *arg, const char *name)
{
	struct census *census = arg;
	char path[ENGINE_PATH_MAX], *suffix;
	const uint64_t number = strtoull(name, &suffix, 10);
	struct engine_file file = { 0 };

	if (strcmp(suffix, ".blob") != 0 || number >= census->below)
		return true;
	const int length = snprintf(path, sizeof(path), "%s/%s", census->dir, name);
	enum status status = (size_t)length < sizeof(path) ? engine_file_inspect(path, &file) : STATUS_TOO_LARGE;
	if (status == STATUS_NOT_FOUND)
		return true;
	census->status = status;
	if (census->count++ == 0 || number < census->oldest)
		census->oldest = number;
	if (number > census->newest)
		census->newest = number;
	census->size += file.size;
	return census->status == STATUS_OK;
}

static enum status take_census(const struct engine *engine, uint64_t below, struct census *census)
{
	*census = (struct census){ .below = below };
	engine_path(engine->shared, engine->id, "", census->dir);
	const enum status status = disk_list(census->dir, count_file, census);
	return status == STATUS_OK ? census->status : status;
}

/* A compaction may delete a file at any time, so the live size is read after the directory. An engine that lacks a blob
 * file is corrupt. */
enum status engine_blobs_check_present(const struct engine *engine)
{
	struct census census;
	const uint64_t before = engine_blobs_size(engine);

	if (before == 0)
		return STATUS_OK;
	const enum status status = take_census(engine, UINT64_MAX, &census);
	return status == STATUS_OK && census.size < before && engine_blobs_size(engine) == before ? STATUS_CORRUPT
												  : status;
}

enum status engine_blobs_check_deleted(const struct engine *engine)
{
	struct census census;
	const uint64_t live = engine_blobs_size(engine);

	/* This one includes the files that only an open iterator still needs. */
	if (property(engine, "rocksdb.total-blob-file-size") > live)
		return STATUS_BUSY;
	/* Files from this number on may belong to a running flush or compaction. */
	const enum status status =
		take_census(engine, property(engine, "rocksdb.min-obsolete-sst-number-to-keep"), &census);
	return status == STATUS_OK && census.size > engine_blobs_size(engine) ? STATUS_BUSY : status;
}

/* --- garbage ------------------------------------------------------------------------------------- */

/* RocksDB can only be told to copy the live values out of a share of the files, oldest first. */
static enum status relocate_oldest(struct engine *engine, const struct census *census)
{
	static const char *const names[] = { "enable_blob_garbage_collection", "blob_garbage_collection_age_cutoff",
		"enable_blob_files" };
	struct census step = *census;
	char cutoff[16];

	if (!engine_room_to_compact(engine))
		return STATUS_NO_SPACE;
	while (step.size > RELOCATION_STEP && step.count > 1) { /* Files differ in size. */
		const enum status status =
			take_census(engine, step.oldest + (step.newest - step.oldest) / 2 + 1, &step);

		if (status != STATUS_OK)
			return status;
	}
	const double share = ((double)step.count + 0.5) / (double)census->count; /* RocksDB rounds the count down. */
	snprintf(cutoff, sizeof(cutoff), "%.6f", share < 1 ? share : 1);
	if (!set_options(engine, 3, names, (const char *[]){ "true", cutoff, "true" }))
		return STATUS_BUSY;
	engine->blobs.enabled = true;
	engine_compact_range(engine, bytes_of(NULL, 0), bytes_of(NULL, 0));
	(void)set_options(engine, 1, names, (const char *[]){ "false" });
	return engine_health(engine);
}

static enum status relocate_up_to(struct engine *engine, uint64_t limit, bool only_for_garbage)
{
	struct census census;
	enum status status = take_census(engine, UINT64_MAX, &census);
	const uint64_t newest = census.newest < limit ? census.newest : limit;

	while (status == STATUS_OK && census.count > 0 && census.oldest <= newest &&
		(!only_for_garbage || engine_blobs_garbage(engine) > 0)) {
		const uint64_t oldest = census.oldest;

		status = engine->compaction_cancelled ? STATUS_BUSY : relocate_oldest(engine, &census);
		if (status == STATUS_OK)
			status = take_census(engine, UINT64_MAX, &census);
		if (status == STATUS_OK && census.oldest == oldest) /* An iterator has kept the file. */
			status = STATUS_BUSY;
	}
	return status;
}

/* LV13: after an erasure pass, no blob file holds a deleted value. RocksDB deletes a file once all its values are
 * garbage. Any other garbage goes when its file has been replaced, and files that are newer than this call cannot hold
 * what was dropped before it. */
enum status engine_blobs_drop_garbage(struct engine *engine)
{
	return relocate_up_to(engine, UINT64_MAX, true);
}

enum status engine_blobs_rewrite(struct engine *engine, uint64_t newest)
{
	return relocate_up_to(engine, newest, false);
}
