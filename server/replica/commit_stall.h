/* Bounds how long clients' requests wait in a replica whose log has stopped committing. A leader stays in office while
 * it can block elections, which may take fewer copies than a commit. Without a bound, such a shard's writes and the
 * reads behind them would use up the request slots of their connections and of the node. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_COMMIT_STALL_H
#define DOMICILE_SERVER_REPLICA_COMMIT_STALL_H

#include <stdbool.h>
#include <stdint.h>

struct driver;

struct commit_stall {
	uint64_t since_ns; /* Since when entries have waited, with the two fields below unchanged. 0 if none waits. */
	uint64_t commit, leader;
	uint64_t poll_ns; /* When to ask again whether the links are still delivering the entries; 0 at first. */
};

void commit_stall_update(struct driver *driver);	   /* At the end of each driver_turn(). */
bool commit_stall_is_overdue(const struct driver *driver); /* New writes of clients are then refused. */
uint64_t commit_stall_deadline(const struct driver *driver);

#endif
