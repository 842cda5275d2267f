/* See fork.h. */
#include "client/fork.h"

#include "client/client_internal.h"
#include "base/monitor.h"

/* A loop that takes longer is blocked in a callback, perhaps on a lock of the forking thread, and so not in OpenSSL. */
enum { FORK_WAIT_MS = 500 };

static struct monitor gate; /* Protects `guards`, `threads_paused` and changes of `forks_waiting`. */
static struct list guards;
static _Atomic uint32_t forks_waiting;
static uint32_t threads_paused;
static uint32_t generation; /* Changes only while the process has one thread. */

static bool others_are_guarded(void)
{
	LIST_EACH_SAFE(link, &guards)
	{
		if (!pthread_equal(LIST_ENTRY(link, struct fork_guard, link)->thread, pthread_self()))
			return true;
	}
	return false;
}

static void before_fork(void)
{
	const struct timespec deadline = monitor_deadline(FORK_WAIT_MS);

	pthread_mutex_lock(&gate.lock);
	/* Overlapping forks would otherwise keep the threads paused for ever. */
	while (threads_paused > 0 && monitor_wait(&gate, &deadline))
		;
	forks_waiting++;
	LIST_EACH_SAFE(link, &guards)
	{
		struct queue *queue = LIST_ENTRY(link, struct fork_guard, link)->queue;
		if (queue)
			queue_wake(queue);
	}
	while (others_are_guarded() && monitor_wait(&gate, &deadline))
		;
	pthread_mutex_unlock(&gate.lock);
}

static void after_fork_in_parent(void)
{
	pthread_mutex_lock(&gate.lock);
	forks_waiting--;
	pthread_cond_broadcast(&gate.changed);
	pthread_mutex_unlock(&gate.lock);
}

static void begin_generation(void)
{
	generation++;
	forks_waiting = threads_paused = 0;
	monitor_init(&gate);
	list_init(&guards);
	completion_init_locks();
}

static void install(void)
{
	begin_generation();
	pthread_atfork(before_fork, after_fork_in_parent, begin_generation);
}

void fork_init(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, install);
}

uint32_t fork_generation(void)
{
	return generation;
}

void fork_guard_enter(struct fork_guard *guard, struct queue *queue)
{
	guard->thread = pthread_self();
	guard->queue = queue;
	pthread_mutex_lock(&gate.lock);
	threads_paused++;
	while (forks_waiting > 0)
		monitor_wait(&gate, NULL);
	threads_paused--;
	pthread_cond_broadcast(&gate.changed);
	list_push_back(&guards, &guard->link);
	pthread_mutex_unlock(&gate.lock);
}

void fork_guard_leave(struct fork_guard *guard)
{
	pthread_mutex_lock(&gate.lock);
	list_remove(&guard->link);
	pthread_cond_broadcast(&gate.changed);
	pthread_mutex_unlock(&gate.lock);
}

void fork_guard_yield(struct fork_guard *guard)
{
	if (forks_waiting == 0)
		return;
	fork_guard_leave(guard);
	fork_guard_enter(guard, guard->queue);
}

bool dom_client_forked(const dom_client *client)
{
	return client->own_thread && client->generation != generation;
}
