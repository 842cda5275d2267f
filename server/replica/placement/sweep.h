/* Applies SWEEP commands. Each one visits the next rows after a replicated cursor and deletes those that it selects, so
 * all replicas delete the same rows at the same index although the log names none. A step is applied in a batch of its
 * own, after its rows have been read on the block pool. Everything else runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_SWEEP_H
#define DOMICILE_SERVER_REPLICA_SWEEP_H

#include "storage/engine/engine.h"
#include "wire/command.h"

struct driver;
struct sweep_step;

bool driver_swept(const struct driver *driver, uint64_t operation, uint64_t phase_epoch);
/* A sweep is under way and has advanced recently. */
bool driver_is_sweeping(const struct driver *driver, uint64_t now_ns);
bool sweep_selects(const struct sweep_step *step, struct bytes key, const uint8_t hash_secret[16]);

#endif
