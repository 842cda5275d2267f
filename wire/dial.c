/* See wire/dial.h. Every event ends in advance(), which alone starts attempts, times them out and gives up. */
#include "wire/dial.h"

#include <assert.h>
#include <errno.h>
#include <event2/event.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/list.h"
#include "base/resolve.h"
#include "base/time_units.h"

enum {
	READ_SIZE = 16 << 10,
	WHY_SIZE = 256,
	EARLY_END_MS = 20000, /* Longer than any owner waits for the first reply on a connection. */
};

#define NEVER UINT64_MAX

struct attempt {
	struct list link; /* In dial->attempts. */
	struct dial *dial;
	union socket_address address;
	int fd;		 /* -1 once the attempt has ended. */
	struct tls *tls; /* NULL until TCP is up. */
	struct event *event;
	uint64_t deadline_ns;
};

struct dial {
	struct dial_options options;
	const char *address;
	bool ended;
	bool named;		       /* The host is not numeric. */
	struct resolve *resolve;       /* NULL once the dial has ended, as are the next three. */
	struct resolve_answer *answer; /* As of the last advance(). */
	struct event *lookup_event, *timer;
	struct list attempts; /* Ended ones stay, so that no address is tried twice. */
	uint64_t lookup_deadline_ns;
	uint64_t next_attempt_ns; /* No attempt starts before this time. */
	enum status status;	  /* Of the failure to report; OK while no attempt has failed. */
	char why[WHY_SIZE];
	union socket_address winner;
	uint64_t won_ns; /* 0 unless the owner accepted a connection. */
};

static void advance(struct dial *dial);

static uint64_t deadline_after(uint64_t now_ns, uint32_t timeout_ms)
{
	return timeout_ms > 0 ? now_ns + timeout_ms * MS_NS : NEVER;
}

static uint64_t earlier(uint64_t a_ns, uint64_t b_ns)
{
	return a_ns < b_ns ? a_ns : b_ns;
}

static void demote(const struct dial *dial, const union socket_address *address)
{
	if (dial->named)
		resolve_demote(dial->address, address);
}

/* A refused certificate tells the operator more than another address that is merely down. */
static void note_failure(struct dial *dial, enum status status, const char *why)
{
	assert(status != STATUS_OK);
	if (dial->status == STATUS_DENIED)
		return;
	dial->status = status;
	snprintf(dial->why, sizeof(dial->why), "%s", why);
}

/* --- One address --- */

static void attempt_close(struct attempt *attempt)
{
	if (attempt->event)
		event_free(attempt->event);
	if (attempt->fd >= 0)
		close(attempt->fd);
	tls_free(attempt->tls);
	attempt->event = NULL;
	attempt->fd = -1;
	attempt->tls = NULL;
}

static void attempt_fail(struct attempt *attempt, enum status status, const char *why)
{
	note_failure(attempt->dial, status, why);
	demote(attempt->dial, &attempt->address);
	attempt->dial->next_attempt_ns = 0;
	attempt_close(attempt);
}

static void on_socket(evutil_socket_t fd, short what, void *arg);

static void attempt_watch(struct attempt *attempt, short what)
{
	if (attempt->event)
		event_free(attempt->event);
	attempt->event = event_new(attempt->dial->options.base, attempt->fd, what, on_socket, attempt);
	if (!attempt->event || event_add(attempt->event, NULL) != 0)
		attempt_fail(attempt, STATUS_NO_MEMORY, "out of memory");
}

