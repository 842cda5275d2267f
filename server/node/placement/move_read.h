/* Reads rows of a replica for a move, on the block pool: first a list of named keys, then a stretch of a scan. One read
 * is bounded in rows and bytes. Everything it returns is at least as new as the state applied when it started. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_MOVE_READ_H
#define DOMICILE_SERVER_NODE_PLACEMENT_MOVE_READ_H

#include "policy/map/map.h"
#include "server/replica/row_reader.h"
#include "storage/engine/engine.h"

enum { MOVE_READ_MAX = 4096 }; /* Named keys plus scanned rows, unless there are many feed rows. */

struct move_scan {
	enum engine_space space; /* 0: no scan. In ENGINE_SPACE_KEYS, only the operation's keys are returned. */
	struct buffer *after;	 /* Borrowed until move_read_start returns. NULL: from the first row. */
	bool keys_only;		 /* Each row is cut to its version and expiry time. */
	bool seeking;		 /* Rows up to and including the one whose keyed hash is `cursor` are skipped. */
	struct hash128 cursor;
};

struct move_read {
	struct row_reader reader; /* If it is truncated, the scan did not run. */
	struct move_scan scan;
};

struct move_read *move_read_new(void) MUST; /* NULL: no memory. */
/* Adds a named key before the start. The stem of a feed key stands for all rows that have it. False: no memory. */
bool move_read_add(struct move_read *read, struct bytes key, uint64_t index, uint64_t client, uint64_t sequence) MUST;
/* The node's moves are woken when the read is done. */
void move_read_start(
	struct move_read *read, struct node *node, struct hosted *hosted, const struct map_operation *operation);
/* May be called while the read runs; it is then freed when it ends. Accepts NULL. */
void move_read_free(struct move_read *read);

#endif
