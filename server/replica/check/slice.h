/* Digests a replica's replicated rows in slices. The digest depends only on the rows and on the log indexes at which
 * the slices were opened, so it is equal on intact copies. It is compared between releases, and so can change only with
 * the feature level. slice_open() runs on the event loop, and the others on any thread. */
#ifndef DOMICILE_SERVER_REPLICA_CHECK_SLICE_H
#define DOMICILE_SERVER_REPLICA_CHECK_SLICE_H

#include <stdatomic.h>

#include "storage/engine/engine.h"

enum { SLICE_SPACES = 3 }; /* Marks, sessions and keys. Each replica derives the expiry index for itself. */

/* Zeroed to start. */
struct slice_cursor {
	unsigned space;	      /* How many spaces have been read in full. */
	struct buffer *after; /* The last key read in the current space, or NULL. It is never stored or sent. */
	uint64_t rows, digest;
};

/* The engine's state at one index, from a cursor on. */
struct slice {
	struct engine_iter *iters[SLICE_SPACES]; /* NULL for the spaces before the cursor's. */
};

enum status slice_open(struct slice *slice, struct engine *engine, const struct slice_cursor *cursor) MUST;
/* Advances the cursor by about `size` bytes. CANCELLED once *stop is set. After a failure the cursor is unusable. */
enum status slice_read(struct slice *slice, struct slice_cursor *cursor, uint64_t size, const atomic_bool *stop) MUST;
/* The same for meta, whose only row is the encoded cluster map. */
enum status slice_read_map(struct bytes encoded, struct slice_cursor *cursor) MUST;
void slice_close(struct slice *slice); /* Also after a failed open, and more than once. */

#endif
