/* Writes the names and the decrypted contents of all objects in a backup target to standard output, for canary
 * searches. Fails if an object cannot be decrypted. S3 credentials come from AWS_ACCESS_KEY_ID and
 * AWS_SECRET_ACCESS_KEY. */
#include <stdio.h>

#include "storage/backup/identity.h"
#include "storage/backup/names.h"
#include "storage/backup/object.h"
#include "storage/backup/store_open.h"

struct dump {
	struct backup_store *store;
	struct backup_key master;
};

static void print(struct bytes bytes)
{
	if (bytes.size > 0)
		fwrite(bytes.data, 1, bytes.size, stdout);
	putchar('\n');
}

static enum status dump_records(
	const struct dump *dump, const char *name, const char *policy, struct backup_error *error)
{
	const struct backup_key key = backup_key_policy(&dump->master, policy);
	struct backup_reader *reader = NULL;
	struct backup_record record;
	enum status status = backup_reader_open(dump->store, name, &key, &reader, error);

	while (status == STATUS_OK && (status = backup_reader_next(reader, &record, error)) == STATUS_OK) {
		print(record.key);
		print(record.value);
	}
	backup_reader_close(reader);
	return status == STATUS_END ? STATUS_OK : status;
}

static enum status dump_object(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	const struct dump *dump = arg;
	const struct backup_key catalog = backup_key_catalog(&dump->master);
	struct backup_parsed_name parsed;
	struct buffer *content = NULL;

	print(bytes_text(entry->name));
	backup_name_parse(entry->name, &parsed);
	if (parsed.kind == BACKUP_OBJECT_CHUNK || parsed.kind == BACKUP_OBJECT_SEGMENT)
		return dump_records(dump, entry->name, parsed.stream.policy, error);
	const enum status status = backup_blob_get(dump->store, entry->name, &catalog, &content, error);
	print(buffer_bytes(content));
	buffer_unref(content);
	return status;
}

int main(int argc, char **argv)
{
	const struct backup_credentials credentials = { .access_key = bytes_text(getenv("AWS_ACCESS_KEY_ID")),
		.secret_key = bytes_text(getenv("AWS_SECRET_ACCESS_KEY")) };
	struct backup_error error;
	char key[4096];

	if (argc != 2) {
		fputs("usage: backup_dump URL <KEY_FILE\n", stderr);
		return 2;
	}
	const size_t size = fread(key, 1, sizeof(key), stdin);
	struct dump dump = { .store = backup_store_open(argv[1], &credentials, &error) };
	uint8_t salt[BACKUP_TARGET_SALT_SIZE] = { 0 };
	const bool salted = dump.store != NULL && backup_target_salt_find(dump.store, salt, &error) == STATUS_OK;
	dump.master = backup_key_master(bytes_of(key, size), salt);
	const bool dumped = salted && backup_store_list(dump.store, "", dump_object, &dump, &error) == STATUS_OK;
	if (!dumped)
		fprintf(stderr, "backup_dump: %s\n", error.text);
	backup_store_close(dump.store);
	return dumped ? 0 : 1;
}
