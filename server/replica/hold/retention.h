/* A shard's replicated copy of its policy's `retain`, and the time by which it ends. A key's write date is the time in
 * its version. Runs on the event loop. See docs/internals/holds.md. */
#ifndef DOMICILE_SERVER_REPLICA_HOLD_RETENTION_H
#define DOMICILE_SERVER_REPLICA_HOLD_RETENTION_H

#include <stdbool.h>
#include <stdint.h>

struct driver;

struct retention {
	uint64_t map_epoch;    /* Of the map that `retain_s` is from. */
	uint64_t confirmed_us; /* The last Unix time that was logged; 0 if none was. */
	uint32_t retain_s;     /* 0: nothing is retained. */
};

const struct retention *driver_retention(const struct driver *driver);
/* The Unix time at which the retention of a key that was written at `written_us` ends. */
uint64_t retention_end_us(const struct retention *retention, uint64_t written_us);
/* Whether a key that was written at `written_us` is still retained. */
bool retention_covers(const struct retention *retention, uint64_t written_us);

#endif
