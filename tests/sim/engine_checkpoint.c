/* storage/engine/engine_checkpoint.h for the simulator. */
#include "storage/engine/engine_checkpoint.h"

#include <assert.h>
#include <stdlib.h>

#include "tests/sim/engine_store.h"

void engine_model_links_fail(const char *dir, bool fail)
{
	shelf_of(dir)->links_fail = fail;
}

enum status engine_checkpoint_begin(struct engine *engine)
{
	return engine->damaged ? STATUS_CORRUPT : STATUS_OK;
}

/* Hard links share the deleted rows and the damage too. */
enum status engine_checkpoint_run(struct engine *engine)
{
	if (shared_is_dead(engine->shared))
		return STATUS_OK;
	struct stored *of = stored_find(engine->shared->shelf, engine->id);
	stored_free_checkpoint(of);
	if (engine->shared->shelf->links_fail)
		return STATUS_IO;
	struct stored *links = of->checkpoint = must(calloc(1, sizeof(*links)));
	links->flushed = table_ref(of->flushed);
	links->damaged = of->damaged;
	links->stale = must(calloc(of->stale_count + 1, sizeof(struct row *)));
	links->stale_marked = of->stale_marked;
	for (; links->stale_count < of->stale_count; links->stale_count++) {
		links->stale[links->stale_count] = of->stale[links->stale_count];
		links->stale[links->stale_count]->refs++;
	}
	return STATUS_OK;
}

void engine_checkpoint_end(struct engine *engine)
{
	(void)engine;
}

enum status engine_checkpoint_edit(
	struct engine_shared *shared, uint64_t id, const struct engine_batch *batch, uint64_t index, uint64_t term)
{
	if (shared_is_dead(shared))
		return STATUS_OK;
	struct table **table = &stored_find(shared->shelf, id)->checkpoint->flushed;
	if ((*table)->index != index)
		return STATUS_CONFLICT;
	table_own(table);
	for (size_t i = 0; i < batch->count; i++) {
		if (batch->operations[i].deletes)
			table_delete(*table, row_key(batch->operations[i].row));
		else
			table_put(*table, batch->operations[i].row);
	}
	(*table)->term = term;
	return STATUS_OK;
}

enum status engine_checkpoint_install(struct engine_shared *shared, uint64_t id, uint64_t to)
{
	assert(!shared_is_dead(shared));
	struct stored *of = stored_find(shared->shelf, id), *target = stored_find(shared->shelf, to);
	assert(target->open == NULL);
	if (model_keys_locked(shared, id) || model_keys_locked(shared, to))
		return STATUS_KEY_UNAVAILABLE;
	model_keys_replace(shared, to, id);
	stored_forget_stale(target);
	table_unref(target->flushed);
	target->flushed = of->checkpoint->flushed;
	target->damaged = of->checkpoint->damaged;
	target->stale = of->checkpoint->stale;
	target->stale_count = of->checkpoint->stale_count;
	target->stale_marked = of->checkpoint->stale_marked;
	free(of->checkpoint);
	of->checkpoint = NULL;
	return STATUS_OK;
}

enum status engine_checkpoint_remove(struct engine_shared *shared, uint64_t id)
{
	if (!shared_is_dead(shared))
		stored_free_checkpoint(stored_find(shared->shelf, id));
	return STATUS_OK;
}

enum status engine_checkpoint_remove_all(struct engine_shared *shared)
{
	for (struct list *at = shared->shelf->engines.next; at != &shared->shelf->engines; at = at->next)
		stored_free_checkpoint(LIST_ENTRY(at, struct stored, link));
	return STATUS_OK;
}
