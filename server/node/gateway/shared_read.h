/* Strong GETs that threads other than the node's can answer, because answering them changes nothing in the node.
 * Implemented in at_once.c. */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_SHARED_READ_H
#define DOMICILE_SERVER_NODE_GATEWAY_SHARED_READ_H

#include "server/node/node.h"

struct shared_read_cost {
	uint64_t shard;
	uint32_t took_us;
	uint8_t missing; /* Rights that the reader will lack once access control is on. */
};

struct shared_read {
	struct message reply; /* Points to `row`, so the struct must not be moved. */
	struct reply_row row;
	struct buffer *owner; /* The caller's reference to the row's value, or NULL. */
	struct shared_read_cost cost;
};

/* Gives the reply that node_requested() would send at once. If it returns false, pass the request there. Any number of
 * threads may call this together, but not while a function that takes a mutable node or an io.block completion runs. */
bool node_read_shared(const struct node *node, const struct peer_identity *who, const struct message *message,
	uint64_t arrived_ns, struct shared_read *read) MUST;

/* One thread's memory of the last policy that this node's front ends may read. Zero it before the first use. */
struct front_read_cache {
	uint64_t map_epoch, policy;
};
/* Like node_read() for this node's own front ends, under the same rule on threads. It also fails if the read has to be
 * logged or charged to a rate limit. */
bool node_read_key_shared(const struct node *node, struct front_read_cache *cache, const struct dom_actor *actor,
	struct bytes key, uint64_t map_epoch, struct row_read *out, struct shared_read_cost *cost) MUST;
uint64_t node_shared_time_us(const struct node *node, struct node_time time); /* Like node_cluster_time_us(). */

/* These add such a read to the metrics and the shard's load. On the node's thread. */
void node_count_shared_read(struct node *node, const struct peer_identity *who, struct shared_read_cost cost);
/* `principal` is used only if cost.missing is set. */
void node_count_shared_key_read(struct node *node, const char *principal, struct shared_read_cost cost);

#endif
