/* Work that may block, run on a pool thread and completed on the event loop.
 *
 * To add a job, embed a zeroed struct pool_job in the data that it works on, describe it in a static struct
 * pool_job_type, and call node_job_start() (server/node/node_job.h) or driver_job_start(). Then one of these:
 *
 *   - Nobody else keeps a pointer to the data. `done` uses the result and frees the data.
 *   - An owner keeps one, and reads the result once pool_job_ended() is true. It frees the data only through
 *     pool_job_release(), which it may call at any time.
 *
 * Every job obeys the same rules:
 *
 *   - Its replica is pinned, that is, not removed, from the start until `done` has returned.
 *   - `done` is called once. If the process stops, `run` may be skipped, and the status is then CANCELLED.
 *   - `done` may be called before the start returns: without a pool, without memory, or during shutdown. So the start
 *     comes last, after all state that `done` reads or undoes.
 *   - While it runs, the data belongs to the pool thread, which touches nothing that the event loop changes. */
#ifndef DOMICILE_SERVER_REPLICA_POOL_JOB_H
#define DOMICILE_SERVER_REPLICA_POOL_JOB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/status.h"

struct driver;
struct engine;
struct engine_iter;
struct hosted;
struct node;

/* Which threads run a job; see struct node_io. A driver's jobs all use POOL_BLOCK. */
enum pool_lane { POOL_BLOCK = 0, POOL_READ, POOL_BACKGROUND, POOL_TRANSFER, POOL_KEY_SERVICE };

struct pool_job_type {
	enum status (*run)(void *arg); /* On a pool thread. Returns the job's status. */
	void (*done)(void *arg);       /* On the event loop. It may free or restart the job. May be NULL. */
	enum pool_lane lane;
};

struct pool_job {
	enum status status; /* The result, once the job has ended. */
	/* May be opened before the start, to fix the state that is read and to keep a snapshot from replacing the
	 * engine. The job closes it before `done`, on the pool if it runs, because that may unlink files. */
	struct engine_iter *iter;

	/* Set by the start; NULL where they do not apply. */
	struct engine *engine; /* Of the pinned replica. */
	struct driver *driver; /* For driver_job_start(). */
	struct node *node;     /* For node_job_start(). */
	struct hosted *hosted; /* For node_job_start(): the pinned replica. */

	/* Private. */
	enum { POOL_JOB_IDLE = 0, POOL_JOB_RUNNING, POOL_JOB_ENDED } state;
	const struct pool_job_type *type;
	void *arg;
	uint32_t *pins;		    /* The count that includes this job while it runs, or NULL. */
	void (*destroy)(void *arg); /* Not NULL if the job was released while it ran. */
};

/* Started, and `done` has not been called yet. */
static inline bool pool_job_running(const struct pool_job *job)
{
	return job->state == POOL_JOB_RUNNING;
}

/* The result may be used. True from the call of `done` until the job is reset or restarted. */
static inline bool pool_job_ended(const struct pool_job *job)
{
	return job->state == POOL_JOB_ENDED;
}

/* Running or ended. */
static inline bool pool_job_started(const struct pool_job *job)
{
	return job->state != POOL_JOB_IDLE;
}

/* For `done`: the owner has gone, and must not be called. */
static inline bool pool_job_released(const struct pool_job *job)
{
	return job->destroy != NULL;
}

/* The driver is blocked until `done` (see driver_blocked()), and its owner looks at its deadline afterwards. */
void driver_job_start(struct pool_job *job, struct driver *driver, const struct pool_job_type *type, void *arg);

/* Ends a job that is not running with this status, without calling `run` or `done`. */
void pool_job_end(struct pool_job *job, enum status status);
/* Notes that the result has been taken. The status stays readable. The job must not be running. */
void pool_job_reset(struct pool_job *job);
/* Calls destroy(arg) now or, if the job is running, right after its `done`. `arg` is that of the start. */
void pool_job_release(struct pool_job *job, void (*destroy)(void *arg), void *arg);

/* For the functions that start jobs: begin, then run on any thread, then finish on the event loop. */
void pool_job_begin(struct pool_job *job, const struct pool_job_type *type, void *arg, uint32_t *pins);
void pool_job_run(void *pool_job);
void pool_job_finish(void *pool_job);

#endif
