/* Queues the changes of applied entries for the shard's feeds, in the batch that makes them. What is queued depends
 * only on the log, and a client's write needs no read for it. Runs on the event loop. See docs/internals/feeds.md. */
#ifndef DOMICILE_SERVER_REPLICA_FEED_CAPTURE_H
#define DOMICILE_SERVER_REPLICA_FEED_CAPTURE_H

#include "policy/map/subject.h"
#include "server/replica/feed/queue.h"

/* FQ3: a frozen subject's key may have been copied for the last time, so its expiry waits. Also works outside a batch.
 */
bool feed_capture_holds_expiry(struct driver *driver, struct bytes key);

/* The next two may be called from any thread. */

/* Finds the key's binding among those of a SYNC. Sets only the prefix and the kind of subject. */
bool feed_binding_of(struct bytes bindings, struct bytes key, struct map_binding *binding);
struct feed_row feed_row_of_value(const struct stored_value *value);

#endif
