/* Decides when enough was deleted to be worth a compaction. The threshold is a share of the engine's size, so the cost
 * per deleted byte is constant. The count is in memory and belongs to the writer; erasure does not depend on it. */
#include "storage/engine/engine_deletions.h"

#include "storage/engine/engine_internal.h"

enum { BYTES_STEP = 256 << 10, SHARE_DIVISOR = 4 };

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

void engine_deletions_flushed(struct engine *engine)
{
	if (engine_blobs_garbage(engine) > 0)
		engine->reclaim_due = worth_compacting(engine);
}

void engine_deletions_compacted(struct engine *engine)
{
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
