/* Closes unlinked files on a background thread, in order; see disk_close_later. The last close frees a file's pages and
 * blocks, which takes about 0.5 ms per MiB. The thread exists only while files are waiting. */
#include <pthread.h>
#include <signal.h>

#include "storage/disk.h"

enum { WAITING_MAX = 256 };

static struct {
	pthread_mutex_t lock;
	struct disk_file *files[WAITING_MAX]; /* The file with ticket t is in slot (t - 1) % WAITING_MAX. */
	uint64_t queued, closed;	      /* Tickets. The thread runs while they differ. */
} queue = { .lock = PTHREAD_MUTEX_INITIALIZER };

static void *close_files(void *arg)
{
	pthread_mutex_lock(&queue.lock);
	while (queue.closed < queue.queued) {
		struct disk_file *file = queue.files[queue.closed % WAITING_MAX];

		pthread_mutex_unlock(&queue.lock);
		disk_close(file);
		pthread_mutex_lock(&queue.lock);
		queue.closed++;
	}
	pthread_mutex_unlock(&queue.lock);
	return arg;
}

static bool start_thread(void)
{
	sigset_t all, previous;
	pthread_t thread;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &previous);
	const bool started = pthread_create(&thread, NULL, close_files, NULL) == 0;
	pthread_sigmask(SIG_SETMASK, &previous, NULL);
	if (started)
		pthread_detach(thread);
	return started;
}

uint64_t disk_close_later(struct disk_file *file)
{
	pthread_mutex_lock(&queue.lock);
	const uint64_t waiting = queue.queued - queue.closed;
	const bool accepted = waiting == 0 ? start_thread() : waiting < WAITING_MAX;

	if (accepted)
		queue.files[queue.queued++ % WAITING_MAX] = file;
	const uint64_t ticket = queue.queued;
	pthread_mutex_unlock(&queue.lock);
	if (!accepted)
		disk_close(file);
	return ticket;
}

bool disk_closed(uint64_t ticket)
{
	pthread_mutex_lock(&queue.lock);
	const bool closed = queue.closed >= ticket;
	pthread_mutex_unlock(&queue.lock);
	return closed;
}
