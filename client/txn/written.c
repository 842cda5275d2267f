/* See client/txn/written.h. */
#include "client/txn/written.h"

#include <stdlib.h>

#include "base/array.h"

struct write {
	struct bytes key;
	size_t position;
};

static int compare_writes(const void *a, const void *b)
{
	const struct write *first = a, *second = b;
	const int order = bytes_compare(first->key, second->key);

	return order != 0 ? order : ARRAY_ORDER(first->position, second->position);
}

static size_t list_writes(const struct txn_writes *writes, struct write *list)
{
	size_t count = 0;

	for (uint32_t i = 0; i < writes->scan_count; i++) {
		for (size_t row = 0; row < dom_call_rows(writes->scans[i]); row++, count++) {
			const dom_bytes key = dom_call_key(writes->scans[i], row);

			list[count] = (struct write){ bytes_of(key.data, key.size), count };
		}
	}
	for (uint32_t i = 0; i < writes->part_count; i++) {
		if (writes->parts[i].kind == TXN_EXPECT)
			continue;
		list[count] = (struct write){ writes->parts[i].key, count };
		count++;
	}
	return count;
}

struct bytes *txn_written_keys(const struct txn_writes *writes, size_t *count)
{
	size_t capacity = (size_t)writes->part_count + 1;

	for (uint32_t i = 0; i < writes->scan_count; i++)
		capacity += dom_call_rows(writes->scans[i]);
	struct write *list = calloc(capacity, sizeof(*list));
	struct bytes *keys = list != NULL ? calloc(capacity, sizeof(*keys)) : NULL;
	const size_t total = keys != NULL ? list_writes(writes, list) : 0;

	ARRAY_SORT(list, total, compare_writes);
	for (size_t i = 0; i < total; i++)
		if (i + 1 == total || !bytes_equal(list[i].key, list[i + 1].key))
			keys[list[i].position] = list[i].key;
	*count = 0;
	for (size_t i = 0; i < total; i++)
		if (keys[i].size > 0) /* No key is empty. */
			keys[(*count)++] = keys[i];
	free(list);
	return keys;
}
