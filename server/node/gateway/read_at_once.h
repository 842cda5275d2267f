/* The lease read that needs no waiting, implemented in gateway/read.c. */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_READ_AT_ONCE_H
#define DOMICILE_SERVER_NODE_GATEWAY_READ_AT_ONCE_H

#include "server/node/node_internal.h"

struct at_once {
	enum status status; /* OK, NOT_FOUND */
	struct buffer *row; /* the caller's reference; NULL: there is none */
	struct stored_value value;
	uint64_t index, read_ns;
};

/* Reactor threads call this concurrently, so once driver_tracks_keys() holds it must not change the node or the
 * replica, not even a cache. */
bool read_at_once(
	const struct node *node, const struct hosted *hosted, struct bytes key, uint64_t asked_ns, struct at_once *out);

#endif
