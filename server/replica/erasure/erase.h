/* Removes deleted and overwritten data from a replica's files. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_ERASURE_ERASE_H
#define DOMICILE_SERVER_REPLICA_ERASURE_ERASE_H

#include "server/replica/group_driver.h"

/* Starts to remove what was deleted or overwritten up to `index`, which is applied, from the engine's files and the
 * replica's log. The journal's segments are left to the caller. An earlier erasure must have finished. */
void driver_erase(struct driver *driver, uint64_t index);
/* Like driver_erase(), but the engine may keep overwritten values of keys that were not deleted. */
void driver_erase_deleted(struct driver *driver, uint64_t index);
bool driver_erased(const struct driver *driver);
void driver_erase_cancel(struct driver *driver); /* Aborts its compaction, because the node is stopping. */

/* The erasure requested by driver_erase is waiting for a snapshot, and uses no thread meanwhile. */
bool driver_erase_deferred(const struct driver *driver);
/* The deadline is near: from now on that erasure aborts the snapshots in its way. */
void driver_erase_urgently(struct driver *driver);
/* An urgent erasure needs the engine free of snapshots. */
bool driver_erase_excludes_snapshots(const struct driver *driver);

#endif
