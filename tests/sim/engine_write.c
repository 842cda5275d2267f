/* Batches of the modelled engine, and what checkers may see of them. */
#include <assert.h>
#include <stdlib.h>

#include "storage/engine/engine_deletions.h"
#include "storage/engine/engine_feed.h"
#include "storage/engine/engine_writer.h"
#include "tests/sim/engine_store.h"

struct engine_batch *engine_batch_new(void)
{
	return must(calloc(1, sizeof(struct engine_batch)));
}

void engine_batch_clear(struct engine_batch *batch)
{
	for (size_t i = 0; i < batch->count; i++)
		row_unref(batch->operations[i].row);
	batch->count = batch->reported = 0;
	batch->size = 0;
}

void engine_batch_free(struct engine_batch *batch)
{
	if (batch == NULL)
		return;
	engine_batch_clear(batch);
	free(batch->operations);
	free(batch);
}

void engine_batch_bulk(struct engine_batch *batch)
{
	(void)batch; /* The model has no row cache. */
}

void engine_batch_last_is_new(struct engine_batch *batch)
{
	batch->operations[batch->count - 1].is_new = true;
}

size_t engine_batch_size(const struct engine_batch *batch)
{
	return batch->size;
}

static void batch_add(struct engine_batch *batch, bool deletes, struct row *row)
{
	if (batch->count == batch->capacity) {
		batch->capacity = batch->capacity * 2 + 16;
		batch->operations = must(realloc(batch->operations, batch->capacity * sizeof(struct operation)));
	}
	batch->operations[batch->count++] = (struct operation){ .deletes = deletes, .row = row };
	batch->size += row->key_size + row->value_size;
}

void engine_batch_put(struct engine_batch *batch, enum engine_space space, struct bytes key, struct bytes value)
{
	batch_add(batch, false, row_new(space, key, value, bytes_of(NULL, 0)));
}

void engine_batch_put_two(
	struct engine_batch *batch, enum engine_space space, struct bytes key, struct bytes head, struct bytes tail)
{
	batch_add(batch, false, row_new(space, key, head, tail));
}

void engine_batch_delete(struct engine_batch *batch, enum engine_space space, struct bytes key)
{
	batch_add(batch, true, row_new(space, key, bytes_of(NULL, 0), bytes_of(NULL, 0)));
}

enum status engine_apply(struct engine *engine, struct engine_batch *batch, uint64_t index, uint64_t term)
{
	assert(!engine->detached);
	if (shared_is_dead(engine->shared)) {
		engine_batch_clear(batch);
		return STATUS_OK;
	}
	if (engine->shared->shelf->failing != 0)
		return (enum status)engine->shared->shelf->failing;
	if (engine_meets_damage(engine))
		return STATUS_CORRUPT;
	if (engine->stuck)
		return STATUS_NO_SPACE;
	assert(index >= engine->table->index);
	table_own(&engine->table);
	for (size_t i = 0; i < batch->count; i++) {
		bool replaces = false;

		if (batch->operations[i].is_new)
			(void)table_find(engine->table, row_key(batch->operations[i].row), &replaces);
		assert(!replaces); /* The real engine could bring the old row back. */
		if (batch->operations[i].deletes && engine->deleted != NULL)
			table_put(engine->deleted, batch->operations[i].row);
		if (batch->operations[i].deletes)
			table_delete(engine->table, row_key(batch->operations[i].row));
		else
			table_put(engine->table, batch->operations[i].row);
	}
	engine->table->index = index;
	engine->table->term = term;
	engine->dirty += batch->size;
	engine_batch_clear(batch);
	return STATUS_OK;
}

void engine_model_scan(const struct engine *engine, const struct engine_batch *batch, struct bytes prefix, uint64_t id,
	engine_model_row_fn *fn, void *arg)
{
	struct row *first = row_new(ENGINE_SPACE_KEYS, prefix, bytes_of(NULL, 0), bytes_of(NULL, 0));
	const struct table *table = engine->table;
	bool found;

	for (size_t at = table_find(table, row_key(first), &found);
		at < table->count && bytes_starts_with(row_key(table->rows[at]), row_key(first)); at++)
		fn(arg, id, row_untagged_key(table->rows[at]), row_value(table->rows[at]));
	for (size_t i = 0; batch != NULL && i < batch->count; i++) {
		const struct operation *at = &batch->operations[i];

		if (!at->deletes && bytes_starts_with(row_key(at->row), row_key(first)))
			fn(arg, id, row_untagged_key(at->row), row_value(at->row));
	}
	row_unref(first);
}

static struct bytes value_before(const struct engine *engine, const struct engine_batch *batch, size_t operation)
{
	const struct bytes key = row_key(batch->operations[operation].row);
	bool found;

	while (operation-- > 0)
		if (bytes_equal(row_key(batch->operations[operation].row), key))
			return row_value(batch->operations[operation].row);
	const size_t at = table_find(engine->table, key, &found);

	return found ? row_value(engine->table->rows[at]) : bytes_of(NULL, 0);
}

void engine_model_new_writes(
	const struct engine *engine, struct engine_batch *batch, engine_model_write_fn *fn, void *arg)
{
	for (size_t i = batch->reported; fn != NULL && i < batch->count; i++) {
		const struct row *row = batch->operations[i].row;

		if (row->data[0] == ENGINE_SPACE_KEYS)
			fn(arg, row_untagged_key(row), value_before(engine, batch, i), row_value(row));
	}
	batch->reported = batch->count;
}

void engine_applied(const struct engine *engine, uint64_t *index, uint64_t *term)
{
	*index = engine->table->index;
	*term = engine->table->term;
}

/* A deleted row takes no space in the model. */
void engine_batch_frees(struct engine_batch *batch, size_t size)
{
	(void)batch, (void)size;
}
