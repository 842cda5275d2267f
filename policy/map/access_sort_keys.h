/* Speeds up the search in one principal's grants. Each grant has an integer made of the eight bytes that follow the
 * prefix shared by all grants of its principal. The integers are dense and sort like the grants, so most searches
 * compare no strings. A summary of every eighth integer stays in the CPU's cache, so a search usually waits for memory
 * only once. They live in the table's memory, behind its records. Pure. */
#ifndef DOMICILE_POLICY_ACCESS_SORT_KEYS_H
#define DOMICILE_POLICY_ACCESS_SORT_KEYS_H

#include "policy/map/access_table.h"

struct grant_range {
	uint32_t low, high; /* Positions in the table's `nodes`; `high` is exclusive. */
	size_t shared;	    /* Bytes that the key is known to share with all of the entry's grants. */
	size_t covered;	    /* Leading bytes of the key that `shared` and `wanted` stand for together; may be 0. */
	uint64_t wanted;    /* The key's own integer. */
};

/* The bytes needed behind the records of a table with room for so many principals and grants. */
size_t sort_keys_memory(uint32_t principals, uint32_t grants);
void sort_keys_build(struct access_table *table); /* After the table's entries and nodes. */
/* The entry's grants before the range sort before `key`, and those behind it sort after `key`. */
struct grant_range sort_keys_narrow(
	const struct access_table *table, const struct access_entry *entry, struct bytes key);
/* Whether `key` starts with the grant at `position`. `range` is the result of narrowing that grant's entry for it. */
bool sort_keys_match(
	const struct access_table *table, const struct grant_range *range, uint32_t position, struct bytes key);

#endif
