/* See server/redis/cursors.h. */
#include "server/redis/cursors.h"

#include <stdlib.h>

#include "base/hash.h"

enum {
	POSITIONS = 4096,
	HASH_BITS = 48,
	MAGNITUDE_MAX = 31, /* The five bits above the hash hold the bit length of `passed`. */
	SEARCH_SLACK = 1000 /* Keys that may have been inserted before a position near the start. */
};
#define HASH_MASK ((UINT64_C(1) << HASH_BITS) - 1)

struct cursors {
	uint32_t next;
	struct scan_position ring[POSITIONS]; /* Each owns its key. Cursor 0 marks an unused one. */
};

uint64_t cursor_make(uint64_t scope, struct bytes key, uint64_t passed)
{
	uint64_t magnitude = 1;

	while (magnitude < MAGNITUDE_MAX && passed >> magnitude != 0)
		magnitude++;
	return magnitude << HASH_BITS | (hash64_seeded(key, scope) & HASH_MASK);
}

bool cursor_names(uint64_t cursor, uint64_t scope, struct bytes key)
{
	return ((cursor ^ hash64_seeded(key, scope)) & HASH_MASK) == 0;
}

uint64_t cursor_search_max(uint64_t cursor)
{
	const uint64_t magnitude = cursor >> HASH_BITS;

	return magnitude == 0 || magnitude > MAGNITUDE_MAX ? 0 : (UINT64_C(2) << magnitude) + SEARCH_SLACK;
}

struct cursors *cursors_new(void)
{
	return calloc(1, sizeof(struct cursors));
}

void cursors_free(struct cursors *cursors)
{
	for (size_t i = 0; cursors != NULL && i < POSITIONS; i++)
		free((void *)cursors->ring[i].after.data);
	free(cursors);
}

void cursors_put(struct cursors *cursors, const struct scan_position *position)
{
	struct scan_position *oldest = &cursors->ring[cursors->next % POSITIONS];
	void *key = malloc(position->after.size + 1);

	if (key == NULL)
		return;
	memcpy(key, position->after.data, position->after.size);
	free((void *)oldest->after.data);
	*oldest = *position;
	oldest->after.data = key;
	cursors->next++;
}

const struct scan_position *cursors_get(const struct cursors *cursors, uint64_t scope, uint64_t cursor)
{
	for (uint32_t age = 1; age <= POSITIONS; age++) {
		const struct scan_position *position = &cursors->ring[(cursors->next - age) % POSITIONS];

		if (position->cursor != 0 && position->scope == scope && (cursor == 0 || position->cursor == cursor))
			return position;
	}
	return NULL;
}
