/* A bounded set of key ranges that covers every key added to it, and usually few others. Pure. */
#ifndef DOMICILE_STORAGE_ENGINE_KEY_RANGES_H
#define DOMICILE_STORAGE_ENGINE_KEY_RANGES_H

#include "base/bytes.h"

enum { KEY_RANGES_MAX = 32, KEY_BOUND_MAX = 127 };

struct key_bound {
	uint8_t size;
	uint8_t key[KEY_BOUND_MAX];
};

struct key_range {
	struct key_bound first, end; /* first <= key < end. */
};

struct key_ranges {
	unsigned count;				 /* At most KEY_RANGES_MAX between calls. */
	struct key_range at[KEY_RANGES_MAX + 1]; /* Disjoint, in key order. */
};

static inline struct bytes key_bound_bytes(const struct key_bound *bound)
{
	return bytes_of(bound->key, bound->size);
}

/* The first byte of the key must not be 0xFF. */
void key_ranges_add_key(struct key_ranges *ranges, struct bytes key);
/* If the set is full, the two neighbours with the longest common prefix become one range. */
void key_ranges_add(struct key_ranges *ranges, const struct key_range *range);
/* Joins the range at `index` with the next, which adds the keys between them. */
void key_ranges_join(struct key_ranges *ranges, unsigned index);

/* These extend one range to cover more. A range of zeros is empty. */
void key_range_widen(struct key_range *range, const struct key_range *other);
void key_range_widen_to_key(struct key_range *range, struct bytes key);

#endif
