/* Checks the backups of a subjects run. Each may hold only values that were written, in policies that were once their
 * subject's home. The last one is taken when all is quiet, and must equal the shards. */
#include <inttypes.h>

#include "server/node/node_internal.h"
#include "tests/sim/backup_read.h"
#include "tests/sim/everything.h"
#include "tests/sim/subjects_internal.h"

struct tally {
	struct subjects *run;
	uint64_t cut;
	uint64_t rows, digest; /* Independent of the order. */
};

static void count_row(struct tally *tally, uint64_t home, struct bytes key, struct bytes value, uint64_t version)
{
	tally->rows++;
	tally->digest += hash64_seeded(value, hash64_seeded(key, version + home));
}

static void check_row(void *arg, const struct backup_row *row)
{
	struct tally *tally = arg;

	subject_check_bytes(tally->run, row->home, row->key, "a backup");
	if (row->version > tally->cut)
		world_fail(tally->run->world, "a backup has a row from after its cut");
	count_row(tally, row->home, row->key, row->value, row->version);
}

static void count_shard(struct tally *tally, const struct cluster_map *map, const struct hosted *hosted)
{
	struct engine_iter *iter = NULL;
	struct stored_value stored;
	struct subject subject;
	struct bytes key, row;

	if (engine_iter_open_bulk(driver_engine(hosted->driver), bytes_of(NULL, 0), &iter) != STATUS_OK)
		return;
	while (engine_iter_next(iter, &key, &row) == STATUS_OK)
		if ((subject_of_key(map, key, &subject) == SUBJECT_KEY_USER || everything_is_txn_key(key)) &&
			stored_value_decode(row, &stored) == STATUS_OK)
			count_row(tally, hosted->policy, key, stored.value, stored.version);
	engine_iter_close(iter);
}

static struct tally count_live(struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);
	struct tally tally = { 0 };

	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct hosted *copy = NULL;

		for (unsigned j = 0; j < world->node_count; j++) {
			const struct node *node = world->nodes[j].node;
			const struct hosted *hosted = node == NULL ? NULL : node_hosted(node, map->shards[i].id);

			if (hosted != NULL && !driver_is_witness(hosted->driver) &&
				!engine_damaged(driver_engine(hosted->driver)) &&
				(copy == NULL || driver_applied(hosted->driver) > driver_applied(copy->driver)))
				copy = hosted;
		}
		if (copy != NULL)
			count_shard(&tally, map, copy);
	}
	return tally;
}

static void check_backup(void *run, const struct stored_backup *backup)
{
	struct tally stored = { run, .cut = backup->manifest.cut };

	for (uint32_t i = 0; i < backup->manifest.policy_count; i++)
		stored_backup_rows(backup, &backup->manifest.policies[i], stored.cut, check_row, &stored);
	backup->world->stats.backups++;
	if (!backup->latest)
		return;
	const struct tally live = count_live(backup->world);
	if (stored.digest != live.digest)
		world_fail(backup->world, "the last backup's %" PRIu64 " keys differ from the cluster's %" PRIu64,
			stored.rows, live.rows);
}

void subject_backups_check(struct subjects *run)
{
	/* A key of the last requests must not expire between the backup and the comparison. */
	if (!world_run_until(run->world, run->world->now_ns + WORLD_SECOND))
		return;
	(void)backups_complete(run->world, false);
	stored_backups_each(run->world, check_backup, run);
	subject_backup_moves_check(run->world);
}
