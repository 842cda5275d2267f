/* Copies one page of a scan out of an engine. Touches no node state, so it runs on the event loop or on a pool thread.
 */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_SCAN_PAGE_H
#define DOMICILE_SERVER_NODE_GATEWAY_SCAN_PAGE_H

#include "policy/map.h"
#include "server/node/gateway/subject_scan.h"
#include "storage/engine/engine.h"
#include "wire/message.h"

struct scan_query {
	struct engine_iter *iter;
	const struct cluster_map *map; /* Only rows that this map assigns to `shard` are returned. NULL: all rows. */
	uint64_t shard;
	uint32_t limit;	  /* Rows; at most SCAN_ROWS_MAX. */
	size_t busy_size; /* A page that needs more bytes of keys and values fails with BUSY. 0: no such limit. */
	size_t prefix_size;
	bool lists_uploads;	      /* For an erasure: upload rows are returned too. Other internal rows never are. */
	struct buffer *readable;      /* Grants for policy/access/key_filter.h. NULL: the caller may read every row. */
	struct subject_scan subjects; /* If it has an engine, `map` is set. */
};

struct scan_page {
	struct reply_row rows[SCAN_ROWS_MAX];
	struct buffer *owners[SCAN_ROWS_MAX];
	uint32_t count;
	size_t size; /* Bytes of keys and values. */
	bool more;
};

/* The page must be empty, and is empty again after a failure. */
enum status scan_page_fill(struct scan_page *page, const struct scan_query *query) MUST;
void scan_page_clear(struct scan_page *page);
/* A copy for a query that leaves the event loop, to be released with free(). NULL: out of memory. */
struct cluster_map *scan_map_copy(const struct cluster_map *map) MUST;

#endif
