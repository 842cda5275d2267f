/* See tools/transfer/redis_memory.h. */
#include "tools/transfer/redis_memory.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* For the connection's buffers, and the latency histogram that Redis 7 allocates at each command's first use. */
enum { RESERVE_BYTES = 256 << 10 };

/* `name` includes the line end before it and the colon. Leaves *number alone if the field is absent. */
static bool read_info_number(const char *info, const char *name, uint64_t *number)
{
	const char *at = strstr(info, name);

	if (at != NULL)
		*number = strtoull(at + strlen(name), NULL, 10);
	return at != NULL;
}

static uint64_t bytes_until_eviction(const char *info)
{
	uint64_t limit = 0, used = 0, exempt = 0;

	/* A replica leaves eviction to its primary. */
	if (!read_info_number(info, "\nmaxmemory:", &limit) || limit == 0 ||
		strstr(info, "\nmaxmemory_policy:noeviction") != NULL || strstr(info, "\nrole:slave") != NULL)
		return UINT64_MAX;
	(void)read_info_number(info, "\nused_memory:", &used);
	(void)read_info_number(info, "\nmem_not_counted_for_evict:", &exempt);
	used -= exempt < used ? exempt : used;
	return limit > used ? limit - used : 0;
}

void redis_memory_update(struct redis_memory *memory, const char *info)
{
	uint64_t counter;

	if (read_info_number(info, "\nevicted_keys:", &counter)) {
		if (memory->counts_evictions) /* CONFIG RESETSTAT restarts the counter. */
			memory->evicted += counter >= memory->counter ? counter - memory->counter : counter;
		memory->counter = counter;
		memory->counts_evictions = true;
	}
	memory->free_bytes = bytes_until_eviction(info);
	/* Half, because the allocator rounds sizes up and other clients need memory too. */
	const uint64_t share = memory->free_bytes > RESERVE_BYTES ? (memory->free_bytes - RESERVE_BYTES) / 2 : 0;
	if (share < REDIS_REPLY_BYTES_MIN)
		memory->reply_bytes = 0;
	else
		memory->reply_bytes = share < REDIS_REPLY_BYTES_MAX ? (size_t)share : REDIS_REPLY_BYTES_MAX;
	assert(memory->reply_bytes <= memory->free_bytes / 2);
}
