/* Reads objects; see storage/backup/object.h. Blocks are decrypted in place in a window that slides over the object. */
#include <inttypes.h>
#include <lz4.h>
#include <stdio.h>

#include "storage/backup/object_format.h"

struct backup_reader {
	struct backup_store *store;
	struct backup_cipher *cipher;
	char name[BACKUP_NAME_MAX];
	uint64_t size;	  /* Of the object, by its header; 0 until that is authenticated. */
	uint64_t fetched; /* Bytes read from the store. */
	bool exhausted;	  /* The store has no more. */
	struct object_space window, plain;
	size_t start, end; /* The bytes of the window that are not consumed yet. */
	uint64_t block_count;
	struct unpacker records; /* The rest of the current block. */
};

static uint64_t position(const struct backup_reader *reader)
{
	return reader->fetched - (reader->end - reader->start);
}

static enum status altered(const struct backup_reader *reader, const char *what, struct backup_error *error)
{
	return backup_fail(error, STATUS_CORRUPT, "object %s is altered: %s at byte %" PRIu64, reader->name, what,
		position(reader));
}

/* Tries to have `size` unconsumed bytes in the window. */
static enum status fetch(struct backup_reader *reader, size_t size, struct backup_error *error)
{
	size_t kept = reader->end - reader->start;

	assert(reader->start <= reader->end && reader->end <= reader->window.capacity);
	if (kept >= size || reader->exhausted)
		return STATUS_OK;
	if (!object_space_reserve(&reader->window, size > reader->store->read_size ? size : reader->store->read_size))
		return backup_no_memory(error);
	memmove(reader->window.data, reader->window.data + reader->start, kept);
	reader->start = 0;
	reader->end = kept;
	struct backup_range range = { reader->fetched, reader->window.data + kept, reader->window.capacity - kept, 0 };
	enum status status = backup_store_get(reader->store, reader->name, &range, error);

	if (status != STATUS_OK)
		return status;
	reader->end += range.size;
	reader->fetched += range.size;
	reader->exhausted = range.size < range.capacity;
	return STATUS_OK;
}

static enum status require(struct backup_reader *reader, size_t size, struct backup_error *error)
{
	enum status status = fetch(reader, size, error);

	if (status != STATUS_OK || reader->end - reader->start >= size)
		return status;
	if (reader->size == 0)
		return backup_fail(error, STATUS_CORRUPT, "object %s is truncated: it has only %" PRIu64 " bytes",
			reader->name, reader->fetched);
	return backup_fail(error, STATUS_CORRUPT, "object %s is truncated: it has %" PRIu64 " of %" PRIu64 " bytes",
		reader->name, reader->fetched, reader->size);
}

/* `key` is one generation. */
static enum status open_header(struct backup_reader *reader, const struct backup_key *key, struct backup_error *error)
{
	uint8_t fingerprint[BACKUP_FINGERPRINT_SIZE];
	struct object_associated associated;
	struct backup_salt salt;
	struct unpacker fields;
	uint8_t *header = reader->window.data;

	unpack_init(&fields, bytes_of(header, OBJECT_FIELDS_SIZE));
	if (!bytes_equal(unpack_raw(&fields, OBJECT_MAGIC_SIZE), bytes_text(OBJECT_MAGIC)))
		return altered(reader, "no backup header", error);
	uint32_t version = unpack_u32(&fields);

	if (version != OBJECT_VERSION)
		return backup_fail(error, STATUS_CORRUPT,
			"object %s is altered, or a newer version of Domicile wrote it (format %" PRIu32 ")",
			reader->name, version);
	unpack_little(&fields, salt.bytes, sizeof(salt.bytes));
	backup_key_fingerprint(key, fingerprint);
	bool same_key =
		bytes_equal(unpack_raw(&fields, sizeof(fingerprint)), bytes_of(fingerprint, sizeof(fingerprint)));

	/* With our own fingerprint in place, the tag tells an altered fingerprint from another key. */
	memcpy(header + fields.at - sizeof(fingerprint), fingerprint, sizeof(fingerprint));
	reader->cipher = backup_cipher_new(key, &salt);
	if (!reader->cipher)
		return backup_no_memory(error);
	bool authentic = backup_cipher_open(
		reader->cipher, 0, object_associate(&associated, header, reader->name), header + OBJECT_FIELDS_SIZE, 0);

	if (!authentic && !same_key)
		return backup_fail(error, STATUS_DENIED, "object %s was encrypted with a different key", reader->name);
	reader->size = unpack_u64(&fields);
	if (!authentic || !same_key || reader->size < OBJECT_HEADER_SIZE)
		return backup_fail(error, STATUS_CORRUPT,
			"object %s is altered or was renamed: its header fails authentication", reader->name);
	reader->start = OBJECT_HEADER_SIZE;
	return STATUS_OK;
}

/* Uses the generation that the header names, or else the current one. */
static enum status read_header(struct backup_reader *reader, const struct backup_key *key, struct backup_error *error)
{
	uint32_t generation = 0;

	if (key->other_count == 0 || !backup_key_find(key, reader->window.data + OBJECT_FINGERPRINT_AT, &generation))
		return open_header(reader, key, error);
	struct backup_key named = backup_key_generation(key, generation);
	const enum status status = open_header(reader, &named, error);

	backup_wipe(&named, sizeof(named));
	return status;
}

enum status backup_reader_open(struct backup_store *store, const char *name, const struct backup_key *key,
	struct backup_reader **reader, struct backup_error *error)
{
	struct backup_reader *opened = calloc(1, sizeof(*opened));

	*reader = NULL;
	if (!opened)
		return backup_no_memory(error);
	opened->store = store;
	snprintf(opened->name, sizeof(opened->name), "%s", name);
	enum status status = require(opened, OBJECT_HEADER_SIZE, error);

