/* See story_locking.h. `git grep -w LK1 server` finds the rule with that label. */
#include "tests/sim/story_locking.h"

#include <stdio.h>
#include <string.h>

#include "replication/group/group_internal.h"
#include "server/node/erasure/demand.h"
#include "server/node/erasure/erasure.h"
#include "server/node/health/disk_loss.h"
#include "server/node/node_internal.h"
#include "server/node/placement/leading.h"
#include "storage/journal/journal_limit.h"
#include "tests/sim/accidents.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/found.h"
#include "tests/sim/keys.h"
#include "tests/sim/load.h"

enum { MIB = 1 << 20, SMALL_DISK = 24 * MIB };

static void plain(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->follow = knobs->outside = knobs->clock_jumps = knobs->wide = knobs->watched = false;
	knobs->damages = knobs->bit_flips = knobs->drains = false;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
	knobs->clients_per_region = 1;
}

static void witnessed(struct world_knobs *knobs)
{
	plain(knobs);
	knobs->witness = true;
}

static void with_spares(struct world_knobs *knobs)
{
	plain(knobs);
	knobs->nodes_per_region = 2;
	knobs->drains = true;
}

static void erasing(struct world_knobs *knobs)
{
	plain(knobs);
	knobs->erase_within_s = ERASE_WITHIN_S_MIN;
}

static void busy(struct world_knobs *knobs)
{
	plain(knobs);
	knobs->clients_per_region = 3;
}

static bool going(const struct world *world)
{
	return world->failure[0] == '\0';
}

static const struct map_shard *eu_shard(const struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);

	return map_shard_of(map, map_policy_by_name(map, "eu-only")->id, bytes_text("eu/"));
}

/* The slot of the EU shard's leader, or of a follower that has a copy. */
static unsigned eu_slot(struct world *world, bool leads)
{
	for (unsigned tries = 0; tries < 100 && going(world); tries++) {
		const int leader = story_leader_slot_of(world, eu_shard(world)->id);

		for (unsigned i = 0; leader >= 0 && i < world->node_count; i++) {
			const struct hosted *hosted = node_hosted(world->nodes[i].node, eu_shard(world)->id);

			if (hosted != NULL && !driver_is_witness(hosted->driver) && ((int)i == leader) == leads)
				return i;
		}
		story_wait_ms(world, 100);
	}
	world_fail(world, "the EU's shard has no leader");
	return 0;
}

/* Grants or revokes the EU's key, and returns with the event in which its replica opens or closes. */
static void set_locked(struct world *world, unsigned slot, bool locked)
{
	const uint64_t group = eu_shard(world)->id, end_ns = world->now_ns + 5 * (uint64_t)WORLD_SECOND;

	keys_set_access(world, slot, KEY_OF_EU, locked ? KEY_REVOKED : KEY_GRANTED);
	while (going(world) && (node_closed(world->nodes[slot].node, group) != NULL) != locked && world_step(world))
		if (world->now_ns > end_ns)
			world_fail(world, "node %u does not %s its replica", slot, locked ? "close" : "reopen");
}

static void expect_eu_writes(struct world *world)
{
	size_t count;
	unsigned written = 0;

	story_wait_ms(world, 4000);
	const uint64_t since_ns = world->now_ns;
	story_wait_ms(world, 5000);
	const struct load_record *history = load_history(world, &count);
	for (const struct load_record *record = history; record < history + count; record++)
		written += record->invoked_ns >= since_ns && record->done && record->status == STATUS_OK &&
			   record->key >= world->knobs.keys && record->operation == OPERATION_PUT;
	if (written == 0)
		world_fail(world, "no write of the EU's keys succeeds while one copy is locked");
}

static void expect_no_offer(struct world *world, unsigned slot)
{
	const struct node *leader = world->nodes[eu_slot(world, true)].node;
	const struct hosted *hosted = node_hosted(leader, eu_shard(world)->id);
	const struct membership *membership = going(world) ? group_membership(driver_group(hosted->driver)) : NULL;

	for (unsigned i = 0; membership != NULL && i < membership->count; i++)
		if (membership->at[i].node == world->nodes[slot].id && leading_able(leader, hosted, &membership->at[i]))
			world_fail(world, "a locked replica may be offered the leadership");
}

