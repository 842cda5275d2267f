/* Reads one page of a subject's export from an iterator that outlives the page. Each page seeks first, so a request may
 * be repeated. Touches no node state, and runs on a pool thread. */
#ifndef DOMICILE_SERVER_NODE_SCAN_EXPORT_PAGE_H
#define DOMICILE_SERVER_NODE_SCAN_EXPORT_PAGE_H

#include "server/node/scan/page.h"

/* Recognizes a subject's keys without the map. */
struct exported_subject {
	struct map_binding binding;
	uint8_t hash_secret[HASH_SECRET_SIZE];
	struct hash128 hash;
	struct bytes prefix; /* Its name or, under a tag binding, the binding's prefix. Borrowed. */
};

bool exported_subject_has(const struct exported_subject *subject, struct bytes key);
enum status export_iter_open(
	struct engine *engine, const struct exported_subject *subject, struct engine_iter **iter) MUST;
/* Uses the query's iter, limit, readable, after and flags; `chunk` is as in a request. ACCESS_DENIED: the caller may
 * not read one of the keys. INVALID: there is no such chunk. The page is empty after a failure. */
enum status export_page_fill(struct scan_page *page, const struct scan_query *query,
	const struct exported_subject *subject, uint32_t chunk) MUST;

#endif
