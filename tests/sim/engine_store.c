/* The data directories of the modelled engines, with their crashes and damage. See engine_store.h. */
#include "tests/sim/engine_store.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum { STALE_MAX = 4096 };

static struct list shelves;

struct shelf *shelf_of(const char *dir)
{
	struct shelf *shelf;

	if (shelves.next == NULL)
		list_init(&shelves);
	for (struct list *at = shelves.next; at != &shelves; at = at->next) {
		shelf = LIST_ENTRY(at, struct shelf, link);
		if (strcmp(shelf->dir, dir) == 0)
			return shelf;
	}
	shelf = must(calloc(1, sizeof(*shelf)));
	assert(strlen(dir) < sizeof(shelf->dir));
	memcpy(shelf->dir, dir, strlen(dir) + 1);
	list_init(&shelf->engines);
	list_init(&shelf->installs);
	list_push_back(&shelves, &shelf->link);
	return shelf;
}

struct stored *stored_find(const struct shelf *shelf, uint64_t id)
{
	for (struct list *at = shelf->engines.next; at != &shelf->engines; at = at->next) {
		struct stored *stored = LIST_ENTRY(at, struct stored, link);

		if (stored->id == id)
			return stored;
	}
	return NULL;
}

struct stored *stored_add(struct shelf *shelf, uint64_t id)
{
	struct stored *stored = must(calloc(1, sizeof(*stored)));
	struct list *at = shelf->engines.next;

	stored->id = id;
	while (at != &shelf->engines && LIST_ENTRY(at, struct stored, link)->id < id)
		at = at->next;
	list_push_back(at, &stored->link); /* before `at`: rising ids */
	return stored;
}

void stored_forget_stale(struct stored *stored)
{
	for (size_t i = 0; i < stored->stale_count; i++)
		row_unref(stored->stale[i]);
	free(stored->stale);
	stored->stale = NULL;
	stored->stale_count = stored->stale_marked = 0;
}

void stored_flush(struct stored *stored, struct table *table)
{
	struct table *old = stored->flushed;

	if (stored->stale_count > STALE_MAX)
		stored_forget_stale(stored); /* it compacts by itself too, sooner or later */
	if (old != NULL && old->count > 0)
		stored->stale = must(realloc(stored->stale, (stored->stale_count + old->count) * sizeof(struct row *)));
	for (size_t i = 0; old != NULL && i < old->count; i++) {
		bool found;
		size_t at = table_find(table, row_key(old->rows[i]), &found);

		if (found && table->rows[at] == old->rows[i])
			continue;
		old->rows[i]->refs++;
		stored->stale[stored->stale_count++] = old->rows[i];
	}
	stored->flushed = table_ref(table);
	table_unref(old);
}

void stored_free_checkpoint(struct stored *of)
{
	if (of->checkpoint == NULL)
		return;
	stored_forget_stale(of->checkpoint);
	table_unref(of->checkpoint->flushed);
	free(of->checkpoint);
	of->checkpoint = NULL;
}

void stored_free(struct stored *stored)
{
	stored_free_checkpoint(stored);
	list_remove(&stored->link);
	stored_forget_stale(stored);
	table_unref(stored->flushed);
	table_unref(stored->kept);
	buffer_unref(stored->label);
	free(stored);
}

bool shared_is_dead(const struct engine_shared *shared)
{
	return shared->generation != shared->shelf->generation;
}

struct file_keys *engine_model_file_keys(struct engine_shared *shared, uint64_t id)
{
	struct stored *stored = shared_is_dead(shared) ? NULL : stored_find(shared->shelf, id);

	return stored == NULL ? NULL : &stored->keys;
}

struct protection *engine_model_protection(struct engine_shared *shared)
{
	return &shared->protection;
}

struct engine_shared *engine_model_shared(struct engine *engine)
{
	return engine->shared;
}

void engine_model_crash(const char *dir)
{
	struct shelf *shelf = shelf_of(dir);

	shelf->generation++;
	for (struct list *at = shelf->engines.next, *next; at != &shelf->engines; at = next) {
		struct stored *stored = LIST_ENTRY(at, struct stored, link);

		next = at->next;
		stored->open = NULL;
		if (stored->flushed == NULL)
			stored->flushed = table_new(); /* RocksDB made an empty instance */
	}
}

void engine_model_delete_except(const char *dir, uint64_t id)
{
	struct shelf *shelf = shelf_of(dir);

	for (struct list *at = shelf->engines.next, *next; at != &shelf->engines; at = next) {
		struct stored *stored = LIST_ENTRY(at, struct stored, link);

		next = at->next;
		assert(stored->open == NULL);
		if (stored->id != id)
			stored_free(stored);
	}
}

