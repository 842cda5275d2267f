/* Applies the turns on hot keys (fairness.h) to clients' writes. Runs on the event loop. See
 * docs/internals/transactions.md. */
#ifndef DOMICILE_SERVER_NODE_TXN_TURNS_H
#define DOMICILE_SERVER_NODE_TXN_TURNS_H

#include "server/node/gateway/request.h"

/* Like request_busy(), but tells the client that it may poll, and that a transaction should release its other pieces
 * meanwhile. */
bool turns_refuse(struct node *node, const struct client_request *request, enum busy reason, const char *why);

#endif
