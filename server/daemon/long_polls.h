/* The watch requests that one connection has waiting. A watch keeps a request open for each shard, for up to
 * CHANGES_WAIT_MS. If those counted towards the connection's in-flight limit, a watch over a few hundred shards would
 * stop the node from reading the client's other requests. The same goes for the writes of a deep pipeline, which may
 * wait in the admission queue. Runs on the connection's thread. */
#ifndef DOMICILE_SERVER_LONG_POLLS_H
#define DOMICILE_SERVER_LONG_POLLS_H

#include <stdint.h>

enum { LONG_POLLS_MAX = 8192 };

/* Starts zeroed. */
struct long_polls {
	uint64_t *requests; /* Request numbers in ascending order. */
	uint32_t count, capacity;
};

/* Does nothing at LONG_POLLS_MAX or without memory. The request then counts like any other. */
void long_polls_add(struct long_polls *polls, uint64_t request);
/* Does nothing if the request is not in the set. */
void long_polls_remove(struct long_polls *polls, uint64_t request);
void long_polls_free(struct long_polls *polls);

#endif
