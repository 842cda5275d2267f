/* Serves clients' requests for keys. It includes no feature; stages.h shows where they take part.
 *
 *   gateway.c      admitting a request, with limits.c and redirect.c
 *   write.c        admitting, proposing and answering a write
 *   read.c         reads that need a slot, with read_checks.c
 *   at_once.c      lease reads that need none, on the event loop and on reactors
 *   freshness.c    ReadIndex rounds for isolated reads */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_GATEWAY_H
#define DOMICILE_SERVER_NODE_GATEWAY_GATEWAY_H

#include "server/node/node.h"

/* For each replica. */
struct gateway_replica {
	uint64_t copies_index; /* Log index of the membership that `copies` describes. */
	uint32_t copies;       /* The fewest that a commit needs; 0 if not computed yet. */
	/* Each of these has one consumer, which resets it. */
	uint32_t strong_reads; /* For the choice of the leader. */
	uint64_t reads;	       /* Of any level, for the shard's load. */
};

/* Handles a MESSAGE_REQUEST, on the event loop. */
void gateway_request(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message);
/* Handles a write again, when its turn in the admission queue has come. It has been counted and charged already. */
void gateway_queued_request(struct node *node, uint64_t connection, const struct peer_identity *who,
	const struct message *message, uint64_t arrived_ns);

#endif
