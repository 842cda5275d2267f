/* See server/node/scan/subject_names.h.
 *
 * Names are not in the order of their keys: "c/4-a/k" precedes "c/4/k", and a tag may stand anywhere in a key. So the
 * page keeps the least names seen so far, and the walk goes on while a later key could have a lesser one. */
#include "server/node/scan/subject_names.h"

#include <string.h>

#include "base/large_key.h"
#include "policy/map/subject.h"

static bool is_too_low(const struct scan_query *query, struct bytes name)
{
	const int order = bytes_compare(name, buffer_bytes(query->after));

	return order < 0 || (order == 0 && (query->flags & LISTING_INCLUSIVE) == 0);
}

static bool is_too_high(const struct scan_page *page, const struct scan_query *query, struct bytes name)
{
	if (page->more)
		return bytes_compare(name, page->rows[page->count - 1].key) >= 0;
	return query->before != NULL && bytes_compare(name, buffer_bytes(query->before)) >= 0;
}

static enum status insert(struct scan_page *page, const struct scan_query *query, struct bytes name, uint64_t version)
{
	uint32_t at = page->count;

	while (at > 0 && bytes_compare(page->rows[at - 1].key, name) > 0)
		at--;
	if (at > 0 && bytes_equal(page->rows[at - 1].key, name))
		return STATUS_OK;
	while (scan_page_is_full(page, query, name.size)) {
		page->more = true;
		if (at == page->count)
			return STATUS_OK;
		page->size -= page->owners[--page->count]->size;
		buffer_unref(page->owners[page->count]);
	}
	struct buffer *owner = buffer_copy(name);
	if (owner == NULL)
		return STATUS_NO_MEMORY;
	for (uint32_t i = page->count++; i > at; i--) {
		page->rows[i] = page->rows[i - 1];
		page->owners[i] = page->owners[i - 1];
	}
	page->rows[at] = (struct reply_row){ .key = buffer_bytes(owner), .version = version };
	page->owners[at] = owner;
	page->size += name.size;
	return STATUS_OK;
}

/* Of the segments below `name`, only a beginning of it can have later keys, if the byte that follows sorts before '/'.
 * END: there is none that the page could take. */
static enum status skip_to_shorter(
	const struct scan_page *page, const struct scan_query *query, uint8_t *name, size_t size)
{
	while (--size > query->prefix_size) {
		if (name[size] >= '/' || is_too_high(page, query, bytes_of(name, size)))
			continue;
		name[size] = '/';
		engine_iter_skip_to(query->iter, bytes_of(name, size + 1));
		return STATUS_OK;
	}
	return STATUS_END;
}

static enum status visit(struct scan_page *page, struct scan_walk *walk, struct bytes key)
{
	const struct scan_query *query = walk->query;
	uint8_t memory[KEY_SIZE_MAX];
	struct subject subject;
	const enum subject_match match = subject_of_key(query->map, key, &subject);

	if (match != SUBJECT_KEY_USER)
		return match == SUBJECT_KEY_RESERVED ? STATUS_END : STATUS_OK;
	const uint8_t kind = subject.binding->subject;
	const struct bytes name = subject_name(subject.binding, key, memory);
	if (is_too_high(page, query, name)) {
		if (kind == SUBJECT_BY_SEGMENT)
			return skip_to_shorter(page, query, memory, name.size);
		return kind == SUBJECT_BY_TAG ? STATUS_OK : STATUS_END;
	}
	if (!is_too_low(query, name)) {
		enum status status = scan_walk_judge(walk, key);

		if (status == STATUS_OK)
			status = insert(page, query, name, walk->subjects.last.version);
		if (status != STATUS_OK)
			return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	}
	if (kind == SUBJECT_BY_SEGMENT && name.size < key.size) {
		memory[name.size] = '/' + 1;
		engine_iter_skip_to(query->iter, bytes_of(memory, name.size + 1));
	}
	return STATUS_OK;
}

enum status subject_names_fill(struct scan_page *page, struct scan_walk *walk)
{
	enum status status = walk->subjects.engine != NULL ? STATUS_OK : STATUS_END;
	struct bytes key, value;

	while (status == STATUS_OK) {
		status = scan_walk_next(walk, &key, &value);
		if (status == STATUS_OK)
			status = visit(page, walk, key_owner(key));
	}
	return status;
}
