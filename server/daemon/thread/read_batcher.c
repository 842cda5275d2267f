/* See read_batcher.h. */
#define _GNU_SOURCE /* RUSAGE_THREAD */
#include "server/daemon/thread/read_batcher.h"

#include <assert.h>
#include <event2/event.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "base/clock.h"

enum { ALL_READS = 1 << 16, AVERAGED_READS = 128 };

struct read {
	void (*job)(void *);
	void (*done)(void *);
	void *arg;
};

struct batch {
	struct read_batcher *batcher;
	unsigned count;
	unsigned finished; /* The reads from here to `count` have not run. */
	long waits;	   /* Times that its thread slept, which is mostly for the disk. */
	struct read reads[READ_BATCH_MAX];
};

struct read_batcher {
	read_batcher_submit_fn *submit;
	void *arg;
	struct event *due;   /* Submits `open`. */
	struct batch *open;  /* Not submitted yet. NULL if no read is waiting. */
	unsigned running;    /* Batches submitted and not done. */
	unsigned wait_share; /* Moving average of the reads that slept, out of ALL_READS. */
};

static long context_switches(void)
{
	struct rusage usage;

	return getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_nvcsw : 0;
}

static void batch_run(void *arg)
{
	struct batch *batch = arg;
	const uint64_t end_ns = clock_boot_ns() + (uint64_t)READ_BATCH_WAIT_US * 1000;
	const long before = context_switches();

	do {
		const struct read *read = &batch->reads[batch->finished++];

		read->job(read->arg);
	} while (batch->finished < batch->count && clock_boot_ns() < end_ns);
	batch->waits = context_switches() - before;
}

static void learn(struct read_batcher *batcher, const struct batch *batch)
{
	for (unsigned i = 0; i < batch->finished; i++) {
		batcher->wait_share -= batcher->wait_share / AVERAGED_READS;
		batcher->wait_share += (long)i < batch->waits ? ALL_READS / AVERAGED_READS : 0;
	}
}

static bool is_full(const struct read_batcher *batcher)
{
	const unsigned count = batcher->open->count;

	return count == READ_BATCH_MAX || (count + 1) * batcher->wait_share > ALL_READS;
}

static void batch_done(void *arg)
{
	struct batch *batch = arg;
	struct read_batcher *batcher = batch->batcher;

	batcher->running--;
	learn(batcher, batch);
	for (unsigned i = batch->finished; i < batch->count; i++)
		read_batcher_add(batcher, batch->reads[i].job, batch->reads[i].done, batch->reads[i].arg);
	read_batcher_flush(batcher);
	for (unsigned i = 0; i < batch->finished; i++)
		batch->reads[i].done(batch->reads[i].arg);
	free(batch);
}

void read_batcher_flush(struct read_batcher *batcher)
{
	struct batch *batch = batcher->open;

	if (batch == NULL)
		return;
	batcher->open = NULL;
	batcher->running++;
	event_del(batcher->due);
	batcher->submit(batcher->arg, batch_run, batch_done, batch);
}

void read_batcher_add(struct read_batcher *batcher, void (*job)(void *), void (*done)(void *), void *job_arg)
{
	if (batcher->open == NULL) {
		batcher->open = calloc(1, sizeof(*batcher->open));
		if (batcher->open == NULL) {
			batcher->submit(batcher->arg, job, done, job_arg);
			return;
		}
		batcher->open->batcher = batcher;
		if (batcher->running == 0 || event_add(batcher->due, &(struct timeval){ 0, READ_BATCH_WAIT_US }) != 0)
			event_active(batcher->due, EV_TIMEOUT, 0);
	}
	assert(batcher->open->count < READ_BATCH_MAX);
	batcher->open->reads[batcher->open->count++] = (struct read){ job, done, job_arg };
	if (is_full(batcher))
		read_batcher_flush(batcher);
}

static void on_due(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	read_batcher_flush(arg);
}

struct read_batcher *read_batcher_new(struct event_base *base, read_batcher_submit_fn *submit, void *arg)
{
	struct read_batcher *batcher = malloc(sizeof(*batcher));

	if (batcher == NULL)
		return NULL;
	*batcher = (struct read_batcher){ .submit = submit, .arg = arg };
	batcher->due = event_new(base, -1, 0, on_due, batcher);
	if (batcher->due != NULL)
		return batcher;
	free(batcher);
	return NULL;
}

void read_batcher_free(struct read_batcher *batcher)
{
	if (batcher == NULL)
		return;
	assert(batcher->open == NULL && batcher->running == 0);
	event_free(batcher->due);
	free(batcher);
}
