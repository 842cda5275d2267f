/* Arrays on the heap that grow by doubling. An array is a pointer that starts as NULL, and a count; free() ends it.
 * Growing may move the items. The macros give false, and change nothing, if memory runs out or a size would overflow.
 * They evaluate their arguments more than once, except for a new item. Not pure; one thread per array.
 *
 * A list that is filled item by item stores no capacity:
 *
 *	if (!ARRAY_APPEND(list->at, list->count, (struct item){ .id = id }))
 *		return STATUS_NO_MEMORY;
 *
 * A buffer that takes many items at once, or is emptied and filled again on a hot path, stores one:
 *
 *	if (!ARRAY_RESERVE(out->data, out->capacity, out->size, bytes.size))
 *		return STATUS_NO_MEMORY;
 */
#ifndef DOMICILE_BASE_ARRAY_H
#define DOMICILE_BASE_ARRAY_H

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

/* Makes room for items[count]. The capacity is taken to be at least the count rounded up to a power of two, so nothing
 * else may allocate the array, or raise the count by more than one. The count may fall at any time. */
#define ARRAY_MAKE_ROOM(items, count) array_make_room(&(items), sizeof(*(items)), (count))

/* The same for a `void *`, whose address is `items`. */
bool array_make_room(void *items, size_t item_size, size_t count);

/* ARRAY_MAKE_ROOM(), and then items[count++] = the last argument, which must not use `count`. */
#define ARRAY_APPEND(items, count, ...)                                                                                \
	(ARRAY_MAKE_ROOM(items, count) ? ((items)[(count)++] = (__VA_ARGS__), true) : false)

/* Makes room for `more` items after the first `count`. `capacity` is a size_t or a uint32_t, and at least `count`. */
#define ARRAY_RESERVE(items, capacity, count, more)                                                                    \
	((size_t)(more) <= (size_t)(capacity) - (count) ||                                                             \
		ARRAY_GROW_FOR(capacity)(&(items), sizeof(*(items)), &(capacity), (count), (more)))

/* qsort() that accepts an empty array, whose pointer is NULL. */
#define ARRAY_SORT(items, count, compare) array_sort((items), sizeof(*(items)), (count), (compare))

/* -1, 0 or 1, for a comparison function. */
#define ARRAY_ORDER(a, b) (((a) > (b)) - ((a) < (b)))

/* --- for the macros only. `items` is the address of the array's pointer. --- */

#define ARRAY_GROW_FOR(capacity) _Generic((capacity), uint32_t : array_grow_u32, default : array_grow)

bool array_grow(void *items, size_t item_size, size_t *capacity, size_t count, size_t more);
bool array_grow_u32(void *items, size_t item_size, uint32_t *capacity, size_t count, size_t more);

static inline void array_sort(void *items, size_t item_size, size_t count, int (*compare)(const void *, const void *))
{
	if (count > 1)
		qsort(items, count, item_size, compare);
}

#endif
