/* See range_rows.h. */
#include "server/replica/rows/range_rows.h"

#include "server/replica/rows/stored_value.h"
#include "wire/txn_range.h"

struct comparison {
	struct txn_range expected, found;
	size_t bytes;
};

/* False: the range has more than was expected. */
static bool count_row(struct comparison *comparison, struct bytes key, uint64_t version, size_t value_size)
{
	txn_range_add_row(&comparison->found, key, version);
	comparison->bytes += key.size + value_size;
	return comparison->found.rows <= comparison->expected.rows && comparison->bytes <= TXN_RANGE_BYTES_MAX;
}

/* END: all rows were counted. */
static enum status count_stored(struct comparison *comparison, struct engine_iter *iter, const struct overlay *overlay)
{
	uint8_t after_owner[LARGE_KEY_SIZE];
	struct stored_value stored;
	struct bytes key, row;
	enum status status;

	engine_iter_skip_gaps(iter);
	while ((status = engine_iter_next(iter, &key, &row)) == STATUS_OK) {
		if (large_row_of(key) != LARGE_ROW_NONE)
			engine_iter_skip_to(iter,
				large_key_encode(&(struct large_key){ .owner = key_owner(key), .row = LARGE_ROW_END },
					after_owner));
		if (key_is_internal(key) || overlay_slot_of(overlay, key) != NULL)
			continue;
		if (stored_value_decode(row, &stored) != STATUS_OK)
			return STATUS_CORRUPT;
		if (!count_row(comparison, key, stored.version, stored.large ? 0 : stored.value.size))
			return STATUS_CONFLICT;
	}
	return status;
}

enum status range_rows_compare(
	struct engine *engine, const struct overlay *overlay, const struct txn_part *part, bool may_block)
{
	struct comparison comparison = { 0 };
	const struct txn_range *expected = &comparison.expected;
	struct engine_iter *iter;

	if (!txn_range_of(part, &comparison.expected))
		return STATUS_CONFLICT;
	for (uint32_t i = 0; i < overlay->by_key.count; i++) {
		const struct overlay_slot *slot = &overlay->at[i];

		if (slot->state.version != 0 && txn_range_has(expected, slot->key) &&
			!count_row(&comparison, slot->key, slot->state.version, slot->value.size))
			return STATUS_CONFLICT;
	}
	enum status status = (may_block ? engine_iter_open : engine_iter_open_cached)(
		engine, ENGINE_SPACE_KEYS, expected->prefix, bytes_of(NULL, 0), &iter);
	if (status != STATUS_OK)
		return status;
	status = engine_iter_range(iter, expected->start, expected->end, false);
	if (status == STATUS_OK)
		status = count_stored(&comparison, iter, overlay);
	engine_iter_close(iter);
	if (status != STATUS_END)
		return status;
	return comparison.found.rows == expected->rows && comparison.found.digest == expected->digest ? STATUS_OK
												      : STATUS_CONFLICT;
}
