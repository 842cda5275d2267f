/* Strong GETs that need no slot, because the lease holds and the row is cached. Reading changes nothing in the node, so
 * reactors run the same code as the event loop; shared_read.h has their entry points. */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_AT_ONCE_H
#define DOMICILE_SERVER_NODE_GATEWAY_AT_ONCE_H

#include "server/node/gateway/request.h"

struct at_once {
	enum status status; /* OK or NOT_FOUND. */
	struct buffer *row; /* The caller's reference, or NULL. */
	struct stored_value value;
	uint64_t index, read_ns;
};

/* A front end's read on its way through KEY_READ_STEPS. */
struct key_read {
	struct node *loop;		 /* NULL on a reactor, with the same rules as in struct client_request. */
	const struct peer_identity *who; /* Only on the loop. */
	struct front_read_cache *cache;	 /* Only on a reactor. */
	const struct dom_actor *actor;	 /* May be NULL on the loop. */
	struct bytes key;

	/* The steps fill in the rest. */
	const struct map_binding *binding;
	struct hosted *hosted;
	struct at_once found;
	uint8_t missing_rights; /* As in struct client_request. */
};

struct served_read {
	struct hosted *hosted;		 /* NULL if the replica has been removed since. */
	const struct place *place;	 /* The reader's. */
	const struct peer_identity *who; /* With `missing_rights`, either this or `principal` names the reader. */
	const char *principal;
	uint64_t took_us;
	uint8_t missing_rights;
};

/* This node's replica of the shard, if this thread may read it; otherwise NULL. `shard` may be NULL. */
struct hosted *readable_replica(const struct node *node, const struct map_shard *shard, bool on_loop);

#endif
