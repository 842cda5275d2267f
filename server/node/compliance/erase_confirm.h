/* Answers ERASE_VERB: has the replicas that a request covers erase their deleted data, and signs a confirmation once
 * they lack the name and none of that data is left in this node's files. Clients poll. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_COMPLIANCE_ERASE_CONFIRM_H
#define DOMICILE_SERVER_NODE_COMPLIANCE_ERASE_CONFIRM_H

#include "policy/erase_request.h"
#include "server/node/node.h"

void erase_confirm_requested(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message);

#endif
