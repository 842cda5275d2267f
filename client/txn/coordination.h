/* Runs a coordinator (client/routing/txn/coordinator.h) for a transaction or a multi-key read.
 *
 * The pieces are resolved after the caller's call has ended, so their operations belong to a second, internal call. It
 * does not count against in_flight_max. Everything here runs on the event loop. */
#ifndef DOMICILE_CLIENT_COORDINATION_H
#define DOMICILE_CLIENT_COORDINATION_H

#include "client/client_internal.h"

/* For a call whose `value` has `part_count` parts. */
extern const struct call_kind call_kind_coordinated;
/* For a transaction that starts as one write. If its keys turn out to be apart, it becomes a coordinated call. */
extern const struct call_kind call_kind_one_entry;

/* Releases the locks of a coordinated GET_MANY with `only_locks`, whether or not it has ended. */
void coordination_unlock(struct dom_call *call);

struct alias_claim;
/* Whether this client has committed a claim of the alias, for the same principal and place as `call`, and is still
 * resolving it. It may miss one. *claim is valid until the event loop goes on. */
bool coordination_find_claim(const struct dom_call *call, struct bytes alias, struct alias_claim *claim);

#endif
