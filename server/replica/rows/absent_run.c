/* See absent_run.h. */
#include "server/replica/rows/absent_run.h"

#include "wire/txn.h"

static bool is_run(struct bytes packed, struct bytes *first, struct bytes *last)
{
	struct unpacker parts;
	struct txn_part expect, put;
	uint32_t count = 0;

	unpack_init(&parts, packed);
	for (; txn_part_next(&parts, &expect); count++) {
		if (expect.kind != TXN_EXPECT || expect.version != 0 || expect.is_range ||
			!txn_part_next(&parts, &put) || put.kind != TXN_PUT || !bytes_equal(put.key, expect.key) ||
			(count > 0 && bytes_compare(*last, put.key) >= 0))
			return false;
		if (count == 0)
			*first = put.key;
		*last = put.key;
	}
	return count >= ABSENT_RUN_KEYS_MIN;
}

/* It bounds the seek, which would otherwise step over all the tombstones after the run. */
static struct bytes common_prefix(struct bytes a, struct bytes b)
{
	size_t size = 0;

	while (size < a.size && size < b.size && ((const uint8_t *)a.data)[size] == ((const uint8_t *)b.data)[size]) {
		size++;
	}
	return bytes_of(a.data, size);
}

enum status absent_run_check(struct engine *engine, struct bytes parts, bool may_block)
{
	struct bytes first = { 0 }, last = { 0 }, key, value;
	struct buffer *row = NULL;
	struct engine_iter *iter;

	if (!is_run(parts, &first, &last))
		return STATUS_UNSUPPORTED;
	enum status status = (may_block ? engine_get : engine_get_cached)(engine, ENGINE_SPACE_KEYS, first, &row);
	buffer_unref(row);
	if (status != STATUS_NOT_FOUND)
		return status == STATUS_OK ? STATUS_CONFLICT : status;
	status = (may_block ? engine_iter_open : engine_iter_open_cached)(
		engine, ENGINE_SPACE_KEYS, common_prefix(first, last), first, &iter);
	if (status != STATUS_OK)
		return status;
	status = engine_iter_next(iter, &key, &value);
	if (status == STATUS_OK && bytes_compare(key, last) <= 0)
		status = STATUS_CONFLICT;
	engine_iter_close(iter);
	return status == STATUS_END ? STATUS_OK : status;
}
