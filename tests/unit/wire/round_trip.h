/* Scripts the round trip that the kernel reports for every socket. Link with --wrap=getsockopt. */
#ifndef DOMICILE_TESTS_UNIT_WIRE_ROUND_TRIP_H
#define DOMICILE_TESTS_UNIT_WIRE_ROUND_TRIP_H

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

static uint32_t round_trip_us;

/* NOLINTBEGIN(clang-diagnostic-reserved-identifier): the linker chooses the names. */
int __real_getsockopt(int fd, int level, int name, void *value, socklen_t *size);
int __wrap_getsockopt(int fd, int level, int name, void *value, socklen_t *size);
int __wrap_getsockopt(int fd, int level, int name, void *value, socklen_t *size)
{
	if (level != IPPROTO_TCP || name != TCP_INFO)
		return __real_getsockopt(fd, level, name, value, size);
	*(struct tcp_info *)value = (struct tcp_info){ .tcpi_rtt = round_trip_us };
	return 0;
}
/* NOLINTEND(clang-diagnostic-reserved-identifier) */

#endif
