/* replication/drift.h: how fast another node's clock runs against ours. Leases assume a bound on that
 * (replication/liveness.h); this is for the operator to see whether it holds. Nothing is decided by it.
 *
 * A ping's arrival on our clock, less its departure on the sender's, is the offset of the clocks plus the way. Queues
 * only add to the way, so the least of each window is taken, and the drift is how that moves from window to window
 * (Paxson, "On calibrating measurements of packet transit times", 1998). A way that gets longer by 10 ms looks like
 * 0.1 % for one window.
 *
 * Zeroed memory knows nothing yet. Pure; one thread. */
#ifndef DOMICILE_REPLICATION_DRIFT_H
#define DOMICILE_REPLICATION_DRIFT_H

#include <stdbool.h>
#include <stdint.h>

enum { DRIFT_WINDOW_S = 10 };

struct drift_window {
	uint64_t began_ns; /* our clock */
	uint64_t least_ns; /* arrival less departure, modulo 2^64 */
};
struct drift {
	uint64_t boot; /* of the sender: its next process may have another clock */
	struct drift_window open, last;
	double ratio;
	uint8_t closed; /* windows, up to two */
};

/* boot: not 0. sent_ns: the sender's clock, any number. now_ns: ours, which never goes back. */
void drift_note(struct drift *drift, uint64_t boot, uint64_t sent_ns, uint64_t now_ns);
/* 0.01: the other clock is faster by 1 %. False: it was not heard all through the last two windows. */
bool drift_ratio(const struct drift *drift, uint64_t now_ns, double *ratio);

#endif
