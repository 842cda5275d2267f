/* The PROGRESS file, term histories and transaction admission rows: whatever decodes must encode to the same bytes. */
#include <assert.h>

#include "replication/recovery/term_history.h"
#include "replication/txn/admission.h"
#include "storage/progress.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct progress progress;
	const struct bytes input = bytes_of(data, size);
	struct term_history history;
	if (progress_decode(input, &progress) == STATUS_OK) {
		struct buffer *encoded = progress_encode(&progress);
		assert(bytes_equal(buffer_bytes(encoded), input));
		buffer_unref(encoded);
		progress_add_start(&progress, 1, 2);
		assert(progress_covers(&progress, (struct disk_mark){ progress.generation, 1, 2 }));
	}
	if (term_history_decode(input, &history) == STATUS_OK) {
		uint8_t encoded[TERM_HISTORY_SIZE_MAX];
		struct packer packer;
		pack_init(&packer, encoded, sizeof(encoded));
		term_history_encode(&history, UINT64_MAX, &packer);
		assert(bytes_equal(pack_result(&packer), input));
	}
	struct txn_admission admission;
	if (txn_admission_decode(input, &admission)) {
		uint8_t encoded[TXN_ADMISSION_SIZE_MAX];
		struct packer packer;
		pack_init(&packer, encoded, sizeof(encoded));
		txn_admission_encode(&admission, &packer);
		assert(bytes_equal(pack_result(&packer), input));
	}
	return 0;
}
