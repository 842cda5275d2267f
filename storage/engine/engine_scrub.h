/* The engine's part in the copy check: verifying its files on the disk, and giving up an engine whose rows differ from
 * those of the other copies. */
#ifndef DOMICILE_STORAGE_ENGINE_SCRUB_H
#define DOMICILE_STORAGE_ENGINE_SCRUB_H

#include "storage/engine/engine.h"

/* A cursor, zeroed to start. It holds no resources, so it may be dropped at any time. */
struct engine_scrub {
	bool begun;	   /* The MANIFEST and the other small files have been verified. */
	uint64_t verified; /* Tables and blob files up to this file number are done. */
	uint64_t newest;   /* The highest number of such a file when the cursor was first used. */
};

/* Verifies the next of the files that were live when the cursor was first used, bypassing every cache, and adds the
 * bytes that it read to *bytes. It blocks, and may run on any thread while the engine is written, compacted or
 * replaced, but not closed. It keeps no file from being deleted.
 *
 * END: no file is left. CORRUPT: a live file is wrong, truncated, missing or unreadable, and the engine is now damaged.
 * BUSY: it cannot run now, as without the key or a free descriptor; the cursor has not moved. */
enum status engine_scrub_next(struct engine *engine, struct engine_scrub *cursor, uint64_t *bytes) MUST;

/* Drops the engine's rows from the row cache. Iterators do not see that cache, so a bit that has flipped there would
 * otherwise be served for as long as the row is in use. Only the writer may call it. */
void engine_forget_cached_rows(struct engine *engine);

/* Makes the engine damaged, as a bad checksum does, until an install replaces it, and has its files kept then
 * (engine_kept.h). Only the writer may call it. */
void engine_condemn(struct engine *engine);
bool engine_condemned(const struct engine *engine);

#endif
