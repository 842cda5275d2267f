/* See wire/txn_range.h. The part's key is the prefix and its version the digest. Like a key's, that version is 0 if
 * nothing is expected to exist. */
#include "wire/txn_range.h"

#include "base/codec.h"
#include "base/hash.h"

const char txn_range_too_wide[] = "a range in a transaction must lie within one subject, as \"cust/42/\" does, or "
				  "within one hash tag and policy, as \"day/{7}/\" does";

void txn_range_add_row(struct txn_range *range, struct bytes key, uint64_t version)
{
	range->rows++;
	range->digest = (range->digest + (hash64_seeded(key, version) << 1)) | 1;
}

bool txn_range_has(const struct txn_range *range, struct bytes key)
{
	return bytes_starts_with(key, range->prefix) && bytes_compare(key, range->start) >= 0 &&
	       (range->end.size == 0 || bytes_compare(key, range->end) < 0) && !key_is_internal(key);
}

static bool is_bound(const struct txn_range *range, struct bytes bound)
{
	return bound.size == 0 || bytes_starts_with(bound, range->prefix);
}

static void range_codec(struct codec codec, struct txn_range *range)
{
	codec_u32(codec, &range->rows);
	codec_bytes(codec, &range->start, TXN_RANGE_BOUND_MAX);
	codec_bytes(codec, &range->end, TXN_RANGE_BOUND_MAX);
	CODEC_CHECK(codec, range->rows <= SCAN_ROWS_MAX && (range->rows == 0) == (range->digest == 0));
	CODEC_CHECK(codec, is_bound(range, range->start) && is_bound(range, range->end));
	CODEC_CHECK(codec, range->end.size == 0 || bytes_compare(range->start, range->end) < 0);
}

struct txn_part txn_range_part(const struct txn_range *range, uint8_t value[TXN_RANGE_VALUE_MAX])
{
	struct packer packer;

	pack_init(&packer, value, TXN_RANGE_VALUE_MAX);
	range_codec(codec_writer(&packer), (struct txn_range *)range);
	return (struct txn_part){ .kind = TXN_EXPECT,
		.is_range = true,
		.key = range->prefix,
		.version = range->digest,
		.value = pack_result(&packer) };
}

bool txn_range_of(const struct txn_part *part, struct txn_range *range)
{
	struct unpacker unpacker;

	*range = (struct txn_range){ .prefix = part->key, .digest = part->version };
	unpack_init(&unpacker, part->value);
	range_codec(codec_reader(&unpacker), range);
	return unpack_end(&unpacker);
}
