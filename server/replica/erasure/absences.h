/* Since when a shard has had no key of an erased key or prefix, so that a receipt can leave out the later backups. A
 * deletion leaves no record, so the shard notes the last one under each name that it was told to watch. That time
 * means something only once a search has found the name absent. Level 5. Runs on the event loop.
 *
 * A name is known by its size and 32 bits of its hash. Names that share those share a time, which is then later. */
#ifndef DOMICILE_SERVER_REPLICA_ERASURE_ABSENCES_H
#define DOMICILE_SERVER_REPLICA_ERASURE_ABSENCES_H

#include "base/status.h"
#include "wire/command_records.h"

struct change_record;
struct driver;

enum { ABSENCES_MAX = 65536 }; /* In one shard. A further name replaces the one that has been absent longest. */

/* A version from which the shard has deleted no key of the name; 0 if it does not watch the name. */
uint64_t driver_name_absent_since(const struct driver *driver, uint32_t prefix_size, struct hash128 name);

/* Applies a RECORDS_WATCH step. */
enum status absences_watch(struct driver *driver, struct change_record *change, const struct record_watch *watch) MUST;

#endif
