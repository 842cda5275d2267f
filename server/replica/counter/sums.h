/* Applies additions to counters, and keeps their results for the readers of the log. Runs on the event loop.
 * See docs/internals/requests.md. */
#ifndef DOMICILE_SERVER_REPLICA_COUNTER_SUMS_H
#define DOMICILE_SERVER_REPLICA_COUNTER_SUMS_H

#include "server/replica/group_driver.h"

/* If the command is an ADD that took effect at `index`, replaces it and its body by a PUT of what it stored.
 * NOT_FOUND: this replica no longer has the result. */
enum status sums_resolve(
	const struct driver *driver, uint64_t index, struct buffer **body, struct command *command) MUST;

#endif
