/* What a replica does when disks are short of space: it gives up old log, and refuses commands that add data, so that
 * deletes can still commit. Affects liveness only. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_DISK_PRESSURE_H
#define DOMICILE_SERVER_REPLICA_DISK_PRESSURE_H

#include "server/replica/group_driver.h"
#include "storage/disk_budget.h"

/* Trims the entries that keep the journal above the budget's limits, as far as the engine has flushed them. If
 * `may_flush`, has the rest flushed for a later call. Returns whether it waits for a flush that is running. */
bool driver_shed_log(struct driver *driver, const struct disk_budget *budget, bool may_flush, struct node_time time);

/* Whether the command adds data, and either the leader's disk is full or no quorum has space. */
bool driver_lacks_space_for(const struct driver *driver, const struct command *command);
/* The same for a caller outside the replica's own events. */
bool driver_refuses_data(struct driver *driver, const struct command *command, struct node_time time);

/* Whether a follower should drop this append to keep its last free space. */
bool driver_lacks_space_for_append(const struct driver *driver, const struct message_append *append);

#endif
