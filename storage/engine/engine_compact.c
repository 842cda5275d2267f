/* storage/engine_compact.c: what was deleted leaves the disk. A deletion is a row like any other until a compaction
 * meets it together with what it deletes, and in RocksDB that may be never: files that nobody writes to are not looked
 * at, and neither its periodic compaction (a level a period) nor its ttl promises a time. So engine_obsolete.c
 * compacts the ranges that need it. The MANIFEST names the first and last key of each table, and is then restarted.
 *
 * The result is checked: each file that is in the directory after the compactions must be a live table, or disappear.
 */
#include "storage/engine/engine_internal.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/array.h"
#include "storage/disk_budget.h"

enum {
	NAME_SIZE = 40, /* "MANIFEST-000012", "000012.sst" */
	ID_DIGITS = 16,
	JOB_POLL_NS = 10 * 1000 * 1000,
};

struct names {
	char (*at)[NAME_SIZE];
	size_t count, left; /* left: found again */
	enum status status;
};

static bool holds_rows(const char *name)
{
	size_t size = strlen(name);
	return size < NAME_SIZE &&
	       (strncmp(name, "MANIFEST-", 9) == 0 || (size > 4 && strcmp(name + size - 4, ".sst") == 0));
}

static bool name_take(void *arg, const char *name)
{
	struct names *names = arg;
	if (!holds_rows(name))
		return true;
	if (!ARRAY_MAKE_ROOM(names->at, names->count)) {
		names->status = STATUS_NO_MEMORY;
		return false;
	}
	snprintf(names->at[names->count++], NAME_SIZE, "%s", name);
	return true;
}

static bool name_again(void *arg, const char *name)
{
	struct names *names = arg;
	for (size_t i = 0; i < names->count; i++)
		names->left += strcmp(names->at[i], name) == 0;
	return true;
}

/* Deletions are never disabled. Enabling them makes RocksDB delete its obsolete files before it returns. */
static void delete_obsolete_files(struct engine *engine, char **message)
{
#if ROCKSDB_MAJOR >= 9
	rocksdb_enable_file_deletions(engine->db, message);
#else
	rocksdb_enable_file_deletions(engine->db, 1, message);
#endif
}

enum status engine_delete_obsolete_files(struct engine *engine)
{
	char *message = NULL;
	delete_obsolete_files(engine, &message);
	return message ? engine_failed(engine, message) : STATUS_OK;
}

/* The MANIFEST that records a compaction still describes the tables that it replaced, so one more edit is needed. A
 * flush is an edit in every RocksDB version; deleting a mark that never exists gives it something to write. */
enum status engine_restart_manifest(struct engine *engine)
{
	static const char unused_mark[] = { ENGINE_SPACE_MARKS, '\0' };
	char *message = NULL;
	rocksdb_delete(engine->db, engine->shared->write, unused_mark, sizeof(unused_mark), &message);
	if (!message)
		rocksdb_flush(engine->db, engine->shared->flush, &message);
	if (!message)
		delete_obsolete_files(engine, &message);
	return message ? engine_failed(engine, message) : engine_health(engine);
}

static bool pinned(struct engine *engine)
{
	uint64_t snapshots = 0;
	return rocksdb_property_int(engine->db, "rocksdb.num-snapshots", &snapshots) != 0 || snapshots > 0;
}

bool engine_room_to_compact(struct engine *engine)
{
	uint64_t tables = 0, memtable = 0;
	if (rocksdb_property_int(engine->db, "rocksdb.total-sst-files-size", &tables) != 0 ||
		rocksdb_property_int(engine->db, "rocksdb.cur-size-all-mem-tables", &memtable) != 0)
		return false;
	tables += engine_blobs_size(engine);
	return !engine_disk_short(
		engine->shared, (tables < DISK_COMPACTION_MAX ? tables : DISK_COMPACTION_MAX) + 2 * memtable);
}

enum status engine_compact_begin(struct engine *engine)
{
	enum status status = engine_writable(engine);
	if (status != STATUS_OK)
		return status;
	if (engine->compacting)
		return STATUS_BUSY;
	status = engine_hand_over(engine);
	if (status != STATUS_OK)
		return status;
	engine->users++; /* no install takes the instance away */
	engine->compacting = true;
	engine->compaction_succeeded = false;
	engine_deletions_take(engine);
	return STATUS_OK;
}

static void exclude_live_tables(struct engine *engine, struct names *names)
{
	const rocksdb_livefiles_t *live = rocksdb_livefiles(engine->db);
	for (int i = 0; i < rocksdb_livefiles_count(live); i++) {
		const char *name = rocksdb_livefiles_name(live, i);
		name += name[0] == '/';
		for (size_t at = names->count; at-- > 0;)
			if (strcmp(names->at[at], name) == 0)
				memmove(names->at[at], names->at[--names->count], NAME_SIZE);
	}
	rocksdb_livefiles_destroy(live);
}

