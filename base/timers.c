/* See base/timers.h. */
#include "base/timers.h"

#include <stdlib.h>

#include "base/array.h"

void timers_init(struct timers *timers)
{
	list_init(&timers->unsorted);
	heap_init(&timers->sorted, NULL, 0);
	timers->count = 0;
}

void timers_deinit(struct timers *timers)
{
	free(timers->sorted.nodes);
}

void timer_init(struct timer *timer)
{
	*timer = (struct timer){ 0 };
	list_init(&timer->unsorted);
}

bool timers_set(struct timers *timers, struct timer *timer, uint64_t at_ns)
{
	timers_cancel(timers, timer);
	if (!ARRAY_RESERVE(timers->sorted.nodes, timers->sorted.capacity, timers->count, 1))
		return false;
	timer->at_ns = at_ns;
	list_push_back(&timers->unsorted, &timer->unsorted);
	timers->count++;
	return true;
}

void timers_cancel(struct timers *timers, struct timer *timer)
{
	if (list_linked(&timer->unsorted))
		list_remove(&timer->unsorted);
	else if (heap_node_queued(&timer->sorted))
		heap_remove(&timers->sorted, &timer->sorted);
	else
		return;
	timers->count--;
}

struct timer *timers_first(struct timers *timers)
{
	for (struct list *link; (link = list_pop_front(&timers->unsorted));) {
		struct timer *timer = LIST_ENTRY(link, struct timer, unsorted);
		bool inserted = heap_insert(&timers->sorted, &timer->sorted, timer->at_ns);
		assert(inserted);
	}
	assert(timers->sorted.count == timers->count);
	struct heap_node *first = heap_min(&timers->sorted);
	return first ? LIST_ENTRY(first, struct timer, sorted) : NULL;
}
