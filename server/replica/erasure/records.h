/* A shard's erasure records. They are marks, so snapshots and splits copy them, and nothing that reads keys sees them.
 * Each has a position, which rises with the log and is at least the version of the entry that added it. The replica
 * does not look into their bodies. Runs on the event loop. See docs/internals/erasure.md. */
#ifndef DOMICILE_SERVER_REPLICA_ERASURE_RECORDS_H
#define DOMICILE_SERVER_REPLICA_ERASURE_RECORDS_H

#include "base/status.h"
#include "wire/command_records.h"

struct driver;

/* In ENGINE_SPACE_MARKS. The key ends with the position, big-endian, and the value is a struct record_row. */
#define RECORD_KEY_PREFIX "record/"
enum { RECORD_KEY_SIZE = sizeof(RECORD_KEY_PREFIX) - 1 + 8 };
struct bytes record_key(uint64_t position, uint8_t out[RECORD_KEY_SIZE]);
uint64_t record_key_position(struct bytes key);

struct shard_records {
	uint64_t count;
	uint64_t last; /* The highest position that a record has had; 0 if there never was one. */
	uint32_t cursor_count;
	struct record_cursor cursors[RECORD_CURSORS_MAX];
};
const struct shard_records *driver_records(const struct driver *driver); /* Never NULL. */

struct record_found {
	uint64_t position, version;
};
/* The record with this ID that was added last. NOT_FOUND if there is none. */
enum status driver_record_find(const struct driver *driver, struct hash128 id, struct record_found *found) MUST;
/* OK if the ID of some record has this lower half, and NOT_FOUND if none has. */
enum status driver_record_find_low(const struct driver *driver, uint64_t low) MUST;

#endif
