/* Serves scans: a page from the cache on the event loop, or else from a pool job. See docs/internals/requests.md. */
#ifndef DOMICILE_SERVER_NODE_SCAN_SCAN_H
#define DOMICILE_SERVER_NODE_SCAN_SCAN_H

#include "server/node/core.h"

struct scan_page;

/* For each replica. */
struct scan_replica {
	uint64_t no_subjects_epoch;	 /* The map of this epoch has no subject binding that uses the policy. */
	struct export_snapshot *exports; /* A list; see export.h. */
	uint32_t export_count;
};

/* Copies from the request. */
struct pending_scan {
	struct buffer *before;
	uint64_t snapshot;
	uint32_t chunk;
	uint8_t flags; /* enum listing_flag */
	bool erases;
	bool is_snapshot; /* Not from the request. LISTING_TXN: the prefix had no intent when the page was read. */
};
PRIVATE_PART(pending_scan, struct pending_scan, struct pending, own)

void scan_reply_page(struct node *node, struct hosted *hosted, struct pending *pending, enum status status,
	struct scan_page *page, uint64_t index);

#endif
