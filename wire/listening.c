/* wire/listening.c: see wire/listening.h. */
#include "wire/listening.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "wire/resolve.h"

enum { LISTEN_BACKLOG = 1024, RESOLVE_TIMEOUT_MS = 10000 };

static int bind_to(const struct addrinfo *address, const char **why)
{
	int on = 1, fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0) {
		*why = strerror(errno);
		return -1;
	}
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (bind(fd, address->ai_addr, address->ai_addrlen) == 0 && listen(fd, LISTEN_BACKLOG) == 0)
		return fd;
	*why = strerror(errno);
	close(fd);
	return -1;
}

int listening_open(const char *address, const char **why)
{
	struct resolve *resolve;
	int fd = -1;
	*why = "the address must be host:port";
	if (resolve_start(address, true, &resolve) != STATUS_OK)
		return -1;
	struct pollfd wait = { .fd = resolve_fd(resolve), .events = POLLIN };
	while (!resolve_done(resolve) && poll(&wait, 1, RESOLVE_TIMEOUT_MS) < 0 && errno == EINTR)
		;
	*why = "DNS resolution timed out";
	const struct addrinfo *at = resolve_done(resolve) ? resolve_answer(resolve, why) : NULL;
	for (; at && fd < 0; at = at->ai_next)
		fd = bind_to(at, why);
	resolve_release(resolve);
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
