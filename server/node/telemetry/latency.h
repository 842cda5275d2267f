/* Adds each answered request to the node's latency histograms, and compares it with what distances allow. Runs on the
 * event loop. */
#ifndef DOMICILE_SERVER_NODE_TELEMETRY_LATENCY_H
#define DOMICILE_SERVER_NODE_TELEMETRY_LATENCY_H

#include "policy/placement/paths.h"

struct hosted;
struct node;

/* For each replica: the last result of counts_estimate(). */
struct cached_estimate {
	uint64_t computed_ns; /* 0 if there is none. */
	struct latency_estimate latency;
};

/* The expected latencies for a client in this node's region, given the shard's copies and leader. */
const struct latency_estimate *counts_estimate(struct node *node, struct hosted *hosted);

#endif
