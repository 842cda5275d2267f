/* S3 credentials that may expire, and the formats in which a node receives them. Does no I/O. No problem that is
 * returned quotes the input. */
#ifndef DOMICILE_STORAGE_BACKUP_S3_KEYS_H
#define DOMICILE_STORAGE_BACKUP_S3_KEYS_H

#include "policy/backup/secrets.h"

struct s3_keys {
	char access_key[BACKUP_CREDENTIAL_MAX + 1], secret_key[BACKUP_CREDENTIAL_MAX + 1];
	char session_token[BACKUP_CREDENTIAL_MAX + 1]; /* May be empty. */
	uint64_t expires_us;			       /* Unix time; 0: never. */
	uint64_t serial;			       /* Counts the renewals of its s3_renewal. */
};

/* The error in a reply of STS; empty if there is none. Both may be cut. */
struct sts_error {
	char code[64], message[256];
};

/* These return what is wrong, or NULL. */
/* The JSON that a credential process prints. */
const char *s3_keys_from_json(struct bytes json, struct s3_keys *keys);
/* The reply to AssumeRoleWithWebIdentity. Also sets *error if it returns a problem. */
const char *s3_keys_from_sts(struct bytes xml, struct s3_keys *keys, struct sts_error *error);
/* The token in a web identity token file. It borrows from `file`. */
const char *s3_token_from_file(struct bytes file, struct bytes *token);

#endif
