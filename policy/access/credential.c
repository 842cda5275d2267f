/* See policy/access/credential.h. */
#include "policy/access/credential.h"

#include "base/codec.h"

enum { CREDENTIAL_FORMAT = 1 };

static void credential_codec(struct codec codec, struct credential *credential)
{
	struct password_hash *hash = &credential->hash;

	codec_constant(codec, CREDENTIAL_FORMAT);
	codec_u32(codec, &hash->iterations);
	CODEC_CHECK(codec, hash->iterations > 0 && hash->iterations <= PASSWORD_ITERATIONS_MAX);
	CODEC_RAW(codec, hash->salt);
	CODEC_RAW(codec, hash->digest);
	CODEC_TEXT(codec, credential->prefix);
	CODEC_TEXT(codec, credential->place);
}
CODEC_ENCODER(credential_encode, credential_codec, struct credential)
CODEC_PARSER(credential_decode, credential_codec, struct credential)

bool credential_equal(const struct credential *a, const struct credential *b)
{
	return memcmp(&a->hash, &b->hash, sizeof(a->hash)) == 0 && strcmp(a->prefix, b->prefix) == 0 &&
	       strcmp(a->place, b->place) == 0;
}
