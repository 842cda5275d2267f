/* Tracks which log entries made data obsolete in a replica, by deleting or overwriting it. The node uses this to tell
 * whether an erasure deadline applies. It is local to the process and does not affect replicated state.
 *
 * A put is blind, so recognising an overwrite costs a lookup. Lookups stop at the first obsolete value above the
 * watched index, and resume when the next erasure pass moves that index. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_OBSOLETE_H
#define DOMICILE_SERVER_REPLICA_OBSOLETE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"

struct driver;

struct obsolete {
	uint64_t first, last;	/* Lowest and highest index known to have made data obsolete; 0 if none. */
	uint64_t watched_after; /* If any applied entry above this index made data obsolete, `last` is above it too. */
	uint32_t disk_reads;	/* Prefetch jobs and uncached lookups since watched_after was set. */
};

/* True if the next put's lookup would go to the disk for a cold row, which is therefore worth a prefetch. */
bool obsolete_reads_disk(const struct obsolete *obsolete);
void obsolete_count_prefetch(struct driver *driver); /* A job is loading such rows. */
/* Call before a put is applied. Returns true if it replaces a stored value, or if that is too costly to rule out.
 * Returns false without looking once the answer no longer matters. */
bool obsolete_put_replaces(struct driver *driver, struct bytes key);

const struct obsolete *driver_obsolete(const struct driver *driver);
/* An erasure pass will cover the entries up to `index`. */
void driver_obsolete_watch(struct driver *driver, uint64_t index);
/* Returns true if the unapplied entries up to `last` may delete or overwrite a value (obsolete_tail.c). */
bool driver_tail_makes_obsolete(struct driver *driver, uint64_t last);

#endif
