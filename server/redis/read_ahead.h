/* Reads a connection's commands ahead while its client takes no replies. Most Redis clients write a whole pipeline
 * before they read, so both sides would otherwise wait for each other. The commands are only stored, and run as the
 * replies are taken. Runs on the main loop; with a relay, the stored commands are its INPUT letters. */
#ifndef DOMICILE_SERVER_REDIS_READ_AHEAD_H
#define DOMICILE_SERVER_REDIS_READ_AHEAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/status.h"

struct caller;
struct evbuffer;
struct redis;

enum { DEADLOCK_TICKS = 20 }; /* Seconds without a byte in either direction, after which a blocked connection closes. */

struct read_ahead {
	struct evbuffer *input; /* Bytes that follow those in the caller's reader. NULL if there are none. */
	size_t counted;		/* The connection's part of redis->read_ahead, in bytes. */
	uint64_t transferred;	/* Bytes that TCP had received or delivered at the last tick. */
	uint32_t blocked_ticks; /* Consecutive ticks at which both directions were blocked. */
};

/* Whether the socket should be read although the caller takes no commands. */
bool read_ahead_is_allowed(const struct caller *caller);
/* Reads the socket once. False: no more input will come. */
bool read_ahead_receive(struct caller *caller) MUST;
/* Moves stored input to the caller's reader. False: there is none. */
bool read_ahead_refill(struct caller *caller) MUST;
void read_ahead_count(struct caller *caller); /* After its stored input has changed. */
void read_ahead_free(struct caller *caller);
/* Once a second. Resumes the connections that have room again, and closes the deadlocked ones. */
void read_ahead_tick(struct redis *redis);

#endif
