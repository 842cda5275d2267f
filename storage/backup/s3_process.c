/* Runs a credential process; see storage/backup/s3_fetch.h. Its standard error is discarded, because it may hold a
 * secret and a backup's errors reach the log, the map and domctl. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "storage/backup/s3_fetch.h"

#define BY_HAND "; run it as the node's user to see its messages"

enum { POLL_MS = 20, KILL_WAIT_MS = 1000 };

struct child {
	pid_t pid; /* Also its process group. 0 once it has been reaped. */
	int pipe;  /* Its standard output; does not block. -1 after the end. */
	int wait_status;
	size_t size;
	char output[S3_FETCH_REPLY_MAX];
};

/* The node's threads block or ignore signals, and the child must not inherit that. Returns an errno. */
static int spawn(const char *command, int output, pid_t *pid)
{
	char *const arguments[] = { (char *)"sh", (char *)"-c", (char *)command, NULL };
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attributes;
	sigset_t none, all;

	sigemptyset(&none);
	sigfillset(&all);
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setsigmask(&attributes, &none);
	posix_spawnattr_setsigdefault(&attributes, &all);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP);
	posix_spawn_file_actions_init(&actions);
	const bool planned = posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO) == 0 &&
			     posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDWR, 0) == 0 &&
			     posix_spawn_file_actions_adddup2(&actions, STDIN_FILENO, STDERR_FILENO) == 0 &&
			     posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1) == 0;
	const int error = planned ? posix_spawn(pid, "/bin/sh", &actions, &attributes, arguments, environ) : ENOMEM;

	posix_spawn_file_actions_destroy(&actions);
	posix_spawnattr_destroy(&attributes);
	return error;
}

static enum status start(const char *command, struct child *child, struct backup_error *error)
{
	int ends[2] = { -1, -1 };
	int failure = pipe2(ends, O_CLOEXEC) == 0 && fcntl(ends[0], F_SETFL, O_NONBLOCK) == 0 ? 0 : errno;

	if (failure == 0)
		failure = spawn(command, ends[1], &child->pid);
	if (ends[1] >= 0)
		close(ends[1]);
	child->pipe = ends[0];
	if (failure == 0)
		return STATUS_OK;
	child->pid = 0;
	return backup_fail(error, STATUS_CANNOT_CONNECT, "cannot start s3.credential_process: %s", strerror(failure));
}

static void read_available(struct child *child)
{
	while (child->pipe >= 0 && child->size < sizeof(child->output)) {
		const ssize_t size =
			read(child->pipe, child->output + child->size, sizeof(child->output) - child->size);

		if (size < 0)
			return;
		child->size += (size_t)size;
		if (size == 0) {
			close(child->pipe);
			child->pipe = -1;
		}
	}
}

/* Does not wait for the end of the output, because an agent that the command starts may keep the pipe open. */
static enum status await_exit(struct child *child, struct s3_stop stop, struct backup_error *error)
{
	const uint64_t deadline_ns = clock_boot_ns() + (uint64_t)S3_FETCH_TIMEOUT_S * 1000000000;

	while (child->pid != 0) {
		if (stop.is_wanted(stop.arg))
			return backup_fail(error, STATUS_CANCELLED, "s3.credential_process was stopped");
		if (clock_boot_ns() >= deadline_ns)
			return backup_fail(error, STATUS_CANNOT_CONNECT,
				"s3.credential_process did not end within %d s" BY_HAND, S3_FETCH_TIMEOUT_S);
		poll(&(struct pollfd){ .fd = child->pipe, .events = POLLIN }, 1, POLL_MS);
		if (waitpid(child->pid, &child->wait_status, WNOHANG) != 0)
			child->pid = 0;
		read_available(child);
		if (child->size == sizeof(child->output))
			return backup_fail(
				error, STATUS_DENIED, "s3.credential_process printed %zu bytes or more", child->size);
	}
	return STATUS_OK;
}

static enum status take_result(const struct child *child, struct s3_keys *keys, struct backup_error *error)
{
	const int code = WEXITSTATUS(child->wait_status);

	if (WIFSIGNALED(child->wait_status))
		return backup_fail(error, STATUS_CANNOT_CONNECT, "s3.credential_process was killed by signal %d",
			WTERMSIG(child->wait_status));
	if (code == 126 || code == 127) /* The shell's. */
		return backup_fail(error, STATUS_DENIED,
			"s3.credential_process exited with status %d: its program is missing or not executable", code);
	if (code != 0)
		return backup_fail(
			error, STATUS_CANNOT_CONNECT, "s3.credential_process exited with status %d" BY_HAND, code);
	const char *problem = s3_keys_from_json(bytes_of(child->output, child->size), keys);

	return problem ? backup_fail(
				 error, STATUS_DENIED, "the output of s3.credential_process is invalid: %s", problem)
		       : STATUS_OK;
}

static void *reap(void *pid)
{
	while (waitpid(*(pid_t *)pid, NULL, 0) < 0 && errno == EINTR)
		continue;
	free(pid);
	return NULL;
}

/* Without memory or a thread, the process stays a zombie until the node ends. */
static void reap_in_background(pid_t pid)
{
	pid_t *copy = malloc(sizeof(*copy));
	pthread_t thread;

	if (!copy)
		return;
	*copy = pid;
	if (pthread_create(&thread, NULL, reap, copy) == 0)
		pthread_detach(thread);
	else
		free(copy);
}

/* A process outlives SIGKILL if it hangs on a dead mount, or has changed its user. */
static void end_child(pid_t pid)
{
	const uint64_t deadline_ns = clock_boot_ns() + (uint64_t)KILL_WAIT_MS * 1000000;

	kill(-pid, SIGKILL);
	while (waitpid(pid, NULL, WNOHANG) == 0) {
		if (clock_boot_ns() >= deadline_ns) {
			log_warn("s3.credential_process cannot be killed and is left running",
				LOG_U("pid", (uint64_t)pid));
			reap_in_background(pid);
			return;
		}
		poll(NULL, 0, POLL_MS);
	}
}

enum status s3_fetch_from_process(
	const struct s3_source *source, struct s3_stop stop, struct s3_keys *keys, struct backup_error *error)
{
	struct child child = { 0 };
	enum status status = start(source->process, &child, error);

	if (status == STATUS_OK)
		status = await_exit(&child, stop, error);
	if (status == STATUS_OK)
		status = take_result(&child, keys, error);
	if (child.pid != 0)
		end_child(child.pid);
	if (child.pipe >= 0)
		close(child.pipe);
	backup_wipe(child.output, child.size);
	return status;
}
