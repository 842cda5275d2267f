/* See pool_job.h. The pool thread writes only `status` and `iter`; every other field belongs to the event loop. */
#include "server/replica/pool_job.h"

#include <assert.h>

#include "storage/engine/engine.h"

static void close_iterator(struct pool_job *job)
{
	engine_iter_close(job->iter);
	job->iter = NULL;
}

void pool_job_begin(struct pool_job *job, const struct pool_job_type *type, void *arg, uint32_t *pins)
{
	assert(!pool_job_running(job));
	assert(!pool_job_released(job));
	job->state = POOL_JOB_RUNNING;
	job->status = STATUS_CANCELLED;
	job->type = type;
	job->arg = arg;
	job->pins = pins;
	if (pins != NULL)
		(*pins)++;
}

void pool_job_run(void *pool_job)
{
	struct pool_job *job = pool_job;

	assert(pool_job_running(job));
	job->status = job->type->run(job->arg);
	close_iterator(job);
}

void pool_job_finish(void *pool_job)
{
	struct pool_job *job = pool_job;
	/* Copied, because `done` may free a job that has not been released. */
	void (*const destroy)(void *) = job->destroy;
	void *const arg = job->arg;

	assert(pool_job_running(job));
	close_iterator(job); /* Still open if the job never ran. */
	job->state = POOL_JOB_ENDED;
	/* `done` may check the count before it starts another job. No completion removes a replica. */
	if (job->pins != NULL) {
		assert(*job->pins > 0);
		(*job->pins)--;
	}
	if (job->type->done != NULL)
		job->type->done(arg);
	if (destroy != NULL)
		destroy(arg);
}

void pool_job_end(struct pool_job *job, enum status status)
{
	assert(!pool_job_running(job));
	close_iterator(job);
	job->state = POOL_JOB_ENDED;
	job->status = status;
}

void pool_job_reset(struct pool_job *job)
{
	assert(!pool_job_running(job));
	job->state = POOL_JOB_IDLE;
}

void pool_job_release(struct pool_job *job, void (*destroy)(void *arg), void *arg)
{
	assert(!pool_job_released(job));
	if (pool_job_running(job)) {
		assert(arg == job->arg);
		job->destroy = destroy;
		return;
	}
	close_iterator(job);
	destroy(arg);
}
