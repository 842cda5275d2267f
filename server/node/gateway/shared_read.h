/* Strong GETs that threads other than the node's can answer, because answering them changes nothing in the node. */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_SHARED_READ_H
#define DOMICILE_SERVER_NODE_GATEWAY_SHARED_READ_H

#include "server/node/node.h"

struct shared_read_cost {
	uint64_t shard;
	uint64_t took_us;
};

struct shared_read {
	struct message reply; /* Points to `row`, so the struct must not be moved. */
	struct reply_row row;
	struct buffer *owner; /* The caller's reference to the row's value, or NULL. */
	struct shared_read_cost cost;
};

/* Gives the reply that node_requested() would send at once. If it returns false, pass the request there. Any number of
 * threads may call this together, but not while a function that takes a mutable node or an io.block completion runs. */
bool node_read_shared(const struct node *node, const struct peer_identity *who, const struct message *request,
	uint64_t arrived_ns, struct shared_read *read) MUST;
/* Adds such a read to the metrics and the shard's load. On the node's thread. */
void node_count_shared_read(struct node *node, const struct peer_identity *who, struct shared_read_cost cost);

#endif
