/* An LD_PRELOAD shim that makes a node sick while a file exists. With the file named by SICK_CLOCK, the wall clock is
 * SICK_CLOCK_S seconds ahead, or else 8 hours. With the one named by SICK_DISK, fdatasync takes 300 ms longer.
 *
 * With SICK_DATA, that directory has a disk of SICK_DISK_BYTES to itself. Other programs occupy as many bytes of it as
 * the file named by SICK_OCCUPIED says. While they occupy any, a file cannot grow beyond the free space. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static bool switched_on(const char *variable)
{
	const char *path = getenv(variable);
	return path != NULL && access(path, F_OK) == 0;
}

int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
	int result = (int)syscall(SYS_clock_gettime, clock_id, tp);
	if (result == 0 && clock_id == CLOCK_REALTIME && switched_on("SICK_CLOCK")) {
		const char *seconds = getenv("SICK_CLOCK_S");

		tp->tv_sec += seconds != NULL ? strtol(seconds, NULL, 10) : 8L * 3600;
	}
	return result;
}

int fdatasync(int fildes)
{
	if (switched_on("SICK_DISK"))
		usleep(300000);
	return (int)syscall(SYS_fdatasync, fildes);
}

/* --- a small disk ------------------------------------------------------------------------------------------- */

enum { STAT_BLOCK = 512 };
static _Thread_local uint64_t walked_bytes;

static int add_file(const char *path, const struct stat *st, int kind, struct FTW *position)
{
	(void)path;
	(void)position;
	walked_bytes += kind == FTW_F ? (uint64_t)st->st_blocks * STAT_BLOCK : 0;
	return 0;
}

static uint64_t disk_bytes(void)
{
	const char *bytes = getenv("SICK_DISK_BYTES");
	return bytes != NULL ? strtoull(bytes, NULL, 10) : 0;
}

static uint64_t occupied_bytes(void)
{
	const char *path = getenv("SICK_OCCUPIED");
	char text[32] = "";
	const int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	if (fd < 0)
		return 0;
	const ssize_t size = read(fd, text, sizeof(text) - 1);
	close(fd);
	return size > 0 ? strtoull(text, NULL, 10) : 0;
}

static uint64_t free_bytes(const char *data)
{
	walked_bytes = occupied_bytes();
	(void)nftw(data, add_file, 4, FTW_PHYS);
	return disk_bytes() > walked_bytes ? disk_bytes() - walked_bytes : 0;
}

/* Sets errno. An offset of -1 is the end of the file. The node's log, on stderr, is on another disk. */
static bool lacks_space(int fd, off_t offset, uint64_t size)
{
	const char *data = getenv("SICK_DATA");
	struct stat st;
	if (data == NULL || fd <= STDERR_FILENO || fstat(fd, &st) != 0 || !S_ISREG(st.st_mode))
		return false;
	const uint64_t end = (uint64_t)(offset < 0 ? st.st_size : offset) + size,
		       held = (uint64_t)st.st_blocks * STAT_BLOCK;
	char link[32], path[PATH_MAX] = "";
	snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	if (end <= held || occupied_bytes() == 0 || readlink(link, path, sizeof(path) - 1) < 0 ||
		strncmp(path, data, strlen(data)) != 0 || end - held <= free_bytes(data))
		return false;
	errno = ENOSPC;
	return true;
}

int statvfs(const char *restrict file, struct statvfs *restrict buf)
{
	int (*real)(const char *, struct statvfs *);
	*(void **)&real = dlsym(RTLD_NEXT, "statvfs");
	const char *data = getenv("SICK_DATA");
	const int result = real(file, buf);
	if (result == 0 && data != NULL) {
		buf->f_blocks = disk_bytes() / buf->f_frsize;
		buf->f_bfree = buf->f_bavail = free_bytes(data) / buf->f_frsize;
	}
	return result;
}

ssize_t write(int fd, const void *buf, size_t n)
{
	return lacks_space(fd, -1, n) ? -1 : syscall(SYS_write, fd, buf, n);
}

ssize_t pwritev(int fd, const struct iovec *iovec, int count, off_t offset)
{
	uint64_t size = 0;
	for (int i = 0; i < count; i++)
		size += iovec[i].iov_len;
	return lacks_space(fd, offset, size) ? -1 : syscall(SYS_pwritev, fd, iovec, count, offset, 0L);
}

int fallocate(int fd, int mode, off_t offset, off_t len)
{
	return lacks_space(fd, offset, (uint64_t)len) ? -1 : (int)syscall(SYS_fallocate, fd, mode, offset, len);
}
