/* See inspect.h. The reads may be out of date, so the transaction expects everything that the decision rests on. */
#include "server/node/large/inspect.h"

#include "server/replica/group_driver.h"
#include "wire/large.h"

enum { CURSOR_SIZE = 4, PARTS_SIZE_MAX = LARGE_TXN_OVERHEAD + COLLECT_CHUNKS_MAX * (TXN_PART_HEAD_MAX + ROW_KEY_MAX) };

struct inspector {
	struct engine *engine;
	struct engine_iter *iter;
	struct bytes key;
	uint64_t key_version;	/* 0: absent. */
	uint64_t current;	/* The upload that the key's manifest names; 0 if it has none. */
	uint64_t size;		/* From that manifest. */
	uint64_t erasure;	/* The version of the LARGE_ERASURE row; 0 if there is none. */
	uint64_t chunk_version; /* Of the first chunk that is to be deleted; 0 if there is none. */
};

struct found_upload {
	uint64_t id, version;
	bool collecting; /* The row has been rewritten by the collector, so the uploader can add no chunk. */
	uint32_t cursor; /* Chunks below this index are deleted. It saves stepping over their tombstones. */
};

static const struct bytes none;

enum status inspect_open(struct engine *engine, struct bytes key, struct engine_iter **iter)
{
	uint8_t before[LARGE_KEY_SIZE];

	return engine_iter_open_bulk(engine, large_key_encode(&(struct large_key){ .owner = key }, before), iter);
}

static enum status read_key(struct inspector *inspector)
{
	struct buffer *row = NULL;
	struct stored_value stored = { 0 };
	struct large_manifest manifest = { 0 };
	enum status status = engine_get(inspector->engine, ENGINE_SPACE_KEYS, inspector->key, &row);

	if (status == STATUS_OK)
		status = stored_value_decode(buffer_bytes(row), &stored);
	if (status == STATUS_OK && stored.large && !large_manifest_decode(stored.value, &manifest))
		status = STATUS_CORRUPT;
	buffer_unref(row);
	inspector->key_version = stored.version;
	inspector->current = manifest.upload;
	inspector->size = manifest.size;
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

/* END unless the next row is the key's and has this type. */
static enum status next_row(
	struct inspector *inspector, enum large_row type, struct large_key *row, struct bytes *value)
{
	struct bytes key;
	const enum status status = engine_iter_next(inspector->iter, &key, value);

	if (status != STATUS_OK)
		return status;
	return large_key_decode(key, row) && row->row == type && bytes_equal(row->owner, inspector->key) ? STATUS_OK
													 : STATUS_END;
}

static enum status next_upload(struct inspector *inspector, struct found_upload *upload)
{
	struct large_key row;
	struct bytes value;
	struct stored_value stored;
	struct unpacker cursor;
	enum status status = next_row(inspector, LARGE_ROW_UPLOAD, &row, &value);

	if (status == STATUS_OK)
		status = stored_value_decode(value, &stored);
	if (status != STATUS_OK)
		return status;
	unpack_init(&cursor, stored.value);
	*upload = (struct found_upload){ row.upload, stored.version, stored.value.size > 0, unpack_u32(&cursor) };
	return STATUS_OK;
}

static bool is_erased(const struct inspector *inspector, const struct found_upload *upload)
{
	return upload->version < inspector->erasure;
}

/* LV1: a live upload is never collected. It is live while it has a lease, or the key's manifest names it. */
static enum status is_live(const struct inspector *inspector, const struct found_upload *upload, bool *live)
{
	uint8_t lease[LARGE_KEY_SIZE];
	struct buffer *row = NULL;

	*live = upload->id == inspector->current;
	if (*live || is_erased(inspector, upload))
		return STATUS_OK;
	const enum status status = engine_get(inspector->engine, ENGINE_SPACE_KEYS,
		large_key_encode(&(struct large_key){ inspector->key, LARGE_ROW_LEASE, upload->id, 0 }, lease), &row);
	buffer_unref(row);
	*live = status == STATUS_OK;
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

/* Packs deletions of the next chunks from *cursor on, and moves it past them. END: the upload has no more. */
static enum status delete_chunks(struct inspector *inspector, uint64_t upload, uint32_t *cursor, struct packer *parts)
{
	uint8_t first[LARGE_KEY_SIZE];
	struct large_key row = { inspector->key, LARGE_ROW_CHUNK, upload, *cursor };
	struct bytes value;
	struct stored_value stored;

