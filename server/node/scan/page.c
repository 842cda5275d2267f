/* A page ends at the query's limit of rows or of bytes, but always has room for one row. */
#include "server/node/scan/page.h"

#include <stdlib.h>
#include <string.h>

#include "base/large_key.h"
#include "policy/access/key_filter.h"
#include "policy/map/subject.h"
#include "server/node/scan/subject_names.h"
#include "server/replica/group_driver.h"
#include "wire/alias.h"

static bool is_reverse(const struct scan_query *query)
{
	return (query->flags & LISTING_REVERSE) != 0;
}

static enum status set_range(const struct scan_query *query, struct bytes prefix)
{
	struct bytes from = buffer_bytes(query->after), before = buffer_bytes(query->before);
	uint8_t successor[LARGE_KEY_SIZE + 1];

	if ((query->flags & LISTING_SUBJECTS) != 0) { /* A name is a lower bound of its keys, unless it is a tag. */
		const struct map_binding *binding = query->map != NULL ? subject_binding_at(query->map, prefix) : NULL;

		before.size = 0;
		if (binding == NULL || binding->subject == SUBJECT_BY_TAG)
			from.size = 0;
	} else if (from.size > 0 && (query->flags & LISTING_INCLUSIVE) == 0) {
		memcpy(successor, from.data, from.size);
		successor[from.size] = 0;
		from = bytes_of(successor, from.size + 1);
	}
	return engine_iter_range(query->iter, from, before, is_reverse(query));
}

enum status scan_query_open(struct scan_query *query, struct engine *engine, struct bytes prefix, bool cached)
{
	const struct bytes grants = buffer_bytes(query->readable);
	const bool ranged = (query->flags & ~LISTING_KEYS_ONLY) != 0 || query->before != NULL;
	enum status status = (cached ? engine_iter_open_cached : engine_iter_open)(engine, ENGINE_SPACE_KEYS,
		grants.size > 0 ? key_filter_prefix(grants) : prefix, buffer_bytes(ranged ? NULL : query->after),
		&query->iter);

	if (status == STATUS_OK && ranged)
		status = set_range(query, prefix);
	if (status != STATUS_OK) {
		engine_iter_close(query->iter);
		query->iter = NULL;
		return status;
	}
	engine_iter_skip_gaps(query->iter);
	return STATUS_OK;
}

void scan_query_release(struct scan_query *query)
{
	buffer_unref(query->readable);
	buffer_unref(query->after);
	buffer_unref(query->before);
}

bool scan_page_is_full(const struct scan_page *page, const struct scan_query *query, size_t row_size)
{
	const size_t size_max = query->page_bytes != 0 ? query->page_bytes : SCAN_BYTES_MAX;

	return page->count == query->limit || (page->count > 0 && page->size + row_size > size_max);
}

bool scan_page_add(struct scan_page *page, struct bytes key, const struct stored_value *stored)
{
	struct buffer *owner = buffer_new(key.size + stored->value.size);

	if (owner == NULL)
		return false;
	memcpy(owner->data, key.data, key.size);
	if (stored->value.size > 0)
		memcpy(owner->data + key.size, stored->value.data, stored->value.size);
	page->rows[page->count] = (struct reply_row){ .key = bytes_of(owner->data, key.size),
		.value = bytes_of(owner->data + key.size, stored->value.size),
		.version = stored->version,
		.expires_us = stored->expires_us,
		.large = stored->large };
	page->owners[page->count++] = owner;
	page->size += owner->size;
	return true;
}

/* True if the key is of an internal row that the scan leaves out. The iterator then passes the owner's chunks. */
static bool skip_internal(const struct scan_query *query, struct bytes key)
{
	uint8_t end[LARGE_KEY_SIZE];

	if (key_is_feed_row(key)) {
		if (key.size > FEED_MAGIC_SIZE) /* In reverse, the seek would find this key again. */
			engine_iter_skip_to(query->iter, bytes_text(is_reverse(query) ? FEED_KEY_MAGIC : FEED_KEY_END));
		return true;
	}
	if (!key_is_internal(key) || query->prefix_size == ALIAS_ROWS_PREFIX_SIZE)
		return false;
	/* The owner's padding may match a prefix that the owner does not have. */
	if (query->lists_uploads && large_row_of(key) == LARGE_ROW_UPLOAD && key_owner(key).size >= query->prefix_size)
		return false;
	/* A subject is listed even if it has only aliases. */
	const enum large_row next = (query->flags & LISTING_SUBJECTS) != 0 ? LARGE_ROW_ALIAS : LARGE_ROW_END;
	if (next == LARGE_ROW_ALIAS && large_row_of(key) >= next)
		return false;
	if (is_reverse(query))
		engine_iter_skip_to(query->iter, bytes_of(key.data, LARGE_PREFIX_SIZE));
	else
		engine_iter_skip_to(query->iter,
			large_key_encode(&(struct large_key){ .owner = key_owner(key), .row = next }, end));
	return true;
}

