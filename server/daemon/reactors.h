/* Threads that serve client connections when `reactors` is above 1. They encrypt, frame, decode and answer simple
 * reads, and pass all other requests to the main loop. One more thread carries the messages between nodes. This is the
 * main loop's side of them, and of the native port: every function and callback here runs on it. For the Redis port see
 * redis_reactors.h. See docs/internals/architecture.md.
 */
#ifndef DOMICILE_SERVER_DAEMON_REACTORS_H
#define DOMICILE_SERVER_DAEMON_REACTORS_H

#include <stdatomic.h>

#include "server/node/gateway/shared_read.h"
#include "wire/connection.h"

enum {
	INFLIGHT_MAX = 256, /* A connection with this many unanswered requests is not read. */
	INFLIGHT_RESUME = 192,
	/* Beyond this many, writes do not count while the node has memory for them. It then sees their age. */
	INFLIGHT_DEEP = 64,
	REACTOR_DESCRIPTORS = 7, /* For each thread: libevent's three, and four mailboxes. */
};

struct metrics;
struct reactors;
struct remote; /* A connection that a reactor serves. */

/* Whether a request, which makes `inflight` on its connection, does not count towards INFLIGHT_MAX. */
static inline bool request_is_uncounted(const struct message *message, uint32_t inflight, const atomic_bool *crowded)
{
	if (message->kind != MESSAGE_REQUEST)
		return false;
	return operation_has_trait(message->ask.operation, REQUEST_LONG_POLL) ||
	       (inflight > INFLIGHT_DEEP && operation_is_write(message->ask.operation) &&
		       !atomic_load_explicit(crowded, memory_order_relaxed));
}

/* `owner` is the value passed to reactors_adopt(). */
struct remote_events {
	/* A status other than OK closes the connection. */
	enum status (*received)(void *owner, const struct message *message);
	/* The reactor has answered a read by itself. Not for peers. */
	void (*read)(void *owner, struct shared_read_cost cost);
	/* The last call for a connection. Its `struct remote` must not be used afterwards. */
	void (*closed)(void *owner, enum status status, const char *why);
};

/* Starts the threads. Returns NULL on failure. */
struct reactors *reactors_new(struct event_base *base, struct node *node, uint32_t count) MUST;
/* Sends queued replies as far as the sockets take them, and ends the clients' threads. */
void reactors_stop(struct reactors *reactors);
/* Stops the reactors and drops their connections without callbacks. Accepts NULL. */
void reactors_free(struct reactors *reactors);
/* Keeps the reactors from reading the node until the events that are ready now have run. Call it before each change. */
void reactors_exclude(struct reactors *reactors);
/* Accepts NULL. */
void reactors_metrics(const struct reactors *reactors, struct metrics *metrics);

struct remote_options {
	struct peer_identity who;
	uint8_t old_level;	    /* See old_client_level(). */
	size_t output_size_max;	    /* Bytes of replies that may wait for the reactor. */
	const atomic_bool *crowded; /* For a client: the node has no memory to read ahead. Set by the main loop. */
	struct connection_budget *budget; /* Waiting replies are charged to it. */
	const struct remote_events *events;
	void *owner;
};
/* Gives a detached connection to the reactor that has the fewest. On NULL it stays the caller's. */
struct remote *reactors_adopt(
	struct reactors *reactors, struct connection *connection, const struct remote_options *options) MUST;

/* The same for a connection between nodes, which goes to the thread for those. */
struct remote *reactors_adopt_peer(struct reactors *reactors, struct connection *connection, size_t output_size_max,
	const struct remote_events *events, void *owner) MUST;

/* These correspond to the functions of wire/connection.h. Each request of a client must get exactly one reply. */
enum status remote_send(struct remote *remote, const struct message *reply) MUST;
void remote_close(struct remote *remote, const char *why);
void remote_abandon(struct remote *remote); /* Closes it without any further callback. */
size_t remote_memory(const struct remote *remote);
size_t remote_output_size(const struct remote *remote);
struct connection_traffic remote_traffic(const struct remote *remote);
bool remote_revoked(const struct remote *remote, const struct revocations *revocations);

#endif
