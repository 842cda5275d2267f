/* See torn_line.h. Each `feed read` holds a shared lock on its file, so that none truncates what another is writing. */
#include "tools/feed/torn_line.h"

#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define EVENT_BEGINNING "{\"event\":\""

int torn_line_open(void)
{
	struct stat status;

	if (fstat(STDOUT_FILENO, &status) != 0 || !S_ISREG(status.st_mode))
		return -1;
	const int file = open("/proc/self/fd/1", O_RDONLY | O_CLOEXEC);

	if (file < 0)
		return -1;
	(void)flock(file, LOCK_SH | LOCK_NB);
	/* After an earlier run's failed write, the page cache may show lines that the disk lacks. If the disk still
	 * fails, so does the sync of the first batch. */
	(void)fdatasync(file);
	(void)posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED);
	return file;
}

/* The offset after the last newline, or 0 if there is none. -1: see errno. */
static off_t last_line(int file, off_t size)
{
	char block[4096];

	for (off_t end = size; end > 0;) {
		const off_t begin = end > (off_t)sizeof(block) ? end - (off_t)sizeof(block) : 0;
		const ssize_t count = pread(file, block, (size_t)(end - begin), begin);

		if (count < 0)
			return -1;
		for (ssize_t i = count; i > 0; i--)
			if (block[i - 1] == '\n')
				return begin + i;
		end = begin;
	}
	return 0;
}

static bool begins_event(int file, off_t line)
{
	char beginning[sizeof(EVENT_BEGINNING) - 1];
	const ssize_t count = pread(file, beginning, sizeof(beginning), line);

	return count > 0 && memcmp(beginning, EVENT_BEGINNING, (size_t)count) == 0;
}

bool torn_line_repair(int file)
{
	if (file < 0)
		return true;
	const bool alone = flock(file, LOCK_EX | LOCK_NB) == 0;
	const off_t size = lseek(file, 0, SEEK_END), line = size < 0 ? -1 : last_line(file, size);
	const bool at_end =
		(fcntl(STDOUT_FILENO, F_GETFL) & O_APPEND) != 0 || lseek(STDOUT_FILENO, 0, SEEK_CUR) == size;
	bool whole = line == size || !at_end;

	if (line >= 0 && !whole && alone && begins_event(file, line))
		whole = ftruncate(STDOUT_FILENO, line) == 0 && lseek(STDOUT_FILENO, line, SEEK_SET) == line;
	if (line >= 0 && !whole)
		whole = write(STDOUT_FILENO, "\n", 1) == 1;
	(void)flock(file, LOCK_SH | LOCK_NB);
	return whole;
}

void torn_line_undo(int file, off_t begin, size_t size)
{
	if (file < 0)
		return;
	if (flock(file, LOCK_EX | LOCK_NB) == 0 && begin >= 0 && lseek(file, 0, SEEK_END) == begin + (off_t)size &&
		ftruncate(STDOUT_FILENO, begin) == 0)
		(void)lseek(STDOUT_FILENO, begin, SEEK_SET);
	(void)flock(file, LOCK_SH | LOCK_NB);
}
