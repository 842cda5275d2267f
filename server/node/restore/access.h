/* What a node may do for a restore, whatever read_from, write_from and transit say: rule W3 in
 * docs/internals/restore.md. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_RESTORE_ACCESS_H
#define DOMICILE_SERVER_NODE_RESTORE_ACCESS_H

#include "server/node/core.h"

struct subject_route;

/* A restore's GET with a limit of 1 is answered with the key's version only. */
static inline bool restore_hides_value(uint8_t operation, uint64_t restore_version, uint32_t limit)
{
	return operation == OPERATION_GET && restore_version != 0 && limit == 1;
}

/* For a node's request with a restore_version. If this is false, the rules for clients decide. */
bool restore_access_allows(const struct node *node, const struct policy *policy, const struct peer_identity *who,
	const struct message_request *ask, const struct subject_route *route);

#endif
