/* The messages and job files of a restore: whatever decodes must encode to the same bytes. */
#include "policy/restore_timeline.h"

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
	return 0;
}
