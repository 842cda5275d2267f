/* An LD_PRELOAD shim that makes a node sick while a file exists. With the file named by SICK_CLOCK, the wall clock is
 * SICK_CLOCK_S seconds ahead, or else 8 hours. With the one named by SICK_DISK, fdatasync takes 300 ms longer. */
#include <stdbool.h>
#include <stdlib.h>
#include <sys/syscall.h>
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
