/* Checks that a subject which moves is restored once and whole. The backups' exclusions say when each move took effect.
 * Just before that version and at it, all homes together must yield the same keys, each time from one home. */
#include <inttypes.h>
#include <stdlib.h>

#include "storage/backup/archive.h"
#include "storage/backup/exclusion.h"
#include "tests/sim/backup_read.h"
#include "tests/sim/subjects_internal.h"

enum { MOVES_MAX = 8 };

struct side {
	struct hash128 subject;
	uint64_t expires_after_us; /* Keys that expire between the two sides are not counted. */
	uint64_t digest, home;
	bool two_homes;
};

struct move {
	struct exclusion exclusion;
	struct side sides[2];	  /* Before it, and at its version. */
	uint32_t read, all_homes; /* Bits by position in the binding's `among`. */
};

struct moves {
	struct move at[MOVES_MAX];
	unsigned count;
};

static void find_moves(void *arg, const struct stored_backup *backup)
{
	struct moves *moves = arg;
	struct exclusion_object *objects = NULL;
	struct exclusion_batch batch;
	struct backup_error error;
	size_t count = 0;

	if (!backup->latest)
		return;
	if (exclusion_objects_list(backup->store, &objects, &count, &error) != STATUS_OK)
		world_fail(backup->world, "cannot list the exclusions: %s", error.text);
	for (size_t i = count; i-- > 0 && moves->count < MOVES_MAX;) {
		if (exclusion_batch_get(backup->store, &backup->target->catalog, objects[i], &batch, &error) !=
			STATUS_OK) {
			world_fail(backup->world, "%s", error.text);
			break;
		}
		for (uint32_t j = batch.count; j-- > 0 && moves->count < MOVES_MAX;)
			if (batch.items[j].kind == EXCLUSION_MOVE)
				moves->at[moves->count++].exclusion = batch.items[j];
		free(batch.items);
	}
	free(objects);
}

static void count_row(void *arg, const struct backup_row *row)
{
	struct side *side = arg;

	if (row->subject.binding == NULL || !hash128_equal(row->subject.hash, side->subject) ||
		(row->expires_us != 0 && row->expires_us <= side->expires_after_us))
		return;
	side->two_homes |= side->home != 0 && side->home != row->home;
	side->home = row->home;
	side->digest += hash64_seeded(row->value, hash64_seeded(row->key, row->version));
}

static bool can_restore(
	const struct stored_backup *backup, const struct backup_manifest_policy *policy, uint64_t version)
{
	struct backup_archive archive;
	struct backup_error error;
	const bool covered = backup_archive_load(backup->store, &backup->target->catalog, &policy->stream, &archive,
				     &error) == STATUS_OK &&
			     policy->base_cut < version &&
			     backup_archive_check(&archive, policy, version, &error) == STATUS_OK;

	backup_archive_clear(&archive);
	return covered;
}

static void read_homes(const struct stored_backup *backup, const struct map_binding *binding, struct move *move)
{
	const uint64_t version = move->exclusion.version;

	move->all_homes |= (1U << binding->among_count) - 1;
	for (unsigned i = 0; i < binding->among_count; i++) {
		const struct backup_manifest_policy *policy = backup_manifest_find(
			&backup->manifest, map_policy_find(backup->rules, binding->among[i])->name);

		if (policy == NULL || (move->read >> i & 1) != 0 || !can_restore(backup, policy, version))
			continue;
		move->read |= 1U << i;
		for (unsigned side = 0; side < 2; side++) {
			move->sides[side].subject = move->exclusion.hash;
			move->sides[side].expires_after_us = backup_version_us(version);
			stored_backup_rows(backup, policy, version - 1 + side, count_row, &move->sides[side]);
		}
	}
}

static void read_moves(void *arg, const struct stored_backup *backup)
{
	const struct cluster_map *rules = backup->rules;
	struct moves *moves = arg;

	for (struct move *move = moves->at; move < moves->at + moves->count; move++)
		for (uint32_t i = 0; i < rules->binding_count; i++)
			if (rules->bindings[i].subject == move->exclusion.subject_by &&
				rules->bindings[i].prefix_size == move->exclusion.prefix_size)
				read_homes(backup, &rules->bindings[i], move);
}

void subject_backup_moves_check(struct world *world)
{
	struct moves moves = { 0 };

	stored_backups_each(world, find_moves, &moves);
	stored_backups_each(world, read_moves, &moves);
	for (const struct move *move = moves.at; move < moves.at + moves.count; move++) {
		const struct side *before = &move->sides[0], *after = &move->sides[1];

		if (move->read == move->all_homes &&
			(before->digest != after->digest || before->two_homes || after->two_homes))
			world_fail(world, "a subject that moved at version %" PRIu64 " is not restored once and whole",
				move->exclusion.version);
	}
}
