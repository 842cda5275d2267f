/* See storage/backup/s3_sign.h. The steps are those of "Signature Calculations for the Authorization Header:
 * Transferring Payload in a Single Chunk" in the Amazon S3 API reference. */
#include "storage/backup/s3_sign.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <time.h>

#include "base/sha256.h"
#include "policy/backup/secrets.h"

#define ALGORITHM "AWS4-HMAC-SHA256"

enum { DATE_LENGTH = 8, SCOPE_MAX = 128, HEADER_NAMES_MAX = 256 };

void s3_format_time(uint64_t wall_us, char out[S3_TIME_SIZE])
{
	const time_t seconds = (time_t)(wall_us / 1000000);
	struct tm utc;

	if (!gmtime_r(&seconds, &utc) || strftime(out, S3_TIME_SIZE, "%Y%m%dT%H%M%SZ", &utc) == 0)
		out[0] = '\0';
}

void s3_sha256_hex(struct bytes body, char out[S3_SHA256_HEX_SIZE])
{
	uint8_t digest[SHA256_SIZE];

	sha256_of(body, digest);
	hex_encode(out, S3_SHA256_HEX_SIZE, bytes_of(digest, sizeof(digest)));
}

bool s3_md5_base64(struct bytes body, char out[S3_MD5_BASE64_SIZE])
{
	uint8_t digest[EVP_MAX_MD_SIZE];
	unsigned size = 0;

	if (EVP_Digest(body.data, body.size, digest, &size, EVP_md5(), NULL) == 1)
		return base64_encode(out, S3_MD5_BASE64_SIZE, bytes_of(digest, size)) > 0;
	ERR_clear_error(); /* TLS on this thread would take the error for its own. */
	return false;
}

static void hash_field(struct sha256 *hash, const char *field, const char *separator)
{
	sha256_add(hash, bytes_text(field));
	sha256_add(hash, bytes_text(separator));
}

/* Also appends the names of the signed headers to `names`. */
static void hash_request(const struct s3_canonical *request, struct text *names, char out[S3_SHA256_HEX_SIZE])
{
	uint8_t digest[SHA256_SIZE];
	struct sha256 hash;

	sha256_init(&hash);
	hash_field(&hash, request->method, "\n");
	hash_field(&hash, request->path, "\n");
	hash_field(&hash, request->query, "\n");
	for (size_t i = 0; i < request->header_count; i++) {
		const struct s3_header *header = &request->headers[i];

		assert(i == 0 || strcmp(header[-1].name, header->name) < 0);
		hash_field(&hash, header->name, ":");
		hash_field(&hash, header->value, "\n");
		text_add(names, i > 0 ? ";" : "");
		text_add(names, header->name);
	}
	assert(!text_full(names));
	sha256_add(&hash, bytes_text("\n"));
	hash_field(&hash, names->data, "\n");
	sha256_add(&hash, bytes_text(request->payload_sha256));
	sha256_end(&hash, digest);
	hex_encode(out, S3_SHA256_HEX_SIZE, bytes_of(digest, sizeof(digest)));
}

/* Each message is authenticated with the previous result as the key. The first key is made from the secret. */
static bool hmac_chain(const char *secret, const char *const messages[], size_t count, char out[S3_SHA256_HEX_SIZE])
{
	char key[sizeof("AWS4") + BACKUP_CREDENTIAL_MAX];
	uint8_t digest[SHA256_SIZE] = { 0 };
	int key_size = snprintf(key, sizeof(key), "AWS4%s", secret);
	bool done = (size_t)key_size < sizeof(key);

	for (size_t i = 0; i < count && done; i++) {
		done = HMAC(EVP_sha256(), key, key_size, (const uint8_t *)messages[i], strlen(messages[i]), digest,
			       NULL) != NULL;
		memcpy(key, digest, sizeof(digest));
		key_size = sizeof(digest);
	}
	hex_encode(out, S3_SHA256_HEX_SIZE, bytes_of(digest, sizeof(digest)));
	backup_wipe(key, sizeof(key));
	backup_wipe(digest, sizeof(digest));
	return done;
}

bool s3_sign(const struct s3_signer *signer, const struct s3_canonical *request, struct text *out)
{
	char date[DATE_LENGTH + 1], scope[SCOPE_MAX], names[HEADER_NAMES_MAX];
	char request_hash[S3_SHA256_HEX_SIZE], signature[S3_SHA256_HEX_SIZE];
	char string_to_sign[sizeof(ALGORITHM) + S3_TIME_SIZE + SCOPE_MAX + S3_SHA256_HEX_SIZE];
	const char *const chain[] = { date, signer->region, "s3", "aws4_request", string_to_sign };
	struct text names_text;

	text_init(&names_text, names, sizeof(names));
	hash_request(request, &names_text, request_hash);
	snprintf(date, sizeof(date), "%.*s", DATE_LENGTH, request->time);
	snprintf(scope, sizeof(scope), "%s/%s/s3/aws4_request", date, signer->region);
	snprintf(string_to_sign, sizeof(string_to_sign), ALGORITHM "\n%s\n%s\n%s", request->time, scope, request_hash);
	if (!hmac_chain(signer->secret_key, chain, sizeof(chain) / sizeof(chain[0]), signature))
		return false;
	const char *const parts[] = { ALGORITHM, " Credential=", signer->access_key, "/", scope,
		", SignedHeaders=", names, ", Signature=", signature };

	for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
		text_add(out, parts[i]);
	return !text_full(out);
}
