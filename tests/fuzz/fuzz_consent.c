/* Proposals and approvals. Whatever decodes must encode to the same bytes, and survive being taken apart and rebuilt.
 */
#include <assert.h>

#include "policy/map/consent_records.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { CAPACITY = 1 << 16 };
static uint8_t pools[2][CAPACITY], encoded[CAPACITY + 4];

static void fuzz_action(struct bytes input)
{
	struct consent_record record = { 0 };
	struct unpacker unpacker;
	struct packer packer;

	unpack_init(&unpacker, input);
	uint8_t action;

	consent_action_codec(codec_reader(&unpacker), &action, &record);

	if (!unpack_end(&unpacker))
		return;
	pack_init(&packer, encoded, sizeof(encoded));
	consent_action_codec(codec_writer(&packer), &action, &record);
	assert(bytes_equal(pack_result(&packer), input));
}

static void fuzz_records(struct bytes input)
{
	struct consent_records records = { pools[0], 0, CAPACITY }, rebuilt = { pools[1], 0, CAPACITY };
	struct consent_record record;
	struct unpacker unpacker;
	struct packer packer;

	pack_init(&packer, encoded, sizeof(encoded));
	pack_bytes(&packer, input);
	unpack_init(&unpacker, pack_result(&packer));
	consent_records_codec(codec_reader(&unpacker), &records);
	if (unpacker.bad)
		return;
	for (struct consent_cursor cursor = { 0 }; consent_next(&records, &cursor, &record);) {
		const bool appended = consent_append(&rebuilt, &record);

		assert(appended);
		consent_remove(&records, &cursor);
	}
	assert(records.size == 0);
	assert(bytes_equal(bytes_of(rebuilt.data, rebuilt.size), input));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size > CAPACITY)
		return 0;
	fuzz_action(bytes_of(data, size));
	fuzz_records(bytes_of(data, size));
	return 0;
}
