/* Recognizes further copies of a write that a replica has applied. Applying such a copy would change nothing, but its
 * log entry could put a key back on disk after the key's erasure. So the gateway and the leader both keep it out of the
 * log, and the origin answers it from its own applied state. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_DUPLICATES_H
#define DOMICILE_SERVER_REPLICA_DUPLICATES_H

#include "server/replica/group_driver.h"

/* True if the sessions decide the outcome of this write: it was applied, or its record may be gone. */
bool driver_recorded_outcome(const struct driver *driver, const struct command *write, struct driver_outcome *outcome);
/* True if this is another copy of an applied write, one that its client has finished with, or one whose record may have
 * been evicted. `outcome` is then what applying it would give, and may borrow from `write`. */
bool driver_has_applied(const struct driver *driver, const struct command *write, struct driver_outcome *outcome);
/* True if the write was routed by a map from before the last move, so that it cannot take effect here. */
bool driver_write_is_stale(const struct driver *driver, const struct command *write);
/* At the leader: OK if a forwarded write may enter the log, or else the refusal. UNKNOWN_OUTCOME tells the origin to
 * wait until driver_has_applied() is true there as well. */
enum status driver_screen_forward(const struct driver *driver, const struct command *write) MUST;

struct session_bounds driver_session_bounds(const struct driver *driver);
/* The start time for a write that has just arrived without one. */
uint64_t driver_session_start_us(const struct driver *driver);

#endif
