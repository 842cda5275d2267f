/* Decides what to collect next of one key's uploads. Reads only the engine, so it may run on a pool thread.
 * See docs/internals/requests.md. */
#ifndef DOMICILE_SERVER_NODE_LARGE_INSPECT_H
#define DOMICILE_SERVER_NODE_LARGE_INSPECT_H

#include "storage/engine/engine.h"

enum { COLLECT_CHUNKS_MAX = 32 }; /* Deleted by one transaction. */

enum collect_reason {
	COLLECT_NONE,
	COLLECT_ABANDONED, /* It was never committed. */
	COLLECT_REPLACED,  /* Its value was overwritten, deleted or expired. */
	COLLECT_ERASED,
	COLLECT_REASONS,
};

struct inspection {
	bool has_uploads;     /* The key has an upload row, live or not. */
	bool erases;	      /* An erasure of the key waits for the collector. */
	uint64_t size;	      /* Bytes of the key's value if that is large; otherwise 0. */
	struct buffer *parts; /* The caller's: a transaction that collects some rows. NULL: every upload is live. */
	enum collect_reason reason; /* COLLECT_NONE unless `parts` is the first to collect from its upload. */
};

/* Opens the iterator for inspect_uploads(), on the event loop. */
enum status inspect_open(struct engine *engine, struct bytes key, struct engine_iter **iter) MUST;
enum status inspect_uploads(
	struct engine *engine, struct engine_iter *iter, struct bytes key, struct inspection *result) MUST;

#endif
