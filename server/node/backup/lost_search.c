/* After a rebuild of meta, searches each target for the policies that lost map changes put there, and reports them to
 * meta's leader. Every node that uses the target does so, until the map has a result. A restored cluster searches its
 * ancestors' targets in the same way, which count as holding every policy until then. See control.h. */
#include <stdlib.h>

#include "base/log.h"
#include "base/time_units.h"
#include "policy/erasure/lost_changes.h"
#include "policy/map/inventory.h"
#include "policy/map/reach.h"
#include "server/node/backup/control.h"
#include "server/node/backup/target_history.h"
#include "server/node/core.h"
#include "server/node/outside.h"
#include "storage/backup/rules.h"

enum { PAUSE_MS = 2000, PAUSE_FACTOR = 20 }; /* A search reads much, so the next waits a multiple of its duration. */
enum { ASSUMED_PAUSE_S = 3600 };	     /* After a search that leaves the target with every policy. */

struct lost_search {
	struct node *node;
	struct lost_search_slot *slot; /* NULL once the node has closed. */
	struct backup_access *access;
	struct buffer *map; /* Encoded, as of the start. */
	uint64_t epoch, began_ns;
	struct target_history history;
	enum status status;
	struct backup_error error;
};

static void search(void *arg)
{
	struct lost_search *job = arg;

	job->status = target_history_find_lost(job->access, job->map, &job->history, &job->error);
}

static void report(const struct lost_search *job)
{
	const struct backup_target *target = &job->history.target;
	uint8_t body[3 * sizeof(uint64_t) + sizeof(target->history)];
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, target->id);
	pack_u64(&packer, job->epoch);
	pack_u64(&packer, meta_backup_ownership_digest(&job->history.today));
	pack_raw(&packer, target->history, sizeof(target->history));
	backup_control_send(job->node, outside_meta_leader(job->node), BACKUP_VERB_SEARCHED, pack_result(&packer));
}

static void note_outcome(const struct lost_search *job)
{
	const struct backup_target *target = &job->history.target;
	struct lost_search_slot *slot = job->slot;
	const uint64_t now_ns = node_now_ns(job->node);
	const bool failed = job->status != STATUS_OK && job->status != STATUS_BUSY;

	if (failed && !slot->failing)
		log_warn("cannot search a backup target for the policies that it holds; retrying",
			LOG_U("target", job->history.target.id), LOG_S("cause", job->error.text));
	*slot = (struct lost_search_slot){ .failing = failed,
		.retry_ns = now_ns + PAUSE_MS * MS_NS + PAUSE_FACTOR * (now_ns - job->began_ns) };
	if (job->status != STATUS_OK)
		return;
	if (target->lost_after_epoch == 0 && meta_backup_history_is_assumed(node_map_in_force(job->node), target))
		slot->narrow_ns = slot->retry_ns + ASSUMED_PAUSE_S * SECOND_NS;
	else
		report(job);
}

static void finish(void *arg)
{
	struct lost_search *job = arg;

	if (job->slot != NULL)
		note_outcome(job);
	backup_access_close(job->access);
	buffer_unref(job->map);
	free(job);
}

static void start(struct node *node, struct lost_search_slot *slot, const struct backup_target *target)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct lost_search *job = malloc(sizeof(*job));

	if (job == NULL)
		return;
	*job = (struct lost_search){ .node = node, .slot = slot, .epoch = map->epoch, .began_ns = node_now_ns(node) };
	slot->job = job;
	target_history_begin(map, &job->history);
	job->history.target = *target;
	job->status = backup_access_open(node, target->name, &job->access, &job->error);
	if (job->status == STATUS_OK && (job->map = backup_rules_encode(map)) == NULL)
		job->status = backup_no_memory(&job->error);
	if (job->status == STATUS_OK)
		backup_access_run(job->access, search, finish, job);
	else
		finish(job);
}

/* Keys without a binding may go to any new one, so a search waits for the bindings that a restore has yet to create. */
static bool is_restoring(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->inventory->policy_count; i++) {
		const struct policy *policy = map_policy_by_name(map, map->inventory->policies[i].name);

		if (map->inventory->policies[i].unrestored && (policy == NULL || !policy_is_unplaced(map, policy->id)))
			return true;
	}
	return false;
}

/* A fenced node can write to a target until it is wiped, so no search begins before all are decommissioned. */
void lost_searches_run(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);

	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		const struct backup_target *target = &map->backup.targets[i];
		struct lost_search_slot *slot = &backup_control_state(node)->lost_searches[i];
		const bool narrows = meta_backup_history_is_assumed(map, target) &&
				     slot->narrow_ns <= node_now_ns(node) && !is_restoring(map);

		if ((target->lost_after_epoch != 0 || narrows) && slot->job == NULL &&
			slot->retry_ns <= node_now_ns(node) && !any_node_awaits_decommission(map) &&
			backup_access_needed(node, target))
			start(node, slot, target);
	}
}

void lost_searches_close(struct backup_control *control)
{
	for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++)
		if (control->lost_searches[i].job != NULL)
			control->lost_searches[i].job->slot = NULL;
}
