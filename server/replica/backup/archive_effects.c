/* See archive_effects.h. A row's key is "effects/" and its block's number, big-endian. Its value is the bits
 * and the lowest commit version, little-endian. */
#include "server/replica/backup/archive_effects.h"

#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "server/replica/row_reader.h"

#define MARK_PREFIX "effects/"
enum {
	PREFIX_SIZE = sizeof(MARK_PREFIX) - 1,
	MARK_KEY_SIZE = PREFIX_SIZE + 8,
	PER_BYTE = 4,
	PER_BLOCK = 256,
	BITS_SIZE = PER_BLOCK / PER_BYTE,
	BLOCKS_MAX = 16384, /* 4 million entries in 1.25 MiB. */
};

struct effect_block {
	uint64_t number;	/* Its first index, divided by PER_BLOCK. */
	uint64_t lowest_commit; /* UINT64_MAX if no entry commits a piece. */
	uint8_t bits[BITS_SIZE];
};

static struct bytes mark_key(const struct effect_block *block, uint8_t key[MARK_KEY_SIZE])
{
	const uint64_t number = htobe64(block->number);

	memcpy(key, MARK_PREFIX, PREFIX_SIZE);
	memcpy(key + PREFIX_SIZE, &number, sizeof(number));
	return bytes_of(key, MARK_KEY_SIZE);
}

static uint64_t last_index(const struct effect_block *block)
{
	return block->number * PER_BLOCK + PER_BLOCK - 1;
}

static unsigned effect_in(const struct effect_block *block, uint64_t index)
{
	return block->bits[index % PER_BLOCK / PER_BYTE] >> (2 * (index % PER_BYTE)) & 3;
}

/* Returns NULL if out of memory. */
static struct effect_block *append(struct archive_effects *effects, uint64_t number)
{
	if (!ARRAY_RESERVE(effects->blocks, effects->capacity, effects->count, 1))
		return NULL;
	effects->blocks[effects->count] = (struct effect_block){ .number = number, .lowest_commit = UINT64_MAX };
	return &effects->blocks[effects->count++];
}

void archive_effects_store(struct archive_effects *effects, struct engine_batch *batch)
{
	uint8_t key[MARK_KEY_SIZE], value[BITS_SIZE + sizeof(uint64_t)];

	if (effects->dirty && effects->count > 0) {
		const struct effect_block *block = &effects->blocks[effects->count - 1];
		const uint64_t lowest = htole64(block->lowest_commit);

		memcpy(value, block->bits, BITS_SIZE);
		memcpy(value + BITS_SIZE, &lowest, sizeof(lowest));
		engine_batch_put(batch, ENGINE_SPACE_MARKS, mark_key(block, key), bytes_of(value, sizeof(value)));
	}
	effects->dirty = false;
}

enum status archive_effects_add(struct archive_effects *effects, struct engine_batch *batch, uint64_t index,
	unsigned effect, uint64_t commit_version)
{
	if (effects->count == 0 || index > last_index(&effects->blocks[effects->count - 1])) {
		archive_effects_store(effects, batch);
		if (append(effects, index / PER_BLOCK) == NULL)
			return STATUS_NO_MEMORY;
	}
	struct effect_block *block = &effects->blocks[effects->count - 1];
	block->bits[index % PER_BLOCK / PER_BYTE] |= (uint8_t)(effect << (2 * (index % PER_BYTE)));
	if (commit_version < block->lowest_commit)
		block->lowest_commit = commit_version;
	effects->dirty = true;
	return STATUS_OK;
}

/* The position of the first block that ends at `index` or later. */
static uint32_t seek(const struct archive_effects *effects, uint64_t index)
{
	uint32_t low = 0;

	for (uint32_t high = effects->count; low < high;) {
		const uint32_t middle = low + (high - low) / 2;

		if (last_index(&effects->blocks[middle]) < index)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

unsigned archive_effects_at(const struct archive_effects *effects, uint64_t index)
{
	const uint32_t at = seek(effects, index);

	if (at == effects->count || effects->blocks[at].number != index / PER_BLOCK)
		return 0;
	return effect_in(&effects->blocks[at], index);
}

uint64_t archive_effects_next_commit(const struct archive_effects *effects, uint64_t index, uint64_t version)
{
	for (uint32_t at = seek(effects, index + 1); at < effects->count; at++) {
		const struct effect_block *block = &effects->blocks[at];
		const uint64_t first = block->number * PER_BLOCK;

		if (block->lowest_commit > version)
			continue;
		for (uint64_t next = first > index ? first : index + 1; next <= last_index(block); next++)
			if (effect_in(block, next) != 0)
				return next;
	}
	return UINT64_MAX;
}

uint64_t archive_effects_next(const struct archive_effects *effects, uint64_t index)
{
	return archive_effects_next_commit(effects, index, UINT64_MAX);
}

void archive_effects_drop(struct archive_effects *effects, struct engine_batch *batch, uint64_t upto)
{
	uint8_t key[MARK_KEY_SIZE];
	uint32_t dropped = 0;

	for (; dropped < effects->count && last_index(&effects->blocks[dropped]) <= upto; dropped++)
		engine_batch_delete(batch, ENGINE_SPACE_MARKS, mark_key(&effects->blocks[dropped], key));
	if (dropped == 0)
		return;
	effects->count -= dropped;
	memmove(effects->blocks, effects->blocks + dropped, effects->count * sizeof(*effects->blocks));
}

bool archive_effects_full(const struct archive_effects *effects)
{
	return effects->count >= BLOCKS_MAX;
}

uint64_t archive_effects_drop_oldest(struct archive_effects *effects, struct engine_batch *batch)
{
	const uint64_t upto = last_index(&effects->blocks[0]);

	archive_effects_drop(effects, batch, upto);
	return upto;
}

static enum status load_block(void *arg, struct bytes key, struct bytes value)
{
	struct archive_effects *effects = arg;
	uint64_t number, lowest;

	if (key.size != MARK_KEY_SIZE || value.size != BITS_SIZE + sizeof(lowest))
		return STATUS_CORRUPT;
	memcpy(&number, (const uint8_t *)key.data + PREFIX_SIZE, sizeof(number));
	struct effect_block *block = append(effects, be64toh(number));
	if (block == NULL)
		return STATUS_NO_MEMORY;
	memcpy(block->bits, value.data, BITS_SIZE);
	memcpy(&lowest, (const uint8_t *)value.data + BITS_SIZE, sizeof(lowest));
	block->lowest_commit = le64toh(lowest);
	return STATUS_OK;
}

enum status archive_effects_load(struct archive_effects *effects, struct engine *engine)
{
	return rows_load(engine, ENGINE_SPACE_MARKS, bytes_text(MARK_PREFIX), load_block, effects);
}

void archive_effects_free(struct archive_effects *effects)
{
	free(effects->blocks);
	*effects = (struct archive_effects){ 0 };
}
