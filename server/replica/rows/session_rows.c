/* See server/replica/rows/session_rows.h. */
#include "server/replica/rows/session_rows.h"

#include <assert.h>
#include <endian.h>
#include <stdlib.h>

#include "base/array.h"
#include "server/replica/rows/load.h"

enum { ROW_VERSION = 3, ROW_SIZE_MAX = 1 + 6 * 8 + 2 * 4, KEY_SIZE = 8 + 4 };

struct session_write session_write_of(const struct command *command)
{
	return (struct session_write){ .client = command->client,
		.sequence = command->sequence,
		.low_water = command->low_water,
		.start_us = command->start_us,
		.retry = command->retry };
}

static struct bytes row_key(uint8_t key[KEY_SIZE], uint64_t client, uint32_t slot)
{
	client = htobe64(client);
	slot = htobe32(slot);
	memcpy(key, &client, sizeof(client));
	memcpy(key + sizeof(client), &slot, sizeof(slot));
	return bytes_of(key, KEY_SIZE);
}

static void delete_row(void *batch, uint64_t client, uint32_t slot)
{
	uint8_t key[KEY_SIZE];

	engine_batch_delete(batch, ENGINE_SPACE_SESSIONS, row_key(key, client, slot));
}

void session_rows_record(struct session_table *table, struct engine_batch *batch, struct session_result result)
{
	uint8_t key[KEY_SIZE], row[ROW_SIZE_MAX];
	struct packer packer = { .data = row, .capacity = sizeof(row) };

	session_record(table, &result, delete_row, batch);
	pack_u8(&packer, ROW_VERSION);
	pack_u64(&packer, result.client);
	pack_u64(&packer, result.sequence);
	pack_u64(&packer, result.version);
	pack_u64(&packer, result.index);
	pack_u32(&packer, result.status);
	pack_u32(&packer, result.part);
	if (result.start_us != 0 || result.masked_sum != 0)
		pack_u64(&packer, result.start_us);
	if (result.masked_sum != 0)
		pack_u64(&packer, result.masked_sum);
	assert(!packer.overflow);
	engine_batch_put(batch, ENGINE_SPACE_SESSIONS, row_key(key, result.client, session_slot(result.sequence)),
		bytes_of(row, packer.size));
}

enum status driver_session_decode(struct bytes row, struct session_result *result)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, row);
	const uint8_t version = unpack_u8(&unpacker);
	*result = (struct session_result){ .client = unpack_u64(&unpacker) };
	result->sequence = unpack_u64(&unpacker);
	result->version = unpack_u64(&unpacker);
	result->index = unpack_u64(&unpacker);
	result->status = unpack_u32(&unpacker);
	result->part = unpack_u32(&unpacker);
	if (unpacker.at < unpacker.size)
		result->start_us = unpack_u64(&unpacker);
	if (unpacker.at < unpacker.size)
		result->masked_sum = unpack_u64(&unpacker);
	if (!unpack_end(&unpacker) || version == 0 || result->client == 0)
		return STATUS_CORRUPT;
	return version == ROW_VERSION ? STATUS_OK : STATUS_UNSUPPORTED;
}

struct loaded {
	struct session_result *results;
	uint32_t count;
};

static enum status load_row(void *arg, struct bytes key, struct bytes row)
{
	struct loaded *loaded = arg;

	(void)key;
	if (!ARRAY_MAKE_ROOM(loaded->results, loaded->count))
		return STATUS_NO_MEMORY;
	return driver_session_decode(row, &loaded->results[loaded->count++]);
}

static int compare_indexes(const void *a, const void *b)
{
	const struct session_result *left = a, *right = b;

	return ARRAY_ORDER(left->index, right->index);
}

enum status session_rows_load(struct session_table *table, struct engine *engine)
{
	struct loaded loaded = { 0 };
	enum status status = rows_load(engine, ENGINE_SPACE_SESSIONS, bytes_of(NULL, 0), load_row, &loaded);

	ARRAY_SORT(loaded.results, loaded.count, compare_indexes);
	for (uint32_t i = 0; status == STATUS_OK && i < loaded.count; i++)
		if (!session_restore(table, &loaded.results[i]))
			status = STATUS_CORRUPT;
	free(loaded.results);
	return status;
}
