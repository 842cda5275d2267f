/* Checkpoints: an engine's flushed state, hard-linked into shards/<id>.checkpoint/, to become another engine's state.
 * The cost depends on the number of table files, not on their bytes. An engine has at most one checkpoint, which is
 * named after it and does not survive a restart. */
#ifndef DOMICILE_STORAGE_ENGINE_CHECKPOINT_H
#define DOMICILE_STORAGE_ENGINE_CHECKPOINT_H

#include "storage/engine/engine.h"

/* begin and end are the writer's; run blocks and may be called from any thread in between. run replaces an earlier
 * checkpoint. It flushes nothing, and its failure does not affect the engine. */
enum status engine_checkpoint_begin(struct engine *engine) MUST;
enum status engine_checkpoint_run(struct engine *engine) MUST;
void engine_checkpoint_end(struct engine *engine);

/* Durably writes `batch` into the checkpoint of engine `id` and sets the term of its applied position. Returns CONFLICT
 * if the checkpoint is not the state at `index`. Blocks; any thread. */
enum status engine_checkpoint_edit(struct engine_shared *shared, uint64_t id, const struct engine_batch *batch,
	uint64_t index, uint64_t term) MUST;

/* Replaces the closed engine `to` with the checkpoint of engine `id`. A crash leaves the old or the new state. */
enum status engine_checkpoint_install(struct engine_shared *shared, uint64_t id, uint64_t to) MUST;

enum status engine_checkpoint_remove(struct engine_shared *shared, uint64_t id) MUST; /* OK if there is none. */
enum status engine_checkpoint_remove_all(struct engine_shared *shared) MUST;

#endif
