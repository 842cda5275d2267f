/* The rows of a modelled engine. Tables are immutable once shared and copied on write, so that flushed states,
 * snapshots and iterators are references. */
#ifndef DOMICILE_TESTS_SIM_ENGINE_TABLE_H
#define DOMICILE_TESTS_SIM_ENGINE_TABLE_H

#include "storage/engine/engine.h"

struct row {
	uint32_t refs;
	uint32_t key_size, value_size;
	uint8_t data[]; /* space tag and key, then value */
};

struct table {
	uint32_t refs;
	uint64_t index, term;
	size_t count, capacity;
	struct row **rows; /* by key */
};

void *must(void *memory);
struct row *row_new(enum engine_space space, struct bytes key, struct bytes head, struct bytes tail);
void row_unref(struct row *row);
struct bytes row_key(const struct row *row);
struct bytes row_value(const struct row *row);
struct table *table_new(void);
struct table *table_ref(struct table *table);
void table_unref(struct table *table);
/* First row whose key is not less. */
size_t table_find(const struct table *table, struct bytes key, bool *found);
void table_own(struct table **table);
void table_put(struct table *table, struct row *row);
void table_delete(struct table *table, struct bytes key);
struct bytes row_untagged_key(const struct row *row);

#endif
