/* What a replica's owner sets for its snapshots and can learn about them (docs/internals/snapshots.md). Event loop
 * only. */
#ifndef DOMICILE_SERVER_REPLICA_SNAPSHOT_H
#define DOMICILE_SERVER_REPLICA_SNAPSHOT_H

#include <stdbool.h>
#include <stdint.h>

struct driver;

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

struct snapshot_progress {
	uint64_t sent;	/* Bytes acknowledged by the receiver. */
	uint64_t total; /* At least `sent`. An estimate until the last chunk has been read. */
};

static inline struct snapshot_options snapshot_options_default(struct snapshot_totals *totals, uint64_t node_memory)
{
	return (struct snapshot_options){ .totals = totals, .memory_max = node_memory / 16, .retained_min = 256 << 20 };
}

static inline uint64_t snapshots_in_flight(const struct snapshot_counts *counts)
{
	return counts->started - counts->finished - counts->failed;
}

/* False if this replica is not sending a snapshot to replica `to`. */
bool driver_snapshot_progress(const struct driver *driver, uint64_t to, struct snapshot_progress *progress);
/* Estimated bytes of applied entries kept for replicas that are receiving a snapshot or catching up after one. */
uint64_t driver_log_retained(const struct driver *driver);

/* The erasure requested by driver_erase is waiting for a snapshot, and uses no thread meanwhile. */
bool driver_erase_deferred(const struct driver *driver);
/* The deadline is near: from now on that erasure aborts the snapshots in its way. */
void driver_erase_urgently(struct driver *driver);
/* An urgent erasure needs the engine free of snapshots. */
bool driver_erase_excludes_snapshots(const struct driver *driver);

#endif
