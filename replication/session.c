/* See replication/session.h. Records are found by client and slot in a hash index, and linked in the order of their log
 * indexes, so recording and evicting take constant time.
 *
 * Nothing depends on a record's position, or on the order of records with equal indexes. A table that was loaded from
 * rows therefore goes on like the one that wrote them. */
#include "replication/session.h"

#include <assert.h>

#include "base/hash.h"
#include "base/hash_index.h"
#include "base/prefetch.h"

enum { NONE = 0, INDEX_ITEMS_FIRST = 64 };
enum { PINNED_SHARE = 4 }; /* At most one in this many records is pinned. */

struct record {
	struct session_result result;
	uint32_t older, newer; /* Positions in a circular list through NONE. Free records are chained by `newer`. */
};
struct client {
	uint64_t id;
	uint64_t last_index; /* Of its newest record. */
};
struct session_table {
	uint32_t records_max, records_used; /* No position above records_used has been touched. */
	uint32_t first_free;
	uint32_t pinned_count;
	struct record *records;	   /* [1 + records_max] */
	struct hash_index by_slot; /* Of `records`. It grows in place, so that a small table touches few pages. */
	struct session_bounds bounds;
	bool evicted_ever;
	/* Maintained only until the table has bounds. */
	uint32_t clients_max, client_count;
	struct client *clients;	 /* [clients_max] */
	struct hash_index by_id; /* Of `clients`. */
};

static size_t aligned(size_t size)
{
	return (size + 63) & ~(size_t)63;
}

static size_t index_size(uint32_t items_max)
{
	return aligned(hash_index_slots(items_max) * sizeof(uint32_t));
}

size_t session_table_size(uint32_t clients_max)
{
	assert(clients_max > 0);
	assert(clients_max <= 1U << 20);
	const uint32_t records_max = clients_max * SESSION_RESULTS;
	return aligned(sizeof(struct session_table)) + aligned(clients_max * sizeof(struct client)) +
	       index_size(clients_max) + index_size(records_max) + (1 + records_max) * sizeof(struct record);
}

struct session_table *session_table_init(void *memory, uint32_t clients_max)
{
	assert(memory);
	assert(clients_max > 0);
	uint8_t *at = memory;
	struct session_table *table = memory;
	*table = (struct session_table){ .clients_max = clients_max, .records_max = clients_max * SESSION_RESULTS };
	at += aligned(sizeof(*table));
	table->clients = (struct client *)(void *)at;
	at += aligned(clients_max * sizeof(struct client));
	hash_index_init(&table->by_id, (uint32_t *)(void *)at, clients_max);
	at += index_size(clients_max);
	hash_index_init(&table->by_slot, (uint32_t *)(void *)at, INDEX_ITEMS_FIRST);
	at += index_size(table->records_max);
	table->records = (struct record *)(void *)at;
	at += (1 + table->records_max) * sizeof(struct record);
	assert((size_t)(at - (uint8_t *)memory) == session_table_size(clients_max));
	return table;
}

