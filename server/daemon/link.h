/* A connection as the main loop sees it: either on that loop, or on a reactor. The functions correspond to those of
 * wire/connection.h, and run on the main loop. */
#ifndef DOMICILE_SERVER_DAEMON_LINK_H
#define DOMICILE_SERVER_DAEMON_LINK_H

#include "server/daemon/reactors.h"

struct link { /* At most one is set. */
	struct connection *connection;
	struct remote *remote;
};

static inline bool link_exists(struct link link)
{
	return link.connection != NULL || link.remote != NULL;
}

static inline enum status link_send(struct link link, const struct message *message)
{
	return link.remote != NULL ? remote_send(link.remote, message) : connection_send(link.connection, message);
}

static inline void link_close(struct link link, const char *why)
{
	if (link.remote != NULL)
		remote_close(link.remote, why);
	else
		connection_close(link.connection, why);
}

/* No callback follows. Accepts a link that does not exist. */
static inline void link_free(struct link link)
{
	if (link.remote != NULL)
		remote_abandon(link.remote);
	else
		connection_free(link.connection);
}

static inline size_t link_memory(struct link link)
{
	return link.remote != NULL ? remote_memory(link.remote) : connection_memory(link.connection);
}

static inline size_t link_output_size(struct link link)
{
	return link.remote != NULL ? remote_output_size(link.remote) : connection_output_size(link.connection);
}

static inline struct connection_traffic link_traffic(struct link link)
{
	return link.remote != NULL ? remote_traffic(link.remote) : connection_traffic(link.connection);
}

static inline bool link_revoked(struct link link, const struct revocations *revocations)
{
	return link.remote != NULL ? remote_revoked(link.remote, revocations)
				   : connection_revoked(link.connection, revocations);
}

#endif
