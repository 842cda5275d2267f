/* Who is calling: the principal and the admin roles of a certificate, by the active map. The table of verbs needs these
 * also while access control (access/) is off. node_access_roles() is in node.h. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_CALLER_H
#define DOMICILE_SERVER_NODE_CALLER_H

#include "server/node/node.h"

void node_access_principal(const struct node *node, const struct peer_identity *who, char name[PRINCIPAL_TEXT_MAX]);
/* Whether the caller may see this node's ledger, metrics and slow log. */
bool node_access_may_inspect(const struct node *node, const struct peer_identity *who);
/* Whether the caller is among `callers` once access control is enabled. That is a verb's rule
 * (policy/access/admin_rules.h), or 0 for an unknown verb. */
bool caller_is_among(const struct node *node, const struct peer_identity *who, uint8_t callers);

#endif
