/* AWS Signature Version 4 for S3, and the digests that go with it. libcurl's own signing is not used, because versions
 * 8.14 to 8.18 sign "%2B" in a query as "%20". Does no I/O, and is safe on any thread. */
#ifndef DOMICILE_STORAGE_BACKUP_S3_SIGN_H
#define DOMICILE_STORAGE_BACKUP_S3_SIGN_H

#include "base/status.h"
#include "base/text.h"

enum { S3_TIME_SIZE = 17, S3_SHA256_HEX_SIZE = 65, S3_MD5_BASE64_SIZE = 25 }; /* Bytes, with the NUL. */

struct s3_signer {
	const char *access_key, *secret_key, *region;
};

struct s3_header {
	const char *name;  /* In lower case. */
	const char *value; /* Without leading, trailing or repeated spaces. */
};

/* A request in canonical form. It must be sent exactly like this. */
struct s3_canonical {
	const char *method;
	const char *path;		 /* Escaped once, and not normalized. */
	const char *query;		 /* Escaped, sorted by name, with "=" after every name. May be empty. */
	const struct s3_header *headers; /* Sorted by name. They include host and every x-amz-* header. */
	size_t header_count;
	const char *time;	    /* The value of x-amz-date. */
	const char *payload_sha256; /* The value of x-amz-content-sha256. */
};

/* Appends the value of the Authorization header. False if OpenSSL fails or the value does not fit. */
bool s3_sign(const struct s3_signer *signer, const struct s3_canonical *request, struct text *out) MUST;

void s3_format_time(uint64_t wall_us, char out[S3_TIME_SIZE]); /* As in 20130524T000000Z. */
void s3_sha256_hex(struct bytes body, char out[S3_SHA256_HEX_SIZE]);
/* The value of Content-MD5. False if OpenSSL offers no MD5, as in FIPS mode. */
bool s3_md5_base64(struct bytes body, char out[S3_MD5_BASE64_SIZE]) MUST;

#endif
