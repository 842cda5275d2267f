/* A batch of exclusions that decodes must encode to the same bytes. An index that decodes must account for all. */
#include <assert.h>
#include <stdlib.h>

#include "storage/backup/exclusion_index.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static uint8_t encoded[1 << 20];
	struct exclusion_batch batch;
	struct exclusion_index index;
	struct packer packer;

	if (exclusion_index_decode(bytes_of(data, size), &index) == STATUS_OK)
		assert(size == 1 + index.count * sizeof(*index.objects));
	free(index.objects);
	if (exclusion_batch_decode(bytes_of(data, size), &batch) != STATUS_OK)
		return 0;
	pack_init(&packer, encoded, sizeof(encoded));
	exclusion_batch_encode(&batch, &packer);
	assert(bytes_equal(pack_result(&packer), bytes_of(data, size)));
	free(batch.items);
	return 0;
}
