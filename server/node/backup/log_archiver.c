/* Runs one pass for each target that takes logs, and makes a backup wait for the passes of reachable nodes. See
 * log_archiver.h. */
#include "server/node/backup/log_archiver.h"

#include <stdlib.h>

#include "base/log.h"
#include "base/time_units.h"
#include "policy/backup/log_archive_rules.h"
#include "server/node/access_log/extent.h"
#include "server/node/backup/access.h"
#include "server/node/backup/control.h"
#include "server/node/last_records.h"
#include "server/node/outside.h"
#include "server/node/core.h"
#include "server/node/health/probes.h"
#include "server/node/verbs.h"

enum {
	REPORT_PERIOD_MS = 400,
	REPORT_FRESH_MS = 2000, /* A node that has been silent for longer counts as unreachable, */
	FIRST_REPORT_MS = 5000, /* except this early in the stage, if it answers probes. */
	STOP_WAIT_MS = 10000,	/* A decommissioned node stops after this long even if a target fails. */
	WAIT_MAX_MS = BACKUP_STALL_S * 1000,
};

bool log_archiver_open(struct node *node)
{
	backup_control_state(node)->logs = calloc(1, sizeof(struct log_archiver));
	return backup_control_state(node)->logs != NULL;
}

void log_archiver_close(struct log_archiver *archiver)
{
	for (unsigned i = 0; archiver != NULL && i < BACKUP_TARGETS_MAX; i++)
		log_pass_free(archiver->passes[i]);
	free(archiver);
}

/* NULL: out of memory. */
static struct log_pass *pass_for(struct node *node, struct log_archiver *archiver, uint64_t target)
{
	struct log_pass **unused = NULL;

	for (struct log_pass **slot = archiver->passes; slot < archiver->passes + BACKUP_TARGETS_MAX; slot++) {
		if (*slot == NULL)
			unused = slot;
		else if (log_pass_target(*slot) == target)
			return *slot;
	}
	assert(unused != NULL);
	return *unused = log_pass_new(node, target);
}

static void forget_removed(const struct cluster_map *map, struct log_archiver *archiver)
{
	for (struct log_pass **slot = archiver->passes; slot < archiver->passes + BACKUP_TARGETS_MAX; slot++) {
		if (*slot != NULL && backup_target_find(&map->backup, log_pass_target(*slot)) == NULL) {
			log_pass_free(*slot);
			*slot = NULL;
		}
	}
}

static void report(struct node *node, struct log_archiver *archiver, uint64_t epoch)
{
	uint8_t body[sizeof(epoch)];
	struct packer packer;

	if (epoch == archiver->reported_epoch && node_now_ns(node) < archiver->reported_ns + REPORT_PERIOD_MS * MS_NS)
		return;
	archiver->reported_epoch = epoch;
	archiver->reported_ns = node_now_ns(node);
	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, epoch);
	backup_control_send(node, outside_meta_leader(node), LOG_ARCHIVE_VERB_REPORT, pack_result(&packer));
}

void log_archiver_run(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct backup_run *run = &map->backup.run;
	struct log_archiver *archiver = backup_control_state(node)->logs;
	const uint64_t commit_epoch = run->stage == BACKUP_COMMIT ? run->stage_epoch : 0;
	const uint32_t to_commit = commit_epoch != 0 ? backup_targets_to_commit(&map->backup) : 0;
	bool uploaded = true;

	if (!map_feature(map, FEATURE_FULL_BACKUP))
		return;
	forget_removed(map, archiver);
	if (commit_epoch > archiver->commit_epoch) {
		archiver->commit_epoch = commit_epoch;
		archiver->commit_ns = node_now_ns(node);
		archiver->commit_us = node_time(node).wall_us;
	}
	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		const struct backup_target *target = &map->backup.targets[i];
		struct log_pass *pass = pass_for(node, archiver, target->id);

		if (pass != NULL)
			uploaded &= log_pass_run(pass, target, (to_commit >> i & 1) != 0 ? commit_epoch : 0);
	}
	if (run->id != 0)
		report(node, archiver, uploaded ? commit_epoch : 0);
}

bool node_archive_last_records(struct node *node)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;
	struct log_archiver *archiver = backup_control_state(node)->logs;
	bool owed = false;

	if (archiver->stopping_ns == 0)
		archiver->stopping_ns = node_now_ns(node);
	for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++) {
		const struct log_pass *pass = archiver->passes[i];
		const struct backup_target *target =
			pass != NULL ? backup_target_find(state, log_pass_target(pass)) : NULL;

		owed |= target != NULL && log_pass_owes_last_records(pass, target);
	}
	for (uint32_t i = 0; i < access_log_count(node); i++)
		owed |= access_log_is_handing_over(node, i);
	if (!owed)
		return true;
	if (node_now_ns(node) < archiver->stopping_ns + STOP_WAIT_MS * MS_NS) {
		node_wake(node, SERVICE_ID(backup_control), 0);
		return false;
	}
	log_warn("the end of the ledger or of an access log is not archived; keep the data directory for audits",
		LOG_S("data", node_data_path(node)));
	return true;
}

void log_archiver_reported(struct node *node, uint64_t from, struct bytes body)
{
	const struct map_node *sender = map_node_find(node_meta_map(node), from);
	struct unpacker unpacker;

	unpack_init(&unpacker, body);
	const uint64_t epoch = unpack_u64(&unpacker);

	if (sender == NULL || !unpack_end(&unpacker)) {
		node_count_dropped(node);
		return;
	}
	struct log_report *report = &backup_control_state(node)->logs->reports[sender - node_meta_map(node)->nodes];

	if (report->node != from || report->epoch < epoch)
		*report = (struct log_report){ .node = from, .epoch = epoch };
	report->heard_ns = node_now_ns(node);
	if (epoch != 0 && from != node_self(node))
		node_wake(node, SERVICE_ID(backup_control), 0);
}

bool log_archiver_settled(const struct node *node)
{
	const struct log_archiver *archiver = backup_control_state(node)->logs;
	const struct cluster_map *map = node_meta_map(node);
	const uint64_t now_ns = node_now_ns(node);

	if (!map_feature(map, FEATURE_FULL_BACKUP) || now_ns >= archiver->commit_ns + WAIT_MAX_MS * MS_NS)
		return true;
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct log_report *report = &archiver->reports[i];
		const uint64_t peer = map->nodes[i].id;

		if (report->node == peer && report->epoch == map->backup.run.stage_epoch)
			continue;
		if (report->node == peer && now_ns < report->heard_ns + REPORT_FRESH_MS * MS_NS)
			return false;
		if (now_ns < archiver->commit_ns + FIRST_REPORT_MS * MS_NS && probes_heard_from(node, peer))
			return false;
	}
	return true;
}
