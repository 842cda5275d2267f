/* The format of a scan request; see scan.h. Pure. */
#include "base/codec.h"
#include "client/txn/scan.h"

struct scan_request {
	uint32_t limit, flags; /* As in dom_range. */
	struct bytes start, end;
};

static void request_codec(struct codec codec, struct scan_request *request)
{
	codec_u32(codec, &request->limit);
	codec_u32(codec, &request->flags);
	codec_bytes(codec, &request->start, TXN_RANGE_BOUND_MAX);
	codec_bytes(codec, &request->end, TXN_RANGE_BOUND_MAX);
}

struct txn_part txn_scan_request_part(
	const struct txn_range *wanted, const dom_range *range, uint8_t value[TXN_SCAN_REQUEST_MAX])
{
	struct scan_request request = { range->limit, range->flags, wanted->start, wanted->end };
	struct packer packer;

	pack_init(&packer, value, TXN_SCAN_REQUEST_MAX);
	request_codec(codec_writer(&packer), &request);
	return (struct txn_part){ .kind = TXN_SCAN_REQUEST, .key = wanted->prefix, .value = pack_result(&packer) };
}

bool txn_scan_request_of(const struct txn_part *part, dom_range *range)
{
	struct scan_request request = { 0 };
	struct unpacker unpacker;

	unpack_init(&unpacker, part->value);
	request_codec(codec_reader(&unpacker), &request);
	*range = (dom_range){ .size = sizeof(*range),
		.prefix = { part->key.data, part->key.size },
		.start = { request.start.data, request.start.size },
		.end = { request.end.data, request.end.size },
		.limit = request.limit,
		.flags = request.flags };
	return part->kind == TXN_SCAN_REQUEST && unpack_end(&unpacker);
}
