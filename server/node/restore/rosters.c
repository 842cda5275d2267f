/* See restore/rosters.h. The roster of a dry run is only in memory, and lasts an hour beyond its last use. */
#include "server/node/restore/rosters.h"

#include "base/time_units.h"
#include "server/node/restore/restore.h"
#include "server/node/core.h"
#include "server/node/verbs.h"

#define DRY_RUN_IDLE_NS (3600 * SECOND_NS)

void node_restore_find_roster(const struct node *node, uint64_t id, struct restore_roster *roster)
{
	const struct restore_table *table = node_map_in_force(node)->restores;
	const struct restore_record *record = restore_record_find(table, id);
	const struct dry_run *dry_runs = node_restore_rosters(node)->dry_runs;

	roster->id = id;
	for (roster->count = 0;
		record != NULL && roster->count < record->task_count && roster->count < MAP_POLICIES_MAX;
		roster->count++) {
		const struct restore_task *task = &restore_tasks_of(table, record)[roster->count];
		struct restore_roster_part *part = &roster->parts[roster->count];

		*part = (struct restore_roster_part){ .version = task->source.version, .node = task->node };
		memcpy(part->policy, task->source.policy, sizeof(part->policy));
	}
	for (unsigned i = 0; record == NULL && i < DRY_RUNS_MAX; i++)
		if (dry_runs[i].roster != NULL && dry_runs[i].roster->id == id)
			*roster = *dry_runs[i].roster;
}

/* Meta is not trusted under signed rules: the record needs its signature, and the node a right to the part. */
static void find_writers(const struct node *node, struct restore_rosters *rosters)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct restore_table *table = map->restores;

	rosters->epoch = map->epoch;
	memset(rosters->writes, 0, sizeof(rosters->writes));
	for (const struct restore_record *record = table->records; record < table->records + table->count; record++) {
		const struct restore_task *tasks = restore_tasks_of(table, record);

		if (record->request.mode != RESTORE_WRITE || restore_record_ended(table, record) ||
			node_restore_refusal(node, record) != NULL)
			continue;
		for (const struct restore_task *task = tasks; task < tasks + record->task_count; task++)
			if (!restore_has_ended(&task->progress) &&
				restore_node_refusal(map, task->node, task->source.policy) == NULL)
				rosters->writes[map_node_find(map, task->node) - map->nodes] = true;
	}
}

static bool has_node(const struct restore_roster *roster, uint64_t node)
{
	for (uint32_t i = 0; i < roster->count; i++)
		if (roster->parts[i].node == node)
			return true;
	return false;
}

bool restore_rosters_admit(const struct node *node, const struct map_node *sender, bool write)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct restore_rosters *rosters = node_restore_rosters(node);

	if (rosters->epoch != map->epoch)
		find_writers(node, rosters);
	if (rosters->writes[sender - map->nodes])
		return true;
	for (struct dry_run *run = rosters->dry_runs; !write && run < rosters->dry_runs + DRY_RUNS_MAX; run++) {
		if (run->until_ns > node_now_ns(node) && has_node(run->roster, sender->id)) {
			run->until_ns = node_now_ns(node) + DRY_RUN_IDLE_NS;
			return true;
		}
	}
	return false;
}

/* Replaces the one that was used longest ago. */
static void keep(struct node *node, struct restore_roster *roster)
{
	struct dry_run *dry_runs = node_restore_rosters(node)->dry_runs, *oldest = dry_runs;

	for (struct dry_run *run = dry_runs; run < dry_runs + DRY_RUNS_MAX; run++)
		oldest = run->until_ns < oldest->until_ns ? run : oldest;
	free(oldest->roster);
	*oldest = (struct dry_run){ roster, node_now_ns(node) + DRY_RUN_IDLE_NS };
}

void restore_roster_requested(struct node *node, const struct verb_call *call)
{
	struct unpacker unpacker;

	struct restore_roster *roster = calloc(1, sizeof(*roster));

	if (roster == NULL) {
		verb_reply(node, call, STATUS_BUSY, "this node is out of memory");
		return;
	}
	unpack_init(&unpacker, call->body);
	restore_roster_decode(&unpacker, roster);
	if (!unpack_end(&unpacker)) {
		free(roster);
		verb_reply(node, call, STATUS_INVALID, "the request is malformed");
		return;
	}
	keep(node, roster);
	verb_reply(node, call, STATUS_OK, NULL);
}

void restore_rosters_clear(struct restore_rosters *rosters)
{
	for (unsigned i = 0; i < DRY_RUNS_MAX; i++)
		free(rosters->dry_runs[i].roster);
	*rosters = (struct restore_rosters){ 0 };
}
