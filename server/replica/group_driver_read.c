/* server/group_driver_read.c: strong reads without asking anybody (rules G4, L7), and how old the state is.
 *
 * Who may read by its own lease, as responder or as leader, serves what is applied, once nothing above it writes the
 * key. Which entries do is kept as a table of the last index for each of a few hundred hashes: two keys that share a
 * slot make a read wait a little longer, never too short. An entry names one key's hash; of a transaction the body is
 * looked at, and each key that it writes has its slot: if it held every read, a shard with a steady stream of
 * transactions would answer none at once. A large one would fill the slots, so its keys go into a table that grows.
 * What came into the log before the table was made, or is not in memory, or brings, removes or fences keys for another
 * shard, holds every read.
 *
 * The other reads go by rounds of ReadIndex (group_driver_propose.c). Each says since when the applied state is known
 * to have been whole: that instant is what bounded reads count from. */
#include "server/replica/group_driver_internal.h"

#include <assert.h>
#include <stdlib.h>

#include "base/hash.h"
#include "wire/command_keys.h"
#include "wire/txn.h"

enum { HOLD_SLOTS = 512 };

/* --- what is pending ---------------------------------------------------------------------------------- */

/* `bulk_keys` forgets what is applied, so that holds every read if the state ever goes back. */
static bool note_bulk(struct driver *driver, const uint64_t *hashes, uint32_t count, uint64_t index)
{
	driver_pending_unknown(driver, driver->applied);
	driver->bulk_keys.seed = driver->options.seed;
	return index > driver->applied && unapplied_keys_add(&driver->bulk_keys, hashes, count, index, driver->applied);
}

/* The slot of each key that it writes. False: it is neither a transaction nor a claim. */
static bool note_txn(struct driver *driver, uint64_t index, struct bytes body)
{
	struct command command;
	struct command_keys keys;
	struct bytes key;
	uint64_t hashes[TXN_KEYS_MAX + 1]; /* With the marker of a claim. */
	uint32_t count = 0;
	if (command_decode(body, &command) != STATUS_OK ||
		(command_scope(command.kind) != COMMAND_ON_PARTS && command.guard.claim.size == 0))
		return false;
	command_keys_begin(&keys, &command);
	while (command_keys_next(&keys, &key)) {
		assert(count <= TXN_KEYS_MAX); /* command_decode() has checked it. */
		hashes[count++] = hash64(key);
	}
	if (count >= BULK_ROWS_MIN && note_bulk(driver, hashes, count, index))
		return true;
	for (uint32_t i = 0; i < count; i++)
		driver->hold_slots[hashes[i] % HOLD_SLOTS] = index;
	return true;
}

void driver_pending_note(struct driver *driver, const struct entry *entry, struct bytes body)
{
	if (entry->kind != ENTRY_COMMAND)
		return;
	if (driver->hold_slots != NULL && entry->key_hash != 0)
		driver->hold_slots[entry->key_hash % HOLD_SLOTS] = entry->index;
	else if (driver->hold_slots == NULL || !note_txn(driver, entry->index, body))
		driver->hold_all = entry->index;
}

void driver_pending_unknown(struct driver *driver, uint64_t upto)
{
	if (upto > driver->hold_all)
		driver->hold_all = upto;
}

bool driver_tracks_keys(const struct driver *driver)
{
	return driver->hold_slots != NULL;
}

static bool slots_make(struct driver *driver)
{
	if (driver->hold_slots)
		return true;
	driver->hold_slots = calloc(HOLD_SLOTS, sizeof(*driver->hold_slots));
	return driver->hold_slots != NULL;
}

static uint64_t hold_for_key(struct driver *driver, uint64_t key_hash)
{
	uint64_t index = driver->hold_all;
	if (slots_make(driver) && driver->hold_slots[key_hash % HOLD_SLOTS] > index)
		index = driver->hold_slots[key_hash % HOLD_SLOTS];
	if (driver->bulk_keys.size == 0)
		return index;
	const uint64_t bulk = unapplied_keys_find(&driver->bulk_keys, key_hash);
	return bulk > index ? bulk : index;
}

static bool writes_under(const struct command *command, struct bytes prefix)
{
	struct command_keys keys;
	struct bytes key;
	command_keys_begin(&keys, command);
	while (command_keys_next(&keys, &key)) /* A marker's key does not show which prefixes depend on it. */
		if (bytes_starts_with(key, prefix) ||
			(guard_has_marker(&command->guard) && bytes_equal(key, command->guard.marker)))
			return true;
	return false;
}

/* The last entry above `applied` that writes a key with that prefix. */
static uint64_t hold_for_prefix(const struct driver *driver, struct bytes prefix)
{
	for (uint64_t index = driver->tail.last; index > driver->applied; index--) {
		const struct tail_entry *at = tail_find(&driver->tail, index);
		if (!at)
			return index;
		if (at->entry.kind != ENTRY_COMMAND)
			continue;
		struct command command;
		if (command_decode(buffer_bytes(at->body), &command) != STATUS_OK)
			return index;
		if (command.kind == COMMAND_FEED) /* Frequent, and no scan sees its rows. */
			continue;
		if (!command_is_of_keys(command.kind))
			return index;
		if (writes_under(&command, prefix))
			return index;
	}
	return 0;
}

