/* base/prefetch.h: asks for memory that is about to be used, all of it at once, so that its cache lines arrive together
 * and not one miss after the other. With hundreds of requests open, each has left the cache by the time its turn comes.
 * Only a hint: nothing is read, and any address will do. For places where a profile shows the misses. Pure. */
#ifndef DOMICILE_BASE_PREFETCH_H
#define DOMICILE_BASE_PREFETCH_H

#include <stddef.h>
#include <stdint.h>

enum { CACHE_LINE_SIZE = 64 };

static inline __attribute__((always_inline)) void prefetch(const void *memory, size_t size)
{
	const uintptr_t begin = (uintptr_t)memory;
	for (uintptr_t at = begin - begin % CACHE_LINE_SIZE; at < begin + size; at += CACHE_LINE_SIZE)
		__builtin_prefetch((const void *)at);
}

#endif
