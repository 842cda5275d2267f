/* See alias_owners.h. Items are never removed one by one. Once as many rows were written as scanned, the list is
 * dropped and the next search scans again, which bounds its size at a constant cost per write.
 *
 * AL10: a subject's receipt is complete only if no directory replica has an index row of it, live or in its files. The
 * erasure pass that follows the search also removes the rows of aliases that the subject released earlier. */
#include "server/replica/subject/alias_owners.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "server/replica/feature.h"
#include "wire/alias.h"

enum {
	SPARE_WRITES = 65536,
	UNSORTED_DIVISOR = 16,
	/* A stored hash begins with 7 zeros (policy/subject/alias.h). Its next 4 bytes locate the row. */
	HASH_SIZE = 16,
	HASH_ZEROS = 7,
	LOCATOR_SIZE = 4,
	LOCATOR_UNKNOWN = 0, /* The row may be anywhere in the index. */
};

static const uint8_t zeros[HASH_ZEROS];

static uint64_t item_of(struct bytes key, uint64_t subject)
{
	const uint8_t *hash = (const uint8_t *)key.data + key.size - HASH_SIZE;
	uint32_t locator = LOCATOR_UNKNOWN;

	if (memcmp(hash, zeros, HASH_ZEROS) == 0)
		memcpy(&locator, hash + HASH_ZEROS, LOCATOR_SIZE);
	return subject << 32 | locator;
}

static bool add_items(struct alias_items *items, const uint64_t *added, size_t count)
{
	if (!ARRAY_RESERVE(items->at, items->capacity, items->count, count))
		return false;
	for (size_t i = 0; i < count; i++)
		items->at[items->count++] = added[i];
	return true;
}

/* A row that cannot be decoded names no subject, and is left to a cluster check. */
static bool decode_row(struct bytes row, struct alias_entry *entry)
{
	struct stored_value stored;

	return stored_value_decode(row, &stored) == STATUS_OK && alias_entry_decode(stored.value, 0, entry);
}

/* --- on the event loop --- */

static void alias_writes_stop(struct alias_writes *writes)
{
	free(writes->items.at);
	*writes = (struct alias_writes){ 0 };
}

static void alias_writes_note(struct alias_writes *writes, struct bytes key, struct bytes value)
{
	struct alias_entry entry;

	assert(key_may_be_index_row(key));
	if (writes->limit == 0 || !alias_entry_decode(value, 0, &entry))
		return;
	const uint64_t item = item_of(key, entry.subject);

	if (writes->items.count == writes->limit || !add_items(&writes->items, &item, 1))
		alias_writes_stop(writes);
}

/* Whether the engine may have a row under this key that belongs to another subject than `value` does. The transaction's
 * condition has just read the row, so this rarely waits for the disk. */
static bool alias_row_changes_owner(struct engine *engine, struct bytes key, struct bytes value)
{
	struct alias_entry old, new;
	struct buffer *row = NULL;
	const enum status status = engine_get(engine, ENGINE_SPACE_KEYS, key, &row);
	const bool same = status == STATUS_OK && decode_row(buffer_bytes(row), &old) &&
			  alias_entry_decode(value, 0, &new) && old.subject == new.subject;

	buffer_unref(row);
	return status != STATUS_NOT_FOUND && !same;
}

/* An erasure on demand compacts only deleted keys, so another subject's row is deleted rather than overwritten. That
 * changes no state. */
static __attribute__((noinline)) void prepare_index_row(
	struct driver *driver, struct change_record *change, const struct row_change *row)
{
	struct key_state earlier;

	alias_writes_note(replica_aliases(driver), row->key, row->value);
	if (overlay_find(&change->apply->overlay, row->key, &earlier) ||
		(!change->apply->creates && alias_row_changes_owner(driver_engine(driver), row->key, row->value)))
		engine_batch_delete(change->batch, ENGINE_SPACE_KEYS, row->key);
}

void alias_row_writing(struct driver *driver, struct change_record *change, const struct row_change *row)
{
	if (key_may_be_index_row(row->key))
		prepare_index_row(driver, change, row);
}

/* The engine gets rows in another way than by writes. */
static void aliases_forget(struct driver *driver)
{
	alias_writes_stop(replica_aliases(driver));
}

const struct replica_feature aliases_feature = {
	.state_size = sizeof(struct alias_writes),
	.forget = aliases_forget,
};

void alias_owners_update(struct alias_owners *owners, struct driver *driver)
{
	struct alias_writes *writes = replica_aliases(driver);

	owners->written += writes->items.count;
	if (writes->items.count == writes->limit || !add_items(&owners->items, writes->items.at, writes->items.count))
		alias_owners_free(owners);
	alias_writes_stop(writes);
	const size_t scanned = owners->items.count - owners->written;

	assert(owners->written < scanned + SPARE_WRITES);
	writes->limit = scanned + SPARE_WRITES - owners->written;
}

