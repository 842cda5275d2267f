/* How the end of a call reaches its owner: by a wait, a callback or a completion queue. Any thread.
 *
 * A call's `completion` is protected by one of a few monitors, chosen by the call's address, so that creating a call
 * initialises no mutex. No other lock is taken and no callback runs while that is held. */
#include "client/client_internal.h"

enum {
	STRIPES = 64,
	/* Programs may free a call while they hold a lock that its running callback wants. That must not deadlock. */
	CALLBACK_WAIT_MS = 1000,
};

static struct monitor stripes[STRIPES];

void completion_init_locks(void)
{
	for (unsigned i = 0; i < STRIPES; i++)
		monitor_init(&stripes[i]);
}

static struct monitor *stripe_of(const struct dom_call *call)
{
	return &stripes[((uintptr_t)call >> 8) % STRIPES];
}

/* In a forked child, nothing else will end the parent's open calls. They keep the loop's reference for ever, because
 * their state may have been copied in the middle of a change. */
static void forget_parent(struct dom_call *call)
{
	if (call->handle && !call->handle->own_thread)
		return;
	call->completion = (struct completion){ .generation = fork_generation() };
	if (call->done)
		return;
	call_refuse(call, DOM_CLOSED, CLIENT_FORKED);
	call->row_count = 0;
	call->done = true;
}

static struct completion *lock(struct dom_call *call)
{
	pthread_mutex_lock(&stripe_of(call)->lock);
	if (call->completion.generation != fork_generation())
		forget_parent(call);
	return &call->completion;
}

static void unlock(struct dom_call *call)
{
	pthread_mutex_unlock(&stripe_of(call)->lock);
}

/* Wakes after the unlock, or a waiter would wake only to block on the mutex. */
static void unlock_and_wake(struct dom_call *call)
{
	const bool waited = call->completion.waited;

	unlock(call);
	if (waited)
		pthread_cond_broadcast(&stripe_of(call)->changed);
}

static void unlock_and_call_back(struct dom_call *call)
{
	struct completion *completion = &call->completion;
	dom_done_fn *fn = completion->fn;
	void *arg = completion->arg;

	if (fn) {
		completion->fn = NULL;
		completion->callback_thread = pthread_self();
		completion->callbacks_running++;
		unlock_and_wake(call);
		fn(call, arg);
		lock(call)->callbacks_running--;
	}
	unlock_and_wake(call);
}

void call_finish(struct dom_call *call)
{
	dom_queue *queue = lock(call)->queue;

	assert(!call->done);
	call->client = NULL;
	atomic_store_explicit(&call->done, true, memory_order_release);
	unlock_and_call_back(call);
	if (queue)
		completion_queue_push(queue, call);
	call_unref(call);
}

void call_notify(struct dom_call *call)
{
	assert(call->done);
	lock(call)->notifying = false;
	unlock_and_call_back(call);
	call_unref(call);
}

void dom_call_on_done(dom_call *call, dom_done_fn *fn, void *arg)
{
	struct completion *completion = lock(call);
	const bool notify = fn && call->done && !completion->notifying;

	completion->fn = fn;
	completion->arg = arg;
	if (notify) {
		completion->notifying = true;
		call_ref(call);
	}
	unlock(call);
	if (notify && (!call->handle || dom_client_forked(call->handle) || !queue_push(&call->handle->queue, call)))
		call_notify(call); /* There is no loop to run it. */
}

bool dom_queue_add(dom_queue *queue, dom_call *call, uint64_t tag)
{
	struct completion *completion = lock(call);
	const bool added = !completion->queue && completion_queue_ref(queue), done = call->done;

	if (added) {
		completion->queue = queue;
		completion->tag = tag;
	}
	unlock(call);
	if (added && done)
		completion_queue_push(queue, call);
	return added;
}

static bool wait_until(struct dom_call *call, const struct timespec *deadline, bool may_block)
{
	if (call->done)
		return true;
	lock(call)->waited = true;
	if (may_block && !queue_on_loop(&call->handle->queue))
		while (!call->done && monitor_wait(stripe_of(call), deadline))
			;
	unlock(call);
	return call->done;
}

enum dom_status dom_call_wait(dom_call *call)
{
	return wait_until(call, NULL, true) ? call->status : DOM_INVALID;
}

bool dom_call_wait_for(dom_call *call, uint32_t timeout_ms)
{
	const struct timespec deadline = monitor_deadline(timeout_ms);

	return wait_until(call, &deadline, timeout_ms > 0);
}

void dom_call_free(dom_call *call)
{
	if (!call)
		return;
	struct completion *completion = lock(call);
	if (completion->callbacks_running > 0 && !pthread_equal(completion->callback_thread, pthread_self())) {
		const struct timespec deadline = monitor_deadline(CALLBACK_WAIT_MS);

		completion->waited = true;
		while (completion->callbacks_running > 0 && monitor_wait(stripe_of(call), &deadline))
			;
	}
	completion->fn = NULL;
	unlock(call);
	call_unref(call);
}
