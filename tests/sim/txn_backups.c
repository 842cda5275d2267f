/* Reads the backups of a transactions run as a restore would. Each must hold all or none of every transaction. */
#include <inttypes.h>

#include "tests/sim/backup_read.h"
#include "tests/sim/txns_internal.h"

enum { ROWS_MAX = 32 * WORKLOAD_SLOTS };

struct snapshot {
	struct world *world;
	size_t count;
	struct workload_row rows[ROWS_MAX];
};

static void add_row(void *arg, const struct backup_row *row)
{
	struct snapshot *snapshot = arg;

	if (snapshot->world->knobs.everything && row->subject.binding != NULL)
		return; /* The subjects' workload wrote it. */
	if (snapshot->count == ROWS_MAX) {
		world_fail(snapshot->world, "a backup has too many keys");
		return;
	}
	struct workload_row *copy = &snapshot->rows[snapshot->count++];
	snprintf(copy->key, sizeof(copy->key), "%.*s", (int)row->key.size, (const char *)row->key.data);
	snprintf(copy->value, sizeof(copy->value), "%.*s", (int)row->value.size, (const char *)row->value.data);
	copy->version = row->version;
	world_log(snapshot->world, "    %s = %s, version %" PRIx64, copy->key, copy->value, copy->version);
}

static void restore_at(struct txn_run *run, const struct stored_backup *backup, uint64_t version)
{
	static struct snapshot snapshot;
	struct world *world = run->world;

	snapshot.world = world;
	snapshot.count = 0;
	world_log(world, "backup %" PRIu64 " at version %" PRIx64 ":", backup->manifest.id, version);
	for (uint32_t i = 0; i < backup->manifest.policy_count; i++)
		stored_backup_rows(backup, &backup->manifest.policies[i], version, add_row, &snapshot);
	workload_add_snapshot(run->workload, snapshot.rows, snapshot.count);
	const char *failure = workload_check(run->workload, world->verbose ? stderr : NULL);
	if (failure != NULL)
		world_fail(world, "backup %" PRIu64 " at %" PRIx64 " (cut %" PRIx64 "): %s", backup->manifest.id,
			version, backup->manifest.cut, failure);
}

static void restore_backup(void *arg, const struct stored_backup *backup)
{
	struct txn_run *run = arg;
	struct world *world = run->world;
	const uint64_t cut = backup->manifest.cut;
	uint64_t earliest = 0;

	if (backup->manifest.policy_count < backup->rules->policy_count)
		return;
	for (uint32_t i = 0; i < backup->manifest.policy_count; i++)
		if (backup->manifest.policies[i].base_cut > earliest)
			earliest = backup->manifest.policies[i].base_cut;
	restore_at(run, backup, cut);
	/* The rules are those at the cut. Leaders follow a clock step at different moments, so a version in the skipped
	 * time need not respect real-time order. */
	if (world->stats.rebinds == 0 && world->stats.clock_steps == 0 && earliest < cut)
		restore_at(run, backup, cut - prng_below(&world->backups->prng, cut - earliest));
	world->stats.backups++;
}

void txn_backups_restore(struct txn_run *run)
{
	stored_backups_each(run->world, restore_backup, run);
}
