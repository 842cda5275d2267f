/* Open-loop clients for latency scenarios. Each sends requests to its region's node at random intervals, whatever the
 * replies do. Their keys are outside the checked history. One load runs at a time. */
#ifndef DOMICILE_TESTS_SIM_PACED_LOAD_H
#define DOMICILE_TESTS_SIM_PACED_LOAD_H

#include "tests/sim/world.h"

struct paced_stream {
	unsigned region;
	uint8_t operation; /* OPERATION_PUT, or OPERATION_GET for strong reads. */
	unsigned rate;	   /* Requests per second. */
	bool retries; /* A request that finds no leader is sent again. Its latency counts from the first attempt. */
	const char *prefix; /* Of its keys, up to 6 bytes. NULL: "paced/". */
	/* With a depth, the stream is a closed loop of so many puts of `value_size` bytes, and has no rate. */
	unsigned depth, value_size;
	uint64_t p50_us, p99_us, max_us; /* Results. */
	unsigned completed;		 /* Before the load ended. */
};

/* Runs the streams together, on one shard of the default binding's policy or on all. A request that fails or gets no
 * reply fails the run. */
void paced_load_run(struct world *world, struct paced_stream *streams, unsigned count, bool one_shard, unsigned ms);

#endif
