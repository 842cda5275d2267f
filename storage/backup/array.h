/* Arrays on the heap that grow by doubling. The capacity follows from the count, so it is not stored. */
#ifndef DOMICILE_STORAGE_BACKUP_ARRAY_H
#define DOMICILE_STORAGE_BACKUP_ARRAY_H

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

/* `items` is the address of the array's pointer, which starts as NULL. */
static inline bool backup_array_reserve(void *items, size_t count, size_t item_size)
{
	void *array;

	if ((count & (count - 1)) != 0)
		return true;
	memcpy(&array, items, sizeof(array));
	array = reallocarray(array, count == 0 ? 1 : 2 * count, item_size);
	if (array)
		memcpy(items, &array, sizeof(array));
	return array != NULL;
}

/* False if out of memory. Evaluates `items` and `count` more than once. */
#define BACKUP_APPEND(items, count, item)                                                                              \
	(backup_array_reserve(&(items), (count), sizeof(*(items))) ? ((items)[(count)++] = (item), true) : false)

#define BACKUP_ORDER(a, b) (((a) > (b)) - ((a) < (b)))

/* qsort() does not accept NULL, even with no items. */
static inline void backup_sort(void *items, size_t count, size_t item_size, int (*compare)(const void *, const void *))
{
	if (count > 1)
		qsort(items, count, item_size, compare);
}

#endif
