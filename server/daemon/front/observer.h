/* server/daemon/front/observer.h: what all nodes of the cluster say of themselves, for as long as somebody looks at
 * this one's pages. They are asked over the peers' connections, each round at once; who has not answered for a while
 * does not answer. Nobody looks: nothing is sent. The loop's thread. */
#ifndef DOMICILE_SERVER_OBSERVER_H
#define DOMICILE_SERVER_OBSERVER_H

#include "client/view/statuses.h"

struct observer;
struct server;

/* done: a round has ended. NULL: no memory. */
struct observer *observer_new(struct server *server, void (*done)(void *arg), void *arg);
void observer_free(struct observer *observer); /* NULL is fine */
/* Borrowed until the loop goes on. fresh: the last round ended of late; else one is under way, and `done` follows. */
const struct statuses *observer_look(struct observer *observer, bool *fresh);
void observer_told(struct observer *observer, uint64_t node, struct bytes status);

#endif
