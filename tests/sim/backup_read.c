/* See backup_read.h. */
#include "tests/sim/backup_read.h"

#include <inttypes.h>
#include <stdlib.h>

#include "server/node/restore/formats.h"
#include "storage/backup/exclusion_set.h"
#include "storage/backup/listing.h"
#include "storage/backup/rules.h"

void stored_backup_rows(const struct stored_backup *backup, const struct backup_manifest_policy *policy,
	uint64_t version, stored_row_fn *visit, void *arg)
{
	const struct backup_key key = backup_key_policy(&backup->target->master, policy->stream.policy);
	const struct backup_replay_options options = { backup->store, &backup->target->catalog, &key, policy, version,
		backup->rules, .formats = &restore_formats, .scratch = "/restore" };
	struct backup_replay *replay = NULL;
	struct backup_exclusions *exclusions = NULL;
	struct backup_verdict verdict;
	struct backup_error error;
	struct backup_row row;
	enum status status = backup_replay_open(&options, &replay, &error);

	if (status == STATUS_OK)
		status = backup_exclusions_open(&options, "/exclusions", &exclusions, &error);
	while (status == STATUS_OK && (status = backup_replay_next(replay, &row, &error)) == STATUS_OK &&
		(row.kind == BACKUP_ROW_END_OF_HOLDS ||
			(status = backup_exclusions_judge(exclusions, &row, &verdict, &error)) == STATUS_OK))
		if (row.kind == BACKUP_ROW_KEY && verdict.fate != BACKUP_FATE_DUPLICATE)
			visit(arg, &row);
	backup_exclusions_close(exclusions);
	backup_replay_close(replay);
	if (status != STATUS_END)
		world_fail(backup->world, "cannot restore backup %" PRIu64 ": %s", backup->manifest.id, error.text);
	backup->world->stats.restores++;
}

static void visit_backup(
	struct stored_backup backup, const struct backup_manifest *listed, stored_backup_fn *visit, void *arg)
{
	struct backup_error error;

	if (backup_manifest_get(backup.store, &backup.target->catalog, listed->cluster, listed->id, &backup.manifest,
		    &error) == STATUS_OK &&
		backup_rules_decode(buffer_bytes(backup.manifest.rules), &backup.rules, &error) == STATUS_OK)
		visit(arg, &backup);
	else
		world_fail(backup.world, "cannot read backup %" PRIu64 ": %s", listed->id, error.text);
	backup_rules_free(backup.rules);
	backup_manifest_clear(&backup.manifest);
}

void stored_backups_each(struct world *world, stored_backup_fn *visit, void *arg)
{
	for (unsigned number = 0; number < SIM_TARGETS; number++) {
		struct sim_target *target = &world->backups->targets[number];
		struct stored_backup backup = { world, target, .store = backup_memory_open(&target->memory) };
		struct backup_listing listing;
		struct backup_error error;

		if (backup.store == NULL)
			abort();
		if (backup_listing_load(backup.store, &target->catalog, &listing, &error) != STATUS_OK ||
			listing.damaged_count > 0 || (number == TARGET_EU && listing.count == 0))
			world_fail(world, "cannot list the backups in target %s", target->name);
		for (size_t i = 0; i < listing.count && world->failure[0] == '\0'; i++) {
			backup.latest = number == TARGET_EU && i + 1 == listing.count;
			visit_backup(backup, &listing.manifests[i], visit, arg);
		}
		backup_listing_clear(&listing);
		backup_store_close(backup.store);
	}
}
