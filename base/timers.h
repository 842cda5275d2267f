/* base/timers.h: the deadlines of a client's open calls. Nearly all are cancelled, by their answer, long before
 * anybody asks which is first. So they are sorted only then: setting and cancelling a timer is a list operation, where
 * a heap would visit a dozen other calls. Equal deadlines come in the order in which they were set. No clock; one
 * thread.
 */
#ifndef DOMICILE_BASE_TIMERS_H
#define DOMICILE_BASE_TIMERS_H

#include "base/heap.h"
#include "base/list.h"
#include "base/status.h"

struct timer { /* lives in its owner; while it is set, in exactly one of the two */
	uint64_t at_ns;
	struct list unsorted;
	struct heap_node sorted;
};
struct timers {
	struct list unsorted;
	struct heap sorted; /* has room for all */
	size_t count;	    /* in both */
};

void timers_init(struct timers *timers);
void timers_deinit(struct timers *timers); /* of zeroes too */
void timer_init(struct timer *timer);
/* In the place of its former deadline, if it has one. False: no memory; never of one that was set. */
bool timers_set(struct timers *timers, struct timer *timer, uint64_t at_ns) MUST;
void timers_cancel(struct timers *timers, struct timer *timer); /* set or not */
struct timer *timers_first(struct timers *timers);		/* stays set; NULL: none is */

#endif
