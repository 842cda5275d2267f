/* server/daemon/thread/block_pool.h: a few threads for what may block: reads that miss the block cache, checkpoints,
 * deletions. A job runs on any of them, its `done` later on the loop's thread, in the order in which jobs ended. All
 * calls from the loop. */
#ifndef DOMICILE_SERVER_BLOCK_POOL_H
#define DOMICILE_SERVER_BLOCK_POOL_H

#include <stdbool.h>
#include <stdint.h>

#include "base/status.h"

enum { BLOCK_POOL_THREADS_MAX = 64 };

struct event_base;
struct block_pool;

/* Starts `threads` threads. Another is added when a job arrives while all of them are in long jobs. */
enum status block_pool_new(struct event_base *base, uint32_t threads, struct block_pool **pool) MUST;
/* Calls `hook` on the loop before each `done` of a job that ran on a thread. */
void block_pool_before_done(struct block_pool *pool, void (*hook)(void *), void *arg);
/* For jobs that only compute: block_pool_run() adds no more threads. */
void block_pool_fix_size(struct block_pool *pool);
/* From now on its threads yield the CPU to the rest of the process. */
void block_pool_lower_priority(struct block_pool *pool);
/* Without memory for a place in the queue the job runs at once, here. */
void block_pool_run(struct block_pool *pool, void (*job)(void *), void (*done)(void *), void *arg);
/* For jobs that may hang: adds a thread unless one is idle. */
void block_pool_run_at_once(struct block_pool *pool, void (*job)(void *), void (*done)(void *), void *arg);
/* Like block_pool_free() if all jobs end in time. Otherwise it returns false and leaks the pool, and the remaining jobs
 * get no `done`. */
bool block_pool_free_within(struct block_pool *pool, uint32_t wait_ms);
/* Runs what is queued, calls every `done`, ends the threads. NULL is fine. */
void block_pool_free(struct block_pool *pool);

#endif