static uint64_t later(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

/* --- records ---------------------------------------------------------------------------------------- */

static uint64_t hash_of_slot(uint64_t client, uint32_t slot)
{
	return hash_id(client * UINT64_C(0xd6e8feb86659fd93) + slot);
}

static uint64_t hash_of_record(const void *records, uint32_t at)
{
	const struct session_result *result = &((const struct record *)records)[at].result;
	return hash_of_slot(result->client, session_slot(result->sequence));
}

static uint32_t find_record(const struct session_table *table, uint64_t client, uint32_t slot)
{
	HASH_INDEX_EACH(at, &table->by_slot, hash_of_slot(client, slot))
	{
		const struct session_result *result = &table->records[at].result;
		if (result->client == client && session_slot(result->sequence) == slot)
			return at;
	}
	return NONE;
}

static void unlink_record(struct record *records, uint32_t at)
{
	records[records[at].older].newer = records[at].newer;
	records[records[at].newer].older = records[at].older;
}

static void link_as_newest(struct record *records, uint32_t at)
{
	records[at].older = records[NONE].older;
	records[at].newer = NONE;
	records[records[NONE].older].newer = at;
	records[NONE].older = at;
}

static void grow_index(struct session_table *table)
{
	hash_index_reset(&table->by_slot, table->by_slot.size);
	for (uint32_t at = table->records[NONE].newer; at != NONE; at = table->records[at].newer)
		hash_index_add(&table->by_slot, hash_of_record(table->records, at), at);
}

static bool is_full(const struct session_table *table)
{
	return table->by_slot.count == table->records_max;
}

static bool is_pinned(const struct session_result *result)
{
	return result->start_us == SESSION_START_UNKNOWN;
}

static bool can_pin(const struct session_table *table)
{
	return table->pinned_count < table->records_max / PINNED_SHARE;
}

static void add_record(struct session_table *table, const struct session_result *result)
{
	assert(!is_full(table));
	if (table->by_slot.count == table->by_slot.size / 2)
		grow_index(table);
	uint32_t at = table->first_free;
	if (at != NONE)
		table->first_free = table->records[at].newer;
	else
		at = ++table->records_used;
	assert(at <= table->records_max);
	table->records[at].result = *result;
	table->pinned_count += is_pinned(result);
	link_as_newest(table->records, at);
	hash_index_add(&table->by_slot, hash_of_record(table->records, at), at);
}

static void evict_record(struct session_table *table, uint32_t at, session_evicted_fn *evicted, void *arg)
{
	struct record *record = &table->records[at];
	table->evicted_ever = true;
	table->bounds.floor_us = later(table->bounds.floor_us, record->result.start_us);
	evicted(arg, record->result.client, session_slot(record->result.sequence));
	hash_index_remove(&table->by_slot, at, hash_of_record, table->records);
	unlink_record(table->records, at);
	record->newer = table->first_free;
	table->first_free = at;
}

/* Moves pinned records out of the way, since their order does not matter. Some record must not be pinned. */
static uint32_t oldest_unpinned(struct record *records)
{
	while (is_pinned(&records[records[NONE].newer].result)) {
		const uint32_t at = records[NONE].newer;
		unlink_record(records, at);
		link_as_newest(records, at);
	}
	return records[NONE].newer;
}

/* Records that one entry has inherited go together, because their order is not stored. */
static void evict_oldest_records(struct session_table *table, session_evicted_fn *evicted, void *arg)
{
	struct record *records = table->records;
	const uint64_t index = records[oldest_unpinned(records)].result.index;
	while (table->by_slot.count > table->pinned_count && records[oldest_unpinned(records)].result.index == index)
		evict_record(table, records[NONE].newer, evicted, arg);
}

/* --- the limit on clients, which replicas of earlier releases apply too ----------------------------- */

static bool limits_clients(const struct session_table *table)
{
	return table->bounds.newest_us == 0;
}

static uint64_t hash_of_client(const void *clients, uint32_t at)
{
	return hash_id(((const struct client *)clients)[at].id);
}

static struct client *find_client(const struct session_table *table, uint64_t id)
{
	HASH_INDEX_EACH(at, &table->by_id, hash_id(id))
	{
		if (table->clients[at].id == id)
			return &table->clients[at];
	}
	return NULL;
}

/* Returns the position that it had. */
static uint32_t evict_oldest_client(struct session_table *table, session_evicted_fn *evicted, void *arg)
{
	uint32_t oldest = 0;
	for (uint32_t i = 1; i < table->client_count; i++) {
		const struct client *a = &table->clients[i], *b = &table->clients[oldest];
		if (a->last_index < b->last_index || (a->last_index == b->last_index && a->id < b->id))
			oldest = i;
	}
	for (uint32_t slot = 0; slot < SESSION_RESULTS; slot++) {
		const uint32_t at = find_record(table, table->clients[oldest].id, slot);
		if (at != NONE)
			evict_record(table, at, evicted, arg);
	}
	hash_index_remove(&table->by_id, oldest, hash_of_client, table->clients);
	return oldest;
}

/* False: there is no room for a new client, and `evicted` is NULL. */
static bool note_client(
	struct session_table *table, const struct session_result *result, session_evicted_fn *evicted, void *arg)
{
	struct client *client = find_client(table, result->client);
	if (client == NULL) {
		const bool full = table->client_count == table->clients_max;
		if (full && evicted == NULL)
			return false;
		const uint32_t at = full ? evict_oldest_client(table, evicted, arg) : table->client_count++;
		client = &table->clients[at];
		client->id = result->client;
		hash_index_add(&table->by_id, hash_id(client->id), at);
	}
	client->last_index = result->index;
	return true;
}

/* An index slot and its record are two cache misses in a row, so all slots are loaded before any record. */
void session_prefetch(const struct session_table *table, const struct session_write *writes, uint32_t count)
{
	const struct hash_index *index = &table->by_slot;

	for (uint32_t i = 0; i < count; i++) {
		const uint64_t hash = hash_of_slot(writes[i].client, session_slot(writes[i].sequence));
		prefetch(&index->slots[hash & (index->size - 1)], sizeof(uint32_t));
	}
	for (uint32_t i = 0; i < count; i++) {
		HASH_INDEX_EACH(at, index, hash_of_slot(writes[i].client, session_slot(writes[i].sequence)))
		{
			prefetch(&table->records[at], sizeof(struct record));
		}
	}
}

/* --- decisions -------------------------------------------------------------------------------------- */

enum session_verdict session_check(
	const struct session_table *table, const struct session_write *write, struct session_result *result)
{
	*result = (struct session_result){ .client = write->client, .sequence = write->sequence };
	if (write->sequence == 0 || write->sequence < write->low_water)
		return SESSION_UNKNOWN; /* The client itself says that it has finished with the write. */
	const uint32_t at = find_record(table, write->client, session_slot(write->sequence));
	const uint64_t recorded = at != NONE ? table->records[at].result.sequence : 0;
	if (recorded == write->sequence) {
		*result = table->records[at].result;
		return SESSION_REPEAT;
	}
	if (recorded > write->sequence)
		return SESSION_UNKNOWN; /* Its record may have been replaced. */
	if (write->start_us == SESSION_START_UNKNOWN)
		return write->retry && (table->evicted_ever || !can_pin(table)) ? SESSION_UNKNOWN : SESSION_NEW;
	const bool may_be_evicted =
		write->start_us != 0 ? write->start_us <= table->bounds.floor_us : table->evicted_ever;
	return write->retry && may_be_evicted ? SESSION_UNKNOWN : SESSION_NEW;
}

uint64_t session_start_us(const struct session_table *table, uint64_t now_us)
{
	return later(now_us, table->bounds.floor_us + 1);
}

/* The upper limit is not needed for safety. It keeps a wrong clock from raising the floor above everyone else. */
bool session_admits(const struct session_table *table, uint64_t start_us, uint64_t now_us)
{
	if (start_us == SESSION_START_UNKNOWN)
		return can_pin(table);
	return start_us == 0 || (start_us > table->bounds.floor_us &&
					start_us <= session_start_us(table, now_us + SESSION_AHEAD_MAX_US));
}

void session_record(struct session_table *table, struct session_result *result, session_evicted_fn *evicted, void *arg)
{
	assert(result->client != 0);
	assert(result->sequence != 0);
	assert(!is_pinned(result) || can_pin(table));
	/* A pinned record gives the table bounds too, which ends the eviction of whole clients. */
	table->bounds.newest_us = later(table->bounds.newest_us, is_pinned(result) ? 1 : result->start_us);
	if (limits_clients(table))
		(void)note_client(table, result, evicted, arg);
	const uint32_t at = find_record(table, result->client, session_slot(result->sequence));
	if (at == NONE) {
		if (is_full(table))
			evict_oldest_records(table, evicted, arg);
		add_record(table, result);
		return;
	}
	struct session_result *replaced = &table->records[at].result;
	assert(replaced->sequence < result->sequence);
	table->pinned_count += is_pinned(result) && !is_pinned(replaced);
	result->start_us = later(result->start_us, replaced->start_us);
	*replaced = *result;
	unlink_record(table->records, at);
	link_as_newest(table->records, at);
}

bool session_restore(struct session_table *table, const struct session_result *result)
{
	if (result->client == 0 || result->sequence == 0)
		return false;
	if (is_pinned(result) ? limits_clients(table) || !can_pin(table) : result->start_us > table->bounds.newest_us)
		return false;
	if (is_full(table) || find_record(table, result->client, session_slot(result->sequence)) != NONE)
		return false;
	if (limits_clients(table) && !note_client(table, result, NULL, NULL))
		return false;
	add_record(table, result);
	return true;
}

struct session_bounds session_bounds(const struct session_table *table)
{
	return table->bounds;
}

void session_raise_bounds(struct session_table *table, struct session_bounds bounds)
{
	assert(bounds.floor_us <= bounds.newest_us);
	table->bounds.floor_us = later(table->bounds.floor_us, bounds.floor_us);
	table->bounds.newest_us = later(table->bounds.newest_us, bounds.newest_us);
}

bool session_evicted_ever(const struct session_table *table)
{
	return table->evicted_ever;
}

void session_set_evicted_ever(struct session_table *table)
{
	table->evicted_ever = true;
}

/* A sum, so that the order of the records does not matter. */
uint64_t session_digest(const struct session_table *table)
{
	const uint64_t head[] = { table->evicted_ever, table->bounds.floor_us, table->bounds.newest_us };
	uint64_t digest = hash64(bytes_of(head, sizeof(head)));
	for (uint32_t at = table->records[NONE].newer; at != NONE; at = table->records[at].newer) {
		const struct session_result *result = &table->records[at].result;
		const uint64_t fields[] = { result->client, result->sequence, result->version, result->index,
			result->start_us, result->status | (uint64_t)result->part << 32 };
		digest += hash64(bytes_of(fields, sizeof(fields))) ^ result->masked_sum;
	}
	return digest;
}
