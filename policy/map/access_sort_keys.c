/* See policy/map/access_sort_keys.h. The memory has one integer per grant, then the summary, then each principal's
 * shared size. */
#include "policy/map/access_sort_keys.h"

#include <assert.h>

enum { BLOCK = 8 }; /* Integers per entry of the summary: one cache line. */

static uint32_t blocks_for(uint32_t grants)
{
	return (grants + BLOCK - 1) / BLOCK;
}

size_t sort_keys_memory(uint32_t principals, uint32_t grants)
{
	const size_t integers = 1 + (size_t)grants + blocks_for(grants); /* One more for alignment. */

	return integers * sizeof(uint64_t) + principals * sizeof(uint16_t);
}

static uint64_t *keys_of(const struct access_table *table)
{
	uint8_t *end = table->records + table->capacity;

	return (uint64_t *)(void *)(end + (-(uintptr_t)end & (sizeof(uint64_t) - 1)));
}

/* Holds the first integer of each block. */
static uint64_t *summary_of(const struct access_table *table)
{
	return keys_of(table) + table->grant_count;
}

static uint16_t *shared_size_of(const struct access_table *table, const struct access_entry *entry)
{
	return (uint16_t *)(summary_of(table) + blocks_for(table->grant_count)) + (entry - table->entries);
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
	for (uint32_t at = 0; at < table->grant_count; at += BLOCK)
		summary_of(table)[at / BLOCK] = keys[at];
}

/* The position of the first integer above `limit`. The loop has no branch that depends on the data. */
static uint32_t bisect(const uint64_t *keys, uint32_t low, uint32_t high, uint64_t limit)
{
	uint32_t at = low;

	if (high == low)
		return low;
	for (uint32_t count = high - low; count > 1; count -= count / 2)
		at = keys[at + count / 2] <= limit ? at + count / 2 : at;
	return at + (keys[at] <= limit);
}

static uint32_t first_above(const struct access_table *table, uint32_t low, uint32_t high, uint64_t limit)
{
	const uint32_t first_block = blocks_for(low), end_block = blocks_for(high);
	const uint32_t block = bisect(summary_of(table), first_block, end_block, limit);

	if (block > first_block)
		low = (block - 1) * BLOCK;
	if (block < end_block)
		high = block * BLOCK;
	assert(low <= high);
	if (low < high) { /* The caller reads one of these next. */
		__builtin_prefetch(&table->nodes[low]);
		__builtin_prefetch(&table->nodes[(low + high) / 2]);
		__builtin_prefetch(&table->nodes[high - 1]);
		__builtin_prefetch(&keys_of(table)[low]);
		__builtin_prefetch(&keys_of(table)[high - 1]);
	}
	return bisect(keys_of(table), low, high, limit);
}

struct grant_range sort_keys_narrow(
	const struct access_table *table, const struct access_entry *entry, struct bytes key)
{
	struct grant_range range = { .low = entry->first_grant, .high = entry->first_grant + entry->grant_count };

	if (entry->grant_count <= 2)
		return range;
	const struct bytes shared = bytes_of(prefix_at(table, range.low).data, *shared_size_of(table, entry));
	if (!bytes_starts_with(key, shared)) {
		range.low = range.high = bytes_compare(key, shared) < 0 ? range.low : range.high;
		return range;
	}
	range.shared = shared.size;
	range.covered = shared.size + sizeof(range.wanted);
	range.wanted = sort_key(key, shared.size);
	range.high = first_above(table, range.low, range.high, range.wanted);
	if (range.high == range.low || keys_of(table)[range.high - 1] != range.wanted)
		range.low = range.high;
	else if (range.wanted != 0)
		range.low = first_above(table, range.low, range.high, range.wanted - 1);
	return range;
}

bool sort_keys_match(
	const struct access_table *table, const struct grant_range *range, uint32_t position, struct bytes key)
{
	const size_t size = table->nodes[position].size;

	if (size > range->covered || size > key.size)
		return bytes_starts_with(key, prefix_at(table, position));
	assert(size >= range->shared);
	const uint64_t difference = keys_of(table)[position] ^ range->wanted;
	return size == range->shared || difference >> (8 * (range->covered - size)) == 0;
}
