/* Tells whether transfers of large values share this node with other traffic, to which they should yield. It counts the
 * node's other requests, and the writes in a transfer's shard from any origin. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_LARGE_SHARING_H
#define DOMICILE_SERVER_NODE_LARGE_SHARING_H

#include "wire/message.h"

struct node;
struct hosted;

/* For each request of a key, after node_request_count() has counted it. True if it is part of a transfer that should
 * yield.
 */
bool sharing_note(struct node *node, struct hosted *hosted, const struct message_request *ask);

#endif
