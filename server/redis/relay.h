/* A Redis connection whose socket belongs to a reactor. For its `struct caller`, the relay replaces the socket:
 * commands come from it and replies go to it. Every function here runs on the main loop. */
#ifndef DOMICILE_SERVER_REDIS_RELAY_RELAY_H
#define DOMICILE_SERVER_REDIS_RELAY_RELAY_H

#include "server/redis/relay_host.h"

struct caller;
struct command;
struct redis;
struct redis_relay;
struct relay_pool;

struct relay_pool *relay_pool_new(const struct relay_host *host, struct redis *redis) MUST; /* NULL: no memory. */
/* Ends the reactors. Every relay must be closed first. This and the next function accept NULL. */
void relay_pool_free(struct relay_pool *pool);
uint64_t relay_pool_commands(const struct relay_pool *pool); /* That reactors have answered. */

/* Gives the caller's socket to the reactor that has the fewest. NULL: no memory, and the caller keeps it. */
struct redis_relay *relay_open(struct relay_pool *pool, struct caller *caller) MUST;
/* Closes the socket and forgets the caller. */
void relay_close(struct redis_relay *relay);
void relay_stop_reads(struct redis_relay *relay);    /* The reactor starts no read after this returns. */
bool relay_is_gone(const struct redis_relay *relay); /* The reactor neither reads nor writes any more. */

/* Call this when the caller's reader wants more. It fills the reader, or queues replies that the reactor has prepared.
 * False: there is no input. */
bool relay_refill(struct redis_relay *relay) MUST;
bool relay_has_input(const struct redis_relay *relay);
void relay_command_taken(struct redis_relay *relay);
/* Passes the caller's output and progress to the reactor. False: no memory. */
bool relay_flush(struct redis_relay *relay) MUST;
size_t relay_memory(const struct redis_relay *relay);	  /* Bytes of replies that it holds, if they are many. */
size_t relay_read_ahead(const struct redis_relay *relay); /* Bytes of unconsumed input, if they are many. */

struct client_activity {
	uint64_t commands, active_ns;
	const struct command *last; /* NULL: none yet. */
};
/* Adds what only the reactor has seen. */
void relay_add_activity(const struct redis_relay *relay, struct client_activity *activity);

#endif
