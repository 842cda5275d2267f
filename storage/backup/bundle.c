/* See bundle.h. The head and the body are two objects (object.h) with the bundle's name, one after the other. A head
 * has put records with empty keys, whose values are encoded segments (segment.c). An index has the same records for
 * several bundles, with the series and the first and last number as the key. */
#include "storage/backup/bundle.h"

#include "base/array.h"
#include "storage/backup/cache.h"

enum { SEGMENTS_PER_RECORD = 256, CLEAR_KEY_SIZE = 16 };

struct backup_salt backup_salt_numbered(const struct backup_salt *salt, uint64_t number)
{
	struct backup_salt numbered = *salt;

	for (size_t i = 0; i < sizeof(number); i++)
		numbered.bytes[BACKUP_SALT_SIZE - 1 - i] ^= (uint8_t)(number >> 8 * i);
	return numbered;
}

void backup_table_add(struct backup_writer *writer, struct bytes label, const struct backup_segment *at, size_t count)
{
	uint8_t value[SEGMENTS_PER_RECORD * BACKUP_SEGMENT_SIZE];
	struct packer packer;

	for (size_t done = 0; done < count;) {
		pack_init(&packer, value, sizeof(value));
		while (done < count && packer.size < sizeof(value))
			backup_segment_encode(&at[done++], &packer);
		backup_writer_add(
			writer, &(struct backup_record){
					.kind = BACKUP_RECORD_PUT, .key = label, .value = pack_result(&packer) });
	}
}

enum status backup_table_decode(const struct backup_record *record, struct backup_segments *segments)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, record->value);
	for (struct backup_segment segment; backup_segment_next(&unpacker, &segment);)
		if (!ARRAY_APPEND(segments->at, segments->count, segment))
			return STATUS_NO_MEMORY;
	return unpacker.bad || record->kind != BACKUP_RECORD_PUT ? STATUS_CORRUPT : STATUS_OK;
}

/* Returns the lowest stamp. In a bundle, a clear carries the hashes of its segment as its key. */
static uint64_t add_records(struct backup_writer *writer, const struct backup_new_segment *from, bool bundled)
{
	const struct backup_rect *rect = &from->segment.rect;
	uint8_t range[CLEAR_KEY_SIZE];
	uint64_t lowest = UINT64_MAX;
	struct backup_record record;
	struct unpacker records;
	struct packer packer;

	pack_init(&packer, range, sizeof(range));
	pack_u64(&packer, rect->first);
	pack_u64(&packer, rect->last);
	unpack_init(&records, from->records);
	while (records.at < records.size && backup_record_decode(&records, &record)) {
		assert(record.stamp > rect->after && record.stamp <= rect->through);
		if (bundled && record.kind == BACKUP_RECORD_CLEAR)
			record.key = pack_result(&packer);
		lowest = record.stamp < lowest ? record.stamp : lowest;
		backup_writer_add(writer, &record);
	}
	assert(!records.bad);
	return lowest;
}

bool backup_bundle_clear_range(const struct backup_record *clear, uint64_t *first, uint64_t *last)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, clear->key);
	*first = unpack_u64(&unpacker);
	*last = unpack_u64(&unpacker);
	return unpack_end(&unpacker) && *first <= *last;
}

enum status backup_segment_put(const struct backup_stream_access *access, const struct backup_salt *salt,
	const struct backup_new_segment *segment, struct backup_error *error)
{
	const struct backup_name name =
		backup_name_segment(access->stream, &segment->segment.rect, segment->segment.epoch);
	struct backup_writer *writer = backup_writer_new();
	struct bytes object;

	if (writer == NULL)
		return backup_no_memory(error);
	backup_writer_begin(writer, access->key, salt);
	(void)add_records(writer, segment, false);
	enum status status = backup_writer_finish(writer, name.text, &object, error);

	if (status == STATUS_OK)
		status = backup_store_put(access->store, name.text, object, error);
	backup_writer_free(writer);
	return status;
}

/* The node that writes a small bundle will merge it, and need not fetch it then. */
static enum status put_parts(const struct backup_stream_access *access, const char *name, struct backup_bundle *bundle,
	struct bytes head, struct bytes body, struct backup_error *error)
{
	struct buffer *object = buffer_new(head.size + body.size);

	if (object == NULL)
		return backup_no_memory(error);
	memcpy(object->data, head.data, head.size);
	memcpy(object->data + head.size, body.data, body.size);
	bundle->size = object->size;
	const enum status status = backup_store_put(access->store, name, buffer_bytes(object), error);

	if (status == STATUS_OK && object->size < BACKUP_BUNDLE_FINAL_BYTES)
		backup_cache_add(access->store->cache, name, 0, object);
	buffer_unref(object);
	return status;
}

