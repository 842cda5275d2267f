/* Reads cgroup limits and the machine ID from a made-up root directory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "policy/map/host.h"
#include "server/daemon/process/machine.h"

enum { PATHS_MAX = 32, PATH_SIZE = 256, MIB = 1 << 20 };

static char created[PATHS_MAX][PATH_SIZE]; /* The first is the root. */
static unsigned created_count;

static int make_root(void **state)
{
	(void)state;
	snprintf(created[0], PATH_SIZE, "/tmp/domicile-machine-XXXXXX");
	created_count = 1;
	return mkdtemp(created[0]) == NULL;
}

static int remove_root(void **state)
{
	(void)state;
	while (created_count > 1)
		(void)remove(created[--created_count]); /* A file that was rewritten is listed twice. */
	return rmdir(created[0]);
}

static void put(const char *name, const char *text)
{
	char path[PATH_SIZE];

	assert_true(snprintf(path, sizeof(path), "%s/%s", created[0], name) < PATH_SIZE);
	for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
		*slash = '\0';
		if (mkdir(path, 0700) == 0)
			memcpy(created[created_count++], path, PATH_SIZE);
		*slash = '/';
	}
	FILE *file = fopen(path, "w");

	assert_non_null(file);
	fputs(text, file);
	fclose(file);
	memcpy(created[created_count++], path, PATH_SIZE);
}

static void version_2_takes_the_lowest_limit_of_all_ancestors(void **state)
{
	(void)state;
	put("proc/self/cgroup", "0::/a.slice/b:c.service\n");
	put("sys/fs/cgroup/a.slice/memory.max", "209715200\n");
	put("sys/fs/cgroup/a.slice/cpu.max", "50000 100000\n");
	put("sys/fs/cgroup/a.slice/b:c.service/memory.max", "max\n");
	put("sys/fs/cgroup/a.slice/b:c.service/cpu.max", "max 100000\n");
	assert_int_equal(machine_probe(created[0]).memory, 200 * MIB);
	assert_int_equal(machine_probe(created[0]).cores, 1);
	put("sys/fs/cgroup/a.slice/b:c.service/memory.high", "104857600\n");
	assert_int_equal(machine_probe(created[0]).memory, 100 * MIB);
}

static void a_version_1_container_sees_its_cgroup_as_the_root(void **state)
{
	(void)state;
	put("proc/self/cgroup", "5:memory:/docker/abc\n4:cpu,cpuacct:/docker/abc\n1:name=systemd:/docker/abc\n");
	put("sys/fs/cgroup/memory/memory.limit_in_bytes", "104857600\n");
	put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us", "150000\n");
	put("sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us", "100000\n");
	assert_int_equal(machine_probe(created[0]).memory, 100 * MIB);
	assert_int_equal(machine_probe(created[0]).cores, 1);
	put("sys/fs/cgroup/memory/memory.stat", "rss 1\nhierarchical_memory_limit 52428800\ntotal_rss 1\n");
	assert_int_equal(machine_probe(created[0]).memory, 50 * MIB);
}

static void absent_and_malformed_limits_change_nothing(void **state)
{
	const struct machine whole = machine_probe(created[0]);

	(void)state;
	put("proc/self/cgroup", "\nnonsense\n1:\n2:memory:/\n3:cpu:/\n0::/");
	put("sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712\n");
	put("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
	put("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
	put("sys/fs/cgroup/cpu.max", "1 0\n");
	put("sys/fs/cgroup/memory.max", "");
	assert_int_equal(machine_probe(created[0]).memory, whole.memory);
	assert_int_equal(machine_probe(created[0]).cores, whole.cores);
}

static void equal_host_names_differ_by_machine_id(void **state)
{
	(void)state;
	put("etc/machine-id", "0123456789abcdef0123456789abcdef\n");
	const struct machine first = machine_probe(created[0]);

	put("etc/machine-id", "0123456789abcdef0123456789abcde0\n");
	const struct machine second = machine_probe(created[0]);

	assert_true(host_is_valid(first.host));
	assert_null(strstr(first.host, "01234567"));
	assert_string_not_equal(first.host, second.host);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			version_2_takes_the_lowest_limit_of_all_ancestors, make_root, remove_root),
		cmocka_unit_test_setup_teardown(
			a_version_1_container_sees_its_cgroup_as_the_root, make_root, remove_root),
		cmocka_unit_test_setup_teardown(absent_and_malformed_limits_change_nothing, make_root, remove_root),
		cmocka_unit_test_setup_teardown(equal_host_names_differ_by_machine_id, make_root, remove_root),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
