/* storage/engine/engine.h for the simulator: opening, labelling and removing engines. The other engine_*.c files have
 * the rest of that interface. */
#include "tests/sim/engine_model.h"

#include <assert.h>
#include <stdlib.h>

#include "storage/engine/engine_damage.h"
#include "storage/engine/engine_kept.h"
#include "storage/engine/engine_writer.h"
#include "tests/sim/engine_store.h"

static uint64_t write_buffer_size;

void engine_model_write_buffer(uint64_t size)
{
	write_buffer_size = size;
}

enum status engine_shared_open(const struct engine_options *options, struct engine_shared **out)
{
	struct engine_shared *shared = must(calloc(1, sizeof(*shared)));

	shared->shelf = shelf_of(options->dir);
	shared->generation = shared->shelf->generation;
	shared->write_buffer_size = write_buffer_size;
	shared->protection.keys = options->keys;
	*out = shared;
	return STATUS_OK;
}

/* The model applies rows at once. */
enum status engine_writer_start(struct engine_shared *shared)
{
	(void)shared;
	return STATUS_OK;
}

void engine_shared_close(struct engine_shared *shared)
{
	free(shared->protection.declared);
	free(shared);
}

struct engine_memory engine_shared_memory(struct engine_shared *shared)
{
	(void)shared;
	return (struct engine_memory){ 0 };
}

enum status engine_list(struct engine_shared *shared, engine_list_fn *fn, void *arg)
{
	uint64_t ids[4096];
	size_t count = 0;

	for (struct list *at = shared->shelf->engines.next; at != &shared->shelf->engines && count < 4096;
		at = at->next)
		ids[count++] = LIST_ENTRY(at, struct stored, link)->id;
	for (size_t i = 0; i < count; i++) {
		if (!fn(arg, ids[i]))
			break;
	}
	return STATUS_OK;
}

enum status engine_remove(struct engine_shared *shared, uint64_t id)
{
	struct stored *stored;

	if (shared_is_dead(shared))
		return STATUS_OK;
	model_keys_forget(shared, id);
	stored = stored_find(shared->shelf, id);
	if (stored == NULL)
		return STATUS_NOT_FOUND;
	assert(stored->open == NULL);
	assert(stored->checkpoint == NULL);
	stored_free(stored);
	return STATUS_OK;
}

enum status engine_leftovers(struct engine_shared *shared, uint64_t id, uint64_t *left)
{
	*left = !shared_is_dead(shared) && stored_find(shared->shelf, id) != NULL;
	return STATUS_OK;
}

bool engine_kept_exists(struct engine_shared *shared, uint64_t id)
{
	const struct stored *stored = shared_is_dead(shared) ? NULL : stored_find(shared->shelf, id);

	return stored != NULL && stored->kept != NULL;
}

bool engine_has_kept_copy(const struct engine *engine)
{
	return engine_kept_exists(engine->shared, engine->id);
}

uint64_t engine_kept_next(struct engine_shared *shared, uint64_t after)
{
	for (struct list *at = shared->shelf->engines.next; at != &shared->shelf->engines; at = at->next) {
		const struct stored *stored = LIST_ENTRY(at, struct stored, link);

		if (stored->id > after && stored->kept != NULL && !shared_is_dead(shared))
			return stored->id;
	}
	return 0;
}

enum status engine_kept_remove(struct engine_shared *shared, uint64_t id, const char *reason)
{
	(void)reason;
	if (engine_kept_exists(shared, id)) {
		struct stored *stored = stored_find(shared->shelf, id);

		table_unref(stored->kept);
		stored->kept = NULL;
	}
	return STATUS_OK;
}

enum status engine_open(struct engine_shared *shared, uint64_t id, bool create, struct engine **out)
{
	struct stored *stored = stored_find(shared->shelf, id);
	struct engine *engine;