/* LK1, LK5. The leader's resignation is lost, and its node restarts while it is locked. */
static void play_leader(struct world *world)
{
	keys_enable(world);
	const unsigned slot = eu_slot(world, true);
	const uint64_t replica = node_replica_of(world->nodes[slot].node, eu_shard(world)->id);

	set_locked(world, slot, true);
	memset(world->cut[slot], true, sizeof(world->cut[slot]));
	story_wait_ms(world, 5);
	memset(world->cut[slot], false, sizeof(world->cut[slot]));
	story_wait_ms(world, 4000);
	if (story_leader_slot_of(world, eu_shard(world)->id) < 0)
		world_fail(world, "a closed leader is not replaced");
	expect_eu_writes(world);
	story_kill(world, slot, true);
	story_start(world, slot);
	expect_eu_writes(world);
	set_locked(world, slot, false);
	if (going(world) && node_replica_of(world->nodes[slot].node, eu_shard(world)->id) != replica)
		world_fail(world, "the locked replica was replaced");
}

/* LK2 to LK5. The key is back before the follower's promises have ended. */
static void play_follower(struct world *world)
{
	keys_enable(world);
	for (unsigned round = 0; round < 4 && going(world); round++) {
		const unsigned slot = eu_slot(world, false);
		const struct node *node = world->nodes[slot].node;
		const struct group *group = node_group(node, eu_shard(world)->id);
		const uint64_t leader = group->bound.node, epoch = group->bound.epoch, incarnation = group->incarnation;

		set_locked(world, slot, true);
		if (epoch != 0 && liveness_granted_epoch(node->liveness, leader) == epoch)
			world_fail(world, "a closed replica's node still supports its leader under the same epoch");
		story_wait_ms(world, 5);
		expect_no_offer(world, slot);
		set_locked(world, slot, false);
		if (going(world) && node_group(node, eu_shard(world)->id)->incarnation == incarnation)
			world_fail(world, "a replica reopens with the incarnation that it had");
		story_wait_ms(world, 5000);
	}
}

/* LK5. */
static void play_witness(struct world *world)
{
	keys_enable(world);
	for (unsigned round = 0; round < 2 && going(world); round++) {
		const unsigned slot = eu_slot(world, round == 1);

		set_locked(world, slot, true);
		expect_eu_writes(world);
		set_locked(world, slot, false);
		story_wait_ms(world, 5000);
	}
}

/* LK6. */
static void play_lost_journal(struct world *world)
{
	keys_enable(world);
	const unsigned slot = eu_slot(world, false);

	set_locked(world, slot, true);
	accidents_lose_files(world, slot, LOST_JOURNAL);
	story_start(world, slot);
	story_wait_ms(world, 15000);
	if (going(world) && !disk_loss_suspects(world->nodes[slot].node, eu_shard(world)->id))
		world_fail(world, "a locked replica that has lost its log is no longer suspected");
}

/* LK7. */
static void play_erasure(struct world *world)
{
	struct erasure_numbers numbers;

	keys_enable(world);
	const unsigned slot = eu_slot(world, false);
	const struct node *node = world->nodes[slot].node;
	set_locked(world, slot, true);
	story_wait_ms(world, 1500 * ERASE_WITHIN_S_MIN);
	erasure_numbers(node, &numbers);
	if (numbers.late == 0)
		world_fail(world, "a locked replica misses its erasure deadline, and nothing says so");
}

/* LK11. The replica's first debt arises while ERASURES rests between two stores, and the node crashes as it closes. */
static void play_new_debt(struct world *world)
{
	keys_enable(world);
	const unsigned slot = eu_slot(world, false);
	const uint64_t group = eu_shard(world)->id;
	struct node *node = world->nodes[slot].node;

	load_stop(world);
	story_wait_ms(world, 2000 * ERASE_WITHIN_S_MIN);
	if (going(world) && node_hosted(node, group)->clean->debt.owed)
		world_fail(world, "an idle replica still has a debt: the run does not count");
	load_start(world);
	const uint64_t end_ns = world->now_ns + 30 * (uint64_t)WORLD_SECOND;

	for (bool revoked = false; going(world) && node_closed(node, group) == NULL;) {
		if (!revoked && node_hosted(node, group)->clean->debt.owed) {
			keys_set_access(world, slot, KEY_OF_EU, KEY_REVOKED);
			revoked = true;
		}
		erasure_state(node)->stored_ns = node_now(&world->nodes[slot]).now_ns;
		if (!world_step(world) || world->now_ns > end_ns)
			world_fail(world, "node %u gets no debt, or does not close its replica", slot);
	}
	story_kill(world, slot, false);
	story_start(world, slot);
	story_wait_ms(world, 1500 * ERASE_WITHIN_S_MIN);
	if (going(world) && !node_closed(world->nodes[slot].node, group)->late)
		world_fail(world, "a crash has lost the debt of a replica that was just closed");
}

