/* See storage/backup/store_open.h. */
#include "storage/backup/store_open.h"

#include "policy/backup/url.h"
#include "storage/backup/s3_store.h"
#include "storage/backup/store_file.h"

struct backup_store *backup_store_open(
	const char *url, const struct backup_credentials *credentials, struct backup_error *error)
{
	struct backup_url parsed;
	const char *why;

	if (!backup_url_parse(url, &parsed, &why)) {
		backup_fail(error, STATUS_INVALID, "%s", why);
		return NULL;
	}
	if (parsed.s3)
		return backup_s3_open(&parsed, credentials, error);
	struct backup_store *store = backup_file_open(parsed.path);

	if (!store)
		backup_no_memory(error);
	return store;
}
