/* wire/listening.c: see wire/listening.h. */
#include "wire/listening.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/resolve.h"

enum { LISTEN_BACKLOG = 1024, RESOLVE_TIMEOUT_MS = 30000 };

static int bind_to(const union socket_address *address, const char **why)
{
	int on = 1, fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0) {
		*why = strerror(errno);
		return -1;
	}
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (bind(fd, &address->any, socket_address_size(address)) == 0 && listen(fd, LISTEN_BACKLOG) == 0)
		return fd;
	*why = strerror(errno);
	close(fd);
	return -1;
}

int listening_open(const char *address, const char **why)
{
	static _Thread_local char failure[RESOLVE_WHY_SIZE];
	struct resolve_answer answer;
	int fd = -1;
	if (!resolve_wait(address, &(struct resolve_wait){ .timeout_ms = RESOLVE_TIMEOUT_MS }, &answer)) {
		*why = memcpy(failure, answer.why, sizeof(failure));
		return -1;
	}
	for (unsigned i = 0; i < answer.count && fd < 0; i++)
		fd = bind_to(&answer.addresses[i], why);
	return fd;
}

uint16_t listening_port(int fd)
{
	struct sockaddr_storage address;
	socklen_t size = sizeof(address);
	if (getsockname(fd, (struct sockaddr *)&address, &size) != 0)
		return 0;
	if (address.ss_family == AF_INET6)
		return ntohs(((struct sockaddr_in6 *)&address)->sin6_port);
	return ntohs(((struct sockaddr_in *)&address)->sin_port);
}

/* Gateways forget a connection after about 4 minutes of silence. A client survives an outage of as long. */
void listening_keep_alive(int fd)
{
	const int on = 1, idle_s = 60, interval_s = 30, probes = 8;

	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof(idle_s));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof(interval_s));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof(probes));
}
