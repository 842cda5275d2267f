/* Frees a removed engine's disk space in the background. Unlinking a file takes as long as freeing its blocks, about
 * 0.4 s per GB, unless the file is open; then the last close does that work. So the table files are held open while
 * they are unlinked, and a thread closes them. After a crash the file system frees them itself. */
#include "storage/engine/engine_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { FILES_MIN = 4, FILES_MAX = 4096 }; /* Fewer than FILES_MIN files are not worth a thread. */

struct engine_release {
	struct engine_shared *shared;
	const char *dir; /* Valid during engine_release_hold. */
	size_t count;
	struct disk_file *files[FILES_MAX];
};

static bool take_descriptor(struct engine_shared *shared)
{
	pthread_mutex_lock(&shared->lock);
	bool taken = shared->spare_files > 0;
	shared->spare_files -= taken;
	pthread_mutex_unlock(&shared->lock);
	return taken;
}

static bool hold_table(void *arg, const char *name)
{
	struct engine_release *release = arg;
	char path[ENGINE_PATH_MAX];
	int length = snprintf(path, sizeof(path), "%s/%s", release->dir, name);
	if ((strstr(name, ".sst") == NULL && strstr(name, ".blob") == NULL) || length < 0 ||
		(size_t)length >= sizeof(path))
		return true;
	if (release->count == FILES_MAX || !take_descriptor(release->shared))
		return false;
	return disk_open(path, DISK_READ_ONLY, &release->files[release->count++]) == STATUS_OK;
}

struct engine_release *engine_release_hold(struct engine_shared *shared, const char *dir)
{
	struct engine_release *release = calloc(1, sizeof(*release));
	if (release == NULL)
		return NULL;
	release->shared = shared;
	release->dir = dir;
	pthread_mutex_lock(&shared->lock);
	shared->releases++;
	pthread_mutex_unlock(&shared->lock);
	enum status status = disk_list(dir, hold_table, release);
	(void)status; /* A file that is not held is freed when it is unlinked. */
	return release;
}

static void *close_files(void *arg)
{
	struct engine_release *release = arg;
	struct engine_shared *shared = release->shared;
	const size_t count = release->count;
	for (size_t i = 0; i < count; i++)
		if (release->files[i] != NULL)
			disk_close(release->files[i]);
	free(release);
	pthread_mutex_lock(&shared->lock);
	shared->spare_files += count;
	shared->releases--;
	pthread_cond_broadcast(&shared->released);
	pthread_mutex_unlock(&shared->lock);
	return NULL;
}

void engine_release_start(struct engine_release *release)
{
	pthread_t thread;
	if (release == NULL)
		return;
	if (release->count >= FILES_MIN && pthread_create(&thread, NULL, close_files, release) == 0)
		pthread_detach(thread);
	else
		close_files(release);
}

void engine_release_wait(struct engine_shared *shared)
{
	pthread_mutex_lock(&shared->lock);
	while (shared->releases > 0)
		pthread_cond_wait(&shared->released, &shared->lock);
	pthread_mutex_unlock(&shared->lock);
}
