/* Clients of the Redis port of the server in shell.h, which run its main loop while they wait. Commands are written as
 * "GET a;GET b", and replies with | for each line end and ? for any byte. After cmocka.h. */
#ifndef DOMICILE_TESTS_UNIT_SERVER_REDIS_GUEST_H
#define DOMICILE_TESTS_UNIT_SERVER_REDIS_GUEST_H

#include <arpa/inet.h>
#include <event2/event.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "server/redis/redis.h"
#include "server/redis/resp/writer.h"
#include "tests/unit/server/shell.h"

static inline int redis_dial(void)
{
	const struct sockaddr_in to = { .sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
		.sin_port = htons(redis_port(server->redis)) };
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

	assert_int_equal(connect(fd, (const struct sockaddr *)&to, sizeof(to)), 0);
	assert_int_equal(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)), 0);
	return fd;
}

static inline struct writer redis_encode(const char *commands)
{
	struct writer encoded;

	writer_init(&encoded, RESP2);
	for (const char *at = commands; *at != '\0';) {
		size_t words = 1;

		for (const char *byte = at; *byte != '\0' && *byte != ';'; byte++)
			words += *byte == ' ';
		write_array(&encoded, words);
		for (; words > 0; words--) {
			const size_t size = strcspn(at, " ;");

			write_bulk(&encoded, bytes_of(at, size));
			at += size + (at[size] != '\0');
		}
	}
	return encoded;
}

/* Unlike UNTIL, it does not sleep in the main loop, which a reactor's reply does not wake. */
static inline void redis_wait(int fd, short events)
{
	const uint64_t deadline_ns = clock_boot_ns() + UINT64_C(20000000000);

	while (poll(&(struct pollfd){ .fd = fd, .events = events }, 1, 0) == 0) {
		assert_true(clock_boot_ns() < deadline_ns);
		event_base_loop(server->base, EVLOOP_NONBLOCK);
		usleep(50);
	}
}

static inline void redis_send_bytes(int fd, const void *data, size_t size)
{
	for (size_t done = 0; done < size;) {
		redis_wait(fd, POLLOUT);
		const ssize_t sent = send(fd, (const char *)data + done, size - done, MSG_DONTWAIT | MSG_NOSIGNAL);
		assert_true(sent > 0);
		done += (size_t)sent;
	}
}

static inline void redis_send(int fd, const char *commands)
{
	struct writer encoded = redis_encode(commands);

	redis_send_bytes(fd, writer_bytes(&encoded).data, encoded.size);
	writer_free(&encoded);
}

static inline void redis_receive(int fd, char *data, size_t size)
{
	for (size_t done = 0; done < size;) {
		redis_wait(fd, POLLIN);
		const ssize_t got = recv(fd, data + done, size - done, MSG_DONTWAIT);
		assert_true(got > 0);
		done += (size_t)got;
	}
}

static inline void redis_expect(int fd, const char *commands, const char *replies)
{
	char heard[1024];
	size_t size = strlen(replies), kept = 0;

	for (const char *at = replies; *at != '\0'; at++)
		size += *at == '|';
	assert_true(size < sizeof(heard));
	redis_send(fd, commands);
	redis_receive(fd, heard, size);
	for (size_t i = 0; i < size; i++)
		if (heard[i] != '\n')
			heard[kept++] = (char)(heard[i] == '\r' ? '|' : heard[i]);
	heard[kept] = '\0';
	for (size_t i = 0; i < kept && replies[i] != '\0'; i++)
		if (replies[i] == '?')
			heard[i] = '?';
	assert_string_equal(heard, replies);
}

static inline void redis_expect_end(int fd)
{
	char byte;

	redis_wait(fd, POLLIN);
	assert_int_equal(recv(fd, &byte, 1, MSG_DONTWAIT), 0);
}

#endif
