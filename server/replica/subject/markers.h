/* Subject markers at one replica: a cache of their rows, and the checks of guards (wire/command_guard.h) that need no
 * apply batch. Runs on the event loop. See docs/internals/subjects.md. */
#ifndef DOMICILE_SERVER_REPLICA_MARKERS_H
#define DOMICILE_SERVER_REPLICA_MARKERS_H

#include "base/hash_slots.h"
#include "server/replica/group_driver.h"
#include "server/replica/node_time.h"
#include "wire/subject.h"

struct marker_row {
	uint64_t version; /* 0: the row is absent, and `marker` is all zero. */
	struct subject_marker marker;
};

/* The marker in the applied state. BUSY: it is not in memory and `may_block` is false, or the engine is being
 * restored. A value that does not decode gives a marker with state 0. */
enum status driver_marker(struct driver *driver, struct bytes key, bool may_block, struct marker_row *row) MUST;
/* Reads the engine without the cache, so any thread may call it. */
enum status marker_read(struct engine *engine, struct bytes key, bool may_block, struct marker_row *row) MUST;
/* No GUARD_ARRIVES command was applied after this log index. */
uint64_t driver_arrival_index(struct driver *driver);

/* The rest is for the replica's own files. */
void markers_clear(struct driver *driver);
struct change_record;
/* Writes the claim of a command whose guard has held. */
void markers_claim(struct driver *driver, struct change_record *change);
/* Like driver_marker() with blocking, but also while the engine is being restored. */
enum status markers_lookup(struct driver *driver, struct bytes key, struct marker_row *row) MUST;

/* For tests: asserts that the cache equals the engine, and reads every row for that. The cached markers count as
 * recently used afterwards. Call it between events, while driver_rows_whole(). */
void markers_check(struct driver *driver);

#endif