	engine_iter_skip_to(inspector->iter, large_key_encode(&row, first));
	for (unsigned i = 0; i < COLLECT_CHUNKS_MAX; i++) {
		const enum status status = next_row(inspector, LARGE_ROW_CHUNK, &row, &value);

		if (status != STATUS_OK || row.upload != upload)
			return status != STATUS_OK ? status : STATUS_END;
		if (i == 0 && stored_value_decode(value, &stored) == STATUS_OK)
			inspector->chunk_version = stored.version;
		large_pack_part(parts, TXN_DELETE, &row, 0, none);
		*cursor = row.index + 1;
	}
	return STATUS_OK;
}

/* LV2: a collection expects the lease, the key and the upload row as it read them. It deletes up to 32 chunks, and at
 * last the upload row. A commit also changes that row's version, so only one of the two succeeds. */
static enum status pack_collection(struct inspector *inspector, const struct found_upload *upload, struct packer *parts)
{
	const struct large_key row = { inspector->key, LARGE_ROW_UPLOAD, upload->id, 0 };
	const struct large_key lease = { inspector->key, LARGE_ROW_LEASE, upload->id, 0 };
	uint32_t cursor = upload->cursor;
	uint8_t value[CURSOR_SIZE];
	struct packer progress;

	large_pack_part(parts, TXN_EXPECT, &row, upload->version, none);
	txn_part_pack(
		&(struct txn_part){ .kind = TXN_EXPECT, .key = inspector->key, .version = inspector->key_version },
		parts);
	large_pack_part(parts, is_erased(inspector, upload) ? TXN_DELETE : TXN_EXPECT, &lease, 0, none);
	const enum status status = delete_chunks(inspector, upload->id, &cursor, parts);
	if (status != STATUS_OK && status != STATUS_END)
		return status;
	/* Only a pass from the first chunk, after the uploader was shut out, shows that none is left. */
	if (status == STATUS_END && upload->collecting && upload->cursor == 0) {
		large_pack_part(parts, TXN_DELETE, &row, 0, none);
		return STATUS_OK;
	}
	pack_init(&progress, value, sizeof(value));
	pack_u32(&progress, status == STATUS_END ? 0 : cursor);
	large_pack_part(parts, TXN_PUT, &row, 0, pack_result(&progress));
	return STATUS_OK;
}

static enum collect_reason reason_for(const struct inspector *inspector, const struct found_upload *upload)
{
	if (upload->collecting)
		return COLLECT_NONE;
	if (is_erased(inspector, upload))
		return COLLECT_ERASED;
	/* A commit rewrites the upload row, after the chunks. */
	return inspector->chunk_version != 0 && inspector->chunk_version <= upload->version ? COLLECT_REPLACED
											    : COLLECT_ABANDONED;
}

/* END: every upload is live. */
static enum status find_dead(struct inspector *inspector, struct found_upload *upload, bool *has_uploads)
{
	bool live = true;
	enum status status = STATUS_OK;

	while (live && status == STATUS_OK && (status = next_upload(inspector, upload)) == STATUS_OK) {
		*has_uploads = true;
		if (upload->id == LARGE_ERASURE) /* It sorts first. */
			inspector->erasure = upload->version;
		else
			status = is_live(inspector, upload, &live);
	}
	return status;
}

enum status inspect_uploads(
	struct engine *engine, struct engine_iter *iter, struct bytes key, struct inspection *result)
{
	const struct large_key erasure = { key, LARGE_ROW_UPLOAD, LARGE_ERASURE, 0 };
	struct inspector inspector = { .engine = engine, .iter = iter, .key = key };
	struct found_upload upload = { 0 };
	struct packer parts;
	enum status status = read_key(&inspector);

	*result = (struct inspection){ .size = inspector.size };
	if (status == STATUS_OK)
		status = find_dead(&inspector, &upload, &result->has_uploads);
	if (status != STATUS_OK && (status != STATUS_END || inspector.erasure == 0))
		return status == STATUS_END ? STATUS_OK : status;
	result->erases = inspector.erasure != 0;
	struct buffer *buffer = buffer_new(PARTS_SIZE_MAX);
	if (buffer == NULL)
		return STATUS_NO_MEMORY;
	pack_init(&parts, buffer->data, buffer->size);
	if (status == STATUS_OK) {
		status = pack_collection(&inspector, &upload, &parts);
		result->reason = reason_for(&inspector, &upload);
	} else {
		large_pack_part(&parts, TXN_EXPECT, &erasure, inspector.erasure, none);
		large_pack_part(&parts, TXN_DELETE, &erasure, 0, none);
		status = STATUS_OK;
	}
	assert(!parts.overflow);
	buffer->size = parts.size;
	if (status == STATUS_OK)
		result->parts = buffer;
	else
		buffer_unref(buffer);
	return status;
}
