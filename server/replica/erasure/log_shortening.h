/* Shortens a replica's log before another replica's erasure rewrites the journal, which copies every entry that is
 * left. It keeps what followers, snapshots, moves, backups and watches need. It only saves work: the erasure is
 * complete without it. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_LOG_SHORTENING_H
#define DOMICILE_SERVER_REPLICA_LOG_SHORTENING_H

#include "server/replica/group_driver.h"

/* Starts a flush if that is cheaper than copying the unflushed entries. Returns the index that it covers, or 0. */
uint64_t driver_flush_for_rewrite(struct driver *driver, struct node_time time);
/* Trims the flushed entries that nobody needs. Call it once, just before the rewrite. */
void driver_trim_for_rewrite(struct driver *driver, struct node_time time);

#endif
