/* Writes the names and the decrypted contents of all objects in a backup target to standard output, for canary
 * searches. Fails if an object cannot be decrypted. S3 credentials come from AWS_ACCESS_KEY_ID and
 * AWS_SECRET_ACCESS_KEY.
 *
 * With --access-off, it instead adds newer settings in which access control is off, without a new signature. */
#include <stdio.h>

#include "storage/backup/bundle.h"
#include "storage/backup/identity.h"
#include "storage/backup/rules.h"
#include "storage/backup/settings.h"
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
	struct backup_store *store, const char *name, const struct backup_key *key, struct backup_error *error)
{
	struct backup_reader *reader = NULL;
	struct backup_record record;
	enum status status = backup_reader_open(store, name, key, &reader, error);

	while (status == STATUS_OK && (status = backup_reader_next(reader, &record, error)) == STATUS_OK) {
		print(record.key);
		print(record.value);
	}
	backup_reader_close(reader);
	return status == STATUS_END ? STATUS_OK : status;
}

/* One that is gone was merged into another. The listing had that too, since a node deletes them much later. */
static enum status dump_bundle(const struct dump *dump, const struct backup_parsed_name *name, uint64_t size,
	const struct backup_key *catalog, const struct backup_key *key, struct backup_error *error)
{
	const struct backup_wanted wanted = { backup_name_bundle(&name->stream, &name->bundle), .size = size };
	const size_t head = name->bundle.head_size;
	struct backup_view view;
	struct buffer *object;
	enum status status = backup_fetch_one(dump->store, &wanted, &object, error);

	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	assert(head <= object->size);
	status = dump_records(backup_view_of(&view, bytes_of(object->data, head)), wanted.name.text, catalog, error);
	if (status == STATUS_OK)
		status = dump_records(backup_view_of(&view, bytes_of(object->data + head, object->size - head)),
			wanted.name.text, key, error);
	buffer_unref(object);
	return status;
}

static enum status dump_object(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	const struct dump *dump = arg;
	const struct backup_key catalog = backup_key_catalog(&dump->master);
	struct backup_parsed_name parsed;
	struct buffer *content = NULL;

	print(bytes_text(entry->name));
	backup_name_parse(entry->name, &parsed);
	const struct backup_key key = backup_key_policy(&dump->master, parsed.stream.policy);

	if (parsed.kind == BACKUP_OBJECT_CHUNK || parsed.kind == BACKUP_OBJECT_SEGMENT)
		return dump_records(dump->store, entry->name, &key, error);
	if (parsed.kind == BACKUP_OBJECT_BUNDLE)
		return dump_bundle(dump, &parsed, entry->size, &catalog, &key, error);
	const enum status status = backup_blob_get(dump->store, entry->name, &catalog, &content, error);
	print(buffer_bytes(content));
	buffer_unref(content);
	return status;
}

static enum status note_cluster(void *cluster, const struct backup_entry *entry, struct backup_error *error)
{
	struct backup_parsed_name parsed;

	(void)error;
	backup_name_parse(entry->name, &parsed);
	memcpy(cluster, parsed.stream.cluster, BACKUP_CLUSTER_SIZE);
	return STATUS_OK;
}

static bool turn_access_off(const struct dump *dump, struct backup_error *error)
{
	const struct backup_key catalog = backup_key_catalog(&dump->master);
	struct backup_settings settings = { 0 };
	struct settings_record record;
	struct cluster_map *map = NULL;
	struct buffer *encoded = NULL;
	bool done = backup_store_list(dump->store, BACKUP_MANIFESTS_PREFIX, note_cluster, settings.cluster, error) ==
			    STATUS_OK &&
		    backup_settings_get(dump->store, &catalog, settings.cluster, &encoded, error) == STATUS_OK &&
		    settings_record_decode(buffer_bytes(encoded), &record) &&
		    backup_rules_decode(record.map, &map, error) == STATUS_OK;

	if (done) {
		const struct access_change change = access_change_to(
			&map->access, (struct access_settings){ 0 }, access_table_records(&map->access));

		access_change_apply(&map->access, &change, ++map->epoch);
		settings.epoch = map->epoch;
		settings.map = backup_rules_encode(map);
		done = backup_settings_put(dump->store, &catalog, &settings, error) == STATUS_OK;
	}
	buffer_unref(settings.map);
	buffer_unref(encoded);
	backup_rules_free(map);
	return done;
}

int main(int argc, char **argv)
{
	const struct backup_credentials credentials = { .access_key = bytes_text(getenv("AWS_ACCESS_KEY_ID")),
		.secret_key = bytes_text(getenv("AWS_SECRET_ACCESS_KEY")) };
	struct backup_error error = { "" };
	char key[4096];

	if (argc != 2 && (argc != 3 || strcmp(argv[2], "--access-off") != 0)) {
		fputs("usage: backup_dump URL [--access-off] <KEY_FILE\n", stderr);
		return 2;
	}
	const size_t size = fread(key, 1, sizeof(key), stdin);
	struct dump dump = { .store = backup_store_open(argv[1], &credentials, &error) };
	uint8_t salt[BACKUP_TARGET_SALT_SIZE] = { 0 };
	const bool salted = dump.store != NULL && backup_target_salt_find(dump.store, salt, &error) == STATUS_OK;
	dump.master = backup_key_master(bytes_of(key, size), salt);
	const bool dumped =
		salted && (argc == 3 ? turn_access_off(&dump, &error)
				     : backup_store_list(dump.store, "", dump_object, &dump, &error) == STATUS_OK);
	if (!dumped)
		fprintf(stderr, "backup_dump: %s\n", error.text);
	backup_store_close(dump.store);
	return dumped ? 0 : 1;
}
