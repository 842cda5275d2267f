/* server/server.h: domiciled: the node of server/node.h on libevent, TLS and threads. One loop owns the node and every
 * connection; one thread waits for the journal's disk, a few for reads. */
#ifndef DOMICILE_SERVER_SERVER_H
#define DOMICILE_SERVER_SERVER_H

#include "base/text.h"
#include "config/server.h"

struct server;

/* Why a start failed: for people, on one line, with a stable code and the exit code that goes with it. */
struct server_failure {
	int exit_code;
	const char *code; /* "DOM-N002" */
	char text[2048];  /* what, why, what to do */
};

#endif
