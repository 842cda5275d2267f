/* How many chunks a transfer of a large value keeps in flight, and when it pauses. Pure.
 * See docs/internals/requests.md. */
#ifndef DOMICILE_CLIENT_ROUTING_STREAM_PACE_H
#define DOMICILE_CLIENT_ROUTING_STREAM_PACE_H

#include <stdbool.h>
#include <stdint.h>

enum { STREAM_WINDOW_MAX = 128 }; /* Requests in flight; fewer with chunks above LARGE_CHUNK_SIZE. */

struct stream_pace {
	bool writes;	     /* It is an upload. */
	uint32_t weight;     /* A chunk counts as so many of LARGE_CHUNK_SIZE; at least 1. */
	uint32_t window;     /* 1 to STREAM_WINDOW_MAX. */
	uint64_t fastest_ns; /* The lowest latency of a chunk's request; 0 before the first. */
	uint64_t shrunk_ns;  /* When the window last shrank because chunks queued. */
	uint64_t resume_ns;  /* No chunk is requested before this time. */
};

/* The chunk size for an upload whose first request took so long. */
uint32_t stream_pace_chunk_size(uint64_t latency_ns);
void stream_pace_init(struct stream_pace *pace, uint32_t chunk_size, bool writes);
/* A chunk's request has succeeded. `shared`: the node says that it also serves other requests. */
void stream_pace_update(struct stream_pace *pace, uint64_t sent_ns, uint64_t now_ns, bool shared);

#endif
