/* A page ends at the query's limit or at SCAN_BYTES_MAX, but always has room for one row. */
#include "server/node/gateway/scan_page.h"

#include <stdlib.h>
#include <string.h>

#include "base/large_key.h"
#include "policy/access/key_filter.h"
#include "server/replica/group_driver.h"
#include "wire/alias.h"

static enum status add_row(struct scan_page *page, struct bytes key, struct bytes row)
{
	struct stored_value stored;
	enum status status = stored_value_decode(row, &stored);

	if (status != STATUS_OK)
		return status;
	struct buffer *owner = buffer_new(key.size + stored.value.size);
	if (owner == NULL)
		return STATUS_NO_MEMORY;
	memcpy(owner->data, key.data, key.size);
	if (stored.value.size > 0)
		memcpy(owner->data + key.size, stored.value.data, stored.value.size);
	page->rows[page->count] = (struct reply_row){ .key = bytes_of(owner->data, key.size),
		.value = bytes_of(owner->data + key.size, stored.value.size),
		.version = stored.version,
		.expires_us = stored.expires_us,
		.large = stored.large };
	page->owners[page->count++] = owner;
	page->size += owner->size;
	return STATUS_OK;
}

/* True if the key is of an internal row that the scan leaves out. The iterator then passes the owner's chunks. */
static bool skip_internal(const struct scan_query *query, struct bytes key)
{
	uint8_t end[LARGE_KEY_SIZE];

	if (key_is_feed_row(key)) {
		engine_iter_skip_to(query->iter, bytes_text(FEED_KEY_END));
		return true;
	}
	if (!key_is_internal(key) || query->prefix_size == ALIAS_ROWS_PREFIX_SIZE)
		return false;
	/* The owner's padding may match a prefix that the owner does not have. */
	if (query->lists_uploads && large_row_of(key) == LARGE_ROW_UPLOAD && key_owner(key).size >= query->prefix_size)
		return false;
	engine_iter_skip_to(query->iter,
		large_key_encode(&(struct large_key){ .owner = key_owner(key), .row = LARGE_ROW_END }, end));
	return true;
}

enum status scan_page_fill(struct scan_page *page, const struct scan_query *query)
{
	const struct map_shard *shard = query->map != NULL ? map_shard_find(query->map, query->shard) : NULL;
	struct subject_scan subjects = query->subjects;
	struct bytes key, value;
	struct unpacker readable;
	enum status status;

	unpack_init(&readable, buffer_bytes(query->readable));
	while ((status = engine_iter_next(query->iter, &key, &value)) == STATUS_OK) {
		if (skip_internal(query, key))
			continue;
		const enum key_filter_verdict access =
			query->readable != NULL ? key_filter_judge(&readable, key) : KEY_FILTER_PASS;

		if (access == KEY_FILTER_END)
			return STATUS_OK;
		if (access == KEY_FILTER_SKIP)
			continue;
		/* A row that is being moved exists in two shards, and only its owner returns it. */
		if (shard != NULL && !map_lives_in(query->map, shard, key))
			continue;
		if (subjects.engine != NULL)
			status = subject_scan_judge(&subjects, query->map, query->prefix_size, key);
		if (status == STATUS_NOT_FOUND)
			continue;
		if (status != STATUS_OK)
			break;
		page->more = page->count == query->limit ||
			     (page->count > 0 && page->size + key.size + value.size > SCAN_BYTES_MAX);
		if (page->more)
			return STATUS_OK;
		if (query->busy_size != 0 && page->size + key.size + value.size > query->busy_size)
			status = STATUS_BUSY;
		else
			status = add_row(page, key, value);
		if (status != STATUS_OK)
			break;
	}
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
