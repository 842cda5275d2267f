/* See key_ranges.h. */
#include "storage/engine/key_ranges.h"

#include <assert.h>
#include <string.h>

static bool precedes(const struct key_bound *a, const struct key_bound *b)
{
	return bytes_compare(key_bound_bytes(a), key_bound_bytes(b)) < 0;
}

static unsigned common_prefix(const struct key_bound *a, const struct key_bound *b)
{
	unsigned size = 0;

	while (size < a->size && size < b->size && a->key[size] == b->key[size])
		size++;
	return size;
}

void key_ranges_join(struct key_ranges *ranges, unsigned index)
{
	struct key_range *at = &ranges->at[index];

	assert(index + 1 < ranges->count);
	if (precedes(&at->end, &at[1].end))
		at->end = at[1].end;
	ranges->count--;
	memmove(at + 1, at + 2, (ranges->count - index - 1) * sizeof(*at));
}

static void join_closest(struct key_ranges *ranges)
{
	unsigned closest = 0, longest = 0;

	for (unsigned i = 0; i + 1 < ranges->count; i++) {
		const unsigned shared = common_prefix(&ranges->at[i].first, &ranges->at[i + 1].end);

		if (shared > longest) {
			closest = i;
			longest = shared;
		}
	}
	key_ranges_join(ranges, closest);
}

/* The position of the first range that does not end before `bound`. */
static unsigned position_of(const struct key_ranges *ranges, const struct key_bound *bound)
{
	unsigned low = 0, high = ranges->count;

	while (low < high) {
		const unsigned middle = low + (high - low) / 2;

		if (precedes(&ranges->at[middle].end, bound))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

void key_ranges_add(struct key_ranges *ranges, const struct key_range *range)
{
	const unsigned index = position_of(ranges, &range->first);
	struct key_range *at = &ranges->at[index];

	assert(precedes(&range->first, &range->end));
	if (index == ranges->count || precedes(&range->end, &at->first)) {
		memmove(at + 1, at, (ranges->count++ - index) * sizeof(*at));
		*at = *range;
	} else {
		key_range_widen(at, range);
		while (index + 1 < ranges->count && !precedes(&at->end, &at[1].first))
			key_ranges_join(ranges, index);
	}
	if (ranges->count > KEY_RANGES_MAX)
		join_closest(ranges);
}

/* A long key stands for all keys that begin like it. */
static struct key_range range_of_key(struct bytes key)
{
	struct key_range range = { .first.size = key.size < KEY_BOUND_MAX ? (uint8_t)key.size : KEY_BOUND_MAX };

	assert(key.size > 0);
	memcpy(range.first.key, key.data, range.first.size);
	assert(range.first.key[0] != UINT8_MAX);
	range.end = range.first;
	if (key.size < KEY_BOUND_MAX) {
		range.end.key[range.end.size++] = 0;
	} else {
		while (range.end.key[range.end.size - 1] == UINT8_MAX)
			range.end.size--;
		range.end.key[range.end.size - 1]++;
	}
	return range;
}

void key_ranges_add_key(struct key_ranges *ranges, struct bytes key)
{
	const struct key_range range = range_of_key(key);

	key_ranges_add(ranges, &range);
}

void key_range_widen(struct key_range *range, const struct key_range *other)
{
	if (range->end.size == 0 || (other->end.size != 0 && precedes(&other->first, &range->first)))
		range->first = other->first;
	if (precedes(&range->end, &other->end))
		range->end = other->end;
}

void key_range_widen_to_key(struct key_range *range, struct bytes key)
{
	const struct key_range other = range_of_key(key);

	key_range_widen(range, &other);
}
