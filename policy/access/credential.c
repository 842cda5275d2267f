/* See policy/access/credential.h. */
#include "policy/access/credential.h"

enum { CREDENTIAL_FORMAT = 1 };

void credential_encode(const struct credential *credential, struct packer *packer)
{
	pack_u8(packer, CREDENTIAL_FORMAT);
	pack_u32(packer, credential->hash.iterations);
	pack_raw(packer, credential->hash.salt, PASSWORD_SALT_SIZE);
	pack_raw(packer, credential->hash.digest, PASSWORD_DIGEST_SIZE);
	pack_text(packer, credential->prefix);
	pack_text(packer, credential->place);
}

bool credential_decode(struct bytes bytes, struct credential *credential)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	const uint8_t format = unpack_u8(&unpacker);
	const uint32_t iterations = unpack_u32(&unpacker);
	const struct bytes salt = unpack_raw(&unpacker, PASSWORD_SALT_SIZE);
	const struct bytes digest = unpack_raw(&unpacker, PASSWORD_DIGEST_SIZE);
	unpack_text(&unpacker, credential->prefix, sizeof(credential->prefix));
	unpack_text(&unpacker, credential->place, sizeof(credential->place));
	if (!unpack_end(&unpacker) || salt.data == NULL || digest.data == NULL || format != CREDENTIAL_FORMAT ||
		iterations == 0 || iterations > PASSWORD_ITERATIONS_MAX)
		return false;
	credential->hash.iterations = iterations;
	memcpy(credential->hash.salt, salt.data, PASSWORD_SALT_SIZE);
	memcpy(credential->hash.digest, digest.data, PASSWORD_DIGEST_SIZE);
	return true;
}

bool credential_equal(const struct credential *a, const struct credential *b)
{
	return memcmp(&a->hash, &b->hash, sizeof(a->hash)) == 0 && strcmp(a->prefix, b->prefix) == 0 &&
	       strcmp(a->place, b->place) == 0;
}
