/* Decides which rows a scan across subjects returns. Touches no node state, so it may run on a pool thread. */
#ifndef DOMICILE_SERVER_NODE_SCAN_SUBJECT_FILTER_H
#define DOMICILE_SERVER_NODE_SCAN_SUBJECT_FILTER_H

#include "server/replica/subject/markers.h"

struct subject_scan {
	struct engine *engine; /* NULL: the scan meets no subject binding. */
	uint64_t version_max;  /* No row of the scan's snapshot has a higher version. */
	bool may_block;
	bool has_last; /* `last` is the marker of `last_subject`. */
	struct hash128 last_subject;
	struct marker_row last;
};

/* OK: return the row. NOT_FOUND: skip it. END: only reserved rows follow under the scanned prefix. BUSY: the row's
 * marker is cold, or its subject is being handed over. */
enum status subject_scan_judge(
	struct subject_scan *scan, const struct cluster_map *map, size_t prefix_size, struct bytes key) MUST;

#endif
