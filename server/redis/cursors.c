/* server/redis/cursors.c: where each SCAN goes on. A cursor in this protocol is a number of 64 bits, a place among keys
 * is a key; so the keys stay here, under numbers that say nothing of them. They begin at random: a cursor that another
 * node gave, or this one before it started anew, is then over, not somebody else's place.
 *
 * A scan holds two places: that of its newest cursor and of the one before, in case an answer was lost and the same is
 * asked again. A new scan takes the place that was used longest ago; whoever was there is told that the cursor is over.
 */
#include <stdlib.h>

#include "base/random.h"
#include "server/redis/redis_internal.h"

enum {
	PLACES = 1 << 10,
	NEXT_BITS = 42 /* of the first number: with a place's index, cursors stay below 2^53, as clients in JavaScript
			  need */
};
#define IDLE_MAX_NS ((uint64_t)600 * 1000000000)

struct position {
	uint64_t cursor; /* 0: free; its low bits are its index */
	uint64_t before; /* the cursor that led to it */
	uint64_t used_ns;
	uint8_t *after;
	size_t size;
};
struct cursors {
	uint64_t next;
	struct position places[PLACES];
};

struct cursors *cursors_new(void)
{
	struct cursors *cursors = calloc(1, sizeof(*cursors));
	if (!cursors || random_bytes(&cursors->next, sizeof(cursors->next)) != STATUS_OK) {
		free(cursors);
		return NULL;
	}
	cursors->next = (cursors->next >> (64 - NEXT_BITS)) + 1; /* 0 is no cursor */
	return cursors;
}

void cursors_free(struct cursors *cursors)
{
	for (size_t i = 0; cursors && i < PLACES; i++)
		free(cursors->places[i].after);
	free(cursors);
}

static struct position *find(struct cursors *cursors, uint64_t cursor)
{
	struct position *place = &cursors->places[cursor % PLACES];
	return cursor != 0 && place->cursor == cursor ? place : NULL;
}

static struct position *oldest(struct cursors *cursors)
{
	struct position *place = cursors->places;
	for (size_t i = 1; i < PLACES; i++)
		if (cursors->places[i].used_ns < place->used_ns)
			place = &cursors->places[i];
	return place;
}

bool cursors_get(struct cursors *cursors, uint64_t cursor, uint64_t now_ns, struct bytes *after)
{
	struct position *place = find(cursors, cursor);
	if (!place || now_ns - place->used_ns > IDLE_MAX_NS)
		return false;
	place->used_ns = now_ns;
	*after = bytes_of(place->after, place->size);
	return true;
}

uint64_t cursors_put(struct cursors *cursors, uint64_t from, struct bytes after, uint64_t now_ns)
{
	struct position *last = find(cursors, from), *place = last ? find(cursors, last->before) : NULL;
	uint8_t *copy = malloc(after.size + 1);
	if (!copy)
		return 0;
	if (after.size > 0)
		memcpy(copy, after.data, after.size);
	if (!place)
		place = oldest(cursors);
	free(place->after);
	*place = (struct position){ .cursor = cursors->next++ * PLACES + (uint64_t)(place - cursors->places),
		.before = from,
		.used_ns = now_ns,
		.after = copy,
		.size = after.size };
	return place->cursor;
}
