/* A scenario for backups of a shard that always holds intents. Each is left to recovery, so it commits seconds after
 * its version, behind many later entries. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "server/node/node_internal.h"
#include "tests/sim/backup_read.h"
#include "tests/sim/load.h"
#include "tests/sim/story.h"
#include "tests/sim/subject_rig.h"
#include "wire/txn.h"

enum { INTENTS = 120, PERIOD_MS = 200, KEY_TEXT_MAX = 128 };

struct intents {
	struct world *world;
	uint64_t policy, shard;
	uint64_t versions[INTENTS]; /* At which each key was committed. */
	unsigned restored;	    /* Keys found in the state that is being read. */
	unsigned partial_states;    /* States that had some of the keys but not all. */
};

static struct bytes key_of(const struct world *world, unsigned number)
{
	static char key[KEY_TEXT_MAX];
	char first[64];

	load_key_text(world, 0, first);
	(void)snprintf(key, sizeof(key), "%s" BACKUP_UNTRACKED "{a}%u", first, number);
	return bytes_text(key);
}

static struct rig_leader leader_of(const struct intents *intents)
{
	const int slot = story_leader_slot_of(intents->world, intents->shard);
	struct world_node *at = slot < 0 ? NULL : &intents->world->nodes[slot];

	return (struct rig_leader){ at, at != NULL ? node_hosted(at->node, intents->shard) : NULL };
}

static void prepare(const struct intents *intents, unsigned number)
{
	const uint64_t now_us = world_wall_us(intents->world);
	uint8_t list[TXN_PARTICIPANT_SIZE], step[TXN_STEP_HEAD_MAX + sizeof(list)], parts[2 * KEY_TEXT_MAX];
	struct command command = { .kind = COMMAND_TXN, .client = 0x1e7e27, .sequence = number + 1, .low_water = 1 };
	struct txn_step piece = {
		.kind = TXN_STEP_PREPARE, .id = { 1, number + 1 }, .start_us = now_us, .first_us = now_us
	};
	struct packer packer;

	pack_init(&packer, list, sizeof(list));
	txn_participant_pack(&(struct txn_participant){ intents->shard, 1 }, &packer);
	piece.list = pack_result(&packer);
	pack_init(&packer, step, sizeof(step));
	txn_step_encode(&piece, &packer);
	command.txn_step = pack_result(&packer);
	pack_init(&packer, parts, sizeof(parts));
	txn_part_pack(
		&(struct txn_part){ .kind = TXN_PUT, .key = key_of(intents->world, number), .value = bytes_text("v") },
		&packer);
	command.value = pack_result(&packer);
	rig_propose(leader_of(intents), command);
}

static void count_row(void *arg, const struct backup_row *row)
{
	((struct intents *)arg)->restored += backup_is_untracked(row->key);
}

static void check_state(struct intents *intents, const struct stored_backup *backup,
	const struct backup_manifest_policy *policy, uint64_t version)
{
	unsigned expected = 0;

	for (unsigned i = 0; i < INTENTS; i++)
		expected += intents->versions[i] != 0 && intents->versions[i] <= version;
	intents->restored = 0;
	stored_backup_rows(backup, policy, version, count_row, intents);
	intents->partial_states += expected > 0 && expected < INTENTS;
	if (intents->restored != expected)
		world_fail(intents->world, "backup %" PRIu64 " has %u of the %u transactions up to version %" PRIx64,
			backup->manifest.id, intents->restored, expected, version);
}

static void check_backup(void *arg, const struct stored_backup *backup)
{
	struct intents *intents = arg;

	for (uint32_t i = 0; i < backup->manifest.policy_count; i++) {
		const struct backup_manifest_policy *policy = &backup->manifest.policies[i];

		if (strcmp(policy->stream.policy, map_policy_find(backup->rules, intents->policy)->name) != 0)
			continue;
		check_state(intents, backup, policy, backup->manifest.cut);
		check_state(intents, backup, policy, policy->base_cut + (backup->manifest.cut - policy->base_cut) / 2);
	}
}

static void quiet(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->backups = true;
	knobs->clock_jumps = knobs->clock_steps = knobs->outside = knobs->watched = knobs->txns = false;
	knobs->value_size_max = 0;
}

static void play_intents(struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);
	struct intents intents = { .world = world, .policy = map_binding_of(map, key_of(world, 0))->policy };

	intents.shard = map_shard_of(map, intents.policy, key_of(world, 0))->id;
	story_wait_ms(world, 2000);
	world->silent = ~0U; /* The clients' scans would not know these keys. */
	for (unsigned i = 0; i < INTENTS; i++) {
		prepare(&intents, i);
		if (i == 15 || i == 70)
			backups_request(world, true, 0);
		story_wait_ms(world, PERIOD_MS);
	}
	story_wait_ms(world, 5000);
	(void)backups_complete(world, false);
	for (unsigned i = 0; i < INTENTS; i++)
		intents.versions[i] = rig_row(leader_of(&intents), key_of(world, i)).version;
	stored_backups_each(world, check_backup, &intents);
	if (world->failure[0] == '\0' && intents.partial_states < 2)
		world_fail(world, "too few backups were taken among the transactions: the run does not count");
	for (unsigned i = 0; i < INTENTS; i++) {
		rig_propose(leader_of(&intents), (struct command){ .kind = COMMAND_DELETE, .key = key_of(world, i) });
		story_wait_ms(world, 20); /* A burst could overflow the leader's queue. */
	}
	story_wait_ms(world, 2000);
	world->silent = 0;
	world->stats.faults++;
}

static const struct scenario scenarios[] = {
	{ "backup-intents", "backups hold exactly the transactions up to their version, however late those commit",
		quiet, play_intents },
};
const struct stories stories_backup_intents = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
