/* dom_queue: ended calls, linked through the calls themselves so that a completion cannot fail. Any thread.
 *
 * The eventfd is written when the queue stops being empty, and read when it is found empty, so a batch of completions
 * costs one wake-up. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "client/client_internal.h"

enum { LOG_LINES_MAX = 256 };

struct dom_queue {
	_Atomic uint32_t
		refs; /* The owner's, one for each added call that is open, and one for each client that logs. */
	_Atomic uint32_t log_lines; /* Waiting in `ended`. */
	uint32_t generation;	    /* See fork.h. */
	int fd;
	pthread_mutex_t lock; /* Protects the rest. */
	struct list ended;
	bool signalled; /* `fd` has been written since it was last read, or is about to be. */
	bool woken;	/* The next take must not wait. */
	bool freed;
};

static bool is_inherited(const dom_queue *queue)
{
	return queue->generation != fork_generation();
}

dom_queue *dom_queue_new(void)
{
	dom_queue *queue = calloc(1, sizeof(*queue));

	if (!queue)
		return NULL;
	queue->fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	if (queue->fd < 0) {
		free(queue);
		return NULL;
	}
	fork_init();
	queue->generation = fork_generation();
	queue->refs = 1;
	pthread_mutex_init(&queue->lock, NULL);
	list_init(&queue->ended);
	return queue;
}

bool completion_queue_ref(dom_queue *queue)
{
	if (is_inherited(queue))
		return false;
	queue->refs++;
	return true;
}

void completion_queue_unref(dom_queue *queue)
{
	if (!queue || --queue->refs > 0)
		return;
	assert(queue->freed && list_empty(&queue->ended));
	close(queue->fd);
	pthread_mutex_destroy(&queue->lock);
	free(queue);
}

/* Writes after the unlock, or the reader would wake only to block on the mutex. Needs a reference. */
static void unlock_and_signal(dom_queue *queue)
{
	const bool needed = !queue->signalled;

	queue->signalled = true;
	pthread_mutex_unlock(&queue->lock);
	if (needed)
		eventfd_write(queue->fd, 1);
}

void completion_queue_push(dom_queue *queue, struct dom_call *call)
{
	pthread_mutex_lock(&queue->lock);
	const bool wanted = !queue->freed;
	if (wanted)
		list_push_back(&queue->ended, &call->completion.link);
	unlock_and_signal(queue);
	if (!wanted)
		dom_call_free(call);
	completion_queue_unref(queue);
}

void dom_queue_wake(dom_queue *queue)
{
	if (!completion_queue_ref(queue)) /* The woken thread may free the queue. */
		return;
	pthread_mutex_lock(&queue->lock);
	queue->woken = true;
	unlock_and_signal(queue);
	completion_queue_unref(queue);
}

void dom_queue_log(void *arg, enum dom_log_level level, const char *message)
{
	static const struct call_kind log_line_kind; /* It has ended from the start, so it needs no hooks. */
	dom_queue *queue = arg;
	struct dom_call *line = queue->log_lines < LOG_LINES_MAX ? calloc(1, sizeof(*line)) : NULL;

	if (!line)
		return;
	line->kind = &log_line_kind;
	line->refs = 1;
	line->done = true;
	line->log_level = (uint8_t)level;
	line->completion.generation = fork_generation();
	snprintf(line->message, sizeof(line->message), "%s", message);
	queue->log_lines++;
	if (!dom_queue_add(queue, line, 0))
		free(line);
}

static size_t take_now(dom_queue *queue, dom_completion *completions, size_t capacity, bool *woken)
{
	size_t count = 0;
	eventfd_t signals;

	pthread_mutex_lock(&queue->lock);
	while (count < capacity && !list_empty(&queue->ended)) {
		struct dom_call *call = LIST_ENTRY(list_pop_front(&queue->ended), struct dom_call, completion.link);

		completions[count++] = (dom_completion){ call, call->completion.tag, call->log_level };
		if (call->log_level != 0)
			queue->log_lines--;
	}
	if (list_empty(&queue->ended)) {
		eventfd_read(queue->fd, &signals);
		queue->signalled = false;
	}
	*woken = queue->woken;
	queue->woken = false;
	pthread_mutex_unlock(&queue->lock);
	return count;
}

size_t dom_queue_take(dom_queue *queue, dom_completion *completions, size_t capacity, uint32_t timeout_ms)
{
	struct pollfd readable = { .fd = queue->fd, .events = POLLIN };
	bool woken;

	if (is_inherited(queue))
		return 0;
	const size_t count = take_now(queue, completions, capacity, &woken);
	if (count > 0 || woken || timeout_ms == 0)
		return count;
	poll(&readable, 1, timeout_ms < INT32_MAX ? (int)timeout_ms : INT32_MAX);
	return take_now(queue, completions, capacity, &woken);
}

int dom_queue_fd(const dom_queue *queue)
{
	return queue->fd;
}

void dom_queue_free(dom_queue *queue)
{
	if (!queue || is_inherited(queue))
		return;
	pthread_mutex_lock(&queue->lock);
	queue->freed = true;
	pthread_mutex_unlock(&queue->lock);
	while (!list_empty(&queue->ended))
		dom_call_free(LIST_ENTRY(list_pop_front(&queue->ended), struct dom_call, completion.link));
	completion_queue_unref(queue);
}
