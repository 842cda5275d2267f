/* Enforces legal holds when a shard's entries are applied. A replica has no map, so it finds a key's hold row by the
 * shapes of the hold rows that it stores. A shard without any reads nothing. Runs on the event loop.
 * See docs/internals/holds.md. */
#ifndef DOMICILE_SERVER_REPLICA_HOLD_HOLDS_H
#define DOMICILE_SERVER_REPLICA_HOLD_HOLDS_H

#include "policy/map/subject.h"
#include "wire/hold.h"

/* The time under which the expiry index lists hold rows. It is later than any expiry time, and precedes the uploads. */
#define HOLD_INDEX_US ((uint64_t)0x7f << 56)

struct driver;

/* Not replicated. Outcomes depend only on the rows, because a shape without rows matches nothing. */
struct holds {
	uint64_t restored; /* The version of the last entry that restored a key with its date, since has_rows. */
	uint32_t shape_count;
	bool has_rows; /* The engine has a hold row, or has had one. That of a key without a subject has no shape. */
	bool changed;  /* A hold row or `restored` has changed, or the rows were loaded. The node clears it. */
	uint16_t shapes[SUBJECT_SHAPES_MAX]; /* Of every hold row in the engine, and perhaps of deleted ones. */
};

struct holds *driver_holds(const struct driver *driver);
/* What the applied state forbids for the subject that has this key or prefix. It may read the disk. */
enum status driver_hold_level(struct driver *driver, struct bytes key, enum hold_level *level) MUST;
/* The prefix of the expiry index's entries for hold rows. The row's key follows it. */
struct bytes hold_index_prefix(void);

#endif
