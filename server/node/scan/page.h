/* Copies one page of a scan out of an engine. Touches no node state, so it runs on the event loop or on a pool thread.
 */
#ifndef DOMICILE_SERVER_NODE_SCAN_PAGE_H
#define DOMICILE_SERVER_NODE_SCAN_PAGE_H

#include "policy/map/map.h"
#include "server/node/scan/subject_filter.h"
#include "storage/engine/engine.h"
#include "wire/message.h"

struct scan_query {
	struct engine_iter *iter;
	const struct cluster_map *map; /* Only rows that this map assigns to `shard` are returned. NULL: all rows. */
	uint64_t shard;
	uint32_t limit;	     /* Rows; at most SCAN_ROWS_MAX. */
	uint32_t page_bytes; /* Of keys and values; 0: SCAN_BYTES_MAX. */
	size_t busy_size;    /* A page that needs more bytes of keys and values fails with BUSY. 0: no such limit. */
	size_t prefix_size;
	bool lists_uploads;	      /* For an erasure: upload rows are returned too. Other internal rows never are. */
	struct buffer *readable;      /* Grants for policy/access/key_filter.h. NULL: the caller may read every row. */
	struct subject_scan subjects; /* If it has an engine, `map` is set. */
	struct buffer *after, *before; /* The request's bounds, or NULL. */
	uint8_t flags;		       /* enum listing_flag */
};

struct scan_page {
	struct reply_row rows[SCAN_ROWS_MAX];
	struct buffer *owners[SCAN_ROWS_MAX];
	uint32_t count;
	size_t size; /* Bytes of keys and values. */
	bool more;
	uint64_t snapshot; /* Set only for an export. */
};

/* One pass over a query's iterator. */
struct scan_walk {
	const struct scan_query *query;
	const struct map_shard *shard;
	struct subject_scan subjects;
	struct unpacker readable;
};

/* Opens query->iter over the keys with the prefix that the query's bounds and grants leave. */
enum status scan_query_open(struct scan_query *query, struct engine *engine, struct bytes prefix, bool cached) MUST;
void scan_query_release(struct scan_query *query); /* Its buffers, but not its iterator. */

struct scan_walk scan_walk_of(const struct scan_query *query);
/* Like engine_iter_next(), without internal rows, except for aliases in a listing of subjects. */
enum status scan_walk_next(struct scan_walk *walk, struct bytes *key, struct bytes *value) MUST;
/* OK: the caller may see the row. NOT_FOUND: skip it. END: it may see no later row either. */
enum status scan_walk_judge(struct scan_walk *walk, struct bytes key) MUST;

struct stored_value;
bool scan_page_is_full(const struct scan_page *page, const struct scan_query *query, size_t row_size);
bool scan_page_add(struct scan_page *page, struct bytes key, const struct stored_value *stored) MUST;

/* The page must be empty, and is empty again after a failure. */
enum status scan_page_fill(struct scan_page *page, const struct scan_query *query) MUST;
void scan_page_clear(struct scan_page *page);
/* A copy for a query that leaves the event loop, to be released with free(). NULL: out of memory. */
struct cluster_map *scan_map_copy(const struct cluster_map *map) MUST;

#endif
