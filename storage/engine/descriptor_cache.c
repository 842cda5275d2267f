/* See descriptor_cache.h. */
#include "storage/engine/descriptor_cache.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/list.h"

struct cached_file {
	struct list link;	 /* In cache.files while it is open, if it is evictable. */
	pthread_rwlock_t in_use; /* Shared by readers. An eviction only tries to take it, so it has no lock order. */
	_Atomic int fd;		 /* -1 while it is closed. Changes under cache.lock. */
	bool evictable;
	char path[];
};

static struct {
	pthread_mutex_t lock;
	struct list files; /* The oldest first. */
	uint64_t count, limit;
} cache = { PTHREAD_MUTEX_INITIALIZER, { &cache.files, &cache.files }, 0, UINT64_MAX };

/* Under cache.lock. Returns the descriptor, or -1. */
static int take_descriptor(struct cached_file *file)
{
	const int fd = file->fd;

	if (fd >= 0 && file->evictable) {
		list_remove(&file->link);
		cache.count--;
	}
	file->fd = -1;
	return fd;
}

/* Under cache.lock. */
static void evict(void)
{
	LIST_EACH_SAFE(link, &cache.files)
	{
		struct cached_file *file = LIST_ENTRY(link, struct cached_file, link);

		if (cache.count <= cache.limit)
			return;
		if (pthread_rwlock_trywrlock(&file->in_use) != 0)
			continue;
		const int fd = take_descriptor(file);

		pthread_rwlock_unlock(&file->in_use);
		close(fd);
	}
}

void descriptor_cache_set_limit(uint64_t limit)
{
	pthread_mutex_lock(&cache.lock);
	cache.limit = limit;
	evict();
	pthread_mutex_unlock(&cache.lock);
}

/* The caller holds `in_use`. */
static void open_descriptor(struct cached_file *file)
{
	int fd;

	do
		fd = open(file->path, O_RDONLY | O_CLOEXEC);
	while (fd < 0 && errno == EINTR);
	if (fd < 0)
		return;
	pthread_mutex_lock(&cache.lock);
	if (file->fd >= 0) {
		close(fd); /* Another reader was first. */
	} else {
		file->fd = fd;
		if (file->evictable) {
			list_push_back(&cache.files, &file->link);
			cache.count++;
			evict();
		}
	}
	pthread_mutex_unlock(&cache.lock);
}

int cached_file_acquire(struct cached_file *file, bool may_open)
{
	pthread_rwlock_rdlock(&file->in_use);
	if (file->fd < 0 && may_open)
		open_descriptor(file);
	const int fd = file->fd;

	if (fd < 0)
		cached_file_release(file);
	return fd;
}

void cached_file_release(struct cached_file *file)
{
	pthread_rwlock_unlock(&file->in_use);
}

struct cached_file *cached_file_open(const char *path)
{
	const char *suffix = strrchr(path, '.');
	const size_t size = strlen(path) + 1;
	struct cached_file *file = malloc(sizeof(*file) + size);

	if (file == NULL)
		return NULL;
	list_init(&file->link);
	pthread_rwlock_init(&file->in_use, NULL);
	file->fd = -1;
	file->evictable = suffix != NULL && (strcmp(suffix, ".sst") == 0 || strcmp(suffix, ".blob") == 0);
	memcpy(file->path, path, size);
	if (cached_file_acquire(file, true) < 0) {
		const int error = errno;

		cached_file_close(file);
		errno = error;
		return NULL;
	}
	cached_file_release(file);
	return file;
}

void cached_file_close(struct cached_file *file)
{
	pthread_mutex_lock(&cache.lock);
	const int fd = take_descriptor(file);

	pthread_mutex_unlock(&cache.lock);
	if (fd >= 0)
		close(fd); /* Outside the lock: the last close of a deleted file frees its blocks. */
	pthread_rwlock_destroy(&file->in_use);
	free(file);
}
