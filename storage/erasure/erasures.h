/* storage/erasure/erasures.h: which replicas left this data directory and may still have bytes in it, and up to when
 * what was deleted is known to be gone from those that stayed: one small file, ERASURES, replaced as a whole, so that a
 * promise to erase outlives the process that gave it. Times are the wall clock's, since they must mean something after
 * a restart; nothing but a deadline and a warning hangs on them. Through storage/disk.h; one thread, except
 * for struct erasures_writer. */
#ifndef DOMICILE_STORAGE_ERASURES_H
#define DOMICILE_STORAGE_ERASURES_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/status.h"

enum { ERASURES_MAX = 65536 };

struct erasure {
	uint64_t replica, group, policy;
	uint64_t since_us; /* left: when it was removed; else: all that was deleted before is gone from its files */
	uint32_t within_s; /* the policy's erase_within then */
	bool left;	   /* it is no replica here any more */
	bool owes_nothing; /* Level 2: the replica is still here and holds no deleted or overwritten data. */
	/* of one that left; the caller's, not stored */
	bool removed, late; /* its engine is; it was said that its time is over */
	uint64_t mark;	    /* journal_erase's */
	uint64_t size;	    /* bytes that it held */
};

struct erasures {
	struct erasure *at; /* by rising replica */
	uint32_t count, capacity;
};

/* No file: none. CORRUPT, UNSUPPORTED (a newer version's): *erasures is empty. */
enum status erasures_load(const char *dir, struct erasures *erasures) MUST;
enum status erasures_store(const char *dir, const struct erasures *erasures) MUST; /* durable when it returns */
void erasures_deinit(struct erasures *erasures);

struct erasure *erasures_find(const struct erasures *erasures, uint64_t replica); /* NULL */
/* In memory: the one of this replica, or a new one, all zero but for its replica. BUSY: ERASURES_MAX. NO_MEMORY. */
enum status erasures_get(struct erasures *erasures, uint64_t replica, struct erasure **erasure) MUST;
void erasures_drop(struct erasures *erasures, uint64_t replica);

/* Lets one thread post new contents of the file without waiting for the disk, and any thread store the latest. */
struct erasures_writer {
	const char *dir;		   /* Borrowed. */
	pthread_mutex_t lock;		   /* Held for a whole store, so that no older copy overtakes a newer one. */
	_Atomic(struct erasures *) posted; /* The latest copy that has yet to be stored, or NULL. */
};
void erasures_writer_init(struct erasures_writer *writer, const char *dir);
void erasures_writer_deinit(struct erasures_writer *writer);
enum status erasures_post(struct erasures_writer *writer, const struct erasures *erasures) MUST; /* Or NO_MEMORY. */
/* Blocks until what was posted before the call is durable. After a failure, the next call tries again. */
enum status erasures_store_posted(struct erasures_writer *writer) MUST;

#endif
