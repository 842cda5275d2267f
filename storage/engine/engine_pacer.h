/* Spreads the writing of a flush's blob file over a given time, so that the journal's syncs never queue behind
 * megabytes of it. Any thread. */
#ifndef DOMICILE_STORAGE_ENGINE_PACER_H
#define DOMICILE_STORAGE_ENGINE_PACER_H

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/list.h"

struct flush_pacer {
	/* Set by the caller. */
	const char *dir;		 /* The engine's directory. */
	uint64_t size, duration_ns;	 /* Bytes that are expected, and the time that they may take. */
	const _Atomic uint64_t *backlog; /* Bytes that await the next flush. The file is never further behind. */

	struct list link;
	uint64_t begin_ns;
	dev_t device; /* Of `dir`. */
	ino_t directory;
	ino_t file;	  /* The blob file; 0 until it is seen. */
	uint64_t written; /* Bytes of it that were handed to the disk. */
};

/* Returns how many flushes are now being paced. Each may keep a thread of RocksDB waiting. */
unsigned flush_pacer_begin(struct flush_pacer *pacer);
void flush_pacer_end(struct flush_pacer *pacer);

#endif
