/* See storage/backup/key_history.h. */
#include "storage/backup/key_history.h"

#include <stdio.h>

#include "base/text.h"
#include "storage/backup/names.h"
#include "storage/backup/object.h"

struct copy_name {
	char text[64];
};

static struct copy_name name_of(const struct backup_key *catalog, unsigned copy)
{
	uint8_t fingerprint[BACKUP_FINGERPRINT_SIZE];
	char hex[2 * BACKUP_FINGERPRINT_SIZE + 1];
	struct copy_name name;

	backup_key_fingerprint(catalog, fingerprint);
	hex_encode(hex, sizeof(hex), bytes_of(fingerprint, sizeof(fingerprint)));
	snprintf(name.text, sizeof(name.text), "%s/%s", copy == 0 ? "keys" : "keys-copy", hex);
	return name;
}

enum status key_history_put(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *const salts[KEY_HISTORY_COPIES], struct bytes history, struct backup_error *error)
{
	enum status status = STATUS_OK;

	for (unsigned copy = 0; copy < KEY_HISTORY_COPIES && status == STATUS_OK; copy++)
		status = backup_blob_put(store, name_of(catalog, copy).text, catalog, salts[copy], history, error);
	return status;
}

/* A directory that has lost its identity reports a missing object as a missing mount. */
static enum status get_copy(struct backup_store *store, const struct backup_key *catalog, unsigned copy,
	struct buffer **history, struct backup_error *error)
{
	const enum status status = backup_blob_get(store, name_of(catalog, copy).text, catalog, history, error);
	struct backup_error ignored;
	struct backup_salt salt;

	if (status == STATUS_CANNOT_CONNECT &&
		backup_object_salt(store, BACKUP_IDENTITY_NAME, &salt, &ignored) == STATUS_NOT_FOUND)
		return STATUS_NOT_FOUND;
	return status;
}

enum status key_history_get(struct backup_store *store, const struct backup_key *catalog, struct buffer **history,
	struct backup_error *error)
{
	const enum status first = get_copy(store, catalog, 0, history, error);

	if (first != STATUS_NOT_FOUND && first != STATUS_CORRUPT)
		return first;
	struct backup_error second_error;
	const enum status second = get_copy(store, catalog, 1, history, &second_error);
	const enum status status = second == STATUS_NOT_FOUND ? first : second;

	if (second != STATUS_OK && second != STATUS_NOT_FOUND)
		*error = second_error;
	if (status != STATUS_CORRUPT)
		return status;
	return backup_fail(
		error, status, "%s; copy it back, or delete both copies and repeat the last rotation", error->text);
}

enum status key_history_check(struct backup_store *store, const struct backup_key *catalog, struct backup_error *error)
{
	for (unsigned copy = 0; copy < KEY_HISTORY_COPIES; copy++) {
		const struct copy_name name = name_of(catalog, copy);
		struct buffer *history;
		const enum status status = backup_blob_get(store, name.text, catalog, &history, error);

		buffer_unref(history);
		if (status == STATUS_NOT_FOUND || status == STATUS_CORRUPT)
			return backup_fail(error, STATUS_CORRUPT,
				"object %s, which holds the target's earlier keys, is missing or altered; repeat the "
				"last `domctl backup rotate-key`",
				name.text);
		if (status != STATUS_OK)
			return status;
	}
	return STATUS_OK;
}

static enum status count_object(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	(void)entry, (void)error;
	++*(uint32_t *)arg;
	return STATUS_OK;
}

enum status key_history_is_ahead(
	struct backup_store *store, const struct backup_key *catalog, bool *ahead, struct backup_error *error)
{
	uint32_t rotations = 0;
	const enum status status = backup_store_list(store, "keys/", count_object, &rotations, error);

	*ahead = rotations > catalog->other_count;
	return status;
}
