/* Point reads, iterators and digests of the modelled engine. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "storage/engine/engine_feed.h"
#include "storage/engine/engine_scrub.h"
#include "tests/sim/engine_store.h"

struct engine_iter {
	struct table *table;
	size_t at;
	uint8_t prefix[ENGINE_KEY_MAX + 1];
	size_t prefix_size;
	size_t cold_at;	   /* The position that misses the cache; SIZE_MAX if none does. */
	size_t first, end; /* The positions of its range. */
	bool reverse;	   /* The next row is the one before `at`. */
};

static unsigned cold, reads; /* One in `cold` reads misses the cache. */
static bool inspecting;

void engine_model_cold(unsigned one_in)
{
	cold = one_in;
	reads = 0;
}

static size_t tagged(uint8_t out[ENGINE_KEY_MAX + 1], enum engine_space space, struct bytes key)
{
	assert(key.size <= ENGINE_KEY_MAX);
	out[0] = (uint8_t)space;
	if (key.size > 0)
		memcpy(out + 1, key.data, key.size);
	return key.size + 1;
}

void engine_model_inspect(bool on)
{
	inspecting = on;
}

enum status engine_get(struct engine *engine, enum engine_space space, struct bytes key, struct buffer **row)
{
	uint8_t full[ENGINE_KEY_MAX + 1];
	size_t size = tagged(full, space, key);
	bool found;
	size_t at = table_find(engine->table, bytes_of(full, size), &found);

	*row = NULL;
	if (engine->detached)
		return STATUS_BUSY;
	if (engine_meets_damage(engine) && !inspecting)
		return STATUS_CORRUPT;
	if (!found)
		return STATUS_NOT_FOUND;
	*row = buffer_copy(row_value(engine->table->rows[at]));
	return *row == NULL ? STATUS_NO_MEMORY : STATUS_OK;
}

enum status engine_get_cached(struct engine *engine, enum engine_space space, struct bytes key, struct buffer **row)
{
	*row = NULL;
	if (cold != 0 && ++reads % cold == 0)
		return STATUS_BUSY;
	return engine_get(engine, space, key, row);
}

enum status engine_lookup(struct engine *engine, struct bytes key, bool may_block, struct buffer **row)
{
	return (may_block ? engine_get : engine_get_cached)(engine, ENGINE_SPACE_KEYS, key, row);
}

enum status engine_iter_open(struct engine *engine, enum engine_space space, struct bytes prefix, struct bytes after,
	struct engine_iter **out)
{
	struct engine_iter *iter = must(calloc(1, sizeof(*iter)));
	uint8_t behind[ENGINE_KEY_MAX + 1];
	bool found;

	*out = NULL;
	if (engine->detached || engine_meets_damage(engine)) {
		free(iter);
		return engine->detached ? STATUS_BUSY : STATUS_CORRUPT;
	}
	iter->table = table_ref(engine->table);
	iter->cold_at = SIZE_MAX;
	iter->end = iter->table->count;
	iter->prefix_size = tagged(iter->prefix, space, prefix);
	iter->at = table_find(iter->table, bytes_of(iter->prefix, iter->prefix_size), &found);
	if (after.size > 0) {
		size_t size = tagged(behind, space, after);
		size_t at = table_find(iter->table, bytes_of(behind, size), &found);

		if (found)
			at++;
		if (at > iter->at)
			iter->at = at;
	}
	*out = iter;
	return STATUS_OK;
}

enum status engine_iter_open_bulk(struct engine *engine, struct bytes after, struct engine_iter **out)
{
	return engine_iter_open(engine, ENGINE_SPACE_KEYS, bytes_of(NULL, 0), after, out);
}

enum status engine_iter_open_cached(struct engine *engine, enum engine_space space, struct bytes prefix,
	struct bytes after, struct engine_iter **out)
{
	enum status status = engine_iter_open(engine, space, prefix, after, out);

	if (status == STATUS_OK && cold != 0 && ++reads % cold == 0)
		(*out)->cold_at = (*out)->at + reads % 3;
	return status;
}

static size_t iter_find(const struct engine_iter *iter, struct bytes key, bool *found)
{
	uint8_t full[ENGINE_KEY_MAX + 1];

	return table_find(iter->table, bytes_of(full, tagged(full, iter->prefix[0], key)), found);
}

enum status engine_iter_range(struct engine_iter *iter, struct bytes from, struct bytes before, bool reverse)
{
	const struct bytes prefix = bytes_of(iter->prefix, iter->prefix_size);
	bool found;
	const size_t first = iter_find(iter, from, &found);
	const size_t end = before.size > 0 ? iter_find(iter, before, &found) : iter->table->count;

	iter->first = iter->end = first > iter->at ? first : iter->at;
	while (iter->end < end && bytes_starts_with(row_key(iter->table->rows[iter->end]), prefix))
		iter->end++;
	iter->reverse = reverse;
	iter->at = reverse ? iter->end : iter->first;
	return STATUS_OK;
}

