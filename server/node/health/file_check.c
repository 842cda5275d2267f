/* See file_check.h. The owner of a small file reads the spare by itself, and decides what the loss of both means. */
#include "server/node/health/file_check.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/io_error.h"
#include "base/log.h"
#include "server/node/core.h"
#include "server/node/health/damage.h"
#include "server/node/ledger/node_ledger.h"
#include "server/node/node_job.h"
#include "storage/identity.h"
#include "storage/ledger/ledger.h"
#include "storage/ledger/evidence.h"
#include "storage/salvage.h"
#include "storage/small_file.h"

enum { FILE_NAME_MAX = 256, FINDINGS_MAX = 16 };

static const struct {
	const char *name;
	bool disposable; /* Its owner does without it, and may never write it again. */
} small_files[] = {
	{ "DAMAGE", false },
	{ "IDENTITY", false },
	{ "DATA_KEYS", false },
	{ "PROGRESS", false },
	{ "MAP", true },
	{ "RULES", false },
	{ "FENCES", false },
	{ "CRLS", false },
	{ "CRLS.accepted", false },
	{ "ERASURES", false },
	{ "EXCLUSIONS", false },
	{ "BACKUP_KEYS", false },
	{ "UNFORWARDED", false },
	{ "CAPTURES", true },
};

enum pass_kind {
	PASS_OPENING, /* The start may yet be refused, and an operator then need a spare that differs from its file. */
	PASS_STARTED, /* A crash may have torn a spare, so that is no finding. */
	PASS_RUNNING,
};

struct finding {
	const char *name; /* Static. A job's file name stays out of the reports. */
	struct small_file_repair repair;
	enum status status; /* Of the repair. */
	bool dropped;	    /* It was lost, and has been removed. */
};

struct pass {
	enum pass_kind kind;
	const char *data;
	char jobs_dir[DISK_PATH_MAX];
	struct finding findings[FINDINGS_MAX];
	unsigned count;
};

struct file_check {
	struct evidence_check evidence;
	struct pool_job job;
	struct pass pass;
	struct ledger_extent extent;
	size_t step; /* In a round: 0 for the small files, then 1 plus the index of a ledger file. */
	uint64_t next_ns;
	bool unsettled; /* The last pass left a small file damaged. */
};

/* --- small files ---------------------------------------------------------------------------------------------- */

static void evict(const char *dir, const char *name)
{
	char path[DISK_PATH_MAX];

	if (small_file_path(dir, name, path) == STATUS_OK)
		disk_evict(path);
}

static void check_file(
	struct pass *pass, const char *dir, const struct small_file *format, const char *name, bool disposable)
{
	small_file_bind_fn *bind = strcmp(format->name, identity_file.name) == 0 ? identity_bind : NULL;
	struct finding finding = { .name = name };

	if (pass->kind == PASS_RUNNING) {
		evict(dir, format->name);
		evict(dir, format->temporary_name);
	}
	finding.status = small_file_repair(format, dir, bind, pass->kind != PASS_OPENING, &finding.repair);
	if (pass->kind != PASS_RUNNING)
		finding.repair.spare_damage = STATUS_OK;
	if (finding.repair.lost && disposable && pass->kind == PASS_OPENING)
		finding.dropped = small_file_remove(format, dir) == STATUS_OK;
	if ((finding.repair.damage != STATUS_OK || finding.repair.spare_damage != STATUS_OK) &&
		pass->count < FINDINGS_MAX)
		pass->findings[pass->count++] = finding;
}

/* A restore job is STEM.job, and its spare STEM.new. */
static bool check_job(void *arg, const char *found)
{
	struct pass *pass = arg;
	const char *suffix = strrchr(found, '.');
	char name[FILE_NAME_MAX], spare_name[FILE_NAME_MAX];

	if (suffix == NULL ||
		(strcmp(suffix, ".job") != 0 && (strcmp(suffix, ".new") != 0 || pass->kind != PASS_STARTED)))
		return true;
	snprintf(name, sizeof(name), "%.*s.job", (int)(suffix - found), found);
	snprintf(spare_name, sizeof(spare_name), "%.*s.new", (int)(suffix - found), found);
	check_file(pass, pass->jobs_dir, &(struct small_file){ .name = name, .temporary_name = spare_name },
		"a job in restore/", true);
	return true;
}

static void check_small_files(struct pass *pass)
{
	for (size_t i = 0; i < sizeof(small_files) / sizeof(small_files[0]); i++) {
		const char *name = small_files[i].name;
		char spare_name[FILE_NAME_MAX];

		snprintf(spare_name, sizeof(spare_name), "%s.new", name);
		check_file(pass, pass->data, &(struct small_file){ .name = name, .temporary_name = spare_name }, name,
			small_files[i].disposable);
	}
	enum status status = small_file_path(pass->data, "restore", pass->jobs_dir);
	if (status == STATUS_OK)
		status = disk_list(pass->jobs_dir, check_job, pass);
	if (status == STATUS_OK && pass->kind == PASS_OPENING) /* An earlier process may not have. */
		status = disk_sync_dir(pass->jobs_dir);
	if (status != STATUS_OK && status != STATUS_NOT_FOUND)
		log_warn("cannot check restore/ in the data directory", LOG_S("status", io_error_text(status)));
}

static const char *outcome_of(const struct finding *finding)
{
	if (finding->repair.lost)
		return finding->dropped ? "it had no intact copy, and was dropped" : "it has no intact copy";
	if (finding->status != STATUS_OK)
		return "it cannot be rewritten, and is read from its spare or corrected";
	return finding->repair.damage != STATUS_OK ? "it was rewritten, and nothing is lost"
						   : "its spare was rewritten";
}

