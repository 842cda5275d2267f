/* Sizes the window of one hop, such as a link or a log: how many bytes may be in flight, so that the hop stays busy
 * and queues for no longer than a target delay. See docs/internals/flow-control.md. Pure. */
#ifndef DOMICILE_BASE_FLOW_WINDOW_H
#define DOMICILE_BASE_FLOW_WINDOW_H

#include <stdbool.h>
#include <stdint.h>

struct flow_limits {
	uint64_t min, initial, max; /* Of the window, in bytes; 0 < min <= initial <= max. */
	uint64_t target_ns;	    /* The queueing delay to aim for. It must exceed the hop's usual jitter. */
	/* If set, a high delay that stays steady while the window shrinks becomes the base delay. Leave it unset where
	 * many senders share one queue: each would accept the others' backlog as its base, and then add to it. */
	bool is_link;
};

/* Work that has been completed. */
struct flow_sample {
	uint64_t in_flight;  /* Bytes that were in flight when it started, including its own. */
	uint64_t delay_ns;   /* From its start to its completion. */
	uint64_t foreign_ns; /* The part of the delay that is known to be a queue of other traffic. */
	/* For a caller whose in_flight counts only what was delivered: all that it has outstanding. Otherwise 0. */
	uint64_t offered;
};

/* Periods in a row with only late samples, whose least delay has moved by at most a quarter of the target. */
struct flow_steady_delay {
	uint64_t delay_ns, bytes; /* The least delay and the window just before them. */
	uint64_t periods;
};

struct flow_window {
	struct flow_limits limits;
	uint64_t bytes;		/* How much may be in flight. */
	uint64_t base_ns;	/* The delay without a queue of this hop's own; 0 before the first sample. */
	uint64_t delay_ns;	/* Of the latest sample; 0 before the first. */
	uint64_t sampled_ns;	/* When the latest sample came. */
	uint64_t last_estimate; /* Of the previous period; 0 if the hop was idle or unloaded. */
	bool was_congested; /* Since the last loaded period without a queue. Otherwise it doubles in each round trip. */
	uint8_t shrinks;    /* Periods in a row that have shrunk the window by over a tenth. */
	struct flow_steady_delay steady;
	struct {
		uint64_t start_ns;
		uint64_t estimate;	/* The largest window that a sample supports. */
		uint64_t delay_min_ns;	/* UINT64_MAX: there is no sample yet. */
		uint64_t in_flight_min; /* Of the samples under load; UINT64_MAX without one. */
		bool has_queued;	/* A sample under load has waited for half of the target. */
		uint32_t late, timely;	/* Samples under load, by whether they have missed the target. */
	} period;
};

void flow_window_init(struct flow_window *window, struct flow_limits limits);
void flow_window_sample(struct flow_window *window, struct flow_sample sample, uint64_t now_ns);

#endif
