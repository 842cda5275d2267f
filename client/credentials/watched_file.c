/* See watched_file.h. */
#define _GNU_SOURCE
#include "client/credentials/watched_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

bool watched_file_start(struct watched_file *file, const char *path)
{
	char *directory = path[0] == '/' ? NULL : getcwd(NULL, 0);
	const bool copied =
		asprintf(&file->path, "%s%s%s", directory ? directory : "", directory ? "/" : "", path) >= 0;

	free(directory);
	if (!copied)
		file->path = NULL;
	watched_file_changed(file);
	if (!file->present)
		watched_file_stop(file);
	return copied;
}

bool watched_file_changed(struct watched_file *file)
{
	const struct stat before = file->seen, *now = &file->seen;

	file->present = file->path && stat(file->path, &file->seen) == 0 && S_ISREG(now->st_mode);
	if (!file->present)
		file->seen = (struct stat){ 0 };
	return now->st_dev != before.st_dev || now->st_ino != before.st_ino || now->st_size != before.st_size ||
	       now->st_ctim.tv_sec != before.st_ctim.tv_sec || now->st_ctim.tv_nsec != before.st_ctim.tv_nsec;
}

void watched_file_stop(struct watched_file *file)
{
	free(file->path);
	*file = (struct watched_file){ 0 };
}
