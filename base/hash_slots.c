/* See base/hash_slots.h. */
#include "base/hash_slots.h"

#include <assert.h>
#include <string.h>

static struct hash_slot *slot_at(const struct hash_slots *table, uint32_t number)
{
	return (void *)(table->slots + (size_t)(number - 1) * table->slot_size);
}

static uint32_t *bucket_of(const struct hash_slots *table, struct hash128 hash)
{
	return &table->buckets[hash.high & (table->bucket_count - 1)];
}

static void link_slot(struct hash_slots *table, uint32_t number)
{
	struct hash_slot *slot = slot_at(table, number);
	uint32_t *bucket = bucket_of(table, slot->hash);

	slot->next = *bucket;
	*bucket = number;
}

static void rehash(struct hash_slots *table, uint32_t bucket_count)
{
	table->bucket_count = bucket_count;
	memset(table->buckets, 0, bucket_count * sizeof(*table->buckets));
	for (uint32_t number = 1; number <= table->count; number++)
		link_slot(table, number);
}

void hash_slots_init(struct hash_slots *table, void *memory, uint32_t capacity, uint32_t slot_size)
{
	assert(capacity > 0);
	assert((capacity & (capacity - 1)) == 0);
	assert(slot_size >= sizeof(struct hash_slot));
	*table = (struct hash_slots){ .slots = memory, .slot_size = slot_size, .capacity = capacity };
	table->buckets = (void *)(table->slots + (size_t)capacity * slot_size);
	rehash(table, 1);
}

void *hash_slots_find(struct hash_slots *table, struct hash128 hash)
{
	for (uint32_t number = table->count > 0 ? *bucket_of(table, hash) : 0; number != 0;) {
		struct hash_slot *slot = slot_at(table, number);

		if (hash128_equal(slot->hash, hash)) {
			if (!slot->recent) /* Leaves the cache line clean otherwise. */
				slot->recent = true;
			return slot;
		}
		number = slot->next;
	}
	return NULL;
}

/* Returns the number of the slot that it has unlinked. */
static uint32_t evict(struct hash_slots *table)
{
	struct hash_slot *victim;

	for (;; victim->recent = false) {
		table->hand = table->hand < table->capacity ? table->hand + 1 : 1;
		victim = slot_at(table, table->hand);
		if (!victim->recent)
			break;
	}
	uint32_t *link = bucket_of(table, victim->hash);
	while (*link != table->hand)
		link = &slot_at(table, *link)->next;
	*link = victim->next;
	return table->hand;
}

void *hash_slots_take(struct hash_slots *table, struct hash128 hash)
{
	struct hash_slot *slot = hash_slots_find(table, hash);

	if (slot != NULL)
		return slot;
	if (table->count >= table->bucket_count / 4 && table->bucket_count < table->capacity)
		rehash(table, 2 * table->bucket_count);
	const uint32_t number = table->count < table->capacity ? ++table->count : evict(table);
	slot = memset(slot_at(table, number), 0, table->slot_size);
	slot->hash = hash;
	link_slot(table, number);
	return slot;
}