enum status engine_iter_next(struct engine_iter *iter, struct bytes *key, struct bytes *value)
{
	const struct row *row;

	if (iter->at == iter->cold_at)
		return STATUS_BUSY;
	if (iter->reverse ? iter->at <= iter->first : iter->at >= iter->end)
		return STATUS_END;
	row = iter->table->rows[iter->at - iter->reverse];
	if (!bytes_starts_with(row_key(row), bytes_of(iter->prefix, iter->prefix_size)))
		return STATUS_END;
	iter->at = iter->reverse ? iter->at - 1 : iter->at + 1;
	*key = bytes_of(row->data + 1, row->key_size - 1);
	*value = row_value(row);
	return STATUS_OK;
}

void engine_iter_skip_to(struct engine_iter *iter, struct bytes key)
{
	bool found;

	iter->at = iter_find(iter, key, &found);
	iter->at += iter->reverse && found;
}

/* The model has no tombstones. */
void engine_iter_skip_gaps(struct engine_iter *iter)
{
	(void)iter;
}

void engine_iter_close(struct engine_iter *iter)
{
	if (!iter)
		return;
	table_unref(iter->table);
	free(iter);
}

enum status engine_scan(struct engine *engine, enum engine_space space, struct bytes prefix, struct bytes after,
	uint32_t limit, size_t size_max, engine_scan_fn *fn, void *arg, bool *more)
{
	struct engine_iter *iter;
	struct bytes key, value;
	uint32_t count = 0;
	size_t total = 0;
	enum status status = engine_iter_open(engine, space, prefix, after, &iter);

	*more = false;
	while (status == STATUS_OK && (status = engine_iter_next(iter, &key, &value)) == STATUS_OK) {
		if ((limit != 0 && count == limit) || (size_max != 0 && total > size_max)) {
			*more = true;
			break;
		}
		count++;
		total += key.size + value.size;
		if (!fn(arg, key, value))
			break;
	}
	if (iter != NULL)
		engine_iter_close(iter);
	return status == STATUS_END ? STATUS_OK : status;
}

enum status engine_iter_open_feed(
	struct engine *engine, struct bytes prefix, struct bytes after, struct engine_iter **out)
{
	return engine_iter_open(engine, ENGINE_SPACE_KEYS, prefix, after, out);
}

uint64_t engine_size(struct engine *engine)
{
	uint64_t size = 0;

	for (size_t i = 0; i < engine->table->count; i++)
		size += row_key(engine->table->rows[i]).size + row_value(engine->table->rows[i]).size;
	return size;
}

uint64_t engine_size_after(struct engine *engine, struct bytes prefix, struct bytes after)
{
	struct engine_iter *iter;
	struct bytes key, value;
	uint64_t size = 0;

	if (engine_iter_open(engine, ENGINE_SPACE_KEYS, prefix, after, &iter) != STATUS_OK)
		return 0;
	while (engine_iter_next(iter, &key, &value) == STATUS_OK)
		size += key.size + value.size;
	engine_iter_close(iter);
	return size;
}

/* The model has one file, and its damage is always found. */
enum status engine_scrub_next(struct engine *engine, struct engine_scrub *cursor, uint64_t *bytes)
{
	if (shared_is_dead(engine->shared) || engine->detached)
		return STATUS_BUSY;
	const struct stored *stored = stored_find(engine->shared->shelf, engine->id);

	if (engine->damaged)
		return STATUS_CORRUPT;
	if (cursor->begun)
		return STATUS_END;
	for (size_t i = 0; stored->flushed != NULL && i < stored->flushed->count; i++)
		*bytes += row_key(stored->flushed->rows[i]).size + row_value(stored->flushed->rows[i]).size;
	cursor->begun = true;
	engine->damaged = stored->damaged;
	return engine->damaged ? STATUS_CORRUPT : STATUS_OK;
}

void engine_forget_cached_rows(struct engine *engine)
{
	(void)engine; /* The model has no row cache. */
}

uint64_t engine_condemnations;

uint64_t engine_model_condemnations(void)
{
	return engine_condemnations;
}

void engine_condemn(struct engine *engine)
{
	engine_condemnations++;
	engine->damaged = engine->condemned = true;
	if (!shared_is_dead(engine->shared))
		stored_find(engine->shared->shelf, engine->id)->condemned = true;
}

bool engine_condemned(const struct engine *engine)
{
	return engine->condemned;
}

enum status engine_digest(struct engine *engine, uint64_t *digest)
{
	uint64_t sum = 0;

	if (engine->damaged)
		return STATUS_CORRUPT;
	for (size_t i = 0; i < engine->table->count; i++) {
		const struct row *row = engine->table->rows[i];

		if (row->data[0] == ENGINE_SPACE_MARKS || row->data[0] == ENGINE_SPACE_ENDS)
			continue;
		sum = hash64_seeded(row_value(row), hash64_seeded(row_key(row), sum));
	}
	*digest = sum;
	return STATUS_OK;
}
