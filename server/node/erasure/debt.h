/* Whether a live replica holds deleted or overwritten data, and since when. Erasure passes run on a schedule either
 * way, but only such data can miss a deadline. Times are on the node's monotonic clock. Runs on the event loop. */
#ifndef DOMICILE_SERVER_ERASE_DEBT_H
#define DOMICILE_SERVER_ERASE_DEBT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/feature.h"

struct hosted;

struct erase_debt {
	bool owed;	     /* Obsolete data may be on disk. */
	int64_t since_ns;    /* If owed: when the oldest of it became obsolete here. */
	bool owed_next;	     /* Some of it is above the mark of the current pass, so it will outlast that pass. */
	int64_t next_ns;     /* If owed_next: when the oldest of that part became obsolete. */
	uint64_t seen_index; /* The driver's last obsolete index as of the previous update. */
};

/* The replica has applied something that erase_debt_update() should date now. */
bool erase_debt_is_stale(const struct hosted *hosted);
/* Returns true if the replica has begun to owe, which must be stored. */
bool erase_debt_update(struct hosted *hosted, int64_t now_ns);
/* A pass has erased everything up to its mark. */
void erase_debt_settle(struct hosted *hosted, int64_t now_ns);
/* The time from which erase_within counts. */
int64_t erase_debt_start_ns(const struct hosted *hosted);

#endif
