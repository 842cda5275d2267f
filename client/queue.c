/* client/queue.c: from any thread to the loop. Many submissions cost one wake-up: the first after the loop looked
 * writes to the eventfd, the others find `woken` set. Calls hold a reference, so a callback may still be set on a call
 * whose client is closed. Lock order: the queue's lock is never held while another is taken. */
#include <errno.h>
#include <event2/event.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "client/client_internal.h"

void queue_init(struct queue *queue)
{
	queue->wake_fd = -1;
	queue->closed = true;
	pthread_mutex_init(&queue->lock, NULL);
	list_init(&queue->calls);
	list_init(&queue->cancels);
}

bool queue_open(struct queue *queue)
{
	queue->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	queue->fd_users = 1;
	queue->closed = queue->wake_fd < 0;
	return !queue->closed;
}

static void leave_fd(struct queue *queue)
{
	if (--queue->fd_users == 0)
		close(queue->wake_fd);
}

void queue_release(struct queue *queue)
{
	queue_close(queue);
	assert(list_empty(&queue->calls) && list_empty(&queue->cancels));
	queue->loop_thread = 0;
	if (queue->wake)
		event_free(queue->wake);
	if (queue->wake_fd >= 0)
		leave_fd(queue);
}

bool queue_on_loop(const struct queue *queue)
{
	return pthread_equal(queue->loop_thread, pthread_self()) != 0;
}

/* Writes after the unlock, or the loop would wake only to block on the mutex. The loop may close the client meanwhile,
 * so a reference keeps the descriptor open. Its counter cannot be full. */
static void unlock_and_wake(struct queue *queue)
{
	struct dom_client *client = LIST_ENTRY(queue, struct dom_client, queue);
	const uint64_t one = 1;
	const bool needed = !queue->woken && !queue->closed;
	queue->woken = true;
	if (needed) {
		client_ref(client);
		queue->fd_users++;
	}
	pthread_mutex_unlock(&queue->lock);
	if (!needed)
		return;
	ssize_t written = write(queue->wake_fd, &one, sizeof(one));
	assert(written == (ssize_t)sizeof(one));
	leave_fd(queue);
	client_unref(client);
}

static bool push(struct queue *queue, struct list *list, struct list *link)
{
	pthread_mutex_lock(&queue->lock);
	const bool open = !queue->closed;
	if (open)
		list_push_back(list, link);
	unlock_and_wake(queue);
	return open;
}

bool queue_push(struct queue *queue, struct dom_call *call)
{
	return push(queue, &queue->calls, &call->link);
}

bool queue_push_cancel(struct queue *queue, struct dom_call *call)
{
	return push(queue, &queue->cancels, &call->cancel_link);
}

void queue_wake(struct queue *queue)
{
	pthread_mutex_lock(&queue->lock);
	unlock_and_wake(queue);
}

void queue_stop(struct queue *queue)
{
	pthread_mutex_lock(&queue->lock);
	queue->stop = true;
	unlock_and_wake(queue);
}

bool queue_take(struct queue *queue, struct list *calls, struct list *cancels)
{
	uint64_t count;
	list_init(calls);
	list_init(cancels);
	/* Before `woken` is cleared, so that no later push loses its wake-up. An earlier one may still write. */
	ssize_t got = read(queue->wake_fd, &count, sizeof(count));
	assert(got == (ssize_t)sizeof(count) || errno == EAGAIN || queue->wake_fd < 0);
	pthread_mutex_lock(&queue->lock);
	queue->woken = false;
	for (struct list *link; (link = list_pop_front(&queue->calls));)
		list_push_back(calls, link);
	for (struct list *link; (link = list_pop_front(&queue->cancels));)
		list_push_back(cancels, link);
	bool stop = queue->stop;
	pthread_mutex_unlock(&queue->lock);
	return stop;
}

void queue_close(struct queue *queue)
{
	pthread_mutex_lock(&queue->lock);
	queue->closed = true;
	pthread_mutex_unlock(&queue->lock);
}
