/* A ring of newline-terminated lines. The mutex is never held during a write. Each write holds whole lines and at most
 * PIPE_BUF bytes, so processes that share a pipe do not tear each other's lines. */
#include "server/daemon/thread/log_queue.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "server/daemon/thread/worker_thread.h"

static_assert(LOG_LINE_MAX <= PIPE_BUF, "a line fits in one atomic write");
static const uint64_t FLUSH_TIMEOUT_NS = 2000000000;

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t not_empty = PTHREAD_COND_INITIALIZER;
static struct {
	char ring[LOG_QUEUE_BYTES];
	uint64_t head, tail; /* Bytes removed and added so far. The mutex guards both, and the ring. */
	atomic_bool pending; /* Lines are queued or being written. */
	atomic_bool blocked;
	_Atomic uint64_t dropped;
} queue;

static size_t oldest_line_size(void)
{
	size_t size = 0;

	while (queue.ring[(queue.head + size) % LOG_QUEUE_BYTES] != '\n')
		size++;
	return size + 1;
}

static void count_dropped_line(void)
{
	queue.dropped++;
	queue.blocked = true;
}

void log_queue_push(const char *line, size_t size)
{
	assert(size > 0 && size <= LOG_LINE_MAX);
	assert(line[size - 1] == '\n');
	pthread_mutex_lock(&mutex);
	while (queue.tail - queue.head + size > LOG_QUEUE_BYTES) {
		queue.head += oldest_line_size();
		count_dropped_line();
	}
	for (size_t i = 0; i < size; i++)
		queue.ring[queue.tail++ % LOG_QUEUE_BYTES] = line[i];
	queue.pending = true;
	pthread_mutex_unlock(&mutex);
	pthread_cond_signal(&not_empty);
}

/* Waits for lines, moves as many as fit into `batch`, and returns their size. */
static size_t take_batch(char batch[PIPE_BUF])
{
	size_t size = 0;

	pthread_mutex_lock(&mutex);
	while (queue.head == queue.tail) {
		queue.pending = false;
		pthread_cond_wait(&not_empty, &mutex);
	}
	while (queue.head < queue.tail) {
		size_t end = size + oldest_line_size();
		if (end > PIPE_BUF)
			break;
		while (size < end)
			batch[size++] = queue.ring[queue.head++ % LOG_QUEUE_BYTES];
	}
	pthread_mutex_unlock(&mutex);
	return size;
}

static void write_batch(const char *batch, size_t size)
{
	struct pollfd writable = { .fd = STDERR_FILENO, .events = POLLOUT };
	size_t done = 0;

	while (done < size) {
		ssize_t written = write(STDERR_FILENO, batch + done, size - done);
		if (written > 0)
			done += (size_t)written;
		else if (written < 0 && (errno == EAGAIN || errno == EINTR))
			poll(&writable, 1, -1); /* The parent process may have set O_NONBLOCK. */
		else
			break;
	}
	if (done == size)
		queue.blocked = false;
	for (; done < size; done++) {
		if (batch[done] == '\n')
			count_dropped_line();
	}
}

static void *run_writer(void *arg)
{
	char batch[PIPE_BUF];

	for (;;)
		write_batch(batch, take_batch(batch));
	return arg;
}

bool log_queue_start(void)
{
	pthread_t writer;

	if (!worker_thread_start(&writer, run_writer, NULL))
		return false;
	pthread_detach(writer);
	log_set_sink(log_queue_push);
	return true;
}

void log_queue_flush(void)
{
	uint64_t deadline_ns = clock_boot_ns() + FLUSH_TIMEOUT_NS;

	while (queue.pending && clock_boot_ns() < deadline_ns)
		poll(NULL, 0, 1);
}

uint64_t log_queue_dropped(void)
{
	return queue.dropped;
}

bool log_queue_blocked(void)
{
	return queue.blocked;
}