void alias_owners_free(struct alias_owners *owners)
{
	for (size_t i = 0; i < owners->index_count; i++)
		buffer_unref(owners->indexes[i]);
	free(owners->indexes);
	free(owners->items.at);
	*owners = (struct alias_owners){ 0 };
}

/* --- in a pool job --- */

bool alias_owners_cover(const struct alias_owners *owners, struct bytes index)
{
	for (size_t i = 0; i < owners->index_count; i++)
		if (bytes_equal(buffer_bytes(owners->indexes[i]), index))
			return true;
	return false;
}

static enum status list_row(void *items, struct bytes key, struct bytes row)
{
	struct alias_entry entry;

	if (!key_may_be_index_row(key) || !decode_row(row, &entry))
		return STATUS_OK;
	const uint64_t item = item_of(key, entry.subject);

	return add_items(items, &item, 1) ? STATUS_OK : STATUS_NO_MEMORY;
}

enum status alias_owners_scan(struct alias_owners *owners, struct row_reader *reader, struct bytes index)
{
	struct engine_iter *iter = NULL;
	enum status status =
		engine_iter_open(reader->job.engine, ENGINE_SPACE_KEYS, index, buffer_bytes(reader->last), &iter);

	if (status != STATUS_OK)
		return status;
	status = row_reader_scan(reader, iter, (struct row_limits){ 0 }, list_row, &owners->items);
	engine_iter_close(iter);
	if (status != STATUS_OK || !reader->ended)
		return status;
	struct buffer *covered = buffer_copy(index);

	if (covered != NULL && ARRAY_APPEND(owners->indexes, owners->index_count, covered))
		return STATUS_OK;
	buffer_unref(covered);
	return STATUS_NO_MEMORY;
}

static int compare_items(const void *a, const void *b)
{
	return ARRAY_ORDER(*(const uint64_t *)a, *(const uint64_t *)b);
}

void alias_owners_sort(struct alias_owners *owners)
{
	if (owners->items.count - owners->sorted <= owners->sorted / UNSORTED_DIVISOR)
		return;
	ARRAY_SORT(owners->items.at, owners->items.count, compare_items);
	owners->sorted = owners->items.count;
}

static enum status read_item(
	struct engine *engine, struct bytes index, uint64_t item, uint64_t subject, struct buffer **found)
{
	const uint32_t locator = (uint32_t)item;
	uint8_t prefix[SUBJECT_ROW_KEY_MAX] = { 0 };
	struct engine_iter *iter = NULL;
	struct alias_entry entry;
	struct bytes key, row;

	assert(index.size + HASH_SIZE <= sizeof(prefix));
	memcpy(prefix, index.data, index.size);
	memcpy(prefix + index.size + HASH_ZEROS, &locator, LOCATOR_SIZE);
	const size_t size = index.size + (locator == LOCATOR_UNKNOWN ? 0 : HASH_ZEROS + LOCATOR_SIZE);
	enum status status =
		engine_iter_open(engine, ENGINE_SPACE_KEYS, bytes_of(prefix, size), bytes_of(NULL, 0), &iter);

	if (status != STATUS_OK)
		return status;
	while (status == STATUS_OK && *found == NULL && (status = engine_iter_next(iter, &key, &row)) == STATUS_OK)
		if (decode_row(row, &entry) && entry.subject == subject && (*found = buffer_copy(key)) == NULL)
			status = STATUS_NO_MEMORY;
	engine_iter_close(iter);
	return status == STATUS_END ? STATUS_OK : status;
}

/* The position of the first sorted item that is not below this one. */
static size_t lower_bound(const struct alias_owners *owners, uint64_t item)
{
	size_t low = 0, high = owners->sorted;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;

		if (owners->items.at[middle] < item)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

enum status alias_owners_find(const struct alias_owners *owners, struct engine *engine, struct bytes index,
	uint64_t subject, struct buffer **found)
{
	enum status status = STATUS_OK;
	size_t at = lower_bound(owners, subject << 32);

	assert(*found == NULL && alias_owners_cover(owners, index));
	while (at < owners->items.count && status == STATUS_OK && *found == NULL) {
		const uint64_t item = owners->items.at[at];

		if (item >> 32 == (uint32_t)subject)
			status = read_item(engine, index, item, subject, found);
		at = item >> 32 != (uint32_t)subject && at < owners->sorted ? owners->sorted : at + 1;
	}
	return status;
}
