/* See policy/access/sort_keys.h. The memory has one integer per grant, then each principal's shared size. */
#include "policy/access/sort_keys.h"

#include <assert.h>

size_t sort_keys_memory(uint32_t principals, uint32_t grants)
{
	return (1 + (size_t)grants) * sizeof(uint64_t) + principals * sizeof(uint16_t); /* One more for alignment. */
}

static uint64_t *keys_of(const struct access_table *table)
{
	uint8_t *end = table->records + table->capacity;

	return (uint64_t *)(void *)(end + (-(uintptr_t)end & (sizeof(uint64_t) - 1)));
}

static uint16_t *shared_size_of(const struct access_table *table, const struct access_entry *entry)
{
	return (uint16_t *)(keys_of(table) + table->grant_count) + (entry - table->entries);
}

static struct bytes prefix_at(const struct access_table *table, uint32_t position)
{
	return bytes_of(table->records + table->nodes[position].offset, table->nodes[position].size);
}

/* Padding with zeros keeps the order, but can make different texts equal. */
static uint64_t sort_key(struct bytes text, size_t shared)
{
	const uint8_t *data = text.data;
	uint64_t key = 0;

	for (size_t at = shared; at < shared + sizeof(key); at++)
		key = key << 8 | (at < text.size ? data[at] : 0);
	return key;
}

static uint16_t common_size(struct bytes a, struct bytes b)
{
	const uint8_t *left = a.data, *right = b.data;
	uint16_t size = 0;

	while (size < a.size && size < b.size && left[size] == right[size])
		size++;
	return size;
}

void sort_keys_build(struct access_table *table)
{
	uint64_t *keys = keys_of(table);

	for (uint32_t i = 0; i < table->principal_count; i++) {
		const struct access_entry *entry = &table->entries[i];
		const uint32_t first = entry->first_grant, end = first + entry->grant_count;
		const uint16_t shared =
			end > first ? common_size(prefix_at(table, first), prefix_at(table, end - 1)) : 0;

		*shared_size_of(table, entry) = shared;
		for (uint32_t at = first; at < end; at++)
			keys[at] = sort_key(prefix_at(table, at), shared);
	}
}

/* The position of the first integer above `limit`. The loop has no branch that depends on the data. */
static uint32_t first_above(const uint64_t *keys, struct grant_range range, uint64_t limit)
{
	uint32_t at = range.low;

	assert(range.high > range.low);
	for (uint32_t count = range.high - range.low; count > 1; count -= count / 2)
		at = keys[at + count / 2] <= limit ? at + count / 2 : at;
	return at + (keys[at] <= limit);
}

struct grant_range sort_keys_narrow(
	const struct access_table *table, const struct access_entry *entry, struct bytes key)
{
	struct grant_range range = { entry->first_grant, entry->first_grant + entry->grant_count };

	if (entry->grant_count <= 2)
		return range;
	const uint64_t *keys = keys_of(table);
	const struct bytes shared = bytes_of(prefix_at(table, range.low).data, *shared_size_of(table, entry));
	if (!bytes_starts_with(key, shared)) {
		const uint32_t edge = bytes_compare(key, shared) < 0 ? range.low : range.high;

		return (struct grant_range){ edge, edge };
	}
	const uint64_t wanted = sort_key(key, shared.size);
	range.high = first_above(keys, range, wanted);
	if (range.high == range.low || keys[range.high - 1] != wanted)
		range.low = range.high;
	else if (wanted != 0)
		range.low = first_above(keys, range, wanted - 1);
	return range;
}
