/* Flushes and compactions of the modelled engine. */
#include <assert.h>

#include "base/feed_key.h"
#include "storage/disk.h"
#include "storage/engine/engine_deletions.h"
#include "tests/sim/engine_store.h"

enum { DISK_SHORT = 8 << 20 };

/* Another process may take the room, or give it, between the look and the write: so on a disk that is about full the
 * two say different things now and then, as the index wills. */
static bool disk_short(const struct engine *engine, uint64_t except)
{
	uint64_t bytes;

	return disk_free_bytes(engine->shared->shelf->dir, &bytes) == STATUS_OK && bytes < DISK_SHORT &&
	       engine->table->index % 4 != except;
}

void engine_model_exhaust_flush(struct engine *engine)
{
	engine->exhausts_flush = true;
}

enum status engine_flush_begin(struct engine *engine)
{
	assert(!engine->detached);
	if (engine->flushing)
		return STATUS_BUSY;
	if (!shared_is_dead(engine->shared)) {
		if (engine->shared->shelf->failing != 0)
			return (enum status)engine->shared->shelf->failing;
		if (engine_meets_damage(engine))
			return STATUS_CORRUPT;
		if (engine->stuck || disk_short(engine, 0))
			return STATUS_NO_SPACE;
	}
	engine->flushing = true;
	engine->begun = table_ref(engine->table);
	engine->begun_dirty = engine->dirty;
	return STATUS_OK;
}

enum status engine_flush_run(struct engine *engine)
{
	struct stored *stored;
	bool newer;

	assert(engine->flushing);
	if (shared_is_dead(engine->shared))
		return STATUS_OK;
	if (engine->shared->shelf->failing != 0)
		return (enum status)engine->shared->shelf->failing;
	if (engine_meets_damage(engine))
		return STATUS_CORRUPT;
	if (disk_short(engine, 1) || engine->exhausts_flush) {
		engine->exhausts_flush = false;
		engine->stuck = true;
		return STATUS_NO_SPACE;
	}
	stored = stored_find(engine->shared->shelf, engine->id);
	assert(stored != NULL);
	/* What was applied since it began may be in it, or not; a compaction may have taken it already. */
	newer = stored->flushed != NULL && stored->flushed->index >= engine->begun->index;
	stored_flush(stored, newer || engine->table->index % 2 == 0 ? engine->table : engine->begun);
	return STATUS_OK;
}

enum status engine_flush_end(struct engine *engine, enum status ran, uint64_t *flushed)
{
	assert(engine->flushing);
	engine->flushing = false;
	if (ran == STATUS_OK) {
		engine->flushed = engine->begun->index;
		engine->dirty -= engine->begun_dirty;
	}
	table_unref(engine->begun);
	engine->begun = NULL;
	*flushed = engine->flushed;
	return ran;
}

enum status engine_flush(struct engine *engine, uint64_t *flushed)
{
	enum status status = engine_flush_begin(engine);

	*flushed = engine->flushed;
	return status == STATUS_OK ? engine_flush_end(engine, engine_flush_run(engine), flushed) : status;
}

enum status engine_compact_begin(struct engine *engine)
{
	assert(!engine->detached);
	if (engine->compacting)
		return STATUS_BUSY;
	if (!shared_is_dead(engine->shared) && engine_meets_damage(engine))
		return STATUS_CORRUPT;
	engine->compacting = true;
	return STATUS_OK;
}

static bool is_only_overwritten(const struct engine *engine, const struct row *row)
{
	bool deleted;

	(void)table_find(engine->deleted, row_key(row), &deleted);
	return !deleted && row->data[0] == ENGINE_SPACE_KEYS && !key_is_feed_row(row_untagged_key(row));
}

static void forget_deleted(const struct engine *engine, struct stored *stored)
{
	size_t kept = 0, marked = 0;

	for (size_t i = 0; i < stored->stale_count; i++) {
		if (!is_only_overwritten(engine, stored->stale[i])) {
			row_unref(stored->stale[i]);
			continue;
		}
		marked += i < stored->stale_marked;
		stored->stale[kept++] = stored->stale[i];
	}
	stored->stale_count = kept;
	stored->stale_marked = marked;
}

static enum status compact(struct engine *engine, bool only_deleted)
{
	struct stored *stored;

	assert(engine->compacting);
	if (shared_is_dead(engine->shared))
		return STATUS_OK;
	if (engine->shared->shelf->failing != 0)
		return (enum status)engine->shared->shelf->failing;
	if (engine_meets_damage(engine))
		return STATUS_CORRUPT;
	if (disk_short(engine, 2))
		return STATUS_NO_SPACE;
	if (engine->calls++ % 4 == 1)
		return STATUS_BUSY; /* somebody reads */
	stored = stored_find(engine->shared->shelf, engine->id);
	assert(stored != NULL);
	stored_flush(stored, engine->table); /* it takes along what is in memory */
	if (only_deleted)
		forget_deleted(engine, stored);
	else
		stored_forget_stale(stored);
	table_unref(engine->deleted);
	engine->deleted = table_new();
	return STATUS_OK;
}

enum status engine_compact_run(struct engine *engine)
{
	return compact(engine, false);
}

enum status engine_compact_deleted_run(struct engine *engine)
{
	return compact(engine, engine->deleted != NULL);
}

/* Every modelled engine counts as large. */
bool engine_compact_deleted_is_cheaper(struct engine *engine)
{
	return engine->deleted != NULL;
}

/* The model has no tables. */
void engine_use_small_tables(struct engine *engine)
{
	(void)engine;
}

/* The model has no levels. */
bool engine_merge_due(const struct engine *engine)
{
	(void)engine;
	return false;
}

enum status engine_merge_run(struct engine *engine)
{
	assert(engine_merge_due(engine));
	return STATUS_OK;
}

bool engine_compacting(const struct engine *engine)
{
	return engine->compacting;
}

void engine_compact_end(struct engine *engine)
{
	assert(engine->compacting);
	engine->compacting = false;
}

void engine_compact_cancel(struct engine *engine)
{
	(void)engine;
}

bool engine_flush_wanted(const struct engine *engine)
{
	return engine->dirty > engine->shared->write_buffer_size;
}

bool engine_shared_flush_wanted(struct engine_shared *shared)
{
	(void)shared;
	return false; /* no budget for all: each engine's own limit is so small */
}

bool engine_full(const struct engine *engine)
{
	return engine->dirty > 8 * engine->shared->write_buffer_size;
}

enum status engine_reopen(struct engine *engine)
{
	const struct stored *stored;

	assert(!engine->detached);
	assert(!engine->flushing);
	if (shared_is_dead(engine->shared))
		return STATUS_OK;
	stored = stored_find(engine->shared->shelf, engine->id);
	assert(stored != NULL);
	table_unref(engine->table);
	engine->table = stored->flushed == NULL ? table_new() : table_ref(stored->flushed);
	assert(engine->table->index >= engine->flushed);
	engine->flushed = engine->table->index;
	engine->dirty = 0;
	engine->stuck = false;
	return STATUS_OK;
}

uint64_t engine_flushed(const struct engine *engine)
{
	return engine->flushed;
}

bool engine_has_deletions(const struct engine *engine)
{
	return engine_reclaim_due(engine);
}

bool engine_reclaim_due(const struct engine *engine)
{
	(void)engine;
	return false;
}
