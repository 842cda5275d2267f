/* server/daemon/thread/block_pool.c: see server/block_pool.h. Two lists under one mutex: waiting, and ended. The owner
 * bounds how many jobs there are (a request that waits for one is a pending request). */
#include "server/daemon/thread/block_pool.h"

#include <assert.h>
#include <event2/event.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/list.h"
#include "server/daemon/thread/worker_thread.h"

enum { SPARE_MAX = 256, STUCK_NS = 2000000, FINISH_NS = 2000000, BACKGROUND_NICE = 15 };

struct job {
	struct list link;
	void (*job)(void *);
	void (*done)(void *);
	void *arg;
};

struct block_pool {
	pthread_mutex_t mutex;
	pthread_cond_t wake;
	struct list waiting, ended; /* under the mutex */
	bool stop;		    /* likewise */
	bool background;	    /* Under the mutex. */
	uint32_t running;	    /* Jobs in progress; under the mutex. */
	uint32_t unfinished;	    /* Jobs that are waiting or in progress; under the mutex. */
	uint64_t last_start_ns;	    /* When a thread last took a job; under the mutex. */
	struct list spare;	    /* the loop's */
	uint32_t spare_count, thread_count;
	bool fixed_size;
	pthread_t threads[BLOCK_POOL_THREADS_MAX];
	int fd;
	struct event *event;
	void (*before_done)(void *); /* May be NULL. */
	void *before_done_arg;
};

static void *run(void *arg)
{
	struct block_pool *pool = arg;
	bool lowered = false;
	pthread_mutex_lock(&pool->mutex);
	for (;;) {
		struct list *link;
		while (!(link = list_pop_front(&pool->waiting)) && !pool->stop)
			pthread_cond_wait(&pool->wake, &pool->mutex);
		if (!link)
			break;
		struct job *job = LIST_ENTRY(link, struct job, link);
		pool->running++;
		pool->last_start_ns = clock_boot_ns();
		const bool lower = pool->background && !lowered;
		pthread_mutex_unlock(&pool->mutex);
		if (lower) /* On Linux this affects only the calling thread. */
			(void)setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + BACKGROUND_NICE);
		lowered = lowered || lower;
		job->job(job->arg);
		pthread_mutex_lock(&pool->mutex);
		pool->running--;
		pool->unfinished--;
		bool first = list_empty(&pool->ended);
		list_push_back(&pool->ended, &job->link);
		uint64_t one = 1;
		if (first) {
			ssize_t written = write(pool->fd, &one, sizeof(one));
			assert(written == sizeof(one)); /* the counter is far from full */
		}
	}
	pthread_mutex_unlock(&pool->mutex);
	return NULL;
}

/* Runs completions until none is left (true) or the clock passes `end_ns` (false). */
static bool finish(struct block_pool *pool, uint64_t end_ns)
{
	do {
		pthread_mutex_lock(&pool->mutex);
		struct list *link = list_pop_front(&pool->ended);
		pthread_mutex_unlock(&pool->mutex);
		if (!link)
			return true;
		struct job *job = LIST_ENTRY(link, struct job, link);
		if (pool->before_done)
			pool->before_done(pool->before_done_arg);
		job->done(job->arg);
		if (pool->spare_count < SPARE_MAX) {
			list_push_front(&pool->spare, &job->link);
			pool->spare_count++;
		} else {
			free(job);
		}
	} while (clock_boot_ns() < end_ns);
	return false;
}

static void on_event(evutil_socket_t fd, short what, void *arg)
{
	uint64_t count;
	(void)what;
	if (read(fd, &count, sizeof(count)) != sizeof(count) || finish(arg, clock_boot_ns() + FINISH_NS))
		return;
	/* A scan's completion encodes megabytes. Timers and sockets get a turn before the next ones. */
	ssize_t written = write(fd, &count, sizeof(count));
	assert(written == sizeof(count));
}

static bool start(struct block_pool *pool, uint32_t threads)
{
	while (pool->thread_count < threads && worker_thread_start(&pool->threads[pool->thread_count], run, pool))
		pool->thread_count++;
	return pool->thread_count == threads;
}

