/* See other_files.h. */
#include "server/node/encryption/other_files.h"

#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "server/node/core.h"
#include "storage/encryption/private_file.h"
#include "storage/access_log/store.h"

enum { FILE_NAME_MAX = 256 };

struct visit {
	/* The file need not exist. */
	enum status (*fn)(const struct visit *visit, const char *dir, const char *name, const char *temporary_name);
	struct data_keys *keys;
	key_usage_fn *usage;
	void *usage_arg;
	char jobs_dir[DISK_PATH_MAX];
	enum status status; /* The first failure. */
};

static void visit_file(struct visit *visit, const char *dir, const char *name, const char *temporary_name)
{
	const enum status status = visit->fn(visit, dir, name, temporary_name);

	if (visit->status == STATUS_OK)
		visit->status = status;
}

/* A restore job is STEM.job, and is written through STEM.new. A crash may leave only that. */
static bool visit_job(void *arg, const char *found)
{
	struct visit *visit = arg;
	const char *suffix = strrchr(found, '.');
	char name[FILE_NAME_MAX], temporary_name[FILE_NAME_MAX];

	if (suffix == NULL || (strcmp(suffix, ".job") != 0 && strcmp(suffix, ".new") != 0))
		return true;
	snprintf(name, sizeof(name), "%.*s.job", (int)(suffix - found), found);
	snprintf(temporary_name, sizeof(temporary_name), "%.*s.new", (int)(suffix - found), found);
	visit_file(visit, visit->jobs_dir, name, temporary_name);
	return true;
}

static enum status visit_small_files(struct visit *visit, const char *data)
{
	static const char *const names[][2] = {
		{ "MAP", "MAP.new" },
		{ "RULES", "RULES.new" },
		{ "BACKUP_KEYS", "BACKUP_KEYS.new" },
		{ "EXCLUSIONS", "EXCLUSIONS.new" },
	};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		visit_file(visit, data, names[i][0], names[i][1]);
	enum status status = small_file_path(data, "restore", visit->jobs_dir);
	if (status == STATUS_OK)
		status = disk_list(visit->jobs_dir, visit_job, visit);
	return status == STATUS_OK || status == STATUS_NOT_FOUND ? visit->status : status;
}

static enum status measure(const struct visit *visit, const char *dir, const char *name, const char *temporary_name)
{
	const enum status status = private_file_usage(dir, name, visit->usage, visit->usage_arg);

	return status == STATUS_OK ? private_file_usage(dir, temporary_name, visit->usage, visit->usage_arg) : status;
}

enum status other_files_usage(const char *data, key_usage_fn *fn, void *arg)
{
	struct visit visit = { .fn = measure, .usage = fn, .usage_arg = arg };
	const enum status status = visit_small_files(&visit, data);

	return status == STATUS_OK ? log_store_key_usage(data, fn, arg) : status;
}

static enum status rewrite(const struct visit *visit, const char *dir, const char *name, const char *temporary_name)
{
	const enum status status = private_file_reencrypt(dir, name, temporary_name, visit->keys);

	if (status != STATUS_OK)
		log_warn("cannot encrypt a file with the active key", LOG_S("file", name),
			LOG_S("status", status_text(status)));
	return status;
}

void other_files_reencrypt(struct node *node)
{
	struct visit visit = { .fn = rewrite, .keys = node_data_keys(node) };

	(void)!visit_small_files(&visit, node_data_path(node)); /* The next measurement shows what is left. */
}