static uint64_t hold_for_keys(struct driver *driver, const struct driver_read_of *of)
{
	uint64_t index = hold_for_key(driver, of->key_hash);
	struct unpacker parts;
	struct txn_part part;
	if (of->parts.size == 0)
		return index;
	unpack_init(&parts, of->parts);
	while (txn_part_next(&parts, &part)) {
		const uint64_t held = hold_for_key(driver, hash64(part.key));
		index = held > index ? held : index;
	}
	return index;
}

/* G4: a lease holder reads only when no unapplied entry writes the key, or for a scan any key in the range. A
 * transaction holds all keys that it writes, and an entry that fences or moves keys holds all reads. After reading the
 * value, the holder checks its lease again with a fresh clock reading.
 *
 * What the read must wait for; at most `applied`: nothing. An index that was cut off stands for the log's end. */
static uint64_t hold_index(struct driver *driver, const struct driver_read_of *of)
{
	uint64_t index = of->scan ? hold_for_prefix(driver, of->prefix) : hold_for_keys(driver, of);
	if (of->marker_hash != 0 && hold_for_key(driver, of->marker_hash) > index)
		index = hold_for_key(driver, of->marker_hash);
	return index < driver->tail.last ? index : driver->tail.last;
}

/* --- by lease ----------------------------------------------------------------------------------------- */

bool driver_may_read(const struct driver *driver, uint64_t now_ns)
{
	if (!driver_rows_whole(driver) || driver->apply_stalled)
		return false;
	return group_may_read(driver->group, now_ns);
}

bool driver_key_settled(struct driver *driver, uint64_t key_hash)
{
	const struct driver_read_of of = { .key_hash = key_hash };
	return hold_index(driver, &of) <= driver->applied;
}

enum driver_read_now driver_read_by_lease(
	struct driver *driver, uint64_t token, const struct driver_read_of *of, uint64_t now_ns)
{
	if (!driver_may_read(driver, now_ns))
		return DRIVER_READ_ASK;
	uint64_t index = hold_index(driver, of);
	if (index <= driver->applied)
		return DRIVER_READ_SERVE;
	struct held held = { .index = index, .token = token };
	if (held_push(&driver->held, held) != STATUS_OK)
		return DRIVER_READ_ASK;
	return DRIVER_READ_HELD;
}

static void held_release(struct driver *driver, uint64_t upto, enum status status)
{
	struct held_reads ready = { 0 };
	size_t left = 0;
	for (size_t i = 0; i < driver->held.count; i++) {
		struct held held = driver->held.at[i];
		if (held.index > upto || held_push(&ready, held) != STATUS_OK)
			driver->held.at[left++] = held;
	}
	driver->held.count = left;
	for (size_t i = 0; i < ready.count; i++)
		driver->owner->readable(driver->owner->arg, driver, ready.at[i].token, status, 0);
	held_deinit(&ready);
	if (driver->held.count == 0)
		held_deinit(&driver->held);
}

void driver_held_applied(struct driver *driver)
{
	if (driver->bulk_keys.size > 0 && driver->bulk_keys.last <= driver->applied) {
		driver_pending_unknown(driver, driver->bulk_keys.last);
		unapplied_keys_clear(&driver->bulk_keys);
	}
	if (driver->held.count > 0)
		held_release(driver, driver->applied, STATUS_OK);
}

/* Another leader or term, or the log was cut: each looks again for itself. */
void driver_held_look_again(struct driver *driver)
{
	if (driver->held.count > 0)
		held_release(driver, UINT64_MAX, STATUS_CANCELLED);
}

void driver_held_refuse(struct driver *driver)
{
	held_release(driver, UINT64_MAX, STATUS_QUORUM_UNAVAILABLE);
}

void driver_read_end(struct driver *driver)
{
	struct held_reads held = driver->held;
	driver->held = (struct held_reads){ 0 };
	for (size_t i = 0; i < held.count; i++)
		driver->owner->readable(driver->owner->arg, driver, held.at[i].token, STATUS_NOT_LEADER, 0);
	held_deinit(&held);
	free(driver->hold_slots);
	driver->hold_slots = NULL;
	unapplied_keys_clear(&driver->bulk_keys);
}

/* --- how old ------------------------------------------------------------------------------------------- */

void driver_fresh(struct driver *driver, uint64_t asked_ns)
{
	if (asked_ns > driver->fresh_ns)
		driver->fresh_ns = asked_ns;
}

uint64_t driver_fresh_ns(const struct driver *driver)
{
	return driver->flush.restore_due || driver->reseed.running ? 0 : driver->fresh_ns;
}

bool driver_awaits_round(const struct driver *driver)
{
	for (unsigned i = 0; i < GROUP_READS_MAX; i++)
		if (driver->rounds[i].request != 0)
			return true;
	return false;
}

void driver_refresh(struct driver *driver)
{
	driver->refresh_due = true;
}
