/* The node's keys at startup. A node cannot open its data without its outer key, so the daemon retries until the key
 * service provides it. The event loop is not running yet, and SIGTERM and SIGINT get a handler of their own. */
#ifndef DOMICILE_SERVER_DAEMON_KEY_WAIT_H
#define DOMICILE_SERVER_DAEMON_KEY_WAIT_H

#include "server/daemon/server_internal.h"

/* Checks the names of the keys, and creates server->key_services. */
bool key_wait_prepare(struct server *server, struct server_failure *failure) MUST;
/* node_open(), repeated for as long as it fails because of a key service. CANCELLED after a signal. */
enum status key_wait_open_node(
	struct server *server, struct node_options *options, const struct node_io *io, const char **why) MUST;
void key_wait_cancel_calls(struct server *server); /* For shutdown: no call to a key service waits any longer. */

#endif