void engine_model_copy(const char *from, const char *to)
{
	struct shelf *source = shelf_of(from);

	engine_model_delete_except(to, 0);
	for (struct list *at = source->engines.next; at != &source->engines; at = at->next) {
		const struct stored *stored = LIST_ENTRY(at, struct stored, link);
		struct stored *copy = stored_add(shelf_of(to), stored->id);

		copy->flushed = stored->flushed == NULL ? table_new() : table_ref(stored->flushed);
		copy->label = stored->label == NULL ? NULL : buffer_ref(stored->label);
		copy->keys = stored->keys;
	}
}

void engine_model_rows(const char *dir, engine_model_row_fn *fn, void *arg)
{
	struct shelf *shelf = shelf_of(dir);

	for (struct list *at = shelf->engines.next; at != &shelf->engines; at = at->next) {
		struct stored *stored = LIST_ENTRY(at, struct stored, link);
		struct table *tables[3] = { stored->flushed, stored->open == NULL ? NULL : stored->open->table,
			stored->kept };

		for (unsigned t = 0; t < 3; t++) {
			for (size_t i = 0; tables[t] != NULL && i < tables[t]->count; i++)
				fn(arg, stored->id, row_key(tables[t]->rows[i]), row_value(tables[t]->rows[i]));
		}
		for (size_t i = 0; i < stored->stale_count; i++)
			fn(arg, stored->id, row_key(stored->stale[i]), row_value(stored->stale[i]));
	}
}

size_t engine_model_stale(const char *dir, uint64_t id, bool mark)
{
	struct stored *stored = stored_find(shelf_of(dir), id);

	if (stored != NULL && mark)
		stored->stale_marked = stored->stale_count;
	if (stored == NULL)
		return 0;
	return stored->stale_marked + (stored->checkpoint == NULL ? 0 : stored->checkpoint->stale_marked);
}

void engine_model_fail(const char *dir, int status)
{
	shelf_of(dir)->failing = status;
}

void engine_model_damage_one(const char *dir, uint64_t id)
{
	stored_find(shelf_of(dir), id)->damaged = true;
}

void engine_model_damage_label(const char *dir, uint64_t id)
{
	stored_find(shelf_of(dir), id)->label_damaged = true;
}

void engine_model_meet_damage(struct engine *engine)
{
	engine->damaged |= stored_find(engine->shared->shelf, engine->id)->damaged;
}

bool engine_model_is_blank(const char *dir, uint64_t id)
{
	const struct stored *stored = stored_find(shelf_of(dir), id);

	return stored->flushed == NULL || stored->flushed->count == 0;
}

bool engine_model_is_damaged(const char *dir, uint64_t id)
{
	const struct stored *stored = stored_find(shelf_of(dir), id);

	return stored != NULL && stored->damaged;
}

bool engine_model_damage(const char *dir, struct prng *prng)
{
	struct shelf *shelf = shelf_of(dir);
	struct stored *candidates[64];
	unsigned count = 0;

	for (struct list *at = shelf->engines.next; at != &shelf->engines && count < 64; at = at->next) {
		struct stored *stored = LIST_ENTRY(at, struct stored, link);

		if (stored->flushed != NULL && stored->flushed->count > 0 && stored->label != NULL)
			candidates[count++] = stored;
	}
	if (count == 0)
		return false;
	candidates[prng_below(prng, count)]->damaged = true;
	return true;
}

bool engine_model_damaged(void)
{
	for (struct list *at = shelves.next; at != &shelves; at = at->next) {
		struct shelf *shelf = LIST_ENTRY(at, struct shelf, link);

		for (struct list *in = shelf->engines.next; in != &shelf->engines; in = in->next) {
			if (LIST_ENTRY(in, struct stored, link)->damaged)
				return true;
		}
	}
	return false;
}

bool engine_meets_damage(struct engine *engine)
{
	struct stored *stored = shared_is_dead(engine->shared) ? NULL : stored_find(engine->shared->shelf, engine->id);

	model_keys_use(engine->shared, engine->id);
	if (stored != NULL && stored->damaged && (engine->table->index + engine->calls++) % 8 == 0)
		engine->damaged = true;
	return engine->damaged;
}

void engine_model_reset(void)
{
	engine_condemnations = 0;
	engine_model_chunk_size(0);
	if (shelves.next == NULL)
		return;
	LIST_EACH_SAFE(link, &shelves)
	{
		struct shelf *shelf = LIST_ENTRY(link, struct shelf, link);

		LIST_EACH_SAFE(at, &shelf->engines)
		{
			stored_free(LIST_ENTRY(at, struct stored, link));
		}
		free(shelf);
	}
	list_init(&shelves);
}
