/* See server/redis/script/process.h. */
#define _GNU_SOURCE
#include "server/redis/script/process.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "server/redis/script/protocol.h"

/* The rest of the environment may hold secrets. */
static char *library_path(void)
{
	static const char prefix[] = "LD_LIBRARY_PATH=";

	for (char **entry = environ; *entry; entry++)
		if (strncmp(*entry, prefix, strlen(prefix)) == 0)
			return *entry;
	return NULL;
}

static int plan_descriptors(posix_spawn_file_actions_t *actions, int socket)
{
	int error = posix_spawn_file_actions_adddup2(actions, socket, STDIN_FILENO);

	if (error == 0)
		error = posix_spawn_file_actions_addopen(actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
	if (error == 0)
		error = posix_spawn_file_actions_adddup2(actions, STDOUT_FILENO, STDERR_FILENO);
	return error != 0 ? error : posix_spawn_file_actions_addclosefrom_np(actions, STDERR_FILENO + 1);
}

/* /proc/self/exe is the running version even after a package upgrade has replaced the file. Signals are blocked, so
 * that a SIGTERM to the whole service lets the node finish its scripts. */
static int spawn(pid_t *pid, int socket)
{
	char *arguments[] = { SCRIPT_WORKER_NAME, SCRIPT_WORKER_FLAG, NULL };
	char *environment[] = { library_path(), NULL };
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attributes;
	sigset_t all;

	sigfillset(&all);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setsigmask(&attributes, &all);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
	posix_spawn_file_actions_init(&actions);
	int error = plan_descriptors(&actions, socket);
	if (error == 0)
		error = posix_spawn(pid, "/proc/self/exe", &actions, &attributes, arguments, environment);
	posix_spawn_file_actions_destroy(&actions);
	posix_spawnattr_destroy(&attributes);
	return error;
}

int script_process_start(pid_t *pid, int *fd)
{
	int pair[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
		return errno;
	const int error = fcntl(pair[0], F_SETFL, O_NONBLOCK) == 0 ? spawn(pid, pair[1]) : errno;
	close(pair[1]);
	if (error != 0)
		close(pair[0]);
	else
		*fd = pair[0];
	return error;
}

bool script_process_reap(pid_t pid, bool wait)
{
	pid_t result;

	do
		result = waitpid(pid, NULL, wait ? 0 : WNOHANG);
	while (result < 0 && errno == EINTR);
	return result != 0;
}
