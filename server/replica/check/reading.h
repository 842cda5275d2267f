/* One copy's part in a check: at each of the check's log entries, a pool job digests a slice of the rows and verifies
 * some of the files. The reading is only in memory, so a copy that restarts or gets a snapshot is absent from the
 * check. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_CHECK_READING_H
#define DOMICILE_SERVER_REPLICA_CHECK_READING_H

#include "server/replica/check/slice.h"
#include "server/replica/pool_job.h"
#include "storage/engine/engine_scrub.h"
#include "wire/copy_check_step.h"

struct copy_reading {
	uint64_t index, began_us;   /* Of the check's BEGIN. */
	uint64_t entry;		    /* The log index of the current slice. */
	uint64_t started_ns;	    /* When that slice was opened. */
	uint32_t slice_size;	    /* Bytes. */
	struct slice_cursor before; /* Where the current slice starts. */
	atomic_bool stop;	    /* Ends the job early. */
	struct pool_job job;	    /* While it runs, the members below are the pool thread's. */
	struct slice slice;
	struct buffer *map; /* For meta, in place of `slice`: the encoded map at `entry`, or NULL. */
	struct slice_cursor cursor;
	struct engine_scrub files;
	bool files_verified;
};

/* Takes a BEGIN, NEXT or REPEAT. The engine must be exactly at that step's entry. *reading is NULL while the copy takes
 * part in no check. */
void reading_advance(struct driver *driver, struct copy_reading **reading, const struct copy_check_step *step);
void reading_drop(struct copy_reading **reading);
bool reading_found_damage(const struct copy_reading *reading);
/* Sets the state, rows and digest of the report from the current slice. */
void reading_report(const struct driver *driver, const struct copy_reading *reading, struct copy_report *report);

#endif
