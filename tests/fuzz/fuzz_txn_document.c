/* Transaction and read documents: whatever is accepted is within the limits, and a refusal says why. Also
 * the scan requests in a transaction's conditions. */
#include <assert.h>

#include "client/txn/scan.h"
#include "client/view/txn_document.h"
#include "wire/command_add.h"
#include "wire/txn_range.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(enum status status, struct txn_document *document, size_t size)
{
	assert((status == STATUS_OK) == (document->why[0] == '\0'));
	assert(document->bytes_used <= size);
	for (uint32_t i = 0; status == STATUS_OK && i < document->count; i++) {
		const struct txn_part *part = &document->parts[i];
		struct addition addition;
		struct txn_range range;
		assert(part->kind != TXN_ADD || addition_decode(part->value, &addition));
		assert(!part->is_range || (txn_range_of(part, &range) && txn_document_has_range(document, part->key)));
		assert(!part->is_range || i < TXN_DOCUMENT_RANGES_MAX);
		assert(part->key.size >= 1);
		assert(part->key.size <= KEY_SIZE_MAX);
		assert(part->expires_us <= LIFE_US_MAX);
		assert(i == 0 || part->kind >= part[-1].kind);
	}
	assert(document->range_count <= TXN_DOCUMENT_RANGES_MAX);
	for (uint32_t i = 0; status == STATUS_OK && i < document->range_count; i++) {
		const struct txn_range_query *range = &document->ranges[i];
		assert(range->prefix.size >= 1 && range->prefix.size <= KEY_SIZE_MAX);
		assert(range->start.size <= KEY_SIZE_MAX && range->end.size <= KEY_SIZE_MAX);
		assert(txn_document_has_range(document, range->prefix));
	}
	txn_document_free(document);
}

static void check_scan_request(struct bytes input)
{
	const struct txn_part part = { .kind = TXN_SCAN_REQUEST, .key = bytes_text("k/"), .value = input };
	uint8_t value[TXN_SCAN_REQUEST_MAX];
	dom_range range;

	if (!txn_scan_request_of(&part, &range))
		return;
	const struct txn_range wanted = { .prefix = part.key,
		.start = bytes_of(range.start.data, range.start.size),
		.end = bytes_of(range.end.data, range.end.size) };
	assert(wanted.start.size <= TXN_RANGE_BOUND_MAX && wanted.end.size <= TXN_RANGE_BOUND_MAX);
	assert(bytes_equal(txn_scan_request_part(&wanted, &range, value).value, input));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct txn_document document;

	check(txn_document_parse(bytes_of(data, size), &document), &document, size);
	check(txn_document_parse_read(bytes_of(data, size), &document), &document, size);
	check_scan_request(bytes_of(data, size));
	return 0;
}
