/* tests/sim/story_gone.c: nodes that were decommissioned while they were no members of meta, or lost their place in it:
 * each hears of it, erases what it has, and stops. */
#include <stdlib.h>

#include "server/node/erasure/erasure.h"
#include "server/node/node_internal.h"
#include "server/node/placement/mover.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/story.h"

static void twenty_five(struct world_knobs *knobs)
{
	story_leaving(knobs);
	knobs->nodes_per_region = 5;
	knobs->outside = false;
}

/* At most so many nodes that are no members of meta; how many there were. */
static unsigned drain_outsiders(struct world *world, unsigned most, unsigned *slots)
{
	unsigned count = 0;

	world->stats.faults++;
	for (unsigned i = 0; i < world->node_count && count < most; i++)
		if (story_is_outside(world, i))
			slots[count++] = i;
	for (unsigned i = 0; i < count; i++)
		story_insist(world, CHANGE_NODE_STATE, world->nodes[slots[i]].id, NODE_DRAINING);
	story_wait_ms(world, 15000);
	return count;
}

/* Nodes outside of meta are decommissioned, some just when the map is about to forget another, the last when all that
 * are left are members: each hears of it. */
static void play_told(struct world *world)
{
	unsigned out[WORLD_NODES_MAX];
	const unsigned count = drain_outsiders(world, WORLD_NODES_MAX, out);

	for (unsigned i = 0; i < count; i++) {
		story_insist(world, CHANGE_NODE_REMOVE, world->nodes[out[i]].id, 0);
		story_wait_ms(world, i == 0 ? 5500 : i + 2 == count ? 15000 : 0);
	}
	story_wait_ms(world, 15000);
	for (unsigned i = 0; i < count; i++)
		story_check_stopped(world, out[i]);
}

/* A second node outside is decommissioned when the leader is about to report that the first one has been told: its
 * removal lies in the log before the report, and is not applied yet where that is made. */
static void play_forgotten_untold(struct world *world)
{
	unsigned out[WORLD_NODES_MAX];

	if (drain_outsiders(world, 2, out) != 2)
		world_fail(world, "there are no two nodes outside of meta");
	story_insist(world, CHANGE_NODE_REMOVE, world->nodes[out[0]].id, 0);
	for (unsigned ms = 0; ms < 20000; ms += 5) {
		const int slot = story_leader_slot_of(world, META_GROUP);
		const struct mover *told = slot < 0 ? NULL : world->nodes[slot].node->mover;

		if (told != NULL && told->gone != 0 &&
			node_now(&world->nodes[slot]).now_ns - told->gone_ns >
				(5800 + 10 * (world->seed % 60)) * 1000000ull)
			break;
		if (story_in_map(world, out[0]) == NULL)
			return; /* too late */
		story_wait_ms(world, 5);
	}
	story_insist(world, CHANGE_NODE_REMOVE, world->nodes[out[1]].id, 0);
	story_wait_ms(world, 60000);
	for (unsigned i = 0; i < 2; i++)
		story_check_stopped(world, out[i]);
}

/* A voter is down while another one takes its place, and is decommissioned soon after it is back, or right before. */
static void play_voted_out(struct world *world)
{
	const unsigned voter = story_first(world, false, world->seed % 4 < 2);
	const bool back = world->seed % 2 == 0;

	story_kill(world, voter, world->seed % 3 == 0);
	story_insist(world, CHANGE_NODE_STATE, world->nodes[voter].id, NODE_DRAINING);
	story_wait_ms(world, 15000);
	if (back)
		story_start(world, voter);
	story_wait_ms(world, 3000);
	story_insist(world, CHANGE_NODE_REMOVE, world->nodes[voter].id, 0);
	story_wait_ms(world, 500);
	story_start(world, voter);
	story_wait_ms(world, 15000);
	story_check_stopped(world, voter);
}

/* A node's disk is full, so it is drained and decommissioned: it hears of it, erases what it has, and stops. The same
 * with a learner of meta (every other seed). */
static void play_full_disk(struct world *world)
{
	unsigned slot = world->node_count;

	world->stats.faults++;
	story_apply_world(world, true, 3);
	story_wait_ms(world, 15000);
	for (unsigned i = 0; i < world->node_count; i++)
		if (story_is_outside(world, i) == (world->seed % 2 == 1) && !story_in_map(world, i)->meta_voting &&
			(slot == world->node_count ||
				world->nodes[i].node->hosted_count > world->nodes[slot].node->hosted_count))
			slot = i;
	disk_model_quota(world->nodes[slot].dir, 0);
	story_wait_ms(world, 1000);
	story_insist(world, CHANGE_NODE_STATE, world->nodes[slot].id, NODE_DRAINING);
	story_wait_ms(world, 30000);
	if (world->nodes[slot].node->hosted_count > 1)
		world_fail(world, "node %u is drained, has map %llu of %llu, and still %u replicas", slot,
			(unsigned long long)story_epoch_at(world, slot),
			(unsigned long long)world_newest_map(world)->epoch,
			(unsigned)world->nodes[slot].node->hosted_count - 1);
	story_insist(world, CHANGE_NODE_REMOVE, world->nodes[slot].id, 0);
	story_wait_ms(world, 20000);
	disk_model_quota(world->nodes[slot].dir, UINT64_MAX);
	story_wait_ms(world, 20000);
	story_check_stopped(world, slot);
}

