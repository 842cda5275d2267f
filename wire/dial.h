/* Turns host:port into a socket with a finished TLS handshake, or into the reason why there is none.
 *
 * Each address of the name gets its own attempt with its own timeout. The next attempt starts when the previous one
 * fails or makes no progress for DIAL_STAGGER_MS, and the first that the owner accepts wins (RFC 8305). A name's last
 * good addresses are tried while its lookup runs, and the lookup's answer adds to them.
 *
 * Runs on one event loop. Callbacks come from the loop, never from inside a dial_* call. */
#ifndef DOMICILE_WIRE_DIAL_H
#define DOMICILE_WIRE_DIAL_H

#include "wire/tls.h"

enum { DIAL_STAGGER_MS = 250 };

struct event_base;
struct dial;

struct dial_options {
	struct event_base *base;
	struct tls_context *tls; /* Must outlive the dial. */
	enum tls_alpn alpn;
	uint32_t attempt_timeout_ms; /* TCP and TLS at one address. 0: none. */
	uint32_t lookup_timeout_ms;  /* How long the dial waits for DNS. The lookup itself goes on. 0: no limit. */
	bool await_lookup; /* Wait for DNS even after the last good addresses failed. For owners that do not retry. */
	/* Takes over `fd` and `tls`, whose last flight is still pending. If the result is not OK, the dial goes on with
	 * the other addresses, and *why says why this one was refused. */
	enum status (*connected)(void *arg, int fd, struct tls *tls, const char **why);
	/* TIMED_OUT, CANNOT_CONNECT, or the status of a failed or refused handshake. */
	void (*failed)(void *arg, enum status status, const char *why);
	void *arg;
};

/* Fails like resolve_start(). `address` must outlive the dial. */
enum status dial_start(const struct dial_options *options, const char *address, struct dial **dial) MUST;
/* If the dial is waiting only for DNS, the reason to report, which is valid until the loop runs again. Else NULL. */
const char *dial_awaited_lookup(const struct dial *dial);
void dial_cancel(struct dial *dial); /* No callback follows. Safe within one. NULL is fine. */
/* Call it when the connection ends, on any thread if the dial has ended, but not within a callback. A connection that
 * ends early may have led to the wrong node, so the next dial then starts with another address. NULL is fine. */
void dial_free(struct dial *dial);

#endif
