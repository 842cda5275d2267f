/* See base/array.h. */
#include "base/array.h"

#include <assert.h>
#include <string.h>

enum { FIRST_SIZE = 256 }; /* Bytes. Saves a reserved array the smallest steps. */

static size_t larger(size_t a, size_t b)
{
	return a > b ? a : b;
}

/* Allocates `wanted` items, but at least count + more and at most `limit`. Returns their number, or 0 on failure. */
static size_t resize(void *items, size_t item_size, size_t count, size_t more, size_t wanted, size_t limit)
{
	void *array;

	assert(item_size > 0 && more > 0);
	if (limit > PTRDIFF_MAX / item_size)
		limit = PTRDIFF_MAX / item_size;
	if (count > limit || more > limit - count)
		return 0;
	const size_t capacity = larger(count + more, wanted < limit ? wanted : limit);

	assert(capacity > 0);
	memcpy(&array, items, sizeof(array));
	void *resized = realloc(array, capacity * item_size);
	if (resized == NULL)
		return 0;
	memcpy(items, &resized, sizeof(resized));
	return capacity;
}

bool array_make_room(void *items, size_t item_size, size_t count)
{
	const bool may_be_full = (count & (count - 1)) == 0;

	return !may_be_full || resize(items, item_size, count, larger(count, 1), 0, SIZE_MAX) > 0;
}

static size_t grow(void *items, size_t item_size, size_t capacity, size_t count, size_t more, size_t limit)
{
	assert(count <= capacity && capacity <= PTRDIFF_MAX);
	return resize(items, item_size, count, more, larger(2 * capacity, FIRST_SIZE / item_size), limit);
}

bool array_grow(void *items, size_t item_size, size_t *capacity, size_t count, size_t more)
{
	const size_t grown = grow(items, item_size, *capacity, count, more, SIZE_MAX);

	*capacity = larger(*capacity, grown);
	return grown > 0;
}

bool array_grow_u32(void *items, size_t item_size, uint32_t *capacity, size_t count, size_t more)
{
	const size_t grown = grow(items, item_size, *capacity, count, more, UINT32_MAX);

	*capacity = (uint32_t)larger(*capacity, grown);
	return grown > 0;
}
