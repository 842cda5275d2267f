/* The state of a replica's erasure, shared by the files of this folder. */
#ifndef DOMICILE_SERVER_REPLICA_ERASURE_INTERNAL_H
#define DOMICILE_SERVER_REPLICA_ERASURE_INTERNAL_H

#include "server/replica/erasure/erase.h"
#include "server/replica/expiry/page.h"

struct erasing {
	uint64_t index;	      /* What was deleted up to this index must leave the files. 0: no erasure is running. */
	bool urgent;	      /* Snapshots may no longer delay it. */
	bool only_deleted;    /* Overwritten values of keys that were not deleted may stay. */
	bool flush_awaited;   /* It has asked for a flush. */
	bool swept;	      /* The expiry index names no deleted key. */
	struct buffer *after; /* Until then, the last row of that index that has been swept, or NULL. */
	struct expiry_page *page; /* The rows behind `after`; NULL unless they are being read or wait to be swept. */
	bool compacted;		  /* The engine no longer has the data. */
	struct pool_job job;	  /* The compaction; started until its result is taken. */
	uint64_t retry_ns;	  /* When to try the next step. */

	uint64_t copied; /* Bytes of unflushed entries that journal rewrites have copied since the last flush began. */
};

#endif
