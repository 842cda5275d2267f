/* See engine_table.h. */
#include "tests/sim/engine_table.h"

#include <stdlib.h>
#include <string.h>

void *must(void *memory)
{
	if (memory == NULL)
		abort();
	return memory;
}

struct row *row_new(enum engine_space space, struct bytes key, struct bytes head, struct bytes tail)
{
	struct row *row = must(malloc(sizeof(*row) + 1 + key.size + head.size + tail.size));

	row->refs = 1;
	row->key_size = (uint32_t)key.size + 1;
	row->value_size = (uint32_t)(head.size + tail.size);
	row->data[0] = (uint8_t)space;
	if (key.size > 0)
		memcpy(row->data + 1, key.data, key.size);
	if (head.size > 0)
		memcpy(row->data + row->key_size, head.data, head.size);
	if (tail.size > 0)
		memcpy(row->data + row->key_size + head.size, tail.data, tail.size);
	return row;
}

void row_unref(struct row *row)
{
	if (--row->refs == 0)
		free(row);
}

struct bytes row_key(const struct row *row)
{
	return bytes_of(row->data, row->key_size);
}

struct bytes row_value(const struct row *row)
{
	return bytes_of(row->data + row->key_size, row->value_size);
}

struct table *table_new(void)
{
	struct table *table = must(calloc(1, sizeof(*table)));

	table->refs = 1;
	return table;
}

struct table *table_ref(struct table *table)
{
	table->refs++;
	return table;
}

void table_unref(struct table *table)
{
	if (table == NULL || --table->refs > 0)
		return;
	for (size_t i = 0; i < table->count; i++)
		row_unref(table->rows[i]);
	free(table->rows);
	free(table);
}

size_t table_find(const struct table *table, struct bytes key, bool *found)
{
	size_t low = 0, high = table->count;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (bytes_compare(row_key(table->rows[middle]), key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	*found = low < table->count && bytes_equal(row_key(table->rows[low]), key);
	return low;
}

void table_own(struct table **table)
{
	struct table *copy;

	if ((*table)->refs == 1)
		return;
	copy = table_new();
	copy->index = (*table)->index;
	copy->term = (*table)->term;
	copy->count = (*table)->count;
	copy->capacity = copy->count + 16;
	copy->rows = must(malloc(copy->capacity * sizeof(struct row *)));
	for (size_t i = 0; i < copy->count; i++) {
		copy->rows[i] = (*table)->rows[i];
		copy->rows[i]->refs++;
	}
	table_unref(*table);
	*table = copy;
}

void table_put(struct table *table, struct row *row)
{
	bool found;
	size_t at = table_find(table, row_key(row), &found);

	row->refs++;
	if (found) {
		row_unref(table->rows[at]);
		table->rows[at] = row;
		return;
	}
	if (table->count == table->capacity) {
		table->capacity = table->capacity * 2 + 16;
		table->rows = must(realloc(table->rows, table->capacity * sizeof(struct row *)));
	}
	memmove(table->rows + at + 1, table->rows + at, (table->count - at) * sizeof(struct row *));
	table->rows[at] = row;
	table->count++;
}

void table_delete(struct table *table, struct bytes key)
{
	bool found;
	size_t at = table_find(table, key, &found);

	if (!found)
		return;
	row_unref(table->rows[at]);
	table->count--;
	memmove(table->rows + at, table->rows + at + 1, (table->count - at) * sizeof(struct row *));
}

struct bytes row_untagged_key(const struct row *row)
{
	return bytes_of(row->data + 1, row->key_size - 1);
}
