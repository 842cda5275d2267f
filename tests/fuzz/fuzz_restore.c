/* The messages and job files of a restore: whatever decodes must encode to the same bytes. */
#include "policy/restore_timeline.h"
#include "policy/settings_record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define ROUND_TRIP(name)                                                                                               \
	do {                                                                                                           \
		struct name value = { 0 };                                                                             \
		unpack_init(&unpacker, bytes_of(data, size));                                                          \
		name##_decode(&unpacker, &value);                                                                      \
		if (unpacker.bad)                                                                                      \
			break;                                                                                         \
		pack_init(&packer, encoded, sizeof(encoded));                                                          \
		name##_encode(&value, &packer);                                                                        \
		assert(bytes_equal(pack_result(&packer), bytes_of(data, unpacker.at)));                                \
	} while (0)

static void try_settings(struct bytes bytes)
{
	static uint8_t encoded[1 << 16];
	struct settings_record record;
	struct packer packer;

	if (bytes.size > sizeof(encoded) || !settings_record_decode(bytes, &record))
		return;
	pack_init(&packer, encoded, sizeof(encoded));
	settings_record_encode(&record, &packer);
	assert(bytes_equal(pack_result(&packer), bytes));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t encoded[8192];
	struct unpacker unpacker;
	struct packer packer;

	ROUND_TRIP(restore_point);
	ROUND_TRIP(restore_reach);
	ROUND_TRIP(restore_doubt);
	ROUND_TRIP(restore_request);
	ROUND_TRIP(restore_progress);
	ROUND_TRIP(restore_rehash);
	ROUND_TRIP(history_cluster);
	ROUND_TRIP(history_ids);
	try_settings(bytes_of(data, size));
	return 0;
}
