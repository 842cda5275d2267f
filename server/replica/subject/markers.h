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
/* Whether a fence keeps out a command that has a guard. */
bool driver_guard_fenced(const struct driver *driver, const struct command *command);

/* The rest is for the driver's own files. */
struct markers {
	struct hash_slots cache; /* By the subject's hash. It has no memory until a marker is read. */
	uint64_t applied;	 /* The slots and `arrival_index` describe the state at this log index. */
	uint64_t arrival_index;
	bool loading;	 /* A job is loading the markers of queued proposals. */
	uint32_t loaded; /* So many of the next markers that are not in memory may be read with blocking. */
};

/* Bracket an apply batch. Any other change of the applied index empties the cache. */
void markers_batch_begin(struct driver *driver);
void markers_batch_end(struct driver *driver);
void markers_key_written(struct markers *markers, struct bytes key);
void markers_clear(struct markers *markers);
/* Like driver_marker() with blocking, but also while the engine is being restored. */
enum status markers_lookup(struct driver *driver, struct bytes key, struct marker_row *row) MUST;

/* The leader's check before proposals enter its log. Returns how many of the first `count` may enter. If that is 0,
 * *refusal is the answer to the first one, or OK if it has to wait. */
uint32_t markers_screen(struct driver *driver, uint32_t count, struct node_time time, enum status *refusal);
/* Whether the first queued proposal waits for an event. */
bool markers_screen_waits(const struct driver *driver);

#endif
