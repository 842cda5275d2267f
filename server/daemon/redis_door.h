/* server/redis_door.h: the node's Redis port: server/redis/ with what the configuration says, on the node's own client.
 */
#ifndef DOMICILE_SERVER_REDIS_DOOR_H
#define DOMICILE_SERVER_REDIS_DOOR_H

#include <stdbool.h>

struct server;
struct server_failure;

/* Certificates are read anew; what is wrong with them changes nothing but the log. */
void redis_door_renew(struct server *server);
/* True also when the configuration wants none. */
bool redis_door_open(struct server *server, struct server_failure *failure);

#endif
