/* Limits how often a busy, long link is written to, so that small messages share packets. Each packet costs both nodes
 * system calls and a wake-up, and often a sync of the journal. A message waits for at most a 64th of the round trip,
 * and not at all on a quiet or short link. Runs on its connection's event loop. */
#ifndef DOMICILE_WIRE_COALESCER_H
#define DOMICILE_WIRE_COALESCER_H

#include <stdbool.h>
#include <stdint.h>

struct event;

enum {
	COALESCE_BURST = 8,		/* Writes that a quiet link makes without waiting. */
	COALESCE_SIZE_MAX = 16 << 10,	/* Bytes. More than this fills packets, and should not wait. */
	COALESCE_MEASURE_INTERVAL = 32, /* Writes between two looks at the round trip. */
};

/* All zero is a link that has not been written to. */
struct coalescer {
	uint64_t interval_ns; /* Between the writes of a busy link; 0 on a short one. */
	uint64_t paid_ns;     /* When the writes so far would have ended, had each taken one interval. */
	uint32_t writes;
	struct event *timer; /* A timerfd, since libevent's timers count milliseconds. NULL until a write has waited. */
	struct event *waiting; /* What the timer will activate; NULL if it is not running. */
};

/* Asks for one write to the TCP socket. True: `write` will be activated later. False: the caller writes now. */
bool coalescer_defers(struct coalescer *coalescer, int socket, struct event *write, uint64_t now_ns);
/* Cancels a deferred write, and frees the timer. */
void coalescer_reset(struct coalescer *coalescer);

#endif
