/* Reads rows of a replica for subjects' jobs, on the block pool. One read is bounded in rows and bytes, and returns
 * nothing older than the state that was applied when it started. */
#ifndef DOMICILE_SERVER_NODE_DIRECTORY_SUBJECT_READ_H
#define DOMICILE_SERVER_NODE_DIRECTORY_SUBJECT_READ_H

#include "base/buffer.h"
#include "policy/map.h"

struct node;
struct hosted;

enum subject_read_kind {
	READ_ROW,	 /* The named row, for a step. Not counted in subject_jobs.reads. */
	READ_VALUES,	 /* The named rows, up to a bound in bytes. */
	READ_KEYS,	 /* The named rows, then the keys under a prefix. */
	READ_JOBS,	 /* The job rows under a prefix, with their markers. */
	READ_EXCLUSIONS, /* At most EXCLUSION_ROWS_MAX outbox rows under a prefix. Wakes the exclusions too. */
	READ_HEADS,	 /* At most HEAD_ROWS_MAX rows under a prefix, each cut to HEAD_SIZE bytes. */
};
enum { EXCLUSION_ROWS_MAX = 128, HEAD_ROWS_MAX = 512, HEAD_SIZE = 64 };

struct found_row {
	struct buffer *key;
	struct buffer *row;    /* As stored. NULL if absent, and for the keys of a READ_KEYS scan. */
	struct buffer *marker; /* READ_JOBS: as stored, or NULL. */
};

struct subject_read {
	struct found_row *rows; /* The named rows come first. */
	uint32_t count;
	uint32_t named;	     /* How many of the named rows were read. */
	struct buffer *last; /* Where the scan stopped; NULL if it reached the end. */
	bool done;	     /* The other fields may be used. */
	enum status status;
};

/* Functions that return NULL or false are out of memory. */
struct subject_read *subject_read_new(enum subject_read_kind kind) MUST;
/* The scan begins with the internal rows of this key's large values, which must sort before its prefix. */
void subject_read_internal_rows(struct subject_read *read, struct buffer *owner);
bool subject_read_name(struct subject_read *read, struct bytes key) MUST;
/* Restricts a READ_KEYS scan to the subjects whose hashes have one of these low halves. Takes over `hashes`. */
void subject_read_filter(struct subject_read *read, const struct cluster_map *map, const struct map_binding *binding,
	uint64_t *hashes, uint32_t count);
/* Has `done` called when the read is done, unless it was freed. That may happen before subject_read_start() returns. */
void subject_read_notify(struct subject_read *read, void (*done)(void *), void *arg);
/* `prefix` is NULL if there is nothing to scan. The node's jobs are woken when the read is done. */
void subject_read_start(struct subject_read *read, struct node *node, struct hosted *hosted, const struct bytes *prefix,
	struct bytes after);
/* Accepts NULL, and a read that is still running. */
void subject_read_free(struct subject_read *read);

#endif
