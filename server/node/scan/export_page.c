/* See server/node/scan/export_page.h. */
#include "server/node/scan/export_page.h"

#include <assert.h>
#include <string.h>

#include "base/large_key.h"
#include "policy/map/subject.h"
#include "server/replica/group_driver.h"
#include "wire/large.h"

static struct bytes with_byte(struct bytes key, uint8_t byte, uint8_t out[KEY_SIZE_MAX + 1])
{
	assert(key.size <= KEY_SIZE_MAX);
	memcpy(out, key.data, key.size);
	out[key.size] = byte;
	return bytes_of(out, key.size + 1);
}

bool exported_subject_has(const struct exported_subject *subject, struct bytes key)
{
	struct subject found;

	return bytes_starts_with(key_owner(key), subject->prefix) &&
	       subject_with_secret(subject->hash_secret, &subject->binding, key, &found) == SUBJECT_KEY_USER &&
	       hash128_equal(found.hash, subject->hash);
}

enum status export_iter_open(struct engine *engine, const struct exported_subject *subject, struct engine_iter **iter)
{
	const uint8_t last = subject->binding.subject == SUBJECT_BY_TAG ? SUBJECT_RESERVED_BYTE : '/' + 1;
	uint8_t end[KEY_SIZE_MAX + 1];
	enum status status = engine_iter_open_bulk(engine, bytes_of(NULL, 0), iter);

	if (status == STATUS_OK)
		status = engine_iter_range(*iter, subject->prefix, with_byte(subject->prefix, last, end), false);
	if (status != STATUS_OK) {
		engine_iter_close(*iter);
		*iter = NULL;
	}
	return status;
}

static enum status next_row(
	struct scan_walk *walk, const struct exported_subject *subject, struct bytes *key, struct stored_value *stored)
{
	uint8_t memory[KEY_SIZE_MAX + 1];
	struct bytes value;
	enum status status;

	while ((status = scan_walk_next(walk, key, &value)) == STATUS_OK && !exported_subject_has(subject, *key)) {
		if (subject->binding.subject == SUBJECT_BY_KEY)
			return STATUS_END;
		/* Other subjects, such as "c/4-a", lie between "c/4" and "c/4/". */
		const struct bytes rest = with_byte(subject->prefix, '/', memory);
		if (subject->binding.subject == SUBJECT_BY_SEGMENT && bytes_compare(*key, rest) < 0)
			engine_iter_skip_to(walk->query->iter, rest);
	}
	if (status != STATUS_OK)
		return status;
	return scan_walk_judge(walk, *key) == STATUS_OK ? stored_value_decode(value, stored) : STATUS_ACCESS_DENIED;
}

static enum status fill_rows(struct scan_page *page, struct scan_walk *walk, const struct exported_subject *subject)
{
	struct stored_value stored;
	struct bytes key;

	while (!page->more) {
		enum status status = next_row(walk, subject, &key, &stored);

		if (status != STATUS_OK)
			return status == STATUS_END ? STATUS_OK : status;
		if (bytes_equal(key, buffer_bytes(walk->query->after)))
			continue;
		if ((walk->query->flags & LISTING_KEYS_ONLY) != 0)
			stored = (struct stored_value){ .version = stored.version, .expires_us = stored.expires_us };
		const bool full = scan_page_is_full(page, walk->query, key.size + stored.value.size);
		if (!full && !scan_page_add(page, key, &stored))
			return STATUS_NO_MEMORY;
		page->more = full || stored.large;
	}
	return STATUS_OK;
}

static enum status read_chunk(struct engine_iter *iter, const struct large_key *chunk, struct bytes *data)
{
	uint8_t memory[LARGE_KEY_SIZE];
	const struct bytes wanted = large_key_encode(chunk, memory);
	struct stored_value stored = { 0 };
	struct bytes key, value;

	engine_iter_skip_to(iter, wanted);
	enum status status = engine_iter_next(iter, &key, &value);
	if (status == STATUS_END || (status == STATUS_OK && !bytes_equal(key, wanted)))
		return STATUS_INVALID;
	if (status == STATUS_OK)
		status = stored_value_decode(value, &stored);
	*data = stored.value;
	return status;
}

static enum status fill_chunks(
	struct scan_page *page, struct scan_walk *walk, const struct exported_subject *subject, uint32_t index)
{
	const struct bytes owner = buffer_bytes(walk->query->after);
	struct large_manifest manifest;
	struct stored_value row;
	struct bytes key;
	enum status status = next_row(walk, subject, &key, &row);

	if (status != STATUS_OK)
		return status == STATUS_END ? STATUS_INVALID : status;
	if (!bytes_equal(key, owner) || !row.large || !large_manifest_decode(row.value, &manifest))
		return STATUS_INVALID;
	row.large = false;
	page->more = true;
	do {
		const struct large_key chunk = { owner, LARGE_ROW_CHUNK, manifest.upload, index++ };

		status = read_chunk(walk->query->iter, &chunk, &row.value);
		if (status == STATUS_OK && !scan_page_add(page, owner, &row))
			status = STATUS_NO_MEMORY;
	} while (status == STATUS_OK && (uint64_t)index * manifest.chunk_size < manifest.size &&
		 !scan_page_is_full(page, walk->query, owner.size + row.value.size));
	return status;
}

/* LS7: an export is refused if the caller may not read one of its keys. */
enum status export_page_fill(
	struct scan_page *page, const struct scan_query *query, const struct exported_subject *subject, uint32_t chunk)
{
	const struct bytes after = buffer_bytes(query->after);
	struct scan_walk walk = scan_walk_of(query);

	if (after.size > 0 && !exported_subject_has(subject, after))
		return STATUS_INVALID;
	engine_iter_skip_to(query->iter, after.size > 0 ? after : subject->prefix);
	const enum status status = (query->flags & LISTING_CHUNKS) != 0 ? fill_chunks(page, &walk, subject, chunk)
									: fill_rows(page, &walk, subject);
	if (status != STATUS_OK)
		scan_page_clear(page);
	return status;
}
