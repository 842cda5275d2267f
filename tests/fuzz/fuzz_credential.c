/* Credentials in the access table: whatever decodes is within bounds, and encodes to the same bytes. */
#include <assert.h>

#include "policy/access/credential.h"
#include "policy/access/table.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t encoded[ACCESS_CREDENTIAL_MAX];
	struct credential credential;
	struct packer packer;

	if (!credential_decode(bytes_of(data, size), &credential))
		return 0;
	assert(credential.hash.iterations >= 1);
	assert(credential.hash.iterations <= PASSWORD_ITERATIONS_MAX);
	pack_init(&packer, encoded, sizeof(encoded));
	credential_encode(&credential, &packer);
	assert(bytes_equal(pack_result(&packer), bytes_of(data, size)));
	return 0;
}