enum status block_pool_new(struct event_base *base, uint32_t threads, struct block_pool **out)
{
	assert(threads > 0);
	assert(threads <= BLOCK_POOL_THREADS_MAX);
	struct block_pool *pool = calloc(1, sizeof(*pool));
	*out = NULL;
	if (!pool)
		return STATUS_NO_MEMORY;
	list_init(&pool->waiting);
	list_init(&pool->ended);
	list_init(&pool->spare);
	pthread_mutex_init(&pool->mutex, NULL);
	pthread_cond_init(&pool->wake, NULL);
	pool->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (pool->fd >= 0)
		pool->event = event_new(base, pool->fd, EV_READ | EV_PERSIST, on_event, pool);
	if (!pool->event || event_add(pool->event, NULL) != 0 || !start(pool, threads)) {
		block_pool_free(pool);
		return STATUS_NO_MEMORY;
	}
	*out = pool;
	return STATUS_OK;
}

void block_pool_before_done(struct block_pool *pool, void (*hook)(void *), void *arg)
{
	pool->before_done = hook;
	pool->before_done_arg = arg;
}

void block_pool_fix_size(struct block_pool *pool)
{
	pool->fixed_size = true;
}

void block_pool_lower_priority(struct block_pool *pool)
{
	pthread_mutex_lock(&pool->mutex);
	pool->background = true;
	pthread_mutex_unlock(&pool->mutex);
}

void block_pool_run(struct block_pool *pool, void (*job_run)(void *), void (*done)(void *), void *arg)
{
	struct list *link = list_pop_front(&pool->spare);
	struct job *job = link ? LIST_ENTRY(link, struct job, link) : malloc(sizeof(*job));
	if (link)
		pool->spare_count--;
	if (!job) {
		job_run(arg);
		done(arg);
		return;
	}
	*job = (struct job){ .job = job_run, .done = done, .arg = arg };
	list_init(&job->link);
	pthread_mutex_lock(&pool->mutex);
	assert(!pool->stop);
	list_push_back(&pool->waiting, &job->link);
	pool->unfinished++;
	pthread_cond_signal(&pool->wake);
	bool stuck = pool->running == pool->thread_count && clock_boot_ns() - pool->last_start_ns > STUCK_NS;
	pthread_mutex_unlock(&pool->mutex);
	/* Reads, and writes that need a cold row, must not queue behind flushes. On failure the job just waits. */
	if (stuck && !pool->fixed_size && pool->thread_count < BLOCK_POOL_THREADS_MAX)
		(void)start(pool, pool->thread_count + 1);
}

static uint32_t unfinished(struct block_pool *pool)
{
	pthread_mutex_lock(&pool->mutex);
	uint32_t count = pool->unfinished;
	pthread_mutex_unlock(&pool->mutex);
	return count;
}

void block_pool_run_at_once(struct block_pool *pool, void (*job)(void *), void (*done)(void *), void *arg)
{
	if (unfinished(pool) >= pool->thread_count && pool->thread_count < BLOCK_POOL_THREADS_MAX)
		(void)start(pool, pool->thread_count + 1);
	block_pool_run(pool, job, done, arg);
}

bool block_pool_free_within(struct block_pool *pool, uint32_t wait_ms)
{
	if (!pool)
		return true;
	for (uint32_t waited_ms = 0; waited_ms < wait_ms && unfinished(pool) > 0; waited_ms++)
		usleep(1000);
	if (unfinished(pool) == 0) {
		block_pool_free(pool);
		return true;
	}
	(void)finish(pool, UINT64_MAX);
	event_free(pool->event);
	return false;
}

void block_pool_free(struct block_pool *pool)
{
	if (!pool)
		return;
	pthread_mutex_lock(&pool->mutex);
	pool->stop = true;
	pthread_cond_broadcast(&pool->wake);
	pthread_mutex_unlock(&pool->mutex);
	for (uint32_t i = 0; i < pool->thread_count; i++)
		pthread_join(pool->threads[i], NULL);
	(void)finish(pool, UINT64_MAX);
	for (struct list *link; (link = list_pop_front(&pool->spare));)
		free(LIST_ENTRY(link, struct job, link));
	if (pool->event)
		event_free(pool->event);
	if (pool->fd >= 0)
		close(pool->fd);
	pthread_cond_destroy(&pool->wake);
	pthread_mutex_destroy(&pool->mutex);
	free(pool);
}
