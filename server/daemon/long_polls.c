/* A sorted array of request numbers; see long_polls.h. */
#include "server/daemon/long_polls.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"

static uint32_t lower_bound(const struct long_polls *polls, uint64_t request)
{
	uint32_t first = 0;
	for (uint32_t end = polls->count; first < end;) {
		const uint32_t middle = first + (end - first) / 2;
		if (polls->requests[middle] < request)
			first = middle + 1;
		else
			end = middle;
	}
	return first;
}

void long_polls_add(struct long_polls *polls, uint64_t request)
{
	if (polls->count == LONG_POLLS_MAX || !ARRAY_RESERVE(polls->requests, polls->capacity, polls->count, 1))
		return;
	const uint32_t at = lower_bound(polls, request);
	memmove(polls->requests + at + 1, polls->requests + at, (polls->count - at) * sizeof(request));
	polls->requests[at] = request;
	polls->count++;
}

void long_polls_remove(struct long_polls *polls, uint64_t request)
{
	const uint32_t at = lower_bound(polls, request);
	if (at == polls->count || polls->requests[at] != request)
		return;
	polls->count--;
	memmove(polls->requests + at, polls->requests + at + 1, (polls->count - at) * sizeof(request));
}

void long_polls_free(struct long_polls *polls)
{
	free(polls->requests);
	*polls = (struct long_polls){ 0 };
}
