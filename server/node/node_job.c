/* See node_job.h. This is the only file that uses the pools of struct node_io. */
#include "server/node/node_job.h"

#include <assert.h>

#include "server/node/node_internal.h"

typedef void submit_fn(void *arg, void (*run)(void *), void (*done)(void *), void *job_arg);

/* NULL: the node has no pool. */
static submit_fn *pool_of(const struct node_io *io, enum pool_lane lane)
{
	submit_fn *const pools[] = {
		[POOL_BLOCK] = io->block,
		[POOL_READ] = io->read,
		[POOL_BACKGROUND] = io->background,
		[POOL_TRANSFER] = io->transfer,
		[POOL_KEY_SERVICE] = io->key_service,
	};

	return pools[lane] != NULL ? pools[lane] : io->block;
}

static void begin(
	struct pool_job *job, struct node *node, struct hosted *hosted, const struct pool_job_type *type, void *arg)
{
	/* These may hang, and would pin the replica for ever. */
	assert(hosted == NULL || (type->lane != POOL_TRANSFER && type->lane != POOL_KEY_SERVICE));
	assert(hosted != NULL || job->iter == NULL);
	pool_job_begin(job, type, arg, hosted != NULL ? &hosted->reading : NULL);
	job->node = node;
	job->hosted = hosted;
	job->engine = hosted != NULL ? driver_engine(hosted->driver) : NULL;
}

static void finish(void *arg)
{
	struct pool_job *job = arg;
	struct node *node = job->node;
	struct hosted *hosted = job->hosted;

	pool_job_finish(job); /* May free the job. */
	if (hosted == NULL)
		return;
	node_touch(node, hosted);
	node->io.flush_wanted(node->io.arg);
}

void node_job_start(
	struct pool_job *job, struct node *node, struct hosted *hosted, const struct pool_job_type *type, void *arg)
{
	submit_fn *submit = pool_of(&node->io, type->lane);

	begin(job, node, hosted, type, arg);
	if (submit != NULL) {
		submit(node->io.arg, pool_job_run, finish, job);
		return;
	}
	pool_job_run(job);
	finish(job);
}

void node_job_fail(struct pool_job *job, struct node *node, struct hosted *hosted, const struct pool_job_type *type,
	void *arg, enum status status)
{
	assert(status != STATUS_OK);
	begin(job, node, hosted, type, arg);
	job->status = status;
	finish(job);
}