	assert(!shared_is_dead(shared));
	if (create && stored != NULL)
		return STATUS_CONFLICT;
	if (!create && stored == NULL)
		return STATUS_NOT_FOUND;
	if (model_keys_locked(shared, id))
		return STATUS_KEY_UNAVAILABLE;
	if (stored == NULL)
		stored = stored_add(shared->shelf, id);
	model_keys_use(shared, id);
	assert(stored->open == NULL);
	if (stored->damaged && id % 2 == 0) /* the others open, and the damage is met later */
		return STATUS_CORRUPT;
	engine = must(calloc(1, sizeof(*engine)));
	engine->shared = shared;
	engine->id = id;
	engine->table = stored->flushed == NULL ? table_new() : table_ref(stored->flushed);
	engine->flushed = engine->table->index;
	engine->deleted = create ? table_new() : NULL;
	stored->open = engine;
	*out = engine;
	return STATUS_OK;
}

enum status engine_open_damaged(struct engine_shared *shared, uint64_t id, struct engine **out)
{
	if (model_keys_locked(shared, id))
		return STATUS_KEY_UNAVAILABLE;
	struct stored *stored = stored_find(shared->shelf, id);
	struct engine *engine = must(calloc(1, sizeof(*engine)));

	assert(stored != NULL);
	assert(stored->open == NULL);
	stored->damaged = true;
	engine->shared = shared;
	engine->id = id;
	engine->table = table_new();
	engine->damaged = true;
	stored->open = engine;
	*out = engine;
	return STATUS_OK;
}

bool engine_damaged(const struct engine *engine)
{
	return engine->damaged;
}

enum status engine_label_write(struct engine_shared *shared, uint64_t id, struct bytes label)
{
	struct stored *stored = shared_is_dead(shared) ? NULL : stored_find(shared->shelf, id);

	if (stored == NULL)
		return STATUS_OK;
	buffer_unref(stored->label);
	stored->label = must(buffer_copy(label));
	stored->label_damaged = false;
	model_keys_label_written(shared, id);
	return STATUS_OK;
}

enum status engine_label_read(struct engine_shared *shared, uint64_t id, struct buffer **label)
{
	struct stored *stored = stored_find(shared->shelf, id);

	*label = NULL;
	if (stored == NULL || stored->label == NULL)
		return STATUS_NOT_FOUND;
	if (model_keys_label_locked(shared, id))
		return STATUS_KEY_UNAVAILABLE;
	if (stored->label_damaged)
		return STATUS_CORRUPT;
	*label = buffer_ref(stored->label);
	return STATUS_OK;
}

void engine_close(struct engine *engine)
{
	if (!shared_is_dead(engine->shared)) {
		struct stored *stored = stored_find(engine->shared->shelf, engine->id);

		assert(stored != NULL);
		stored->open = NULL;
		if (stored->flushed == NULL)
			stored->flushed = table_new();
	}
	assert(!engine->flushing);
	table_unref(engine->table);
	table_unref(engine->deleted);
	free(engine);
}

uint64_t engine_id(const struct engine *engine)
{
	return engine->id;
}

enum status engine_health(struct engine *engine)
{
	return engine->shared->shelf->failing == STATUS_IO ? STATUS_IO : STATUS_OK;
}

enum engine_disk_error engine_disk_error(const struct engine *engine)
{
	(void)engine;
	return ENGINE_NO_DISK_ERROR;
}

enum status engine_discard(struct engine *engine)
{
	struct stored *stored = shared_is_dead(engine->shared) ? NULL : stored_find(engine->shared->shelf, engine->id);

	if (engine->flushing || engine->compacting)
		return STATUS_BUSY;
	table_unref(engine->table);
	engine->table = table_new();
	engine->damaged = true;
	if (stored == NULL)
		return STATUS_OK;
	table_unref(stored->flushed);
	stored->flushed = table_new();
	stored_forget_stale(stored);
	return STATUS_OK;
}

enum status engine_recreate(struct engine *engine)
{
	if (!shared_is_dead(engine->shared)) {
		if (model_keys_locked(engine->shared, engine->id))
			return STATUS_KEY_UNAVAILABLE;
		model_keys_use(engine->shared, engine->id);
		stored_find(engine->shared->shelf, engine->id)->damaged = false;
	}
	engine->flushed = engine->dirty = 0;
	engine->damaged = engine->condemned = engine->stuck = false;
	return STATUS_OK;
}
