/* Applies the access table's rate limits on this node, whether or not access control is enabled. A principal has one
 * bucket for all ports. A request is charged where it enters the cluster, so a front end's calls to other nodes are
 * free. Event loop only. */
#ifndef DOMICILE_SERVER_NODE_ACCESS_RATE_H
#define DOMICILE_SERVER_NODE_ACCESS_RATE_H

#include "policy/access/rate_limit.h"
#include "server/node/node.h"

struct metrics;

/* The principal's own limit, else that of client:NAME, else the table's default. */
struct rate_limit node_rate_limit(struct node *node, const char *principal);
bool node_rate_is_unlimited(const struct node *node, const char *principal);
/* Returns 0, or the nanoseconds after which the principal may try again. `limit` is from node_rate_limit(). */
uint64_t node_rate_admit(
	struct node *node, const struct rate_request *request, struct rate_limit limit, uint64_t now_ns);
/* Charges a REQUEST on the native port. True: it has been answered with BUSY. */
bool node_rate_refuses(struct node *node, uint64_t connection, const char *principal, const struct message *message);

#endif
