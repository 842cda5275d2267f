/* Starts, runs and stops the daemon. Main thread. */
#ifndef DOMICILE_SERVER_DAEMON_PROCESS_STARTUP_H
#define DOMICILE_SERVER_DAEMON_PROCESS_STARTUP_H

#include "server/daemon/server.h"

/* listening_file: NULL, or where the bound port is written once the node listens. */
bool server_start(const struct server_config *config, const char *listening_file, struct server **server,
	struct server_failure *failure) MUST;
int server_run(struct server *server); /* until a signal or a fatal error; the process's exit code */
void server_free(struct server *server);

#endif
