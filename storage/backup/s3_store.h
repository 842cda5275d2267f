/* An object store in an S3 bucket, for s3:// targets. */
#ifndef DOMICILE_STORAGE_BACKUP_S3_STORE_H
#define DOMICILE_STORAGE_BACKUP_S3_STORE_H

#include "policy/backup/secrets.h"
#include "policy/backup/url.h"
#include "storage/backup/store.h"

enum { S3_PART_SIZE = 8 << 20 }; /* Larger objects are uploaded in parts, so that a retry repeats only one. */

/* Does no I/O. NULL on failure. */
struct backup_store *backup_s3_open(
	const struct backup_url *url, const struct backup_credentials *credentials, struct backup_error *error) MUST;

#endif
