/* See durable.h. */
#include "base/durable.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int sync_descriptor(int fd)
{
	return fsync(fd) == 0 || errno == EINVAL || errno == ENOTSUP ? 0 : errno;
}

static int sync_path(const char *path)
{
	const int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

	if (fd < 0)
		return errno == EACCES ? 0 : errno;
	const int error = sync_descriptor(fd);

	(void)close(fd);
	return error;
}

static bool copy_path(char copy[PATH_MAX], const char *path)
{
	return snprintf(copy, PATH_MAX, "%s", path) < PATH_MAX;
}

/* Follows symbolic links. An inherited descriptor may lead to a file that has no name, or that this user cannot reach.
 */
static int sync_name(const char *path)
{
	char resolved[PATH_MAX];

	if (realpath(path, resolved) == NULL)
		return errno == ENOENT || errno == EACCES ? 0 : errno;
	return sync_path(dirname(resolved));
}

int durable_flush(FILE *file, const char *path)
{
	struct stat about;

	if (fflush(file) != 0 || fstat(fileno(file), &about) != 0)
		return errno;
	if (ferror(file))
		return EIO;
	if (!S_ISREG(about.st_mode) && !S_ISBLK(about.st_mode))
		return 0;
	const int error = sync_descriptor(fileno(file));

	return error == 0 && path != NULL ? sync_name(path) : error;
}

int durable_close(FILE *file, const char *path)
{
	const int error = durable_flush(file, path);

	return fclose(file) != 0 && error == 0 ? errno : error;
}

int durable_rename(const char *from, const char *to)
{
	char copy[PATH_MAX];

	if (!copy_path(copy, to))
		return ENAMETOOLONG;
	return rename(from, to) == 0 ? sync_path(dirname(copy)) : errno;
}

/* Stops at the root of the file system. Skips the parents that this user cannot have changed. */
static int sync_ancestors(const char *path)
{
	char resolved[PATH_MAX];
	struct stat own, about;
	int error = 0;

	if (realpath(path, resolved) == NULL || stat(resolved, &own) != 0)
		return errno;
	while (error == 0 && strcmp(resolved, "/") != 0) {
		char *slash = strrchr(resolved, '/');

		slash[slash == resolved ? 1 : 0] = '\0';
		if (stat(resolved, &about) != 0)
			return errno;
		if (about.st_dev != own.st_dev)
			break;
		if (access(resolved, W_OK) == 0)
			error = sync_path(resolved);
	}
	return error;
}

int durable_make_directory(const char *path, mode_t mode)
{
	char prefix[PATH_MAX];
	const size_t size = strlen(path);

	if (!copy_path(prefix, path))
		return ENAMETOOLONG;
	for (size_t i = 1; i <= size; i++) {
		if (path[i] != '/' && path[i] != '\0')
			continue;
		prefix[i] = '\0';
		if (mkdir(prefix, mode) != 0 && errno != EEXIST && errno != EISDIR)
			return errno;
		prefix[i] = path[i];
	}
	return sync_ancestors(path);
}

int durable_adopt(const char *path)
{
	const int error = sync_path(path);

	if (error == 0)
		return sync_name(path);
	return error == ENOENT ? 0 : error;
}
