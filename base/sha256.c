/* SHA-256 through OpenSSL's low-level interface. The EVP interface allocates, reads openssl.cnf and can fail, none of
 * which is allowed in the pure folders that hash ledger records. */
#define OPENSSL_API_COMPAT 10101 /* OpenSSL 3 marks the low-level interface as deprecated. */
#include "base/sha256.h"

void sha256_init(struct sha256 *sha256)
{
	SHA256_Init(&sha256->context);
}

void sha256_add(struct sha256 *sha256, struct bytes bytes)
{
	SHA256_Update(&sha256->context, bytes.data, bytes.size);
}

void sha256_end(struct sha256 *sha256, uint8_t digest[SHA256_SIZE])
{
	SHA256_Final(digest, &sha256->context);
}

void sha256_of(struct bytes bytes, uint8_t digest[SHA256_SIZE])
{
	struct sha256 sha256;
	sha256_init(&sha256);
	sha256_add(&sha256, bytes);
	sha256_end(&sha256, digest);
}
