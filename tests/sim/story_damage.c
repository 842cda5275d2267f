/* Scenarios: engines are damaged together with their labels, on witnesses too, and a disk keeps failing. The clients
 * keep running, so the history must stay linearizable. story_lost_quorum.c has the shard with no intact copy. */
#include "tests/sim/story_damage.h"

#include "server/node/conditions.h"
#include "server/node/node_internal.h"
#include "tests/sim/checkers.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/found.h"
#include "tests/sim/story.h"

void story_damage_engine(struct world *world, unsigned slot, uint64_t group, bool and_label)
{
	const uint64_t replica = driver_replica_id(node_hosted(world->nodes[slot].node, group)->driver);

	engine_model_damage_one(world->nodes[slot].dir, replica);
	if (and_label)
		engine_model_damage_label(world->nodes[slot].dir, replica);
	world->stats.damages++;
}

void story_read_damage(struct world *world, unsigned slot, uint64_t group)
{
	const struct hosted *hosted = node_hosted(world->nodes[slot].node, group);

	if (hosted != NULL)
		engine_model_meet_damage(driver_engine(hosted->driver));
	checkers_report_damage(world);
}

static uint64_t some_group_on(struct world *world, unsigned slot, bool witness)
{
	const struct node *node = world->nodes[slot].node;
	const size_t start = (size_t)prng_below(&world->faults, node->table_size);

	for (size_t i = 0; i < node->table_size; i++) {
		const struct hosted *hosted = node->table[(start + i) % node->table_size];

		if (hosted != NULL && !hosted->doomed && driver_is_witness(hosted->driver) == witness)
			return hosted->group;
	}
	return 0;
}

static void expect_repaired(struct world *world, unsigned slot, uint64_t group)
{
	const struct node *node = world->nodes[slot].node;
	const struct hosted *hosted = node != NULL ? node_hosted(node, group) : NULL;

	if (hosted == NULL || !driver_rows_whole(hosted->driver) || engine_model_damaged() ||
		group_membership(driver_group(hosted->driver))->count == 0)
		world_fail(
			world, "node %u has not repaired its replica of group %llx", slot, (unsigned long long)group);
}

static void witnessed(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->witness = knobs->compactions = true;
	knobs->outside = false;
}

static void play_repairs(struct world *world)
{
	unsigned witnesses = 0;

	story_wait_ms(world, 5000);
	for (unsigned round = 0; round < 2 * world->node_count && world->failure[0] == '\0'; round++) {
		const unsigned slot = round % world->node_count;
		const uint64_t witness = round < world->node_count ? some_group_on(world, slot, true) : 0;
		const uint64_t group = witness != 0 ? witness : some_group_on(world, slot, false);
		const bool restarts = prng_below(&world->faults, 4) != 0;

		witnesses += witness != 0;
		story_damage_engine(world, slot, group, restarts && prng_below(&world->faults, 3) != 0);
		if (restarts) {
			story_kill(world, slot, true);
			story_start(world, slot);
		}
		if (world->nodes[slot].node != NULL)
			story_read_damage(world, slot, group);
		for (unsigned second = 0; second < 10; second++) {
			found_maps(world); /* Meta's label has the only map. */
			story_wait_ms(world, 1000);
		}
		expect_repaired(world, slot, group);
	}
	if (witnesses == 0)
		world_fail(world, "no witness was damaged");
}

static void with_spares(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->nodes_per_region = 2;
	knobs->outside = false;
	knobs->failing_disks = true;
}

static bool is_failing(const struct world *world, unsigned slot)
{
	return node_condition_active(world->nodes[slot].node, CONDITION_DISK_FAILING);
}

/* One incident damages every shard of a node, and two more damage one of them again, around a restart. */
static void play_failing_disk(struct world *world)
{
	story_wait_ms(world, 5000);
	const struct cluster_map *map = world_newest_map(world);
	const struct map_shard *shard = &map->shards[prng_below(&world->faults, map->shard_count)];
	const unsigned slot = story_slot_of(world, shard->replicas[0].node);
	const uint64_t group = shard->id;

	for (const struct map_shard *other = map->shards; other < map->shards + map->shard_count; other++) {
		if (node_hosted(world->nodes[slot].node, other->id) == NULL)
			continue;
		story_damage_engine(world, slot, other->id, false);
		story_read_damage(world, slot, other->id);
	}
	for (unsigned incidents = 1; incidents < 3; incidents++) {
		story_wait_ms(world, 15000);
		expect_repaired(world, slot, group);
		if (is_failing(world, slot))
			world_fail(world, "a disk counts as failing after %u incidents", incidents);
		story_kill(world, slot, true);
		story_start(world, slot);
		story_wait_ms(world, 5000);
		story_damage_engine(world, slot, group, false);
		story_read_damage(world, slot, group);
	}
	story_wait_ms(world, 4000);
	const struct hosted *hosted = node_hosted(world->nodes[slot].node, group);

	if (!is_failing(world, slot) || (hosted != NULL && !driver_engine_damaged(hosted->driver)))
		world_fail(world, "the third incident is repaired at once, or raises no condition");
	story_wait_ms(world, 60000);
	if (story_in_map(world, slot)->state != NODE_DRAINING || world->nodes[slot].node->hosted_count != 1)
		world_fail(world, "a node with a failing disk keeps its replicas");
}

static const struct scenario scenarios[] = {
	{ "damaged-labels", "copies and witnesses lose their engines, and their labels too", witnessed, play_repairs },
	{ "failing-disk", "a disk is damaged three times, and its node is drained", with_spares, play_failing_disk },
};
const struct stories stories_damage = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
