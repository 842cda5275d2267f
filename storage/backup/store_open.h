/* Opens the store that a target's URL names. */
#ifndef DOMICILE_STORAGE_BACKUP_STORE_OPEN_H
#define DOMICILE_STORAGE_BACKUP_STORE_OPEN_H

#include "policy/backup/secrets.h"
#include "storage/backup/store.h"

/* Does no I/O, and copies the credentials. NULL on failure. */
struct backup_store *backup_store_open(
	const char *url, const struct backup_credentials *credentials, struct backup_error *error) MUST;

#endif
