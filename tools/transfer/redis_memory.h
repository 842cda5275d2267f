/* Decides from INFO how much a Redis server may be asked for at once. Redis counts unread replies towards maxmemory,
 * and evicts keys to make room for them. Pure. */
#ifndef DOMICILE_TOOLS_TRANSFER_REDIS_MEMORY_H
#define DOMICILE_TOOLS_TRANSFER_REDIS_MEMORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { REDIS_REPLY_BYTES_MIN = 16 << 10, REDIS_REPLY_BYTES_MAX = 1 << 20 };

/* Starts zeroed. */
struct redis_memory {
	bool counts_evictions; /* An INFO reply has had evicted_keys. */
	uint64_t counter;      /* evicted_keys in the last such reply. */
	uint64_t evicted;      /* Keys evicted since the first such reply. */
	uint64_t free_bytes;   /* Below maxmemory; UINT64_MAX if the server does not evict, or does not say. */
	size_t reply_bytes;    /* Bound on the replies of one round trip; 0 if the server is too full to be read. */
};

/* `info` is empty if the server refuses INFO. */
void redis_memory_update(struct redis_memory *memory, const char *info);

#endif
