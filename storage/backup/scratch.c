/* See scratch.h. The records are rows of an engine of their own. A Bloom filter of fixed size answers most lookups of
 * keys that did not change. */
#include "storage/backup/scratch.h"

#include <stdio.h>

#include "base/hash.h"
#include "storage/disk.h"
#include "storage/engine/engine.h"

enum {
	ENGINE_ID = 1,
	CACHE_SIZE = 8 << 20,
	WRITE_BUFFER_SIZE = 16 << 20,
	BATCH_SIZE = 1 << 20,
	FILTER_BITS = 1 << 24,
	HEAD_SIZE = 2 + 4 * 8,
};

struct backup_scratch {
	char dir[DISK_PATH_MAX];
	struct engine_shared *shared; /* NULL before the first put, like the next three. */
	struct engine *engine;
	struct engine_batch *batch;
	uint8_t *filter;
	uint64_t commits;
	struct buffer *row; /* Of the last get. */
	struct engine_iter *walk;
};

static enum status open_shared(const char *dir, struct engine_shared **shared)
{
	const struct engine_options options = { .dir = dir,
		.cache_size = CACHE_SIZE,
		.write_buffer_budget = WRITE_BUFFER_SIZE,
		.write_buffer_size = WRITE_BUFFER_SIZE };
	enum status status = engine_shared_open(&options, shared);

	if (status == STATUS_OK)
		status = engine_remove(*shared, ENGINE_ID);
	return status == STATUS_NOT_FOUND && *shared != NULL ? STATUS_OK : status;
}

enum status backup_scratch_remove(const char *dir)
{
	struct engine_shared *shared = NULL;
	const enum status status = open_shared(dir, &shared);

	if (shared != NULL)
		engine_shared_close(shared);
	return status;
}

struct backup_scratch *backup_scratch_new(const char *dir)
{
	struct backup_scratch *scratch = calloc(1, sizeof(*scratch));

	if (scratch != NULL)
		snprintf(scratch->dir, sizeof(scratch->dir), "%s", dir);
	return scratch;
}

static void end_walk(struct backup_scratch *scratch)
{
	if (scratch->walk != NULL)
		engine_iter_close(scratch->walk);
	scratch->walk = NULL;
}

void backup_scratch_free(struct backup_scratch *scratch)
{
	if (scratch == NULL)
		return;
	end_walk(scratch);
	buffer_unref(scratch->row);
	if (scratch->batch != NULL)
		engine_batch_free(scratch->batch);
	if (scratch->engine != NULL)
		engine_close(scratch->engine);
	if (scratch->shared != NULL) {
		const enum status status = engine_remove(scratch->shared, ENGINE_ID);

		(void)status; /* What stays is removed at the next use of the directory, or the next start. */
		engine_shared_close(scratch->shared);
	}
	free(scratch->filter);
	free(scratch);
}

static enum status create(struct backup_scratch *scratch)
{
	assert(scratch->batch == NULL);
	scratch->batch = engine_batch_new();
	scratch->filter = calloc(FILTER_BITS / 8, 1);
	if (scratch->batch == NULL || scratch->filter == NULL)
		return STATUS_NO_MEMORY;
	const enum status status = open_shared(scratch->dir, &scratch->shared);
	return status == STATUS_OK ? engine_open(scratch->shared, ENGINE_ID, true, &scratch->engine) : status;
}

static bool filter_bit(uint8_t *filter, uint64_t hash, bool set)
{
	const uint32_t bit = (uint32_t)(hash % FILTER_BITS);
	const uint8_t mask = (uint8_t)(1U << bit % 8);

	if (set)
		filter[bit / 8] |= mask;
	return (filter[bit / 8] & mask) != 0;
}

static bool filter_probe(uint8_t *filter, struct bytes key, bool set)
{
	const uint64_t hash = hash64(key);

	return filter_bit(filter, hash, set) && filter_bit(filter, hash >> 32, set);
}

static enum status decode(struct bytes key, struct bytes row, struct backup_record *record)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, row);
	record->kind = unpack_u8(&unpacker);
	record->large = unpack_u8(&unpacker) != 0;
	record->hash = unpack_u64(&unpacker);
	record->stamp = unpack_u64(&unpacker);
	record->version = unpack_u64(&unpacker);
	record->expires_us = unpack_u64(&unpacker);
	record->key = key;
	record->value = unpack_raw(&unpacker, unpacker.size - unpacker.at);
	return unpacker.bad ? STATUS_CORRUPT : STATUS_OK;
}

enum status backup_scratch_get(struct backup_scratch *scratch, struct bytes key, struct backup_record *record)
{
	if (scratch->engine == NULL || !filter_probe(scratch->filter, key, false))
		return STATUS_NOT_FOUND;
	buffer_unref(scratch->row);
	scratch->row = NULL;
	const enum status status = engine_get(scratch->engine, ENGINE_SPACE_KEYS, key, &scratch->row);
	return status == STATUS_OK ? decode(key, buffer_bytes(scratch->row), record) : status;
}

enum status backup_scratch_commit(struct backup_scratch *scratch)
{
	uint64_t flushed;

	if (scratch->engine == NULL)
		return STATUS_OK;
	const enum status status = engine_apply(scratch->engine, scratch->batch, ++scratch->commits, 1);
	return status == STATUS_OK && engine_flush_wanted(scratch->engine) ? engine_flush(scratch->engine, &flushed)
									   : status;
}

enum status backup_scratch_put(struct backup_scratch *scratch, const struct backup_record *record)
{
	struct backup_record known;
	uint8_t head[HEAD_SIZE];
	struct packer packer;
	enum status status = scratch->engine == NULL ? create(scratch) : STATUS_OK;

	if (status != STATUS_OK)
		return status;
	status = backup_scratch_get(scratch, record->key, &known);
	if (status == STATUS_OK ? known.stamp > record->stamp : status != STATUS_NOT_FOUND)
		return status;
	pack_init(&packer, head, sizeof(head));
	pack_u8(&packer, record->kind);
	pack_u8(&packer, record->large);
	pack_u64(&packer, record->hash);
	pack_u64(&packer, record->stamp);
	pack_u64(&packer, record->version);
	pack_u64(&packer, record->expires_us);
	engine_batch_put_two(scratch->batch, ENGINE_SPACE_KEYS, record->key, pack_result(&packer), record->value);
	filter_probe(scratch->filter, record->key, true);
	return engine_batch_size(scratch->batch) < BATCH_SIZE ? STATUS_OK : backup_scratch_commit(scratch);
}

enum status backup_scratch_seek(struct backup_scratch *scratch, struct bytes prefix)
{
	end_walk(scratch);
	if (scratch->engine == NULL)
		return STATUS_OK;
	return engine_iter_open(scratch->engine, ENGINE_SPACE_KEYS, prefix, bytes_of(NULL, 0), &scratch->walk);
}

enum status backup_scratch_next(struct backup_scratch *scratch, struct backup_record *record)
{
	struct bytes key, row;

	if (scratch->walk == NULL)
		return STATUS_END;
	const enum status status = engine_iter_next(scratch->walk, &key, &row);
	if (status == STATUS_END)
		end_walk(scratch);
	return status == STATUS_OK ? decode(key, row, record) : status;
}
