/* Applies the log entries of a copy check (docs/internals/copy-check.md), for shards and for meta. The results are
 * replicated state, in the mark "check". A copy that a result names as differing never stores that entry: it condemns
 * its engine instead, and so does the same again if it restarts before it is replaced. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_CHECK_COPY_CHECK_H
#define DOMICILE_SERVER_REPLICA_CHECK_COPY_CHECK_H

#include "server/replica/group_driver.h"
#include "wire/copy_check_step.h"

/* The check in which this copy takes part. All members are 0 if there is none. */
struct copy_check_position {
	uint64_t index, began_us; /* Of the BEGIN. */
	uint64_t entry;		  /* The log index of the current slice. */
};
struct copy_check_position driver_check_position(const struct driver *driver);
void driver_check_history(const struct driver *driver, struct copy_check_history *history);
/* The copies differ without a majority, so none may be taken for the right one. */
bool driver_copies_undecided(const struct driver *driver);
/* This copy's answer about the slice at that log index, without `rest_ms`. */
struct copy_report driver_check_report(const struct driver *driver, uint64_t entry);

/* An erasure is about to compact the engine, so a slice that is being read is given up. */
void copy_check_yield(struct driver *driver);
bool copy_check_is_yielding(const struct driver *driver); /* That slice may still have one file open. */

#endif
