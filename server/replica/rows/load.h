/* Reads a replica's rows on the caller's thread, which may block. Any thread. */
#ifndef DOMICILE_SERVER_REPLICA_ROWS_LOAD_H
#define DOMICILE_SERVER_REPLICA_ROWS_LOAD_H

#include "storage/engine/engine.h"

/* The key and value are borrowed for the call. OK: continue. END: stop at this row. Anything else fails the scan. */
typedef enum status row_visit_fn(void *arg, struct bytes key, struct bytes value);

/* Visits every row under the prefix, without a bound. Only for a replica's own metadata. */
enum status rows_load(
	struct engine *engine, enum engine_space space, struct bytes prefix, row_visit_fn *visit, void *arg) MUST;

/* Brings a user key's row into the cache. */
void prefetch_row(struct engine *engine, struct bytes key);

#endif
