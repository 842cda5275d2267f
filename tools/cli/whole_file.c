/* See tools/cli/whole_file.h. */
#include "tools/cli/whole_file.h"

#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/durable.h"

static char final_path[PATH_MAX], partial_path[PATH_MAX + 32]; /* partial_path is empty if there is no such file. */

static void remove_partial(void)
{
	if (partial_path[0] != '\0')
		(void)unlink(partial_path);
	partial_path[0] = '\0';
}

static void on_signal(int number)
{
	remove_partial();
	(void)signal(number, SIG_DFL);
	(void)raise(number);
}

static void remove_partial_on_signals(void)
{
	static const int numbers[] = { SIGINT, SIGTERM, SIGHUP, SIGXFSZ };

	for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
		if (signal(numbers[i], on_signal) == SIG_IGN)
			(void)signal(numbers[i], SIG_IGN);
}

FILE *whole_file_open(const char *path)
{
	struct stat existing;

	if (stat(path, &existing) == 0 && !S_ISREG(existing.st_mode))
		return fopen(path, "we");
	if (realpath(path, final_path) == NULL)
		snprintf(final_path, sizeof(final_path), "%s", path);
	snprintf(partial_path, sizeof(partial_path), "%s.partial-XXXXXX", final_path);
	const int fd = mkstemp(partial_path);
	if (fd < 0) {
		partial_path[0] = '\0';
		return NULL;
	}
	remove_partial_on_signals();
	FILE *file = fdopen(fd, "w");
	if (file == NULL)
		abort();
	return file;
}

int whole_file_commit(FILE *file)
{
	int error = durable_close(file, NULL);

	if (error == 0 && partial_path[0] != '\0')
		error = durable_rename(partial_path, final_path);
	if (error != 0)
		remove_partial();
	partial_path[0] = '\0';
	return error;
}

void whole_file_discard(FILE *file)
{
	(void)fclose(file);
	remove_partial();
}
