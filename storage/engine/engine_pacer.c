/* See engine_pacer.h. RocksDB's C API has only a rate limiter with a fixed rate for all files, and no callback from a
 * flush. But with bytes_per_sync, the writing thread calls sync_file_range() at regular intervals. This file defines
 * that function, so the dynamic linker binds RocksDB's calls to it, and makes the thread wait there. If RocksDB does
 * not call it, as on ZFS, flushes run at full speed. */
#define _GNU_SOURCE /* sync_file_range, RTLD_NEXT */
#include "storage/engine/engine_pacer.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"

enum { SLICE_SIZE = 64 << 10, SLEEP_MAX_NS = 10 * 1000 * 1000, TIME_SLICE_NS = 30 * 1000 * 1000 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* Guards the list and its members. */
static struct list pacers = { &pacers, &pacers };
static _Atomic unsigned pacer_count;

static pthread_once_t system_call_found = PTHREAD_ONCE_INIT;
static int (*system_call)(int, off64_t, off64_t, unsigned);

static void find_system_call(void)
{
	void *symbol = dlsym(RTLD_NEXT, "sync_file_range");

	memcpy(&system_call, &symbol, sizeof(system_call));
}

unsigned flush_pacer_begin(struct flush_pacer *pacer)
{
	struct stat dir = { 0 };

	(void)stat(pacer->dir, &dir); /* If it fails, no file will match. */
	pacer->device = dir.st_dev;
	pacer->directory = dir.st_ino;
	pacer->begin_ns = clock_boot_ns();
	list_init(&pacer->link);
	pthread_mutex_lock(&lock);
	list_push_back(&pacers, &pacer->link);
	pthread_mutex_unlock(&lock);
	return ++pacer_count;
}

void flush_pacer_end(struct flush_pacer *pacer)
{
	pthread_mutex_lock(&lock);
	list_remove(&pacer->link);
	pthread_mutex_unlock(&lock);
	pacer_count--;
}

struct blob_file {
	struct stat file, dir;
};

static bool is_blob_file(int fd, struct blob_file *blob)
{
	static const char suffix[] = ".blob";
	char link[32], path[PATH_MAX];

	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	const ssize_t size = readlink(link, path, sizeof(path) - 1);
	if (size < (ssize_t)sizeof(suffix))
		return false;
	path[size] = '\0';
	char *slash = strrchr(path, '/');
	if (slash == NULL || strcmp(path + size - strlen(suffix), suffix) != 0)
		return false;
	*slash = '\0';
	return fstat(fd, &blob->file) == 0 && stat(path, &blob->dir) == 0;
}

/* A compaction may write a blob file in the same directory. The first one that is seen is paced. */
static struct flush_pacer *find_pacer(const struct blob_file *blob)
{
	LIST_EACH_SAFE(link, &pacers)
	{
		struct flush_pacer *pacer = LIST_ENTRY(link, struct flush_pacer, link);

		if (pacer->device != blob->dir.st_dev || pacer->directory != blob->dir.st_ino)
			continue;
		if (pacer->file == 0)
			pacer->file = blob->file.st_ino;
		if (pacer->file == blob->file.st_ino)
			return pacer;
	}
	return NULL;
}

static uint64_t time_to_wait_ns(const struct flush_pacer *pacer)
{
	if (pacer->written >= pacer->size || pacer->written < *pacer->backlog)
		return 0;
	const uint64_t due_ns =
		pacer->begin_ns + (uint64_t)((double)pacer->duration_ns * (double)pacer->written / (double)pacer->size);
	const uint64_t now_ns = clock_boot_ns();
	return due_ns > now_ns ? due_ns - now_ns : 0;
}

/* Takes the slices that are due. Those of a flush that is late go to the disk together, which costs less. */
static uint64_t take_due(struct flush_pacer *pacer, uint64_t file_size, uint64_t *wait_ns)
{
	const uint64_t offset = pacer->written;

	*wait_ns = 0;
	while (pacer->written + SLICE_SIZE <= file_size && (*wait_ns = time_to_wait_ns(pacer)) == 0)
		pacer->written += SLICE_SIZE;
	return pacer->written - offset;
}

/* RocksDB computes for about a millisecond between two calls. Since Linux 6.12, a thread with a long time slice is
 * preempted by any other that wakes, and keeps its share of the CPU. Older C libraries have no sched_setattr(). */
static void let_others_preempt(void)
{
	static _Thread_local bool done;
	struct {
		uint32_t size, policy;
		uint64_t flags;
		int32_t nice;
		uint32_t priority;
		uint64_t runtime_ns, deadline_ns, period_ns;
	} attributes = { .size = sizeof(attributes), .policy = SCHED_BATCH, .runtime_ns = TIME_SLICE_NS };

	if (done)
		return;
	done = true;
	attributes.nice = getpriority(PRIO_PROCESS, 0);
	(void)syscall(SYS_sched_setattr, 0, &attributes, 0);
}

/* Starts the writeback of all whole slices that the file has so far, each when it is due. */
static int write_back(int fd, const struct blob_file *blob)
{
	let_others_preempt();
	for (;;) {
		pthread_mutex_lock(&lock);
		struct flush_pacer *pacer = find_pacer(blob);
		if (pacer == NULL || pacer->written + SLICE_SIZE > (uint64_t)blob->file.st_size) {
			pthread_mutex_unlock(&lock);
			return 0;
		}
		uint64_t wait_ns;
		const uint64_t offset = pacer->written, size = take_due(pacer, (uint64_t)blob->file.st_size, &wait_ns);
		pthread_mutex_unlock(&lock);
		if (size == 0)
			nanosleep(
				&(struct timespec){ .tv_nsec = wait_ns < SLEEP_MAX_NS ? (long)wait_ns : SLEEP_MAX_NS },
				NULL);
		else if (system_call(fd, (off64_t)offset, (off64_t)size, SYNC_FILE_RANGE_WRITE) != 0)
			return -1;
	}
}

__attribute__((visibility("default"))) int sync_file_range(int fd, off64_t offset, off64_t count, unsigned flags)
{
	struct blob_file blob;

	pthread_once(&system_call_found, find_system_call);
	if (system_call == NULL) {
		errno = ENOSYS;
		return -1;
	}
	if (pacer_count > 0 && is_blob_file(fd, &blob) && write_back(fd, &blob) != 0)
		return -1;
	return system_call(fd, offset, count, flags);
}
