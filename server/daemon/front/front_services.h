/* Implements server/front_access.h for a running node. Event loop only. */
#ifndef DOMICILE_SERVER_DAEMON_FRONT_SERVICES_H
#define DOMICILE_SERVER_DAEMON_FRONT_SERVICES_H

#include "server/front_access.h"

struct server;

/* Borrows `server`. It creates server->passwords on first use; free that after the front ends. */
struct front_access front_services(struct server *server);

#endif
