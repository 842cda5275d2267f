/* See coalescer.h. The limit is a token bucket. If a system call fails, the write is not deferred. */
#include "wire/coalescer.h"

#include <event2/event.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <unistd.h>

enum { ROUND_TRIP_DIVISOR = 64, ROUND_TRIP_MIN_US = 16000, INTERVAL_MAX_US = 3000 };

static uint64_t interval_ns(int socket)
{
	struct tcp_info info = { 0 };
	socklen_t size = sizeof(info);

	if (getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 || info.tcpi_rtt < ROUND_TRIP_MIN_US)
		return 0;
	const uint64_t interval_us = info.tcpi_rtt / ROUND_TRIP_DIVISOR;

	return 1000 * (interval_us < INTERVAL_MAX_US ? interval_us : INTERVAL_MAX_US);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct coalescer *coalescer = arg;
	uint64_t expirations;

	(void)what;
	if (read(fd, &expirations, sizeof(expirations)) < 0)
		return;
	event_active(coalescer->waiting, EV_TIMEOUT, 0);
	coalescer->waiting = NULL;
}

static bool create_timer(struct coalescer *coalescer, struct event_base *base)
{
	const int fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);

	if (fd < 0)
		return false;
	coalescer->timer = event_new(base, fd, EV_READ | EV_PERSIST, on_timer, coalescer);
	if (coalescer->timer == NULL)
		close(fd);
	else if (event_add(coalescer->timer, NULL) != 0)
		coalescer_reset(coalescer);
	return coalescer->timer != NULL;
}

bool coalescer_defers(struct coalescer *coalescer, int socket, struct event *write, uint64_t now_ns)
{
	if (coalescer->waiting != NULL)
		return true;
	if (coalescer->writes++ % COALESCE_MEASURE_INTERVAL == 0)
		coalescer->interval_ns = interval_ns(socket);
	const uint64_t credit_ns = now_ns + COALESCE_BURST * coalescer->interval_ns;

	if (coalescer->paid_ns < now_ns)
		coalescer->paid_ns = now_ns;
	if (coalescer->paid_ns > credit_ns) /* The interval has shrunk. */
		coalescer->paid_ns = credit_ns;
	coalescer->paid_ns += coalescer->interval_ns;
	if (coalescer->paid_ns <= credit_ns)
		return false;
	const struct itimerspec delay = { .it_value.tv_nsec = (long)(coalescer->paid_ns - credit_ns) };

	if ((coalescer->timer == NULL && !create_timer(coalescer, event_get_base(write))) ||
		timerfd_settime(event_get_fd(coalescer->timer), 0, &delay, NULL) != 0)
		return false;
	coalescer->waiting = write;
	return true;
}

void coalescer_reset(struct coalescer *coalescer)
{
	if (coalescer->timer != NULL) {
		const int fd = event_get_fd(coalescer->timer);

		event_free(coalescer->timer);
		close(fd);
	}
	*coalescer = (struct coalescer){ 0 };
}
