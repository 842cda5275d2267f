/* The state that locking.c and locking_peers.c share. */
#ifndef DOMICILE_SERVER_NODE_ENCRYPTION_LOCKING_INTERNAL_H
#define DOMICILE_SERVER_NODE_ENCRYPTION_LOCKING_INTERNAL_H

#include "server/node/core.h"
#include "server/node/encryption/locking.h"

struct peer_hold {
	uint64_t peer, policy;
	uint64_t until_ns; /* It is forgotten then, unless the peer repeats it. */
};

struct locking {
	struct peer_hold *peer_holds;
	size_t peer_hold_count;
	uint64_t tell_ns;	/* When the peers are told next. */
	uint64_t tell_until_ns; /* They are told until then even if nothing is held. */
};

/* The set of held policies has changed. */
void locking_peers_changed(struct node *node);
/* Sends what is due, forgets what has expired, and schedules the service for the next time. */
void locking_peers_run(struct node *node);

#endif