/* A table that is not live may be the unfinished output of a background job. RocksDB keeps every file numbered from
 * where its oldest running job began, so this waits only for jobs that had begun when the names were listed. */
static void await_unfinished_tables(struct engine *engine, const struct names *names)
{
	uint64_t kept_from;
	for (size_t i = 0; i < names->count; i++) {
		uint64_t number = strtoull(names->at[i], NULL, 10); /* 0 for a MANIFEST. */
		while (!engine->compaction_cancelled &&
			rocksdb_property_int(engine->db, "rocksdb.min-obsolete-sst-number-to-keep", &kept_from) == 0 &&
			kept_from <= number)
			nanosleep(&(struct timespec){ .tv_nsec = JOB_POLL_NS }, NULL);
	}
}

enum status engine_compact_with(struct engine *engine, engine_drop_fn *drop)
{
	struct names names = { .status = STATUS_OK };
	char path[ENGINE_PATH_MAX];
	assert(engine->compacting);
	if (!engine_room_to_compact(engine))
		return STATUS_NO_SPACE;
	if (pinned(engine))
		return STATUS_BUSY;
	engine_path(engine->shared, engine->id, "", path);
	enum status status = drop(engine);
	if (status == STATUS_OK)
		status = engine_blobs_drop_garbage(engine);
	if (status == STATUS_OK)
		status = disk_list(path, name_take, &names);
	if (status == STATUS_OK)
		status = names.status;
	if (status == STATUS_OK) {
		exclude_live_tables(engine, &names);
		await_unfinished_tables(engine, &names);
		exclude_live_tables(engine, &names);
	}
	if (status == STATUS_OK)
		status = engine_room_to_compact(engine) ? engine_restart_manifest(engine) : STATUS_NO_SPACE;
	if (status == STATUS_OK)
		status = disk_list(path, name_again, &names);
	free(names.at);
	if (status == STATUS_OK && names.left > 0)
		status = STATUS_BUSY;
	if (status == STATUS_OK)
		status = engine_blobs_check_deleted(engine);
	engine->compaction_succeeded = status == STATUS_OK;
	return status;
}

enum status engine_compact_run(struct engine *engine)
{
	return engine_compact_with(engine, engine_drop_obsolete);
}

bool engine_compacting(const struct engine *engine)
{
	return engine->compacting;
}

void engine_compact_end(struct engine *engine)
{
	assert(engine->compacting);
	assert(engine->users > 0);
	if (engine->compaction_succeeded) {
		engine_deletions_compacted(engine);
		pthread_mutex_lock(&engine->shared->rows.lock);
		key_gaps_clear(
			&engine->ahead.gaps); /* Their tombstones are gone, and their bounds may name erased keys. */
		pthread_mutex_unlock(&engine->shared->rows.lock);
	}
	engine_unflushed_recount(engine);
	engine->compacting = false;
	engine->users--;
}

void engine_compact_cancel(struct engine *engine)
{
	engine->compaction_cancelled = true;
	if (engine->db)
		rocksdb_disable_manual_compaction(engine->db);
}

/* --- what is left of an engine that was removed -------------------------------------------------- */

struct leftovers {
	struct engine_shared *shared;
	char digits[ID_DIGITS + 1];
	bool remove;
	uint64_t count;
	enum status status;
};

static bool leftover(void *arg, const char *name)
{
	struct leftovers *leftovers = arg;
	char path[ENGINE_PATH_MAX];
	if (strncmp(name, leftovers->digits, ID_DIGITS) != 0)
		return true;
	leftovers->count++;
	if (!leftovers->remove)
		return true;
	int length = snprintf(path, sizeof(path), "%s/%s", leftovers->shared->dir, name);
	if (length < 0 || (size_t)length >= sizeof(path))
		leftovers->status = STATUS_TOO_LARGE;
	else if (strstr(name, ".label"))
		leftovers->status = disk_remove(path);
	else
		leftovers->status = engine_erase_dir(leftovers->shared, path);
	return leftovers->status == STATUS_OK;
}

enum status engine_leftovers(struct engine_shared *shared, uint64_t id, uint64_t *left)
{
	struct leftovers leftovers = { .shared = shared, .remove = true, .status = STATUS_OK };
	assert(!engine_find(shared, id));
	engine_release_wait(shared); /* An unlinked file is not gone while it is open. */
	snprintf(leftovers.digits, sizeof(leftovers.digits), "%016llx", (unsigned long long)id);
	enum status status = disk_list(shared->dir, leftover, &leftovers);
	if (status == STATUS_OK)
		status = leftovers.status;
	if (status == STATUS_OK && leftovers.count > 0)
		status = disk_sync_dir(shared->dir);
	leftovers.remove = false;
	leftovers.count = 0;
	if (status == STATUS_OK)
		status = disk_list(shared->dir, leftover, &leftovers);
	*left = leftovers.count;
	return status;
}
