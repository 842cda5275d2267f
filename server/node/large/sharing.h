/* Tells whether transfers of large values share this node with other traffic, to which they should yield. It counts the
 * node's other requests, and the writes in a transfer's shard from any origin. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_LARGE_SHARING_H
#define DOMICILE_SERVER_NODE_LARGE_SHARING_H

#include "wire/message.h"

struct node;
struct hosted;

struct sharing {
	uint64_t begin_ns;	  /* Of the current period. */
	uint64_t requests_before; /* node->requests at that time, plus the requests of transfers since. */
	uint64_t writes;	  /* Of applications' keys, since then. */
	bool shared;		  /* The result of the previous period. */
};

/* For each request of a key, after node->requests has counted it. True if it is part of a transfer that should yield.
 */
bool sharing_note(struct node *node, struct hosted *hosted, const struct message_request *ask);

#endif
