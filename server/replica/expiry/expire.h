/* A replica's expiry index, for the features that also change or clean it. See expire.c. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_EXPIRY_EXPIRE_H
#define DOMICILE_SERVER_REPLICA_EXPIRY_EXPIRE_H

#include "server/replica/expiry/page.h"
#include "server/replica/rows/overlay.h"

/* Deletes the index's rows for a value that is deleted or replaced. */
void expire_forget(struct engine_batch *batch, struct bytes key, struct key_state state);
engine_derive_fn expire_derive; /* Builds the index from the rows of a snapshot. */
/* Deletes the stale rows, which may name deleted keys, in the next page after *after. BUSY: that is being read into
 * *page, and `read` follows. With `only_deleted`, it looks up only the keys that were deleted since the last sweep. */
enum status expire_sweep(struct driver *driver, bool only_deleted, struct expiry_page **page, expiry_page_fn *read,
	struct buffer **after, bool *ended) MUST;

#endif