static bool is_settled(const struct finding *finding)
{
	return finding->dropped || (!finding->repair.lost && finding->status == STATUS_OK);
}

static void report(struct node *node, const struct pass *pass)
{
	bool unsettled = false;

	for (const struct finding *finding = pass->findings; finding < pass->findings + pass->count; finding++) {
		const bool unreadable =
			finding->repair.damage == STATUS_IO || finding->repair.spare_damage == STATUS_IO;
		char detail[DAMAGE_DETAIL_MAX];

		snprintf(detail, sizeof(detail), "%s: %s", finding->name, outcome_of(finding));
		damage_found(node, &(struct damage){ .part = DAMAGE_SMALL_FILE,
					   .cause = unreadable ? DAMAGE_UNREADABLE : DAMAGE_CORRUPT,
					   .repaired = is_settled(finding),
					   .detail = detail });
		unsettled |= !is_settled(finding);
	}
	if (file_check_state(node)->unsettled && !unsettled)
		damage_repaired(node, DAMAGE_SMALL_FILE, 0);
	file_check_state(node)->unsettled = unsettled;
}

static void check_now(struct node *node, enum pass_kind kind)
{
	struct pass pass = { .kind = kind, .data = node_data_path(node) };

	check_small_files(&pass);
	report(node, &pass);
	file_check_state(node)->next_ns = node_now_ns(node) + FILE_CHECK_FIRST_NS;
}

static enum status file_check_open(struct node *node, const char **why)
{
	(void)why;
	check_now(node, PASS_OPENING);
	return STATUS_OK;
}

static void file_check_started(struct node *node)
{
	check_now(node, PASS_STARTED);
	/* A lost end looks like a torn write, and no signed head need cover it yet. */
	if (node_ledger_lost_creations(node) && node_ledger_repair(node) == NULL)
		damage_found(node, &(struct damage){ .part = DAMAGE_LEDGER,
					   .cause = DAMAGE_CORRUPT,
					   .repaired = true,
					   .detail = "the ledger had lost the records of some replicas, which were "
						     "recorded again" });
}

static enum status report_ledger_repair(struct node *node, struct start *start)
{
	const struct ledger_repair *repair = node_ledger_repair(node);
	char detail[DAMAGE_DETAIL_MAX];

	(void)start;
	damage_repaired(node, DAMAGE_LEDGER, 0); /* What a round has found before the restart. */
	if (repair == NULL)
		return STATUS_OK;
	snprintf(detail, sizeof(detail), "the damaged files are kept in ledger/%s; records known to be lost: %" PRIu64,
		repair->evidence, repair->lost);
	damage_found(node, &(struct damage){ .part = DAMAGE_LEDGER,
				   .cause = repair->unreadable ? DAMAGE_UNREADABLE : DAMAGE_CORRUPT,
				   .repaired = true,
				   .detail = detail });
	return STATUS_OK;
}

static void report_ledger_write(struct node *node)
{
	damage_found(node, &(struct damage){ .part = DAMAGE_LEDGER,
				   .cause = DAMAGE_WRITE_FAILED,
				   .detail = "a write or sync failed, and the node stopped" });
}

/* --- rounds --------------------------------------------------------------------------------------------------- */

static enum status step_run(void *arg)
{
	struct file_check *check = arg;

	if (check->step > 0)
		return ledger_check_extent(check->pass.data, &check->extent);
	check_small_files(&check->pass);
	ledger_check_evidence(check->pass.data, &check->evidence);
	return STATUS_OK;
}

static void report_ledger(struct node *node, const struct ledger_extent *extent, enum status status)
{
	char detail[DAMAGE_DETAIL_MAX];

	snprintf(
		detail, sizeof(detail), "ledger/%016" PRIx64 ".led: restart the node, which repairs it", extent->first);
	damage_found(node, &(struct damage){ .part = DAMAGE_LEDGER,
				   .cause = status == STATUS_IO ? DAMAGE_UNREADABLE : DAMAGE_CORRUPT,
				   .detail = detail });
}

static void step_done(void *arg)
{
	struct file_check *check = arg;

	if (check->job.status == STATUS_CANCELLED)
		return;
	if (check->step == 0)
		report(check->job.node, &check->pass);
	else if (status_is_damage(check->job.status))
		report_ledger(check->job.node, &check->extent, check->job.status);
	check->step++;
}

static const struct pool_job_type step_type = { .run = step_run, .done = step_done, .lane = POOL_BACKGROUND };

static void file_check_tick(struct node *node)
{
	struct file_check *check = file_check_state(node);

	if (pool_job_running(&check->job) || node_now_ns(node) < check->next_ns || node_failed(node))
		return;
	if (check->step > 0 && !node_ledger_extent(node, check->step - 1, &check->extent)) {
		check->step = 0;
		check->next_ns = node_now_ns(node) + FILE_CHECK_PAUSE_NS;
		return;
	}
	check->pass = (struct pass){ .kind = PASS_RUNNING, .data = node_data_path(node) };
	node_job_start(&check->job, node, NULL, &step_type, check);
}

const struct service file_check_service = {
	.stage = SERVICE_KEYS,
	.state_size = sizeof(struct file_check),
	.open = file_check_open,
	.start[START_ENGINES] = report_ledger_repair,
	.on[NODE_STARTED] = file_check_started,
	.on[NODE_LEDGER_WRITE_FAILED] = report_ledger_write,
	.tick = file_check_tick,
};