/* The disk of who was decommissioned is still being searched for what it had. */
static void search_for_long(struct world *world, unsigned slot)
{
	struct node *node = world->nodes[slot].node;
	struct erasure *erasure;

	if (erasures_get(&node->erasure->owed, 4711, &erasure) != STATUS_OK)
		abort();
	*erasure =
		(struct erasure){ .replica = 4711, .group = 4711, .since_us = 1, .within_s = UINT32_MAX, .left = true };
	node->erasure->checking = true;
}

/* All members of meta that do not vote are decommissioned; `busy` ones purge their disks for longer than this takes.
 * Their number. */
static unsigned remove_learners(struct world *world, bool busy, unsigned *slots)
{
	const struct cluster_map *map = world_newest_map(world);
	unsigned count = 0;

	story_wait_ms(world, 5000);
	for (uint32_t i = 0; i < map->node_count; i++) {
		const unsigned slot = story_slot_of(world, map->nodes[i].id);

		if (!map->nodes[i].meta_voting && !story_is_outside(world, slot))
			slots[count++] = slot;
	}
	for (unsigned i = 0; i < count; i++)
		story_insist(world, CHANGE_NODE_STATE, world->nodes[slots[i]].id, NODE_DRAINING);
	story_wait_ms(world, 10000);
	for (unsigned i = 0; i < count; i++) {
		if (busy)
			search_for_long(world, slots[i]);
		story_insist(world, CHANGE_NODE_REMOVE, world->nodes[slots[i]].id, 0);
	}
	story_wait_ms(world, 15000);
	return count;
}

/* They stay in meta's group until they stop. A voter is lost meanwhile: another node votes in its place. */
static void play_meta_full(struct world *world)
{
	unsigned learners[WORLD_NODES_MAX], voter = world->node_count, in = 0;
	const struct cluster_map *map;

	(void)remove_learners(world, world->seed % 2 == 1, learners);
	map = world_newest_map(world);
	for (uint32_t i = 0; i < map->node_count; i++)
		if (map->nodes[i].meta_voting &&
			(int)story_slot_of(world, map->nodes[i].id) != story_leader_slot_of(world, META_GROUP))
			voter = story_slot_of(world, map->nodes[i].id);
	story_kill(world, voter, false);
	story_wait_ms(world, 5000);
	story_insist(world, CHANGE_NODE_STATE, world->nodes[voter].id, NODE_DRAINING);
	story_wait_ms(world, 60000);
	for (unsigned i = 0; i < world->node_count; i++)
		in += story_in_map(world, i) && story_in_map(world, i)->meta_voting;
	if (in != 5 || story_in_map(world, voter)->meta_voting)
		world_fail(world, "%u vote in meta, not five others than node %u, which is lost", in, voter);
}

/* There is room for five of them in meta's group. The map forgets the sixth, who knows that it is gone. Then it starts
 * again. */
static void play_gone_again(struct world *world)
{
	unsigned learners[WORLD_NODES_MAX];
	const unsigned count = remove_learners(world, true, learners);

	for (unsigned i = 0; i < count; i++) {
		const unsigned slot = learners[i];

		if (story_in_map(world, slot))
			continue;
		if (map_node_find(node_map(world->nodes[slot].node), world->nodes[slot].id)->state != NODE_GONE)
			world_fail(world, "node %u has not heard that it is gone", slot);
		story_kill(world, slot, true);
		story_start(world, slot);
		story_wait_ms(world, 60000);
		story_check_stopped(world, slot);
		return;
	}
	world_fail(world, "nobody is forgotten");
}

static bool knows_it_is_gone(const struct world_node *node)
{
	const struct map_node *own = node->node == NULL ? NULL : map_node_find(node_map(node->node), node->id);

	return own != NULL && own->state == NODE_GONE;
}

/* Meta's state on its disk is older than the removal, and no peer need ever repeat that. So it must stop before it
 * has heard from anyone. */
static void play_gone_power_cut(struct world *world)
{
	unsigned slot = 0;

	story_wait_ms(world, 5000);
	while (story_is_outside(world, slot) || story_in_map(world, slot)->meta_voting)
		slot++;
	story_insist(world, CHANGE_NODE_STATE, world->nodes[slot].id, NODE_DRAINING);
	story_wait_ms(world, 15000);
	search_for_long(world, slot);
	story_insist(world, CHANGE_NODE_REMOVE, world->nodes[slot].id, 0);
	for (unsigned ms = 0; ms < 10000 && !knows_it_is_gone(&world->nodes[slot]); ms++)
		story_wait_ms(world, 1);
	story_kill(world, slot, true);
	story_start(world, slot);
	story_check_stopped(world, slot);
}

static const struct scenario scenarios[] = {
	{ "told", "nodes outside of meta are decommissioned one upon the other, and each stops", story_leaving,
		play_told },
	{ "forgotten-untold", "the map is to forget one of them when another is decommissioned", story_leaving,
		play_forgotten_untold },
	{ "voted-out", "a voter of meta is voted out while it is down, decommissioned, and stops", story_leaving,
		play_voted_out },
	{ "full-disk", "a node's disk is full: it is drained and decommissioned, and stops", twenty_five,
		play_full_disk },
	{ "meta-full", "a voter of meta is lost while decommissioned members purge their disks", twenty_five,
		play_meta_full },
	{ "gone-again", "one that purges its disk has lost its place in meta, and starts again", twenty_five,
		play_gone_again },
	{ "gone-power-cut", "a node loses power just after it learns that it is decommissioned", twenty_five,
		play_gone_power_cut },
};
const struct stories stories_gone = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
