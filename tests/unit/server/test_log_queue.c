/* Each test logs from a child process whose stderr is a pipe that the test reads late or never. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "server/daemon/process/crash.h"
#include "server/daemon/thread/log_queue.h"

enum { LINES = 30000, CHILD_TIMEOUT_S = 60 };

/* qemu reports the child's abort on the same pipe, and would wait for room in it. */
#ifdef DOMICILE_TEST_QEMU
static const bool emulated = true;
#else
static const bool emulated = false;
#endif

struct child {
	pid_t pid;
	FILE *log;
	uint64_t dropped;
};

static void log_and_abort(int report_fd)
{
	alarm(CHILD_TIMEOUT_S);
	prctl(PR_SET_DUMPABLE, 0);
	if (!log_queue_start())
		_exit(1);
	crash_handlers_install();
	for (unsigned i = 1; i < LINES; i++)
		log_info("filler", LOG_U("number", i));
	log_error("fatal", LOG_U("number", LINES));
	uint64_t dropped = log_queue_dropped();
	if (write(report_fd, &dropped, sizeof(dropped)) < 0)
		_exit(1);
	abort();
}

/* Returns once the child has logged all its lines, none of which has been read. */
static struct child start_child(int stderr_flags)
{
	int log[2], report[2];

	assert_int_equal(pipe(log), 0);
	assert_int_equal(pipe(report), 0);
	assert_int_equal(fcntl(log[1], F_SETFL, stderr_flags), 0);
	struct child child = { .pid = fork() };
	if (child.pid == 0) {
		dup2(log[1], STDERR_FILENO);
		log_and_abort(report[1]);
	}
	close(log[1]);
	close(report[1]);
	assert_int_equal(read(report[0], &child.dropped, sizeof(child.dropped)), sizeof(child.dropped));
	assert_true(child.dropped > 0);
	close(report[0]);
	child.log = fdopen(log[0], "r");
	return child;
}

static void expect_abort(struct child child)
{
	int status;

	assert_int_equal(waitpid(child.pid, &status, 0), child.pid);
	assert_true(WIFSIGNALED(status));
	assert_int_equal(WTERMSIG(status), SIGABRT);
	fclose(child.log);
}

static void every_line_is_written_or_counted_and_the_last_survives(void **state)
{
	(void)state;
	for (unsigned nonblocking = 0; nonblocking < 2; nonblocking++) {
		struct child child = start_child(nonblocking ? O_NONBLOCK : 0);
		char line[LOG_LINE_MAX];
		uint64_t count = 0, last = 0;
		for (; fgets(line, sizeof(line), child.log); count++) {
			if (emulated && strncmp(line, "qemu:", 5) == 0)
				break;
			assert_memory_equal(line, "time=", 5);
			uint64_t number = strtoull(strrchr(line, '=') + 1, NULL, 10);
			assert_true(number > last);
			last = number;
		}
		assert_int_equal(last, LINES);
		assert_int_equal(count + child.dropped, LINES);
		expect_abort(child);
	}
}

static void a_crash_does_not_hang_on_a_full_pipe(void **state)
{
	(void)state;
	expect_abort(start_child(emulated ? O_NONBLOCK : 0));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_line_is_written_or_counted_and_the_last_survives),
		cmocka_unit_test(a_crash_does_not_hang_on_a_full_pipe),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
