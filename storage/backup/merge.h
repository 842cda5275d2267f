/* Merges a stream's small bundles into larger ones, deletes what earlier rounds replaced, and indexes the bundles that
 * will stay. A round needs no state and no lock: any node may run one, or stop in it, at any time. */
#ifndef DOMICILE_STORAGE_BACKUP_MERGE_H
#define DOMICILE_STORAGE_BACKUP_MERGE_H

#include "storage/backup/bundle.h"

#define BACKUP_SERIES_QUIET_US	   (UINT64_C(600) * 1000000)	  /* Without a new bundle, a series is merged whole. */
#define BACKUP_SERIES_ABANDONED_US (UINT64_C(6) * 3600 * 1000000) /* Then another node may do that. */

struct backup_merge {
	struct backup_stream_access access;
	struct backup_salt salt;
	uint64_t node;	 /* The bundles that this node wrote are merged. */
	uint64_t now_us; /* Unix time. */
	bool thorough;	 /* Looks at all bundles, and not only at those of the last hours. */
	bool caretaker;	 /* Also merges abandoned series, and writes indexes. One node of the stream should. */
};

struct backup_merged {
	size_t written, removed; /* Objects. */
	bool unfinished;	 /* A later round has work even if no bundle is added. */
};

/* Blocks. A damaged bundle is left as it is. */
enum status backup_merge_round(
	const struct backup_merge *merge, struct backup_merged *merged, struct backup_error *error) MUST;

#endif
