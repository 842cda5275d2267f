/* Runs a coordinator (client/routing/txn/coordinator.h) for a transaction or a multi-key read.
 *
 * The pieces are resolved after the caller's call has ended, so their operations belong to a second, internal call. It
 * does not count against in_flight_max. Everything here runs on the event loop. */
#ifndef DOMICILE_CLIENT_COORDINATION_H
#define DOMICILE_CLIENT_COORDINATION_H

#include "client/client_internal.h"

/* For a call whose `value` has `part_count` parts. */
void coordination_start(struct dom_call *call, uint64_t deadline_ns);
/* For a single-shard transaction that is about to end as INVALID. True: its keys may only be apart, and the call has
 * been taken over. */
bool coordination_take_over(struct dom_call *call) MUST;

/* These take the internal call, or one of its runs. */
void coordination_piece_done(
	struct run *run, const struct operation_action *action, const struct message_reply *reply, uint64_t node);
void coordination_step(struct dom_call *call);
void coordination_stop(struct dom_call *call);
void coordination_free(struct coordination *coordination);

/* Runs the client's own loop until its transactions are resolved, so that closing leaves no locks behind. */
void coordination_flush(struct dom_client *client);

#endif
