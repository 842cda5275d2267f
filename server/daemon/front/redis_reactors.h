/* Lends the reactors to the Redis front end. */
#ifndef DOMICILE_SERVER_DAEMON_REDIS_REACTORS_H
#define DOMICILE_SERVER_DAEMON_REDIS_REACTORS_H

#include "server/redis/relay_host.h"

struct server;

struct relay_host redis_reactors(struct server *server); /* Its count is 0 if the node has none. */

#endif
