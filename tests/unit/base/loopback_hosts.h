/* Sockets at 127.0.0.1, 127.0.0.2 and so on with one port, which stand for the machines behind a name. */
#ifndef DOMICILE_TESTS_UNIT_BASE_LOOPBACK_HOSTS_H
#define DOMICILE_TESTS_UNIT_BASE_LOOPBACK_HOSTS_H

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

enum { HOSTS = 5 };

/* fds[n] is bound to 127.0.0.(n + 1), and refuses connections until it listens. Returns the port. */
static inline uint16_t loopback_hosts_bind(int fds[HOSTS])
{
	struct sockaddr_in address = { .sin_family = AF_INET };

	for (unsigned bound = 0; bound < HOSTS;) {
		socklen_t size = sizeof(address);

		address.sin_addr.s_addr = htonl(INADDR_LOOPBACK + bound);
		fds[bound] = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
		if (bind(fds[bound], (struct sockaddr *)&address, size) == 0) {
			getsockname(fds[bound++], (struct sockaddr *)&address, &size);
			continue;
		}
		assert(errno == EADDRINUSE);
		for (unsigned i = 0; i <= bound; i++)
			close(fds[i]);
		address.sin_port = 0;
		bound = 0;
	}
	return ntohs(address.sin_port);
}

/* Fills the backlog, so that further SYNs vanish as they do at a dead machine. Returns a socket to close afterwards. */
static inline int loopback_host_drop_packets(int fd)
{
	struct sockaddr_in address;
	socklen_t size = sizeof(address);
	const int filler = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	listen(fd, 0);
	getsockname(fd, (struct sockaddr *)&address, &size);
	const int result = connect(filler, (struct sockaddr *)&address, size);

	assert(result == 0);
	return filler;
}

#endif
