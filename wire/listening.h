/* wire/listening.h: a socket that listens at host:port, for every door of a node. */
#ifndef DOMICILE_WIRE_LISTENING_H
#define DOMICILE_WIRE_LISTENING_H

#include <stdint.h>

struct port_usage {
	uint32_t open, limit; /* Connections. */
	uint64_t rejected;    /* Connections refused or closed because of the limit, since the start. */
};

/* Non-blocking; looks a name up, which may take seconds: for the start only. -1: *why, static or per-thread text. */
int listening_open(const char *address, const char **why);
uint16_t listening_port(int fd);
/* For an accepted socket of a front end. Probes it while it is idle, so that NAT gateways and load balancers keep it,
 * and so that it closes if the client's host is gone. */
void listening_keep_alive(int fd);

#endif
