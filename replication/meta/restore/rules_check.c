/* See rules_check.h. The rules are in restore.c and backup/inventory.c. */
#include "replication/meta/restore/rules_check.h"

#include <assert.h>

#include "policy/map/inventory.h"
#include "policy/map/restore_table.h"

static void check_task(const struct restore_record *record, const struct restore_task *task)
{
	/* RP5: only a part that may be writing waits for its node to confirm a cancellation. */
	assert(!task->cancelling || record->request.mode == RESTORE_WRITE);
	if (!restore_has_ended(&task->progress)) {
		assert(task->progress.state == RESTORE_QUEUED); /* RP4: meta takes no report but the last. */
		return;
	}
	/* RP1: nothing is left by which the part could be assigned or cancelled again. */
	assert(task->candidate_count == 0);
	assert(!task->cancelling);
}

static void check_restores(const struct restore_table *table)
{
	for (const struct restore_record *record = table->records; record < table->records + table->count; record++) {
		for (uint32_t i = 0; i < record->task_count; i++)
			check_task(record, &restore_tasks_of(table, record)[i]);
		/* RP8: the signature of a restore that has ended starts no job. */
		assert(record->signature_size == 0 || !restore_record_ended(table, record));
	}
}

/* RP6: one release ends a claim, and a node that is unfit has lost its claims (RP3). */
static void check_claims(const struct cluster_map *map)
{
	const struct restore_table *table = map->restores;

	for (const struct prune_claim *claim = table->claims; claim < table->claims + table->claim_count; claim++) {
		assert(prune_claim_find(table, claim->node, claim->token) == claim);
		assert(restore_node_refusal(map, claim->node, "") == NULL);
	}
}

static void check_inventory(const struct cluster_map *map)
{
	const struct inventory *inventory = map->inventory;

	/* IV4: one entry says whether a policy is restored, and which targets may have its keys. */
	for (uint32_t i = 0; i < inventory->policy_count; i++) {
		assert(inventory_policy_by_name(map, inventory->policies[i].name) == &inventory->policies[i]);
		assert(!inventory->policies[i].begun || inventory->policies[i].unrestored);
	}
	for (uint32_t i = 0; i < inventory->feed_count; i++)
		assert(inventory_feed_by_name(map, inventory->feeds[i].definition.name) == &inventory->feeds[i]);
	/* H1, IV8: a lookup finds each ancestor, with what was taken from it. */
	for (uint32_t i = 0; i < map->lineage.count; i++)
		assert(lineage_find(&map->lineage, map->lineage.at[i].cluster) == &map->lineage.at[i]);
	/* A map of an earlier level does not store these, so a restart would lose them. */
	assert(inventory->held_count == 0 || map_feature(map, FEATURE_ERASURE_RECORDS));
	assert(inventory->removed.count == 0 || map_feature(map, FEATURE_INVENTORY));
}

void meta_restore_rules_check(const struct cluster_map *map)
{
	check_restores(map->restores);
	check_claims(map);
	check_inventory(map);
}
