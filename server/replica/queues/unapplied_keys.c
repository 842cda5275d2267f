/* See unapplied_keys.h. */
#include "server/replica/queues/unapplied_keys.h"

#include <assert.h>
#include <stdlib.h>

enum { SLOTS_MIN = 64, SLOTS_PER_KEY = 3 }; /* After a rebuild, which therefore pays for half as many keys again. */

/* The slot with this hash, or the free one where it belongs. */
static struct unapplied_key *slot_of(const struct unapplied_keys *keys, uint64_t hash)
{
	const uint64_t multiplier = (keys->seed + 1) * UINT64_C(0x9e3779b97f4a7c15) | 1;
	uint32_t at = (uint32_t)(hash * multiplier >> 32) & (keys->size - 1);

	while (keys->slots[at].index != 0 && keys->slots[at].hash != hash)
		at = (at + 1) & (keys->size - 1);
	return &keys->slots[at];
}

static void set(struct unapplied_keys *keys, struct unapplied_key key)
{
	struct unapplied_key *slot = slot_of(keys, key.hash);

	keys->used += slot->index == 0;
	*slot = key;
	assert(keys->used <= keys->size / 2);
}

/* Drops the applied keys, and makes room for `more`. */
static bool rebuild(struct unapplied_keys *keys, uint32_t more, uint64_t applied)
{
	const struct unapplied_keys old = *keys;
	uint32_t count = more, size = SLOTS_MIN;

	for (uint32_t i = 0; i < old.size; i++)
		count += old.slots[i].index > applied;
	while (size < SLOTS_PER_KEY * count)
		size *= 2;
	struct unapplied_key *slots = count <= UNAPPLIED_KEYS_MAX ? calloc(size, sizeof(*slots)) : NULL;

	if (slots == NULL)
		return false;
	*keys = (struct unapplied_keys){ .slots = slots, .size = size, .seed = old.seed, .last = old.last };
	for (uint32_t i = 0; i < old.size; i++)
		if (old.slots[i].index > applied)
			set(keys, old.slots[i]);
	free(old.slots);
	return true;
}

bool unapplied_keys_add(
	struct unapplied_keys *keys, const uint64_t *hashes, uint32_t count, uint64_t index, uint64_t applied)
{
	assert(index > applied);
	if (keys->full || (keys->used + count > keys->size / 2 && !rebuild(keys, count, applied))) {
		keys->full = keys->size > 0;
		return false;
	}
	for (uint32_t i = 0; i < count; i++)
		set(keys, (struct unapplied_key){ hashes[i], index });
	if (index > keys->last)
		keys->last = index;
	return true;
}

uint64_t unapplied_keys_find(const struct unapplied_keys *keys, uint64_t hash)
{
	return keys->size > 0 ? slot_of(keys, hash)->index : 0;
}

void unapplied_keys_clear(struct unapplied_keys *keys)
{
	free(keys->slots);
	*keys = (struct unapplied_keys){ 0 };
}