static void attempt_start(struct attempt *attempt)
{
	const union socket_address *to = &attempt->address;
	const int on = 1;

	attempt->fd = socket(to->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (attempt->fd < 0 || (connect(attempt->fd, &to->any, socket_address_size(to)) != 0 && errno != EINPROGRESS)) {
		attempt_fail(attempt, STATUS_CANNOT_CONNECT, strerror(errno));
		return;
	}
	setsockopt(attempt->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	attempt_watch(attempt, EV_WRITE);
}

/* Sends what the socket takes of TLS's output. Returns 0, or the errno of a broken connection. */
static int attempt_send(struct attempt *attempt)
{
	for (struct bytes pending; (pending = tls_pending(attempt->tls)).size > 0;) {
		const ssize_t sent = send(attempt->fd, pending.data, pending.size, MSG_NOSIGNAL);

		if (sent < 0)
			return errno == EAGAIN || errno == EINTR ? 0 : errno;
		tls_consumed(attempt->tls, (size_t)sent);
	}
	return 0;
}

static void attempt_begin_tls(struct attempt *attempt)
{
	struct dial *dial = attempt->dial;
	int error = 0;
	socklen_t size = sizeof(error);

	getsockopt(attempt->fd, SOL_SOCKET, SO_ERROR, &error, &size);
	if (error != 0) {
		attempt_fail(attempt, STATUS_CANNOT_CONNECT, strerror(error));
		return;
	}
	attempt->tls = tls_new(dial->options.tls, false, dial->options.alpn);
	if (!attempt->tls)
		attempt_fail(attempt, STATUS_NO_MEMORY, "out of memory");
	else if (attempt->link.next == &dial->attempts) /* The newest attempt has made progress. */
		dial->next_attempt_ns = clock_boot_ns() + DIAL_STAGGER_MS * MS_NS;
}

static void attempt_receive(struct attempt *attempt)
{
	uint8_t wire[READ_SIZE];
	const char *why;
	const ssize_t got = recv(attempt->fd, wire, sizeof(wire), 0);

	if (got < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	if (got <= 0) {
		attempt_fail(attempt, STATUS_CLOSED, got == 0 ? "the peer closed the connection" : strerror(errno));
		return;
	}
	const enum status status = tls_feed(attempt->tls, bytes_of(wire, (size_t)got), &why);

	if (status != STATUS_OK) {
		attempt_send(attempt); /* The alert that says why. */
		attempt_fail(attempt, status, why);
	}
}

/* Offers the connection to the owner, who may cancel the dial meanwhile. */
static void attempt_offer(struct attempt *attempt)
{
	struct dial *dial = attempt->dial;
	struct tls *tls = attempt->tls;
	const int fd = attempt->fd;
	const char *why = "";

	attempt->fd = -1;
	attempt->tls = NULL;
	attempt_close(attempt);
	const enum status status = dial->options.connected(dial->options.arg, fd, tls, &why);

	if (dial->ended)
		return;
	if (status != STATUS_OK) {
		attempt_fail(attempt, status, why);
		return;
	}
	for (struct list *link = dial->attempts.next; link != &attempt->link; link = link->next)
		demote(dial, &LIST_ENTRY(link, struct attempt, link)->address); /* It had a head start and lost. */
	dial->winner = attempt->address;
	dial->won_ns = clock_boot_ns();
	dial_cancel(dial);
}

static void attempt_continue(struct attempt *attempt)
{
	const int error = attempt_send(attempt);

	if (error != 0)
		attempt_fail(attempt, STATUS_CLOSED, strerror(error));
	else
		attempt_watch(attempt, tls_pending(attempt->tls).size > 0 ? EV_READ | EV_WRITE : EV_READ);
}

static void on_socket(evutil_socket_t fd, short what, void *arg)
{
	struct attempt *attempt = arg;
	struct dial *dial = attempt->dial;

	(void)fd;
	if (!attempt->tls)
		attempt_begin_tls(attempt);
	else if (what & EV_READ)
		attempt_receive(attempt);
	if (attempt->tls && tls_established(attempt->tls))
		attempt_offer(attempt);
	else if (attempt->tls)
		attempt_continue(attempt);
	if (!dial->ended)
		advance(dial);
}

/* --- All addresses --- */

static bool was_tried(const struct dial *dial, const union socket_address *address)
{
	for (const struct list *link = dial->attempts.next; link != &dial->attempts; link = link->next)
		if (socket_address_equal(&LIST_ENTRY(link, struct attempt, link)->address, address))
			return true;
	return false;
}

static const union socket_address *untried_address(const struct dial *dial)
{
	for (unsigned i = 0; i < dial->answer->count; i++)
		if (!was_tried(dial, &dial->answer->addresses[i]))
			return &dial->answer->addresses[i];
	return NULL;
}

/* NEVER if every known address has had its attempt. */
static uint64_t next_attempt_due_ns(const struct dial *dial)
{
	if (!untried_address(dial))
		return NEVER;
	return list_empty(&dial->attempts) ? dial->answer->usable_ns : dial->next_attempt_ns;
}

static bool start_due_attempts(struct dial *dial, uint64_t now_ns)
{
	while (next_attempt_due_ns(dial) <= now_ns) {
		struct attempt *attempt = malloc(sizeof(*attempt));

		if (!attempt)
			return false;
		*attempt = (struct attempt){ .dial = dial,
			.address = *untried_address(dial),
			.deadline_ns = deadline_after(now_ns, dial->options.attempt_timeout_ms) };
		list_init(&attempt->link);
		list_push_back(&dial->attempts, &attempt->link);
		dial->next_attempt_ns = now_ns + DIAL_STAGGER_MS * MS_NS;
		attempt_start(attempt);
	}
	return true;
}

static void expire_attempts(struct dial *dial, uint64_t now_ns)
{
	LIST_EACH_SAFE(link, &dial->attempts)
	{
		struct attempt *attempt = LIST_ENTRY(link, struct attempt, link);

		if (attempt->fd >= 0 && attempt->deadline_ns <= now_ns)
			attempt_fail(attempt, STATUS_TIMED_OUT,
				attempt->tls ? "the TLS handshake timed out" : "the connection attempt timed out");
	}
}

/* Whether an attempt is running or still to start. *wake_ns is the next time at which one starts or expires. */
static bool has_attempts_left(const struct dial *dial, uint64_t *wake_ns)
{
	*wake_ns = next_attempt_due_ns(dial);
	bool left = *wake_ns != NEVER;

	for (const struct list *link = dial->attempts.next; link != &dial->attempts; link = link->next) {
		const struct attempt *attempt = LIST_ENTRY(link, struct attempt, link);

		if (attempt->fd < 0)
			continue;
		left = true;
		*wake_ns = earlier(*wake_ns, attempt->deadline_ns);
	}
	return left;
}

static bool needs_lookup(const struct dial *dial)
{
	return dial->answer->state == RESOLVE_PENDING && (dial->options.await_lookup || list_empty(&dial->attempts));
}

static void give_up(struct dial *dial)
{
	const struct resolve_answer *answer = dial->answer;
	enum status status = dial->status;
	char why[WHY_SIZE];

	if (status == STATUS_OK) {
		status = answer->state == RESOLVE_PENDING ? STATUS_TIMED_OUT : STATUS_CANNOT_CONNECT;
		snprintf(why, sizeof(why), "%s", answer->why);
	} else if (answer->faulty || needs_lookup(dial)) {
		snprintf(why, sizeof(why), "%.130s; at its last known address: %.96s", answer->why, dial->why);
	} else {
		snprintf(why, sizeof(why), "%s", dial->why);
	}
	dial_cancel(dial);
	dial->options.failed(dial->options.arg, status, why);
}

static void advance(struct dial *dial)
{
	const uint64_t now_ns = clock_boot_ns();
	uint64_t wake_ns;

	assert(!dial->ended);
	resolve_read(dial->resolve, dial->answer);
	expire_attempts(dial, now_ns);
	if (!start_due_attempts(dial, now_ns)) {
		note_failure(dial, STATUS_NO_MEMORY, "out of memory");
		give_up(dial);
		return;
	}
	if (!has_attempts_left(dial, &wake_ns)) {
		wake_ns = dial->lookup_deadline_ns;
		if (!needs_lookup(dial) || wake_ns <= now_ns) {
			give_up(dial);
			return;
		}
	}
	if (wake_ns == NEVER)
		return;
	assert(wake_ns > now_ns);
	const uint64_t wait_us = (wake_ns - now_ns) / 1000 + 1;

	event_add(dial->timer, &(struct timeval){ (time_t)(wait_us / 1000000), (suseconds_t)(wait_us % 1000000) });
}

static void on_wake(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	advance(arg);
}

static enum status watch_lookup(struct dial *dial)
{
	const int fd = resolve_fd(dial->resolve);

	dial->named = fd >= 0;
	if (!dial->named)
		return STATUS_OK;
	dial->lookup_event = event_new(dial->options.base, fd, EV_READ | EV_PERSIST, on_wake, dial);
	return dial->lookup_event && event_add(dial->lookup_event, NULL) == 0 ? STATUS_OK : STATUS_NO_MEMORY;
}

enum status dial_start(const struct dial_options *options, const char *address, struct dial **out)
{
	struct dial *dial = calloc(1, sizeof(*dial));

	*out = NULL;
	if (!dial)
		return STATUS_NO_MEMORY;
	dial->options = *options;
	dial->address = address;
	dial->lookup_deadline_ns = deadline_after(clock_boot_ns(), options->lookup_timeout_ms);
	list_init(&dial->attempts);
	dial->answer = malloc(sizeof(*dial->answer));
	dial->timer = event_new(options->base, -1, 0, on_wake, dial);
	enum status status = dial->answer && dial->timer ? resolve_start(address, &dial->resolve) : STATUS_NO_MEMORY;

	if (status == STATUS_OK)
		status = watch_lookup(dial);
	if (status != STATUS_OK) {
		dial_free(dial);
		return status;
	}
	resolve_read(dial->resolve, dial->answer);
	event_active(dial->timer, EV_TIMEOUT, 0);
	*out = dial;
	return STATUS_OK;
}

const char *dial_awaited_lookup(const struct dial *dial)
{
	uint64_t wake_ns;

	return !dial->ended && needs_lookup(dial) && !has_attempts_left(dial, &wake_ns) ? dial->answer->why : NULL;
}

void dial_cancel(struct dial *dial)
{
	if (!dial || dial->ended)
		return;
	dial->ended = true;
	LIST_EACH_SAFE(link, &dial->attempts)
	{
		struct attempt *attempt = LIST_ENTRY(link, struct attempt, link);

		attempt_close(attempt);
		free(attempt);
	}
	list_init(&dial->attempts);
	if (dial->lookup_event)
		event_free(dial->lookup_event);
	if (dial->timer)
		event_free(dial->timer);
	resolve_release(dial->resolve);
	free(dial->answer);
	dial->lookup_event = dial->timer = NULL;
	dial->resolve = NULL;
	dial->answer = NULL;
}

void dial_free(struct dial *dial)
{
	if (!dial)
		return;
	dial_cancel(dial);
	if (dial->won_ns != 0 && clock_boot_ns() - dial->won_ns < EARLY_END_MS * MS_NS)
		demote(dial, &dial->winner);
	free(dial);
}
