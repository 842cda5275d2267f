/* Tracks whether an engine's point reads usually miss the block cache. While they do, the engine is "cold": its reads
 * are too costly for the event loop, and caching a whole block for one row would evict another that is just as useful.
 * Some reads still do both, so that popular blocks enter the cache and the engine can warm up.
 *
 * A cache that is only filling must not count as that. Random reads of N uncached blocks miss at most 0.31 N times more
 * often than they hit, so an engine is cold only once its misses lead by a third of the blocks that the cache holds.
 *
 * Any thread. Concurrent updates may be lost, which only blurs the estimate. */
#ifndef DOMICILE_STORAGE_ENGINE_MISS_TRACKER_H
#define DOMICILE_STORAGE_ENGINE_MISS_TRACKER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { MISS_COLD_MIN = 32, MISS_SCORE_SLACK = 16, MISS_PROBE_INTERVAL = 31, MISS_FILL_INTERVAL = 8 };

struct miss_tracker {
	uint32_t cold;			/* The score from which the engine is cold. */
	_Atomic uint32_t score;		/* Recent misses minus hits, from 0 to `cold` + MISS_SCORE_SLACK. */
	_Atomic uint32_t probes, fills; /* Decisions made while cold. */
};

/* For a zeroed tracker. */
static inline void miss_tracker_init(struct miss_tracker *tracker, uint64_t cache_blocks)
{
	tracker->cold = MISS_COLD_MIN + (uint32_t)(cache_blocks / 3);
}

static inline bool miss_tracker_allows(struct miss_tracker *tracker, _Atomic uint32_t *count, uint32_t interval)
{
	return atomic_load_explicit(&tracker->score, memory_order_relaxed) < tracker->cold ||
	       atomic_fetch_add_explicit(count, 1, memory_order_relaxed) % interval == 0;
}

/* Whether a read that must not block should be tried at all. */
static inline bool miss_tracker_should_probe(struct miss_tracker *tracker)
{
	return miss_tracker_allows(tracker, &tracker->probes, MISS_PROBE_INTERVAL);
}

/* Whether a read from disk should put its block in the cache. */
static inline bool miss_tracker_should_fill(struct miss_tracker *tracker)
{
	return miss_tracker_allows(tracker, &tracker->fills, MISS_FILL_INTERVAL);
}

static inline void miss_tracker_record(struct miss_tracker *tracker, bool missed)
{
	const uint32_t score = atomic_load_explicit(&tracker->score, memory_order_relaxed);

	if (missed ? score < tracker->cold + MISS_SCORE_SLACK : score > 0)
		atomic_store_explicit(&tracker->score, missed ? score + 1 : score - 1, memory_order_relaxed);
}

#endif
