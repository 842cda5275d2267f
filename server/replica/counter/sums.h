/* Applies additions to counters, and keeps their results for the readers of the log. Runs on the event loop.
 * See docs/internals/requests.md. */
#ifndef DOMICILE_SERVER_REPLICA_COUNTER_SUMS_H
#define DOMICILE_SERVER_REPLICA_COUNTER_SUMS_H

#include "server/replica/apply.h"
#include "server/replica/group_driver.h"

/* A key as a counter, at some point of a batch. */
struct counter {
	struct key_state state;
	int64_t value;	 /* 0 if the key is absent, or is no integer. */
	bool is_integer; /* True also if the key is absent. */
};

/* Leaves an expired value in place. */
enum status counter_find(
	struct driver *driver, struct change_record *change, struct bytes key, struct counter *counter) MUST;

/* For a COMMAND_TXN with additions: checks its expectations and then its sums, and sets the outcome to CONFLICT at the
 * first that fails. */
change_fn sums_check;
/* What others add to the key at this same version, modulo 2^64. */
typedef uint64_t tied_amount_fn(const struct driver *driver, const struct change_record *change, struct bytes key);
/* Then, or at its COMMIT: replaces the command's additions by puts of their sums, and writes all parts. An addition is
 * dropped if its key has the command's version already, since `tied` has then counted it. `tied` may be NULL. */
enum status sums_write(struct driver *driver, struct change_record *change, tied_amount_fn *tied) MUST;

/* If the command is an ADD that took effect at `index`, replaces it and its body by a PUT of what it stored.
 * Likewise for the additions of a transaction; its new body then only holds what the command borrows.
 * NOT_FOUND: this replica no longer has the result. */
enum status sums_resolve(
	const struct driver *driver, uint64_t index, struct buffer **body, struct command *command) MUST;

#endif
