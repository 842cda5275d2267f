/* See machine.h. The systemd unit hides /proc/meminfo and /proc/sys, so system calls supply those values. */
#define _GNU_SOURCE /* sched_getaffinity */
#include "server/daemon/process/machine.h"

#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/units.h"
#include "policy/map/host.h"

enum { LINE_SIZE = 64, HOSTNAME_SIZE = 256 };

/* The rest of the first line that starts with `prefix`, without its end. "" if there is none. */
static char *read_field(const char *dir, const char *name, const char *prefix, char line[LINE_SIZE])
{
	char path[PATH_MAX];
	const int size = snprintf(path, sizeof(path), "%s/%s", dir, name);
	FILE *file = size < (int)sizeof(path) ? fopen(path, "re") : NULL;
	bool found = false;

	while (file != NULL && !found && fgets(line, LINE_SIZE, file) != NULL)
		found = strncmp(line, prefix, strlen(prefix)) == 0;
	if (file != NULL)
		fclose(file);
	line[found ? strcspn(line, "\n") : 0] = '\0';
	return found ? line + strlen(prefix) : line;
}

static char *read_line(const char *dir, const char *name, char line[LINE_SIZE])
{
	return read_field(dir, name, "", line);
}

/* "max" and "-1", which mean no limit, are not numbers. */
static void limit_memory(struct machine *machine, const char *text)
{
	uint64_t limit;

	if (parse_u64(text, &limit) && limit < machine->memory)
		machine->memory = limit;
}

static void limit_cores(struct machine *machine, const char *quota_text, const char *period_text)
{
	uint64_t quota;
	uint64_t period;

	if (parse_u64(quota_text, &quota) && parse_u64(period_text, &period) && period > 0 &&
		quota / period < machine->cores)
		machine->cores = quota < period ? 1 : (uint32_t)(quota / period);
}

/* Tries the files of both cgroup versions. */
static void apply_limits(struct machine *machine, const char *dir)
{
	char line[LINE_SIZE];
	char period[LINE_SIZE];

	limit_memory(machine, read_line(dir, "memory.max", line));
	limit_memory(machine, read_line(dir, "memory.high", line));
	limit_memory(machine, read_line(dir, "memory.limit_in_bytes", line));
	/* In version 1, only this shows the limit of an ancestor that the container cannot see. */
	limit_memory(machine, read_field(dir, "memory.stat", "hierarchical_memory_limit ", line));
	limit_cores(machine, read_line(dir, "cpu.cfs_quota_us", line), read_line(dir, "cpu.cfs_period_us", period));
	char *space = strchr(read_line(dir, "cpu.max", line), ' ');

	if (space != NULL) {
		*space = '\0';
		limit_cores(machine, line, space + 1);
	}
}

/* `entry` is a line of /proc/self/cgroup: ID:CONTROLLERS:PATH, without controllers in version 2. The limits of every
 * ancestor apply too. A container may see its own cgroup as the root, so the lower directories need not exist. */
static void apply_hierarchy(struct machine *machine, const char *root, char *entry)
{
	char *controllers = strchr(entry, ':');
	char *path = controllers == NULL ? NULL : strchr(controllers + 1, ':');
	char dir[PATH_MAX];

	if (path == NULL)
		return;
	*path++ = '\0';
	path[strcspn(path, "\n")] = '\0';
	for (char *end = path + strlen(path); end != NULL; end = strrchr(path, '/')) {
		*end = '\0';
		if (snprintf(dir, sizeof(dir), "%s/sys/fs/cgroup/%s%s", root, controllers + 1, path) < (int)sizeof(dir))
			apply_limits(machine, dir);
	}
}

static void apply_cgroups(struct machine *machine, const char *root)
{
	char line[PATH_MAX];

	snprintf(line, sizeof(line), "%s/proc/self/cgroup", root);
	FILE *file = fopen(line, "re");

	if (file == NULL)
		return;
	while (fgets(line, sizeof(line), file) != NULL)
		apply_hierarchy(machine, root, line);
	fclose(file);
}

/* Clones of an image may share the machine ID, and unconfigured machines the host name, so the host has both. The ID is
 * confidential (machine-id(5)), and only 32 bits of a hash of it are shown. */
static void find_host(struct machine *machine, const char *root)
{
	char hostname[HOSTNAME_SIZE] = "";
	char name[HOSTNAME_SIZE + LINE_SIZE];
	char machine_id[LINE_SIZE];

	if (gethostname(hostname, sizeof(hostname) - 1) != 0)
		return;
	if (read_line(root, "etc/machine-id", machine_id)[0] == '\0')
		snprintf(name, sizeof(name), "%s", hostname);
	else
		snprintf(name, sizeof(name), "%s-%08x", hostname, (unsigned)hash64(bytes_text(machine_id)));
	host_from_name(name, machine->host);
}

struct machine machine_probe(const char *root)
{
	struct machine machine = { .memory = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE) };
	cpu_set_t allowed;
	const long cores = sched_getaffinity(0, sizeof(allowed), &allowed) == 0 ? CPU_COUNT(&allowed)
										: sysconf(_SC_NPROCESSORS_ONLN);

	machine.physical_memory = machine.memory;
	machine.cores = cores > 0 ? (uint32_t)cores : 1;
	apply_cgroups(&machine, root);
	find_host(&machine, root);
	return machine;
}
