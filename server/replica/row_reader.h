/* Reads a bounded number of a replica's rows in a pool job: rows named by their keys, a stretch of a scan, or both.
 *
 * Embed a zeroed struct row_reader. On the event loop, name keys with row_reader_add(), open `job.iter`, and start
 * `job` (see pool_job.h). The job's `run` calls row_reader_get_named() and row_reader_scan(). The results are at least
 * as new as the state that was applied at the start. To continue a scan, open the next iterator after `last`.
 *
 * Open an iterator even if there is nothing to scan: it keeps a snapshot from replacing the engine meanwhile. */
#ifndef DOMICILE_SERVER_REPLICA_ROW_READER_H
#define DOMICILE_SERVER_REPLICA_ROW_READER_H

#include "base/buffer.h"
#include "server/replica/pool_job.h"
#include "server/replica/rows/load.h"

/* The reader owns the buffers. */
struct found_row {
	struct buffer *key;
	struct buffer *row;	   /* As stored. NULL if a named key is absent, or if the scan keeps only keys. */
	struct buffer *marker;	   /* The marker of the row's subject, if the scan's visitor loads it; or NULL. */
	uint64_t index;		   /* The log entry that wrote a named key, or 0. One entry's keys are read together. */
	uint64_t client, sequence; /* That entry's request, or 0. */
};

struct row_reader {
	struct pool_job job;
	struct found_row *rows; /* The named keys, then the rows that the scan has kept. */
	uint32_t count, capacity;
	uint32_t named;	      /* How many of the named keys were read. */
	bool truncated;	      /* Some named keys were not read. No scan may follow. */
	bool ended;	      /* The last scan reached the end of its iterator. */
	struct buffer *last;  /* The key at which the last scan stopped; NULL if it ended or failed. */
	size_t kept_bytes;    /* Of the keys that the last scan added, plus whatever its visitor counts here. */
	size_t visited_bytes; /* Of the keys and values that the last scan visited, plus `row_cost` for each. */
};

enum { ROW_SCAN_ROWS = 32768, ROW_SCAN_BYTES = 8 << 20 };

/* A scan stops after the row with which it reaches any of these, so it always advances. */
struct row_limits {
	uint32_t visited_rows; /* 0: ROW_SCAN_ROWS. */
	size_t visited_bytes;  /* 0: ROW_SCAN_BYTES. */
	size_t row_cost;       /* Bytes that a visited row counts for besides its key and value. */
	uint32_t kept_rows;    /* Including the named keys. 0: no limit. */
	size_t kept_bytes;     /* 0: no limit. */
	bool skips_feeds;      /* Feed rows are neither visited nor counted. */
};

/* Names a key before the start, or keeps one during a scan. The result lasts until the next call. NULL: no memory. */
struct found_row *row_reader_add(struct row_reader *reader, struct bytes key) MUST;
/* Frees the results. The job must not be running, so call it from `done` or from the function that
 * pool_job_release() calls. */
void row_reader_clear(struct row_reader *reader);

/* The rest is for `run`. */

/* Reads one row of ENGINE_SPACE_KEYS. *row must be NULL, and stays so if the key is absent. */
enum status row_reader_get(const struct row_reader *reader, struct bytes key, struct buffer **row) MUST;
/* Reads the named keys in order, until keys and rows amount to `bytes_max`, which is not 0. */
enum status row_reader_get_named(struct row_reader *reader, size_t bytes_max) MUST;
enum status row_reader_scan(struct row_reader *reader, struct engine_iter *iter, struct row_limits limits,
	row_visit_fn *visit, void *arg) MUST;
/* If the scan has ended, it now counts as stopped before the first feed row. See feed_scan_follows(). */
enum status row_reader_turn_to_feeds(struct row_reader *reader) MUST;

#endif
