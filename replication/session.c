/* replication/session.c: see replication/session.h.
 *
 * One block: the header, `clients` (compact, so that the search for who was used longest ago stays in few cache
 * lines), an index by client, and the rings. All zero is an empty table, and a ring is first touched when its
 * client writes.
 *
 * Nothing here depends on where in the block a client landed: the verdicts, the eviction and the digest are functions
 * of the set of records and of `evicted_ever` alone, so a table restored in any order goes on like the one that was
 * written. The last use of a client is the highest log index among its records. The newest record is only ever replaced
 * by a newer one, so that index is never lost from the ring. */
#include "replication/session.h"

#include <assert.h>
#include <string.h>

#include "base/hash.h"
#include "base/hash_index.h"

struct entry {
	uint64_t sequence, version, index; /* sequence 0: empty */
	uint32_t status, part;
};
struct client {
	uint64_t id;
	uint64_t last_index; /* of its last record */
};
struct session_table {
	uint32_t clients_max, count;
	bool evicted_ever;
	struct client *clients;			/* [clients_max], the first `count` in use */
	struct entry (*rings)[SESSION_RESULTS]; /* [clients_max] */
	struct hash_index by_id;		/* Of `clients`. */
};

static size_t aligned(size_t size)
{
	return (size + 63) & ~(size_t)63;
}

size_t session_table_size(uint32_t clients_max)
{
	assert(clients_max > 0);
	assert(clients_max <= 1U << 24);
	return aligned(sizeof(struct session_table)) + aligned(clients_max * sizeof(struct client)) +
	       aligned(hash_index_slots(clients_max) * sizeof(uint32_t)) +
	       clients_max * sizeof(struct entry[SESSION_RESULTS]);
}

struct session_table *session_table_init(void *memory, uint32_t clients_max)
{
	assert(memory);
	assert(clients_max > 0);
	uint8_t *at = memory;
	struct session_table *table = memory;
	*table = (struct session_table){ .clients_max = clients_max };
	at += aligned(sizeof(*table));
	table->clients = (struct client *)(void *)at;
	at += aligned(clients_max * sizeof(struct client));
	hash_index_init(&table->by_id, (uint32_t *)(void *)at, clients_max);
	at += aligned(table->by_id.size * sizeof(uint32_t));
	table->rings = (struct entry(*)[SESSION_RESULTS])(void *)at;
	at += clients_max * sizeof(struct entry[SESSION_RESULTS]);
	assert((size_t)(at - (uint8_t *)memory) == session_table_size(clients_max));
	return table;
}

/* --- the index ------------------------------------------------------------------------------------- */

static uint64_t hash_of_client(const void *clients, uint32_t at)
{
	return hash_id(((const struct client *)clients)[at].id);
}

/* Position in clients, or -1. */
static int64_t find(const struct session_table *table, uint64_t client)
{
	HASH_INDEX_EACH(at, &table->by_id, hash_id(client))
	{
		if (table->clients[at].id == client)
			return at;
	}
	return -1;
}

/* --- records ---------------------------------------------------------------------------------------- */

enum session_verdict session_check(const struct session_table *table, uint64_t client, uint64_t sequence,
	uint64_t low_water, bool retry, struct session_result *result)
{
	*result = (struct session_result){ .client = client, .sequence = sequence };
	if (sequence == 0 || sequence < low_water)
		return SESSION_UNKNOWN; /* the client itself says that it is done with it */
	int64_t at = find(table, client);
	if (at < 0)
		return retry && table->evicted_ever ? SESSION_UNKNOWN : SESSION_NEW;
	const struct entry *entry = &table->rings[at][sequence % SESSION_RESULTS];
	if (entry->sequence == sequence) {
		result->version = entry->version;
		result->index = entry->index;
		result->status = entry->status;
		result->part = entry->part;
		return SESSION_REPEAT;
	}
	if (entry->sequence > sequence)
		return SESSION_UNKNOWN; /* what may have stood here was overwritten */
	return retry && table->evicted_ever ? SESSION_UNKNOWN : SESSION_NEW;
}

static uint32_t oldest(const struct session_table *table)
{
	assert(table->count > 0);
	uint32_t oldest = 0;
	for (uint32_t i = 1; i < table->count; i++) {
		const struct client *a = &table->clients[i], *b = &table->clients[oldest];
		if (a->last_index < b->last_index || (a->last_index == b->last_index && a->id < b->id))
			oldest = i;
	}
	return oldest;
}

static void place(struct session_table *table, uint32_t at, uint64_t client)
{
	assert(table->rings[at][0].sequence == 0);
	table->clients[at] = (struct client){ .id = client };
	hash_index_add(&table->by_id, hash_id(client), at);
}

static void put(struct session_table *table, uint32_t at, const struct session_result *result)
{
	struct entry *entry = &table->rings[at][result->sequence % SESSION_RESULTS];
	assert(entry->sequence < result->sequence);
	*entry = (struct entry){ .sequence = result->sequence,
		.version = result->version,
		.index = result->index,
		.status = result->status,
		.part = result->part };
	if (table->clients[at].last_index < result->index)
		table->clients[at].last_index = result->index;
}

void session_record(struct session_table *table, const struct session_result *result, uint32_t *slot, uint64_t *evicted)
{
	assert(result->client != 0);
	assert(result->sequence != 0);
	*slot = (uint32_t)(result->sequence % SESSION_RESULTS);
	*evicted = 0;
	int64_t at = find(table, result->client);
	if (at < 0 && table->count < table->clients_max) {
		at = table->count;
		place(table, table->count, result->client);
		table->count++;
	} else if (at < 0) {
		at = oldest(table);
		*evicted = table->clients[at].id;
		table->evicted_ever = true;
		hash_index_remove(&table->by_id, (uint32_t)at, hash_of_client, table->clients);
		memset(table->rings[at], 0, sizeof(table->rings[at]));
		place(table, (uint32_t)at, result->client);
	}
	put(table, (uint32_t)at, result);
	assert(table->count <= table->clients_max);
}

bool session_restore(struct session_table *table, const struct session_result *result)
{
	if (result->client == 0 || result->sequence == 0)
		return false;
	int64_t at = find(table, result->client);
	if (at < 0) {
		if (table->count == table->clients_max)
			return false;
		at = table->count;
		place(table, table->count, result->client);
		table->count++;
	}
	if (table->rings[at][result->sequence % SESSION_RESULTS].sequence >= result->sequence)
		return false;
	put(table, (uint32_t)at, result);
	return true;
}

bool session_evicted_ever(const struct session_table *table)
{
	return table->evicted_ever;
}

void session_set_evicted_ever(struct session_table *table)
{
	table->evicted_ever = true;
}

/* A sum over the records: the same whatever the order in which they came. */
uint64_t session_digest(const struct session_table *table)
{
	uint64_t digest = table->evicted_ever ? 0x5851f42d4c957f2d : 0;
	for (uint32_t at = 0; at < table->count; at++) {
		for (unsigned i = 0; i < SESSION_RESULTS; i++) {
			const struct entry *entry = &table->rings[at][i];
			uint64_t record[5] = { table->clients[at].id, entry->sequence, entry->version, entry->index,
				entry->status | (uint64_t)entry->part << 32 };
			if (entry->sequence != 0)
				digest += hash64(bytes_of(record, sizeof(record)));
		}
	}
	return digest;
}
