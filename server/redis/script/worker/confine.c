/* See server/redis/script/worker/confine.h. */
#include "server/redis/script/worker/confine.h"

#include <errno.h>
#include <fcntl.h>
#include <seccomp.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "server/redis/script/protocol.h"

/* Address space beyond that at startup. It bounds what the Lua allocator does not see, such as cjson's buffers. */
static const rlim_t address_space_max = (rlim_t)6 * SCRIPT_MEMORY_MAX;

/* If memory runs out, the kernel should kill a worker rather than the node. */
static void prefer_oom_kill(void)
{
	static const char score[] = "1000";
	const int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);

	if (fd < 0)
		return;
	const ssize_t written = write(fd, score, sizeof(score) - 1);
	(void)written;
	close(fd);
}

static bool limit_memory(void)
{
	const int fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
	char pages[32] = "";
	struct rlimit limit;

	if (fd < 0)
		return false;
	const ssize_t size = read(fd, pages, sizeof(pages) - 1);
	close(fd);
	if (size <= 0 || getrlimit(RLIMIT_AS, &limit) != 0)
		return false;
	const rlim_t wanted = strtoull(pages, NULL, 10) * (rlim_t)sysconf(_SC_PAGESIZE) + address_space_max;
	limit.rlim_cur = limit.rlim_max = wanted < limit.rlim_cur ? wanted : limit.rlim_cur;
	return setrlimit(RLIMIT_AS, &limit) == 0;
}

static bool filter_system_calls(void)
{
	const int unconditional[] = { SCMP_SYS(brk), SCMP_SYS(munmap), SCMP_SYS(mremap), SCMP_SYS(madvise),
		SCMP_SYS(futex), SCMP_SYS(clock_gettime), SCMP_SYS(exit), SCMP_SYS(exit_group),
		SCMP_SYS(sigaltstack) /* For AddressSanitizer. */ };
	const struct scmp_arg_cmp to_node = SCMP_A0(SCMP_CMP_EQ, STDIN_FILENO, 0);
	const struct scmp_arg_cmp not_executable = SCMP_A2(SCMP_CMP_MASKED_EQ, PROT_EXEC, 0);
	scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(EPERM));

	if (!filter)
		return false;
	bool ok = seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(read), 1, to_node) == 0 &&
		  seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(write), 1, to_node) == 0 &&
		  seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(mmap), 1, not_executable) == 0;
	for (size_t i = 0; ok && i < sizeof(unconditional) / sizeof(unconditional[0]); i++)
		ok = seccomp_rule_add(filter, SCMP_ACT_ALLOW, unconditional[i], 0) == 0;
	ok = ok && seccomp_load(filter) == 0;
	seccomp_release(filter);
	return ok;
}

bool worker_confine(void)
{
	static const struct rlimit no_core = { 0, 0 };

	prefer_oom_kill();
	prctl(PR_SET_NAME, SCRIPT_WORKER_NAME, 0, 0, 0);
	return limit_memory() && setrlimit(RLIMIT_CORE, &no_core) == 0 && prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) == 0 &&
	       prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) == 0 && filter_system_calls();
}
