/* See server/replica/txn/deletion_stamps.h. Keys that share a slot make a read repeat itself, but never wrong. */
#include "server/replica/txn/deletion_stamps.h"

#include <stdlib.h>

#include "base/hash.h"
#include "server/replica/feature.h"
#include "server/replica/txn/intents_internal.h"

/* A slot tells its last deleted key from the others, so a key is blamed only after two others have been deleted. */
enum { SLOTS = 2048 };
enum { WORD_HASH, WORD_LAST, WORD_OTHERS, SLOT_WORDS };

struct deletion_stamps {
	uint64_t *slots;  /* Log indexes. NULL until a deletion; driver_last_deletion() then covers all keys. */
	uint64_t index;	  /* The last one of the batch that is being applied. */
	uint64_t unnoted; /* While that is applied without slots: no key was deleted after this index. */
};

static uint64_t *slot_of(const struct deletion_stamps *stamps, uint64_t hash)
{
	return &stamps->slots[hash % SLOTS * SLOT_WORDS];
}

/* A replica keeps slots from its first deletion on, since a second read may go to one that never served a first. */
static bool have_slots(struct deletion_stamps *stamps)
{
	if (stamps->slots != NULL)
		return true;
	stamps->slots = calloc(SLOTS, SLOT_WORDS * sizeof(*stamps->slots));
	if (stamps->slots == NULL) {
		stamps->unnoted = stamps->index;
		return false;
	}
	for (uint64_t i = 0; i < SLOTS; i++)
		slot_of(stamps, i)[WORD_LAST] = slot_of(stamps, i)[WORD_OTHERS] = stamps->unnoted;
	return true;
}

void deletion_stamps_begin(struct driver *driver, const struct apply *apply)
{
	replica_deletions(driver)->index = driver_applied(driver) + apply->count;
	replica_deletions(driver)->unnoted = driver_last_deletion(driver);
}

void deletion_stamps_note(struct driver *driver, struct change_record *change, const struct row_change *row)
{
	struct deletion_stamps *stamps = replica_deletions(driver);

	(void)change;
	if (!have_slots(stamps))
		return;
	const uint64_t hash = hash64(row->key);
	uint64_t *slot = slot_of(stamps, hash);
	if (slot[WORD_HASH] != hash)
		slot[WORD_OTHERS] = slot[WORD_LAST];
	slot[WORD_HASH] = hash;
	slot[WORD_LAST] = stamps->index;
}

void deletion_stamps_clear(struct driver *driver)
{
	free(replica_deletions(driver)->slots);
	replica_deletions(driver)->slots = NULL;
}

/* While a lock is held, only an intent that was there before can write the key, and only once. */
uint64_t driver_absent_since(struct driver *driver, struct bytes key)
{
	const struct deletion_stamps *stamps = replica_deletions(driver);
	uint64_t index = driver_last_deletion(driver);

	if (stamps->slots != NULL) {
		const uint64_t hash = hash64(key), *slot = slot_of(stamps, hash);
		index = slot[slot[WORD_HASH] == hash ? WORD_LAST : WORD_OTHERS];
	}
	for (const struct txn_lock *lock = txn_lock_first(driver, key); lock != NULL; lock = txn_lock_next(lock))
		if (lock->piece->index < index)
			index = lock->piece->index;
	return index;
}

const struct replica_feature deletions_feature = {
	.state_size = sizeof(struct deletion_stamps),
	.forget = deletion_stamps_clear,
};
