/* Sizes a snapshot sender's window from measured delay. A chunk's round trip includes the receiver's write, so the
 * window follows whichever is slower, the link or the disk. Pure. */
#ifndef DOMICILE_SERVER_REPLICA_SNAPSHOT_WINDOW_H
#define DOMICILE_SERVER_REPLICA_SNAPSHOT_WINDOW_H

#include <stdint.h>

enum { SNAPSHOT_WINDOW_MIN = 2 << 20, SNAPSHOT_WINDOW_MAX = 64 << 20 };

struct snapshot_window {
	uint64_t bytes;	     /* How much may be unacknowledged. */
	uint64_t rtt_ns;     /* The latest round trip; 0 before the first. */
	uint64_t rtt_min_ns; /* The shortest one, taken to be free of queueing. */
};

void snapshot_window_init(struct snapshot_window *window);
/* A chunk was acknowledged `rtt_ns` after it was sent as the last of `in_flight` bytes. */
void snapshot_window_sample(struct snapshot_window *window, uint64_t in_flight, uint64_t rtt_ns);
void snapshot_window_timeout(struct snapshot_window *window);

#endif
