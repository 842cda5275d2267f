/* Requests for aliases at the gateway. Runs on the event loop. See docs/internals/subjects.md. */
#ifndef DOMICILE_SERVER_NODE_SUBJECT_ALIAS_REQUEST_H
#define DOMICILE_SERVER_NODE_SUBJECT_ALIAS_REQUEST_H

#include "server/node/gateway/request.h"

/* Whether a ROUTE_ALIAS request only checks that an alias is free, for a caller that may claim it under some binding.
 * That is allowed whatever this directory's read_from says, or aliases could not be unique in the cluster. */
bool alias_checked_by_claimant(struct node *node, const struct peer_identity *who, const struct message_request *ask);
/* Hands a ROUTE_ALIAS request to its handler, with the row in its stored form. */
void alias_serve_index(struct node *node, const struct client_request *request);

#endif
