/* The wall clock that a node uses for versions, TTLs and deadlines. It is the system clock while that agrees with the
 * majority of the node's peers. Otherwise it is the monotonic clock plus an offset: the one from before the system
 * clock stepped, or the majority's. See docs/internals/recovery.md. Pure.
 *
 * An "offset" here is a wall time minus this node's monotonic time, in microseconds. */
#ifndef DOMICILE_REPLICATION_CLUSTER_CLOCK_H
#define DOMICILE_REPLICATION_CLUSTER_CLOCK_H

#include "wire/message.h"

enum {
	CLOCK_TOLERANCE_US = 1000000, /* Clocks that differ by no more than this agree. */
	CLOCK_HOLDOVER_S = 60,	      /* A node with nobody to ask accepts a step that has lasted this long. */
	CLOCK_STARTUP_S = 600,	      /* For this long after a start, NTP may still correct the boot time. */
	CLOCK_SAMPLE_AGE_S = 5,	      /* Older samples do not vote. */
	CLOCK_RATE_WINDOW_S = 30,     /* The longest interval over which rates are compared. */
};

/* One reading of a peer's monotonic clock, taken within `error_us` of our `own_us`. */
struct clock_reading {
	int64_t own_us, peer_us, error_us;
};

/* What is known of one peer's clocks. Zeroed memory knows nothing. */
struct peer_clock {
	uint64_t boot;		     /* The peer's process; 0 before the first sample. */
	struct clock_reading latest; /* When the two offsets were measured. */
	int64_t system_offset_us;
	int64_t confirmed_offset_us; /* Valid if `confirmed`. */
	bool confirmed;		     /* A majority has confirmed the time that the peer uses. */
	struct clock_reading anchor; /* Start of the current rate window. */
	bool rate_differs;	     /* The two monotonic clocks broke the drift bound in the last window. */
};

struct cluster_clock {
	int64_t offset_us;	  /* Of the time in use. */
	int64_t system_offset_us; /* Of the system clock when it was last read. */
	uint64_t started_ns;	  /* When this process started. */
	uint64_t stored_us;	  /* The latest wall time found in stored versions; set by the owner. */
	uint64_t stepped_ns;	  /* When the system clock last stepped. */
	bool follows_system;	  /* The two offsets are equal. */
	bool confirmed;		  /* A majority has agreed with the time in use since this process started. */
};

void peer_clock_sample(
	struct peer_clock *peer, const struct message_health_reply *reply, uint64_t now_ns, uint32_t drift_ppm);

void cluster_clock_init(struct cluster_clock *clock, uint64_t now_ns, uint64_t system_us);
/* Returns the wall time to use. A step of the system clock is caught here, before anything can act on it. */
uint64_t cluster_clock_read(struct cluster_clock *clock, uint64_t now_ns, uint64_t system_us);
/* Compares the system clock with the peers'. Unreachable peers are listed too: they count towards the majority. */
void cluster_clock_vote(
	struct cluster_clock *clock, const struct peer_clock *const peers[], unsigned count, uint64_t now_ns);

#endif