struct scan_walk scan_walk_of(const struct scan_query *query)
{
	struct scan_walk walk = { .query = query,
		.shard = query->map != NULL ? map_shard_find(query->map, query->shard) : NULL,
		.subjects = query->subjects };

	unpack_init(&walk.readable, buffer_bytes(query->readable));
	return walk;
}

enum status scan_walk_next(struct scan_walk *walk, struct bytes *key, struct bytes *value)
{
	enum status status;

	do
		status = engine_iter_next(walk->query->iter, key, value);
	while (status == STATUS_OK && skip_internal(walk->query, *key));
	return status;
}

static enum key_filter_verdict judge_access(struct scan_walk *walk, struct bytes key)
{
	struct unpacker all = walk->readable; /* The filter consumes grants as keys ascend. */

	if (walk->query->readable == NULL)
		return KEY_FILTER_PASS;
	if (!is_reverse(walk->query))
		return key_filter_judge(&walk->readable, key);
	return key_filter_judge(&all, key) == KEY_FILTER_PASS ? KEY_FILTER_PASS : KEY_FILTER_SKIP;
}

enum status scan_walk_judge(struct scan_walk *walk, struct bytes key)
{
	const struct scan_query *query = walk->query;
	const enum key_filter_verdict access = judge_access(walk, key);

	if (access != KEY_FILTER_PASS)
		return access == KEY_FILTER_END ? STATUS_END : STATUS_NOT_FOUND;
	/* A row that is being moved exists in two shards, and only its owner returns it. */
	if (walk->shard != NULL && !map_lives_in(query->map, walk->shard, key))
		return STATUS_NOT_FOUND;
	if (walk->subjects.engine == NULL)
		return STATUS_OK;
	const enum status status = subject_scan_judge(&walk->subjects, query->map, query->prefix_size, key);
	if (status != STATUS_END || !is_reverse(query))
		return status;
	/* In reverse, a binding's reserved rows come first. */
	engine_iter_skip_to(query->iter, bytes_of(key.data, map_binding_of(query->map, key)->prefix_size + (size_t)1));
	return STATUS_NOT_FOUND;
}

/* END: the page is full. */
static enum status add_row(struct scan_page *page, const struct scan_query *query, struct bytes key, struct bytes row)
{
	const bool keys_only = (query->flags & LISTING_KEYS_ONLY) != 0;
	const bool counts_value = !keys_only || (query->flags & LISTING_TXN) != 0;
	const size_t size = key.size + (counts_value ? row.size : 0);
	struct stored_value stored;

	page->more = scan_page_is_full(page, query, size);
	if (page->more)
		return STATUS_END;
	if (query->busy_size != 0 && page->size + key.size + row.size > query->busy_size)
		return STATUS_BUSY;
	const enum status status = stored_value_decode(row, &stored);
	if (status != STATUS_OK)
		return status;
	if (keys_only && counts_value)
		page->size += stored.value.size;
	if (keys_only)
		stored = (struct stored_value){ .version = stored.version, .expires_us = stored.expires_us };
	return scan_page_add(page, key, &stored) ? STATUS_OK : STATUS_NO_MEMORY;
}

static enum status fill_rows(struct scan_page *page, struct scan_walk *walk)
{
	struct bytes key, value;
	enum status status;

	while ((status = scan_walk_next(walk, &key, &value)) == STATUS_OK) {
		status = scan_walk_judge(walk, key);
		if (status == STATUS_OK)
			status = add_row(page, walk->query, key, value);
		if (status != STATUS_OK && status != STATUS_NOT_FOUND)
			break;
	}
	return status;
}

enum status scan_page_fill(struct scan_page *page, const struct scan_query *query)
{
	struct scan_walk walk = scan_walk_of(query);
	const enum status status =
		((query->flags & LISTING_SUBJECTS) != 0 ? subject_names_fill : fill_rows)(page, &walk);

	if (status == STATUS_END)
		return STATUS_OK;
	scan_page_clear(page);
	return status;
}

void scan_page_clear(struct scan_page *page)
{
	while (page->count > 0)
		buffer_unref(page->owners[--page->count]);
	page->size = 0;
	page->more = false;
}

struct cluster_map *scan_map_copy(const struct cluster_map *map)
{
	const struct map_limits limits = { .regions = map->region_count,
		.nodes = map->node_count,
		.policies = map->policy_count,
		.bindings = map->binding_count,
		.shards = map->shard_count,
		.operations = map->operation_count,
		.versions = map->version_count,
		.formers = map->former_count };
	struct cluster_map *copy = calloc(1, cluster_map_size(&limits));

	if (copy != NULL && cluster_map_copy(map, cluster_map_init(copy, &limits)))
		return copy;
	free(copy);
	return NULL;
}
