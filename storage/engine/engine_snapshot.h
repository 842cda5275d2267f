/* The steps of engine_install_finish, for callers that must keep disk I/O off the event loop, and the size of a
 * snapshot. Calls on one snapshot or install must not overlap.
 *
 *   Event loop  engine_snapshot_open; engine_install_begin, _request, _detach, _attach and _abort
 *   Any thread  engine_snapshot_estimate, _next and _close; engine_install_chunk, _seal, _swap and _discard */
#ifndef DOMICILE_STORAGE_ENGINE_SNAPSHOT_H
#define DOMICILE_STORAGE_ENGINE_SNAPSHOT_H

#include "storage/engine/engine.h"

/* Approximate bytes of all chunks. Overwritten rows that are not compacted yet count too. Reads the disk. */
uint64_t engine_snapshot_estimate(struct engine_snapshot *snapshot);

/* Checks the received rows against the sender's totals (CORRUPT) and makes them durable beside the engine. */
enum status engine_install_seal(
	struct engine_install *install, uint64_t index, uint64_t term, uint64_t rows, uint64_t hash) MUST;
/* Sets engine_install_pending, and returns whether the engine is free of iterators, snapshots, flushes and compactions,
 * so that detach would succeed. */
bool engine_install_request(struct engine_install *install);
/* Takes the engine out of service: until attach, reading or writing it returns BUSY. Returns BUSY, with nothing
 * changed, if the engine is in use. The install must be sealed. */
enum status engine_install_detach(struct engine_install *install) MUST;
/* Closes the old instance, replaces its files and opens the new one. After a failure the engine is unusable, and a
 * restart finds either state. */
enum status engine_install_swap(struct engine_install *install) MUST;
/* Returns the engine to service with the new state. The swap must have succeeded. */
void engine_install_attach(struct engine_install *install);
/* Deletes what was received. engine_install_abort must follow, and does no I/O after a discard or an attach. */
void engine_install_discard(struct engine_install *install);

#endif
