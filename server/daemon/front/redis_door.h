/* server/daemon/front/redis_door.h: the node's Redis port: server/redis/ with what the configuration says, on the
 * node's own client.
 */
#ifndef DOMICILE_SERVER_REDIS_DOOR_H
#define DOMICILE_SERVER_REDIS_DOOR_H

#include <stdbool.h>

struct server;
struct server_failure;

/* True also when the configuration wants none. */
bool redis_door_open(struct server *server, struct server_failure *failure);

#endif