enum status backup_bundle_finish(const struct backup_stream_access *access, const struct backup_salt *salt,
	struct backup_bundle *bundle, const struct backup_segments *segments, struct backup_writer *body,
	struct backup_error *error)
{
	struct backup_writer *head = backup_writer_new();
	struct bytes head_bytes, body_bytes;

	if (head == NULL)
		return backup_no_memory(error);
	bundle->through = 0;
	for (size_t i = 0; i < segments->count; i++)
		if (segments->at[i].rect.through > bundle->through)
			bundle->through = segments->at[i].rect.through;
	bundle->after = bundle->after < bundle->through ? bundle->after : bundle->through;
	backup_writer_begin(head, access->catalog, salt);
	backup_table_add(head, bytes_of(NULL, 0), segments->at, segments->count);
	bundle->head_size = backup_writer_flush(head);
	const struct backup_name name = backup_name_bundle(access->stream, bundle);
	enum status status = backup_writer_finish(head, name.text, &head_bytes, error);

	if (status == STATUS_OK)
		status = backup_writer_finish(body, name.text, &body_bytes, error);
	assert(status != STATUS_OK || head_bytes.size == bundle->head_size);
	if (status == STATUS_OK)
		status = put_parts(access, name.text, bundle, head_bytes, body_bytes, error);
	backup_writer_free(head);
	return status;
}

enum status backup_bundle_put(const struct backup_stream_access *access, const struct backup_salt *salt,
	struct backup_bundle *bundle, const struct backup_new_segment *segments, size_t count,
	struct backup_error *error)
{
	const struct backup_segments table = { calloc(count, sizeof(*table.at)), count };
	const struct backup_salt body_salt = backup_salt_numbered(salt, 1);
	struct backup_writer *body = backup_writer_new();
	enum status status = table.at != NULL && body != NULL ? STATUS_OK : backup_no_memory(error);
	uint64_t plain = 0;

	assert(count > 0 && bundle->first == bundle->last);
	if (status == STATUS_OK) {
		backup_writer_begin(body, access->key, &body_salt);
		bundle->after = UINT64_MAX;
		for (size_t i = 0; i < count; i++) {
			const uint64_t lowest = add_records(body, &segments[i], true);

			bundle->after = lowest - 1 < bundle->after ? lowest - 1 : bundle->after;
			plain += segments[i].records.size;
		}
		const uint64_t stored = backup_writer_flush(body);

		for (size_t i = 0; i < count; i++) {
			table.at[i] = segments[i].segment;
			table.at[i].has_changes = segments[i].records.size > 0;
			table.at[i].size = plain > 0 ? segments[i].records.size * stored / plain : 0;
		}
		status = backup_bundle_finish(access, salt, bundle, &table, body, error);
	}
	backup_writer_free(body);
	free(table.at);
	return status;
}

/* A name stands for one content, so the cache needs no tag. */
struct backup_wanted backup_bundle_wanted(
	const struct backup_stream_id *stream, const struct backup_bundle *bundle, bool only_head)
{
	return (struct backup_wanted){ .name = backup_name_bundle(stream, bundle),
		.size = only_head ? bundle->head_size : bundle->size,
		.partial = only_head,
		.cached = only_head };
}

static size_t head_size_in(const struct backup_bundle *bundle, struct bytes object)
{
	return bundle->head_size < object.size ? bundle->head_size : object.size;
}

enum status backup_bundle_read_head(const struct backup_stream_access *access, const struct backup_bundle *bundle,
	struct bytes object, struct backup_segments *segments, struct backup_error *error)
{
	const struct backup_name name = backup_name_bundle(access->stream, bundle);
	const size_t before = segments->count;
	struct backup_reader *reader;
	struct backup_record record;
	struct backup_view view;
	enum status status =
		backup_reader_open(backup_view_of(&view, bytes_of(object.data, head_size_in(bundle, object))),
			name.text, access->catalog, &reader, error);

	while (status == STATUS_OK && (status = backup_reader_next(reader, &record, error)) == STATUS_OK)
		if ((status = backup_table_decode(&record, segments)) != STATUS_OK)
			backup_fail(
				error, status, "cannot read the head of object %s: %s", name.text, status_text(status));
	backup_reader_close(reader);
	if (status != STATUS_END) {
		segments->count = before;
		backup_cache_forget(access->store->cache, name.text); /* It may be repaired. */
	}
	for (size_t i = before; i < segments->count; i++)
		if (segments->at[i].stored_us == 0)
			segments->at[i].stored_us = bundle->stored_us;
	return status == STATUS_END ? STATUS_OK : status;
}

enum status backup_bundle_open_body(const struct backup_stream_access *access, const struct backup_bundle *bundle,
	struct bytes object, struct backup_view *view, struct backup_reader **reader, struct backup_error *error)
{
	const size_t start = head_size_in(bundle, object);

	return backup_reader_open(
		backup_view_of(view, bytes_of((const uint8_t *)object.data + start, object.size - start)),
		backup_name_bundle(access->stream, bundle).text, access->key, reader, error);
}
