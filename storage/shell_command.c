/* See storage/shell_command.h. */
#define _GNU_SOURCE
#include "storage/shell_command.h"

#include <assert.h>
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

enum { POLL_MS = 20, KILL_WAIT_MS = 1000 };

struct child {
	pid_t pid; /* Also its process group. 0 once it has been reaped. */
	int pipe;  /* Its standard output; does not block. -1 after the end. */
	int wait_status;
	size_t size; /* Of its output so far. */
};

/* The node's threads block or ignore signals, and the child must not inherit that. Returns an errno. */
static int spawn(const char *command, int input, int output, pid_t *pid)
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
			     posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO) == 0 &&
			     posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0) == 0 &&
			     posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1) == 0;
	const int error = planned ? posix_spawn(pid, "/bin/sh", &actions, &attributes, arguments, environ) : ENOMEM;

	posix_spawn_file_actions_destroy(&actions);
	posix_spawnattr_destroy(&attributes);
	return error;
}

static void close_if_open(int fd)
{
	if (fd >= 0)
		close(fd);
}

/* The input is in its pipe before the child starts, so the write cannot block or raise SIGPIPE. Returns an errno. */
static int start(const struct shell_command *command, struct child *child)
{
	const struct bytes text = command->input;
	int input[2] = { -1, -1 }, output[2] = { -1, -1 };
	const bool piped = pipe2(input, O_CLOEXEC) == 0 &&
			   (text.size == 0 || write(input[1], text.data, text.size) > 0) &&
			   pipe2(output, O_CLOEXEC) == 0 && fcntl(output[0], F_SETFL, O_NONBLOCK) == 0;
	const int failure = piped ? spawn(command->text, input[0], output[1], &child->pid) : errno;

	close_if_open(input[0]);
	close_if_open(input[1]);
	close_if_open(output[1]);
	child->pipe = output[0];
	if (failure != 0)
		child->pid = 0;
	return failure;
}

static void read_available(const struct shell_command *command, struct child *child)
{
	while (child->pipe >= 0 && child->size < command->output_capacity) {
		const ssize_t size =
			read(child->pipe, command->output + child->size, command->output_capacity - child->size);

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
static enum shell_end await_exit(const struct shell_command *command, struct child *child)
{
	const uint64_t deadline_ns = clock_boot_ns() + (uint64_t)command->timeout_s * 1000000000;

	while (child->pid != 0) {
		if (command->stop_wanted(command->arg))
			return SHELL_STOPPED;
		if (clock_boot_ns() >= deadline_ns)
			return SHELL_TIMED_OUT;
		poll(&(struct pollfd){ .fd = child->pipe, .events = POLLIN }, 1, POLL_MS);
		if (waitpid(child->pid, &child->wait_status, WNOHANG) != 0)
			child->pid = 0;
		read_available(command, child);
		if (child->size == command->output_capacity)
			return SHELL_OUTPUT_FULL;
	}
	return WIFSIGNALED(child->wait_status) ? SHELL_SIGNALED : SHELL_EXITED;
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
static void end_child(pid_t pid, const char *setting)
{
	const uint64_t deadline_ns = clock_boot_ns() + (uint64_t)KILL_WAIT_MS * 1000000;

	kill(-pid, SIGKILL);
	while (waitpid(pid, NULL, WNOHANG) == 0) {
		if (clock_boot_ns() >= deadline_ns) {
			log_warn("a command cannot be killed and is left running", LOG_S("setting", setting),
				LOG_U("pid", (uint64_t)pid));
			reap_in_background(pid);
			return;
		}
		poll(NULL, 0, POLL_MS);
	}
}

struct shell_result shell_command_run(const struct shell_command *command)
{
	struct child child = { 0 };

	assert(command->input.size <= SHELL_INPUT_MAX);
	struct shell_result result = { .end = SHELL_NOT_STARTED, .code = start(command, &child) };

	if (result.code == 0) {
		result.end = await_exit(command, &child);
		result.code =
			result.end == SHELL_SIGNALED ? WTERMSIG(child.wait_status) : WEXITSTATUS(child.wait_status);
	}
	if (child.pid != 0)
		end_child(child.pid, command->setting);
	close_if_open(child.pipe);
	result.output_size = child.size;
	return result;
}
