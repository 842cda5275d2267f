/* Decides when enough was deleted to be worth a compaction. The threshold is a share of the engine's size, so the cost
 * per deleted byte is constant. The count is in memory and belongs to the writer; erasure does not depend on it.
 *
 * It also notes the deleted keys as ranges. An erasure on demand does depend on those, so they count only if they have
 * been noted without a break since the files were last known to hold no deleted row.
 *
 * The ranges suffice because engines write no range tombstones, and index and filter blocks are made from their own
 * table's entries. Chunks, aliases, job rows and directory entries are deleted like keys, and so are noted. */
#include "storage/engine/engine_deletions.h"

#include "base/feed_key.h"
#include "storage/engine/engine_internal.h"

enum { BYTES_STEP = 256 << 10, SHARE_DIVISOR = 4, SMALL_ENGINE_TABLES = 4 };

static bool worth_compacting(struct engine *engine)
{
	const uint64_t garbage = engine_blobs_garbage(engine); /* Overwritten values count only here. */
	const uint64_t bytes = engine->deleted > garbage ? engine->deleted : garbage;

	return bytes >= BYTES_STEP && bytes >= engine_size(engine) / SHARE_DIVISOR;
}

void engine_batch_frees(struct engine_batch *batch, size_t size)
{
	batch->deleted += size;
}

void engine_deletions_add(struct engine *engine, uint64_t bytes)
{
	const uint64_t before = engine->deleted;

	engine->deleted += bytes;
	if (engine->deleted / BYTES_STEP != before / BYTES_STEP)
		engine->reclaim_due = worth_compacting(engine);
}

static void note_deletion(void *arg, const char *key, size_t size)
{
	struct engine_tombstones *tombstones = arg;

	if (key[0] == ENGINE_SPACE_ENDS)
		key_range_widen_to_key(&tombstones->recent_ends, bytes_of(key, size));
	else if (key[0] == ENGINE_SPACE_KEYS && !key_is_feed_row(bytes_of(key + 1, size - 1)))
		key_ranges_add_key(&tombstones->recent, bytes_of(key, size));
}

static void skip_put(void *arg, const char *key, size_t size, const char *value, size_t value_size)
{
	(void)arg, (void)key, (void)size, (void)value, (void)value_size;
}

void engine_deletions_note(struct engine *engine, const struct engine_batch *batch)
{
	if (batch->deleted == 0 && !batch->deletes_ends)
		return;
	if (batch->bulk)
		rocksdb_writebatch_iterate(batch->bulk, &engine->tombstones, skip_put, note_deletion);
	for (const struct list *link = batch->rows.next; link != &batch->rows; link = link->next) {
		const struct row *row = LIST_ENTRY(link, struct row, link);

		if (!row->value)
			note_deletion(&engine->tombstones, (const char *)row->key, row->key_size);
	}
}

void engine_deletions_take(struct engine *engine)
{
	struct engine_tombstones *tombstones = &engine->tombstones;

	engine->deleted_at_begin = engine->deleted;
	for (unsigned i = 0; i < tombstones->recent.count; i++)
		key_ranges_add(&tombstones->taken, &tombstones->recent.at[i]);
	tombstones->recent.count = 0;
	key_range_widen(&tombstones->taken_ends, &tombstones->recent_ends);
	tombstones->recent_ends = (struct key_range){ 0 };
}

bool engine_compact_deleted_is_cheaper(struct engine *engine)
{
	return engine->tombstones.complete && engine_size(engine) > SMALL_ENGINE_TABLES * engine_table_size(engine);
}

enum status engine_compact_deleted_run(struct engine *engine)
{
	return engine_compact_with(engine, engine->tombstones.complete ? engine_drop_deleted : engine_drop_obsolete);
}

void engine_deletions_flushed(struct engine *engine)
{
	if (engine_blobs_garbage(engine) > 0)
		engine->reclaim_due = worth_compacting(engine);
}

void engine_deletions_compacted(struct engine *engine)
{
	engine->tombstones.complete = true;
	engine->tombstones.taken.count = 0;
	engine->tombstones.taken_ends = (struct key_range){ 0 };
	engine->deleted -= engine->deleted_at_begin;
	engine->reclaim_due = worth_compacting(engine);
}

bool engine_has_deletions(const struct engine *engine)
{
	return engine->deleted > 0 || engine->reclaim_due;
}

bool engine_reclaim_due(const struct engine *engine)
{
	return engine->reclaim_due;
}
