/* Groups the binding changes of one large file into a few operations.
 *
 * Bindings form a batch if their keys leave the same policies for the same policy and none encloses another. A batch is
 * one online move of the longest prefix that its members share; keys under it that no member covers stay. Batches with
 * overlapping prefixes run one at a time in order of id (map_operation_inside), and nested bindings get the lower ids.
 * Pure, and internal to this folder. */
#ifndef DOMICILE_REPLICATION_META_BATCH_H
#define DOMICILE_REPLICATION_META_BATCH_H

#include "policy/map/map.h"

enum {
	BATCH_THRESHOLD = 32,			    /* Up to this many moving bindings get one operation each. */
	BATCH_DEPTH_EXACT = BINDING_PREFIX_MAX + 1, /* An exact key may lie inside any prefix. */
};

struct batch_key {
	unsigned depth;		     /* Number of changing bindings that enclose each member. */
	const struct policy *target; /* In the change or the map; compared by address. */
	unsigned source_count;
	uint64_t sources[OPERATION_POLICIES_MAX];
};

struct batch {
	struct batch_key key;
	struct map_binding scope; /* Covers the keys of all members. */
	uint32_t size;
	uint64_t operation; /* 0 until batches_begin(). */
};

struct batches {
	uint32_t count;
	bool overflow; /* More batches were needed than `at` holds. */
	struct batch at[MAP_OPERATIONS_MAX];
};

void batches_add(struct batches *batches, const struct batch_key *key, const struct map_binding *binding);
/* Returns false if there are too many batches, or if a running operation overlaps one. */
bool batches_may_begin(const struct batches *batches, const struct cluster_map *map);
/* Starts an operation for each batch of this depth; call it deepest first. The targets must be in the map by now. */
void batches_begin(struct batches *batches, unsigned depth, struct cluster_map *map, uint64_t now_us);
/* The operation of a batch that has begun. */
uint64_t batches_operation(const struct batches *batches, const struct batch_key *key);

#endif
