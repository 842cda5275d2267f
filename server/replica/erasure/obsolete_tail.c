/* Looks for deletions and overwrites in the log entries that a restarted replica has yet to apply. The previous process
 * may have applied them, and a snapshot may replace them before they are replayed. Reads the disk on the event loop. */
#include <stdlib.h>

#include "base/array.h"
#include "base/hash.h"
#include "server/replica/erasure/obsolete.h"
#include "server/replica/feature.h"
#include "wire/command_keys.h"

struct written_keys {
	uint64_t *hashes;
	size_t count;
};

/* Returns true if the engine has the key, or if memory runs out. */
static bool add_key(struct driver *driver, struct written_keys *keys, struct bytes key)
{
	return !ARRAY_APPEND(keys->hashes, keys->count, hash64(key)) || obsolete_put_replaces(driver, key);
}

static bool add_command(struct driver *driver, struct written_keys *keys, const struct command *command)
{
	struct txn_part part;

	for (struct command_parts parts = command_parts_of(command); command_parts_next(&parts, &part);)
		if (part.kind != TXN_EXPECT && add_key(driver, keys, part.key))
			return true;
	return command_scope(command->kind) == COMMAND_ON_SELECTION || command->txn_step.size > 0;
}

static bool add_entry(struct driver *driver, struct written_keys *keys, uint64_t index)
{
	struct buffer *body = NULL;
	struct command command;
	struct entry entry;
	bool found = driver_log_entry(driver, index, &entry, &body) != STATUS_OK;

	if (!found && entry.kind == ENTRY_COMMAND && entry.size > 0)
		found = command_decode(buffer_bytes(body), &command) != STATUS_OK ||
			add_command(driver, keys, &command);
	buffer_unref(body);
	return found;
}

static int compare_hashes(const void *a, const void *b)
{
	const uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;

	return (left > right) - (left < right);
}

bool driver_tail_makes_obsolete(struct driver *driver, uint64_t last)
{
	struct written_keys keys = { 0 };
	bool found = false;

	for (uint64_t index = driver_applied(driver) + 1; !found && index <= last; index++)
		found = add_entry(driver, &keys, index);
	if (!found && keys.count > 1)
		qsort(keys.hashes, keys.count, sizeof(*keys.hashes), compare_hashes);
	for (size_t i = 1; !found && i < keys.count; i++)
		found = keys.hashes[i] == keys.hashes[i - 1];
	free(keys.hashes);
	return found;
}