/* LK13. */
static void play_all_policies(struct world *world)
{
	keys_enable(world);
	const unsigned slot = eu_slot(world, false);
	struct node *node = world->nodes[slot].node;
	const struct node_service before = node_service(node, node_now(&world->nodes[slot]), NULL);

	keys_set_access(world, slot, KEY_OF_NODE, KEY_REVOKED);
	set_locked(world, slot, true);
	story_wait_ms(world, 3000);
	const struct node_service after = node_service(node, node_now(&world->nodes[slot]), NULL);

	if (after.serving != 0 || after.replicas != before.replicas)
		world_fail(world, "readiness counts %u of %u locked replicas, and %u as serving", after.replicas,
			before.replicas, after.serving);
	if (erase_backlog(node).deletions != before.replicas)
		world_fail(world, "a node says that its locked replicas hold no deleted keys");
}

/* LK8. */
static void play_drained(struct world *world)
{
	keys_enable(world);
	const unsigned slot = eu_slot(world, false);

	set_locked(world, slot, true);
	story_insist(world, CHANGE_NODE_STATE, world->nodes[slot].id, NODE_DRAINING);
	for (unsigned i = 0; i < 60 && node_closed_count(world->nodes[slot].node) > 0; i++)
		story_wait_ms(world, 1000);
	if (node_closed_count(world->nodes[slot].node) > 0)
		world_fail(world, "a drained node keeps its locked replica");
	story_insist(world, CHANGE_NODE_STATE, world->nodes[slot].id, NODE_ACTIVE);
}

/* LK9. Each flush takes at least a block of the journal. */
static void play_small_disk(struct world *world)
{
	char path[WORLD_DIR_MAX + 16];

	snprintf(path, sizeof(path), "%s/RESERVE", world->nodes[0].dir);
	story_kill(world, 0, false);
	disk_model_delete(path); /* It was sized for an unlimited disk. */
	disk_model_size(world->nodes[0].dir, SMALL_DISK);
	keys_enable(world);
	story_wait_ms(world, 10000); /* Rewriting the plain journal would move the log too. */
	set_locked(world, 0, true);
	const struct journal *journal = world->nodes[0].node->journal;
	const uint64_t goal = journal_flushes(journal) + SMALL_DISK / 4 / 4096;

	for (unsigned i = 0; i < 3000 && going(world) && journal_flushes(journal) < goal; i++) {
		if (journal_size(journal) > SMALL_DISK / 4 + MIB)
			world_fail(world, "a locked replica's log keeps the journal from shrinking");
		story_wait_ms(world, 100);
	}
	if (going(world) && journal_flushes(journal) < goal)
		world_fail(world, "too little was written: the run does not count");
}

static const struct scenario scenarios[] = {
	{ "locked-leader", "a leader's key is revoked, and its node restarts without it", plain, play_leader },
	{ "locked-follower", "a follower's key is revoked and granted again at once", plain, play_follower },
	{ "locked-witness", "one of two copies is locked, and the witness stands in", witnessed, play_witness },
	{ "locked-lost", "a node loses its journal while a replica is locked", plain, play_lost_journal },
	{ "locked-erasure", "a replica is locked beyond its erasure deadline", erasing, play_erasure },
	{ "locked-new-debt", "a node crashes as it closes a replica with a new debt", erasing, play_new_debt },
	{ "locked-all", "a node reports on its replicas while all of them are locked", plain, play_all_policies },
	{ "locked-drained", "a node is drained while a replica is locked", with_spares, play_drained },
	{ "locked-small-disk", "the journal outgrows its limit while a replica is locked", busy, play_small_disk },
};
const struct stories stories_locking = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
