/* The part of access control that the daemon uses for the Redis and HTTP front ends. Event loop only. */
#ifndef DOMICILE_SERVER_NODE_ACCESS_FRONT_H
#define DOMICILE_SERVER_NODE_ACCESS_FRONT_H

#include "policy/map/access_table.h"
#include "server/node/node.h"

/* Valid until the node is next called. */
const struct access_table *node_front_table(const struct node *node);
void node_front_principal(const struct node *node, const struct peer_identity *who, char name[PRINCIPAL_TEXT_MAX]);
/* Counts a refusal that a front end made. `missing` is as in struct access_refusal. */
void node_front_refused(struct node *node, const char *principal, uint8_t missing);
/* Whether the key's policy, or any possible home of its subject, has an access log. */
bool node_front_is_logged(const struct node *node, struct bytes key);

#endif
