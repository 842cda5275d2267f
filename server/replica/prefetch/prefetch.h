/* Loads the rows that committed entries will read into the cache on the block pool, so that applying them does not
 * make the event loop wait for the disk. This affects timing only: apply reads every row itself, and blocks if one has
 * been evicted again. */
#ifndef DOMICILE_SERVER_REPLICA_PREFETCH_H
#define DOMICILE_SERVER_REPLICA_PREFETCH_H

#include "base/bytes.h"

struct driver;
struct engine;
struct prefetch_job;

struct prefetch {
	struct prefetch_job *job; /* Collecting keys or running; nothing is applied while it exists. */
	uint64_t index;		  /* Entries up to this index have had their prefetch, and get no second one. */
};

/* Notes the rows that the encoded command reads and that are not in memory. */
void prefetch_note(struct driver *driver, struct bytes body);
bool prefetch_is_full(const struct prefetch *prefetch); /* Later entries should wait for the next job. */
/* Starts to load the rows noted for the entries up to `index`. False if there are none. */
bool prefetch_start(struct driver *driver, uint64_t index);

/* Brings a user key's row into the cache. Blocks; any thread. */
void prefetch_row(struct engine *engine, struct bytes key);

#endif