	if (status == STATUS_OK)
		status = read_header(opened, key, error);
	if (status == STATUS_OK)
		*reader = opened;
	else
		backup_reader_close(opened);
	return status;
}

enum status backup_object_salt(
	struct backup_store *store, const char *name, struct backup_salt *salt, struct backup_error *error)
{
	uint8_t header[OBJECT_HEADER_SIZE];
	struct backup_range range = { 0, header, sizeof(header), 0 };
	enum status status = backup_store_get(store, name, &range, error);

	if (status != STATUS_OK)
		return status;
	if (range.size < sizeof(header) || memcmp(header, OBJECT_MAGIC, OBJECT_MAGIC_SIZE) != 0)
		return backup_fail(error, STATUS_CORRUPT, "object %s is truncated or altered", name);
	memcpy(salt->bytes, header + OBJECT_MAGIC_SIZE + 4, sizeof(salt->bytes));
	return STATUS_OK;
}

void backup_reader_close(struct backup_reader *reader)
{
	if (!reader)
		return;
	backup_cipher_free(reader->cipher);
	free(reader->window.data);
	free(reader->plain.data);
	free(reader);
}

static enum status check_end(struct backup_reader *reader, struct backup_error *error)
{
	enum status status = fetch(reader, 1, error);

	if (status != STATUS_OK)
		return status;
	return reader->start == reader->end ? STATUS_END : altered(reader, "extra data", error);
}

static enum status next_block(struct backup_reader *reader, struct bytes *plain, struct backup_error *error)
{
	uint64_t left = reader->size - position(reader);
	struct unpacker sizes;

	assert(reader->cipher != NULL && position(reader) <= reader->size); /* The header has been authenticated. */
	if (left == 0)
		return check_end(reader, error);
	enum status status = require(reader, BLOCK_HEADER_SIZE, error);

	if (status != STATUS_OK)
		return status;
	unpack_init(&sizes, bytes_of(reader->window.data + reader->start, BLOCK_HEADER_SIZE));
	size_t stored_size = unpack_u32(&sizes), plain_size = unpack_u32(&sizes);
	size_t total = BLOCK_HEADER_SIZE + stored_size + BACKUP_TAG_SIZE;

	if (stored_size == 0 || stored_size > plain_size || plain_size > BLOCK_PLAIN_MAX || total > left)
		return altered(reader, "invalid block size", error);
	status = require(reader, total, error);
	if (status != STATUS_OK)
		return status;
	uint8_t *header = reader->window.data + reader->start, *body = header + BLOCK_HEADER_SIZE;

	if (!backup_cipher_open(
		    reader->cipher, ++reader->block_count, bytes_of(header, BLOCK_HEADER_SIZE), body, stored_size))
		return altered(reader, "a block fails authentication", error);
	if (stored_size < plain_size) {
		if (!object_space_reserve(&reader->plain, plain_size))
			return backup_no_memory(error);
		if (LZ4_decompress_safe((const char *)body, (char *)reader->plain.data, (int)stored_size,
			    (int)plain_size) != (int)plain_size)
			return altered(reader, "a block does not decompress", error);
		body = reader->plain.data;
	}
	reader->start += total;
	assert(reader->start <= reader->end);
	*plain = bytes_of(body, plain_size);
	return STATUS_OK;
}

enum status backup_reader_next(struct backup_reader *reader, struct backup_record *record, struct backup_error *error)
{
	if (reader->records.at == reader->records.size && !reader->records.bad) {
		struct bytes plain = { 0 };
		enum status status = next_block(reader, &plain, error);

		if (status != STATUS_OK)
			return status;
		unpack_init(&reader->records, plain);
	}
	return backup_record_decode(&reader->records, record) ? STATUS_OK : altered(reader, "invalid record", error);
}

static enum status read_blocks(
	struct backup_reader *reader, struct object_space *whole, size_t *size, struct backup_error *error)
{
	struct bytes plain = { 0 };
	enum status status;

	while ((status = next_block(reader, &plain, error)) == STATUS_OK) {
		if (*size + plain.size > BACKUP_BLOB_MAX)
			return altered(reader, "too much data", error);
		if (!object_space_reserve(whole, *size + plain.size))
			return backup_no_memory(error);
		if (plain.size > 0)
			memcpy(whole->data + *size, plain.data, plain.size);
		*size += plain.size;
	}
	return status == STATUS_END ? STATUS_OK : status;
}

enum status backup_blob_get(struct backup_store *store, const char *name, const struct backup_key *key,
	struct buffer **content, struct backup_error *error)
{
	struct backup_reader *reader;
	struct object_space whole = { 0 };
	size_t size = 0;
	enum status status = backup_reader_open(store, name, key, &reader, error);

	*content = NULL;
	if (status != STATUS_OK)
		return status;
	status = read_blocks(reader, &whole, &size, error);
	backup_reader_close(reader);
	if (status == STATUS_OK)
		*content = buffer_copy(bytes_of(whole.data, size));
	free(whole.data);
	return status == STATUS_OK && !*content ? backup_no_memory(error) : status;
}

enum status backup_blob_get_own(struct backup_store *store, const char *name, const struct backup_key *key,
	struct buffer **content, struct backup_error *error)
{
	const enum status status = backup_blob_get(store, name, key, content, error);
	struct backup_error ignored;
	struct backup_salt salt;

	/* The store denies access with the same status. */
	if (status != STATUS_DENIED || backup_object_salt(store, name, &salt, &ignored) != STATUS_OK)
		return status;
	return backup_fail(error, STATUS_CORRUPT, "%s", error->text);
}
