/* What a replica's owner can learn about its snapshots (docs/internals/replication.md). Event loop only. */
#ifndef DOMICILE_SERVER_REPLICA_SNAPSHOT_H
#define DOMICILE_SERVER_REPLICA_SNAPSHOT_H

#include <stdbool.h>
#include <stdint.h>

struct driver;

struct snapshot_progress {
	uint64_t sent;	/* Bytes acknowledged by the receiver. */
	uint64_t total; /* At least `sent`. An estimate until the last chunk has been read. */
};

/* False if this replica is not sending a snapshot to replica `to`. */
bool driver_snapshot_progress(const struct driver *driver, uint64_t to, struct snapshot_progress *progress);
/* Estimated bytes of applied entries kept for replicas that are receiving a snapshot or catching up after one. */
uint64_t driver_log_retained(const struct driver *driver);

#endif
