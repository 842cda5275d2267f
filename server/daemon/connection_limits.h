/* Divides the process's file descriptor limit between storage, peers and the listening ports. Pure. */
#ifndef DOMICILE_SERVER_DAEMON_CONNECTION_LIMITS_H
#define DOMICILE_SERVER_DAEMON_CONNECTION_LIMITS_H

#include <stdbool.h>
#include <stdint.h>

enum { HANDSHAKES_MAX = 512 }; /* Concurrent handshakes on the native port, however high the descriptor limit is. */

struct descriptor_demand {
	uint64_t limit; /* RLIMIT_NOFILE. */
	uint64_t replicas, journal_segments, peers;
	bool http, redis;  /* Whether the port is enabled. */
	uint32_t reserved; /* Held by reactor threads. */
};

/* Maximum numbers of connections. Each port has its own share, so a full port does not affect the others. */
struct connection_limits {
	uint32_t clients;     /* Native port: connections with a client certificate. */
	uint32_t privileged;  /* Native port: additional slots for nodes and administrators. */
	uint32_t handshakes;  /* Native port: additional slots for connections that are not authenticated yet. */
	uint32_t http, redis; /* 0 if the port is disabled. */
	uint64_t table_files; /* Descriptors that remain for the table files of all replicas. */
	bool starved;	      /* The descriptor limit is too low for this many replicas and peers. */
};

struct connection_limits connection_limits_derive(const struct descriptor_demand *demand);
/* What the native and Redis ports may grow to: their shares if table files had no pool, and HTTP only its first share.
 */
struct connection_limits connection_limits_ceilings(const struct descriptor_demand *demand);
/* Gives each of those two ports one more slot for each of its open connections, up to its ceiling. The slots come from
 * `pool`, the descriptors that are set aside for table files, and then from the HTTP port. So the limits never add up
 * to more than before, and a port has room for its whole share of new connections until the next call. */
void connection_limits_lend(struct connection_limits *limits, uint64_t *pool, const struct connection_limits *ceilings,
	uint32_t clients_open, uint32_t redis_open);
/* The most replicas with which the limits are not `starved`, but at least 1, for meta. Ignores demand->replicas. */
uint64_t connection_limits_replicas_max(const struct descriptor_demand *demand);

#endif
