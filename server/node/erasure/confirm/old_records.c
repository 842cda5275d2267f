/* See old_records.h. */
#include "server/node/erasure/confirm/old_records.h"

#include <assert.h>

#include "server/replica/erasure/records.h"
#include "server/replica/group_driver.h"
#include "storage/engine/engine.h"

static const uint32_t NEW_TAG = 0x4c564c35; /* The upper 32 bits of a new record's ID. Shards store it. */

/* The lower half of the ID of an old client's record at level 5. No other ID of the name has it. Shards store it. */
static uint64_t low_of_old_client(struct hash128 name)
{
	return name.low ^ NEW_TAG;
}

/* The result borrows from `memory`. */
static struct record_row salted_row(
	const struct exclusion_record *record, struct bytes salt, uint8_t memory[RECORD_ROW_SIZE_MAX])
{
	struct record_row row = { 0 };
	struct unpacker unpacker;
	struct packer packer;

	pack_init(&packer, memory, RECORD_ROW_SIZE_MAX);
	erasure_record_pack(record, salt, &packer);
	unpack_init(&unpacker, pack_result(&packer));
	[[maybe_unused]] const bool decoded = record_row_next(&unpacker, &row);

	assert(decoded);
	return row;
}

void old_records_pack_indexed(const struct exclusion_record *record, struct bytes salt, struct packer *rows)
{
	uint8_t memory[RECORD_ROW_SIZE_MAX];
	struct record_row row = salted_row(record, salt, memory);

	row.id.low = low_of_old_client(record->item.hash);
	record_row_encode(&row, rows);
}

void old_records_pack_new(const struct exclusion_record *record, struct bytes salt, struct packer *rows)
{
	uint8_t memory[RECORD_ROW_SIZE_MAX];
	struct record_row row = salted_row(record, salt, memory);

	row.id.high = (uint64_t)NEW_TAG << 32 | (uint32_t)row.id.high;
	record_row_encode(&row, rows);
}

/* An ID that can be looked up shares one half with the name's hash. */
static bool is_old(const struct record_row *row, const struct exclusion *item)
{
	return (item->kind == EXCLUSION_KEY || item->kind == EXCLUSION_PREFIX) && row->id.low != item->hash.low &&
	       row->id.high != item->hash.high;
}

static bool search(struct engine_iter *iter, struct hash128 name)
{
	bool has_new = false, has_old = false;
	struct exclusion_record record;
	struct unpacker unpacker;
	struct record_row row;
	struct bytes key, value;
	enum status status;

	for (unsigned count = 0; (status = engine_iter_next(iter, &key, &value)) == STATUS_OK; count++) {
		if (count == OLD_RECORDS_READ_MAX)
			return has_old || !has_new;
		unpack_init(&unpacker, value);
		if (!record_row_next(&unpacker, &row) || !exclusion_record_decode(row.body, &record))
			return true;
		if (row.id.high >> 32 == NEW_TAG || row.id.low == low_of_old_client(record.item.hash)) {
			has_new = true;
		} else if (is_old(&row, &record.item)) {
			if (hash128_equal(record.item.hash, name))
				return true;
			has_old = true;
		}
	}
	return status != STATUS_END;
}

bool old_records_may_have(const struct driver *driver, struct hash128 name)
{
	struct engine_iter *iter;

	if (driver_record_find_low(driver, low_of_old_client(name)) != STATUS_NOT_FOUND)
		return true;
	if (engine_iter_open(driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(RECORD_KEY_PREFIX),
		    bytes_of(NULL, 0), &iter) != STATUS_OK)
		return true;
	const bool may_have = search(iter, name);

	engine_iter_close(iter);
	return may_have;
}
