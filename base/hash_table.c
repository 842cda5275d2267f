/* See base/hash_table.h. */
#include "base/hash_table.h"

#include <stdlib.h>

enum { BUCKETS_MIN = 64 };

bool hash_table_reserve(struct hash_table *table, size_t more)
{
	struct hash_table grown = { .size = table->size > 0 ? table->size : BUCKETS_MIN };

	if (more > PTRDIFF_MAX / sizeof(struct hash_link) - table->count)
		return false;
	while (grown.size < table->count + more)
		grown.size *= 2;
	if (grown.size == table->size)
		return true;
	grown.buckets = calloc(grown.size, sizeof(*grown.buckets));
	if (grown.buckets == NULL)
		return false;
	HASH_TABLE_EACH_SAFE(link, table)
	{
		hash_table_add(&grown, link, link->hash);
	}
	assert(grown.count == table->count);
	free(table->buckets);
	*table = grown;
	return true;
}

void hash_table_add(struct hash_table *table, struct hash_link *link, uint64_t hash)
{
	assert(table->count < table->size);
	struct hash_link **bucket = &table->buckets[hash & (table->size - 1)];

	*link = (struct hash_link){ .next = *bucket, .previous = bucket, .hash = hash };
	if (link->next != NULL)
		link->next->previous = &link->next;
	*bucket = link;
	table->count++;
}

void hash_table_remove(struct hash_table *table, struct hash_link *link)
{
	assert(table->count > 0);
	assert(*link->previous == link);
	*link->previous = link->next;
	if (link->next != NULL)
		link->next->previous = link->previous;
	table->count--;
}

void hash_table_deinit(struct hash_table *table)
{
	free(table->buckets);
	*table = (struct hash_table){ 0 };
}

struct hash_link *hash_table_after(const struct hash_table *table, const struct hash_link *link)
{
	if (link != NULL && link->next != NULL)
		return link->next;
	for (size_t i = link != NULL ? (link->hash & (table->size - 1)) + 1 : 0; table->count > 0 && i < table->size;
		i++)
		if (table->buckets[i] != NULL)
			return table->buckets[i];
	return NULL;
}
