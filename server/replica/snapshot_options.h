/* The limits and counters that all replicas of a node share for their snapshots. Event loop only. */
#ifndef DOMICILE_SERVER_REPLICA_SNAPSHOT_OPTIONS_H
#define DOMICILE_SERVER_REPLICA_SNAPSHOT_OPTIONS_H

#include <stdint.h>

struct snapshot_counts {
	uint64_t started, finished, failed; /* The remainder of `started` is in flight. */
	uint64_t bytes;			    /* Before compression. Retransmissions count as sent, not as received. */
};

/* Shared by all replicas of a node. Starts out zeroed. */
struct snapshot_totals {
	struct snapshot_counts out, in;
	uint64_t queued_bytes; /* Received and not yet written. */
	uint32_t compactions;  /* Erasure compactions running, including those that a snapshot had delayed. */
};

struct snapshot_options {
	struct snapshot_totals *totals;
	uint64_t memory_max;   /* Bytes of chunks that the node's replicas hold together, in each direction. */
	uint64_t retained_min; /* Bytes of log kept for a snapshot's receiver, on top of twice the snapshot's size. */
};

static inline struct snapshot_options snapshot_options_default(struct snapshot_totals *totals, uint64_t node_memory)
{
	return (struct snapshot_options){ .totals = totals, .memory_max = node_memory / 16, .retained_min = 256 << 20 };
}

static inline uint64_t snapshots_in_flight(const struct snapshot_counts *counts)
{
	return counts->started - counts->finished - counts->failed;
}

#endif
