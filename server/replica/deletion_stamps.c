/* See server/replica/deletion_stamps.h. Keys that share a slot make a read repeat itself, but never wrong. */
#include "server/replica/deletion_stamps.h"

#include <stdlib.h>

#include "base/hash.h"
#include "server/replica/group_driver_internal.h"

enum { SLOTS = 2048 };

void deletion_stamps_note(struct deletion_stamps *stamps, struct bytes key)
{
	if (stamps->slots != NULL)
		stamps->slots[hash64(key) % SLOTS] = stamps->index;
}

void deletion_stamps_clear(struct deletion_stamps *stamps)
{
	free(stamps->slots);
	stamps->slots = NULL;
}

/* While a lock is held, only an intent that was there before can write the key, and only once. */
uint64_t driver_absent_since(struct driver *driver, struct bytes key)
{
	struct deletion_stamps *stamps = &driver->deletions;

	if (stamps->slots == NULL && (stamps->slots = malloc(SLOTS * sizeof(*stamps->slots))) != NULL)
		for (size_t i = 0; i < SLOTS; i++)
			stamps->slots[i] = driver->last_deletion;
	uint64_t index = stamps->slots != NULL ? stamps->slots[hash64(key) % SLOTS] : driver->last_deletion;
	for (const struct txn_lock *lock = txn_lock_first(driver, key); lock != NULL; lock = txn_lock_next(lock))
		if (lock->piece->index < index)
			index = lock->piece->index;
	return index;
}
