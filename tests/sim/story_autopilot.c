/* Scenarios in which no operator acts: the placement controller repairs, holds back, splits and balances. */
#include <inttypes.h>
#include <string.h>

#include "policy/autopilot/replace.h"
#include "server/node/node_internal.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/faults.h"
#include "tests/sim/found.h"
#include "tests/sim/story.h"

enum { DEAD_AFTER_MS = 10000 };

/* Four regions of two nodes, so every shard has one spare node in each region. */
static void eight_nodes(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->nodes_per_region = 2;
	knobs->autopilot =
		(struct controller_settings){ .dead_after_us = DEAD_AFTER_MS * 1000, .cooldown_us = 4000000 };
}

static const struct controller_state *state_of(const struct world *world)
{
	return &world_newest_map(world)->controller;
}

static bool is_dead(const struct world *world, unsigned slot)
{
	return controller_dead(state_of(world), world->nodes[slot].id) != NULL;
}

static unsigned count_decisions(const struct world *world, uint8_t kind)
{
	unsigned count = 0;

	for (unsigned i = 0; i < state_of(world)->decision_count; i++)
		count += state_of(world)->decisions[i].kind == kind;
	return count;
}

static bool is_replaced(const struct world *world, unsigned slot)
{
	return map_shard_on(world_newest_map(world), world->nodes[slot].id) == NULL &&
	       !story_in_map(world, slot)->meta_voting;
}

static bool is_back(const struct world *world, unsigned slot)
{
	return !is_dead(world, slot);
}

static void await(struct world *world, bool (*holds)(const struct world *, unsigned), unsigned slot, const char *what)
{
	for (unsigned i = 0; i < 900 && world->failure[0] == '\0' && !holds(world, slot); i++)
		story_wait_ms(world, 100);
	if (!holds(world, slot))
		world_fail(world, "node %u is not %s after 90 s", slot, what);
}

static void expect_alive(struct world *world, unsigned slot, const char *when)
{
	if (is_dead(world, slot))
		world_fail(world, "node %u was marked dead %s", slot, when);
}

/* Waits for one, if there is none. */
static unsigned meta_leader(struct world *world)
{
	while (story_leader_slot_of(world, META_GROUP) < 0 && world->failure[0] == '\0')
		story_wait_ms(world, 100);
	return world->failure[0] == '\0' ? (unsigned)story_leader_slot_of(world, META_GROUP) : 0;
}

/* A node that does not lead meta, and that votes in it or does not. */
static unsigned pick_follower(struct world *world, bool voter)
{
	const unsigned leader = meta_leader(world);
	unsigned slot = (unsigned)prng_below(&world->faults, world->node_count);

	while (slot == leader || story_in_map(world, slot)->meta_voter != voter)
		slot = (slot + 1) % world->node_count;
	return slot;
}

/* The node stays down until it has been replaced, and on odd seeds it is meta's leader. */
static void play_dead(struct world *world)
{
	story_wait_ms(world, 5000);
	const unsigned victim = world->seed % 2 == 1 ? meta_leader(world) : pick_follower(world, world->seed % 4 == 0);
	unsigned voters = 0;

	story_kill(world, victim, true);
	story_wait_ms(world, DEAD_AFTER_MS - 500);
	expect_alive(world, victim, "before dead_after");
	await(world, is_replaced, victim, "replaced");
	for (unsigned i = 0; i < world->node_count; i++)
		voters += story_in_map(world, i)->meta_voting;
	if (voters != 3)
		world_fail(world, "meta has %u voters after the repair", voters);
	story_start(world, victim);
	await(world, is_back, victim, "used again");
}

/* Meta's leader crashes while it gathers evidence, and then again during the repairs. */
static void play_leader_crashes(struct world *world)
{
	story_wait_ms(world, 5000);
	const unsigned victim = pick_follower(world, false);

	story_kill(world, victim, true);
	story_wait_ms(world, DEAD_AFTER_MS - 3000);
	expect_alive(world, victim, "before dead_after");
	unsigned leader = meta_leader(world);
	story_kill(world, leader, false);
	story_wait_ms(world, 2000);
	story_start(world, leader);
	story_wait_ms(world, DEAD_AFTER_MS - 2500);
	expect_alive(world, victim, "by a new leader, before it had waited dead_after itself");
	await(world, is_dead, victim, "marked dead");
	for (unsigned round = 0; round < 2; round++) {
		story_wait_ms(world, prng_below(&world->faults, 2500));
		leader = meta_leader(world);
		story_kill(world, leader, round == 0);
		story_wait_ms(world, prng_below(&world->faults, 2000));
		story_start(world, leader);
	}
	await(world, is_replaced, victim, "replaced");
}

/* Only meta's leader is cut off from the node. The others vouch for it. */
static void play_vouched(struct world *world)
{
	story_wait_ms(world, 5000);
	const unsigned victim = pick_follower(world, false), leader = meta_leader(world);

	story_cut(world, victim, leader);
	story_cut(world, leader, victim);
	story_wait_ms(world, 3 * DEAD_AFTER_MS);
	expect_alive(world, victim, "although other nodes heard it");
}

static void play_mass_failure(struct world *world)
{
	story_wait_ms(world, 5000);
	unsigned victims[3];

	for (unsigned i = 0; i < 3; i++) {
		do
			victims[i] = pick_follower(world, false);
		while (world->nodes[victims[i]].node == NULL);
		story_kill(world, victims[i], i == 0);
	}
	await(world, is_dead, victims[0], "marked dead");
	story_wait_ms(world, DEAD_AFTER_MS);
	if (!state_of(world)->holding || count_decisions(world, DECISION_REPAIR) > 0)
		world_fail(world, "the autopilot did not hold back with three of eight nodes down");
	story_start(world, victims[1]);
	story_start(world, victims[2]);
	await(world, is_replaced, victims[0], "replaced");
}

static void growing(struct world_knobs *knobs)
{
	eight_nodes(knobs);
	knobs->keys = 200;
	knobs->watched = false; /* Watchers track fewer keys. */
	knobs->value_size_max = 1000;
	knobs->autopilot.balance_gap = 4 << 10;
	knobs->autopilot.merge_size = 4 << 10;
}

static uint64_t bytes_on(const struct world *world, unsigned slot)
{
	const struct node *node = world->nodes[slot].node;
	uint64_t bytes = 0;

	for (size_t i = 0; i < node->table_size; i++) {
		if (node->table[i] != NULL && node->table[i] != node->meta)
			bytes += engine_size(driver_engine(node->table[i]->driver));
	}
	return bytes;
}

static bool is_level(const struct world *world, unsigned slot)
{
	const uint64_t own = bytes_on(world, slot);

	for (unsigned i = 0; i < world->node_count; i++) {
		if (world->nodes[i].region == world->nodes[slot].region && own * 100 < bytes_on(world, i) * 80)
			return false;
	}
	return true;
}

/* One node of each region is emptied and then returned to service: to the controller, the cluster doubles. */
static void play_growth(struct world *world)
{
	unsigned empty[WORLD_REGIONS_MAX] = { 0 };

	world->stats.faults++;
	for (unsigned i = 0; i < world->node_count; i++) {
		if (!story_in_map(world, i)->meta_voter)
			empty[world->nodes[i].region] = i;
	}
	for (unsigned i = 0; i < world->knobs.regions; i++)
		story_insist(world, CHANGE_NODE_STATE, world->nodes[empty[i]].id, NODE_DRAINING);
	for (unsigned i = 0; i < world->knobs.regions; i++)
		await(world, is_replaced, empty[i], "drained");
	story_wait_ms(world, 20000);
	for (unsigned i = 0; i < world->knobs.regions; i++)
		story_insist(world, CHANGE_NODE_STATE, world->nodes[empty[i]].id, NODE_ACTIVE);
	story_wait_ms(world, 15000);
	world->silent = ~0u; /* The load keeps changing the sizes. */
	for (unsigned i = 0; i < world->node_count; i++)
		await(world, is_level, i, "within 20% of the other node of its region");
	world->silent = 0;
	story_insist(world, CHANGE_AUTOPILOT_PAUSE, 0, 1);
}

static void eager(struct world_knobs *knobs)
{
	eight_nodes(knobs);
	knobs->keys = 100;
	knobs->value_size_max = 1000;
	knobs->witness = knobs->wide && !knobs->bit_flips && !knobs->damages; /* As in world_knobs_from_seed(). */
	knobs->crashes = knobs->partitions = true;
	knobs->drains = knobs->loses = false;
	knobs->autopilot = (struct controller_settings){
		.dead_after_us = 2000000, .cooldown_us = 2000000, .split_size = 6 << 10, .balance_gap = 2 << 10
	};
}

/* Random faults, with thresholds so low that the controller acts all the time. The usual checks apply. */
static void play_faults(struct world *world)
{
	faults_start(world);
	story_wait_ms(world, 60000);
	faults_stop(world);
	world_heal(world);
	story_wait_ms(world, 10000);
	if (state_of(world)->decision_count == 0)
		world_fail(world, "the autopilot decided nothing: the run does not count");
	story_insist(world, CHANGE_AUTOPILOT_PAUSE, 0, 1);
}

/* A change that moves a copy to the other node of its region, which is no meta voter. Returns that node's slot. */
static unsigned plan_local_move(struct world *world, struct change *place)
{
	const struct cluster_map *map = world_newest_map(world);

	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_shard *shard = &map->shards[i];

		for (unsigned slot = 0; story_of_world(map, shard) && slot < world->node_count; slot++) {
			const struct map_node *to = story_in_map(world, slot);

			if (to->meta_voter || map_replica_on(shard->wanted, shard->wanted_count, to->id) != NULL)
				continue;
			*place = (struct change){ .kind = CHANGE_SHARD_PLACE,
				.shard.id = shard->id,
				.shard.replica_count = shard->wanted_count };
			memcpy(place->shard.replicas, shard->wanted, sizeof(place->shard.replicas));
			for (unsigned j = 0; j < shard->wanted_count; j++) {
				if (map_node_find(map, shard->wanted[j].node)->region == to->region) {
					place->shard.replicas[j] = place->shard.replicas[0];
					place->shard.replicas[0] =
						(struct map_replica){ .node = to->id, .role = ROLE_VOTER };
					return slot;
				}
			}
		}
	}
	world_fail(world, "no copy can move within its region");
	return 0;
}

/* Every shard that is on the dead node, or moving, also has a voter on the full one. Such a shard has no quorum. */
static bool only_quorumless_wait(const struct world *world, unsigned full)
{
	const struct cluster_map *map = world_newest_map(world);

	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_shard *shard = &map->shards[i];
		const bool damaged = shard_on_dead_node(map, shard) || shard_is_repairing(map, shard);

		if ((damaged || shard->operation != 0) && !(damaged && shard_has_member(shard, world->nodes[full].id)))
			return false;
	}
	return true;
}

/* A move to a small disk is refused. Then the disk fills up during that move, and on odd seeds another node of the same
 * shard dies, whose repair must not wait for it. */
static void play_capacity(struct world *world)
{
	static struct change place;

	story_wait_ms(world, 5000);
	const unsigned small = plan_local_move(world, &place),
		       victim = story_slot_of(world, place.shard.replicas[1].node);
	const char *dir = world->nodes[small].dir;

	world->stats.faults++;
	disk_model_quota(dir, 8 << 20);
	story_wait_ms(world, 3000);
	if (found_change(world, &place, 10 * (uint64_t)WORLD_SECOND) != STATUS_CONFLICT ||
		strstr(found_detail(), "not enough disk space") == NULL)
		world_fail(world, "a move to a disk without room was not refused: %s", found_detail());
	disk_model_quota(dir, UINT64_MAX);
	story_wait_ms(world, 3000);
	/* While it is cut off, meta's leader keeps its last report, and no copy reaches it. */
	for (unsigned i = 0; i < world->node_count; i++)
		story_cut(world, i, small);
	if (found_change(world, &place, 10 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "a move to a disk with room was refused: %s", found_detail());
	disk_model_quota(dir, 0);
	if (world->seed % 2 == 1) {
		story_insist(world, CHANGE_AUTOPILOT_PAUSE, 0, 1);
		story_whole_again(world);
		story_kill(world, victim, true);
		await(world, is_dead, victim, "marked dead");
		story_insist(world, CHANGE_AUTOPILOT_PAUSE, 0, 0);
	}
	story_whole_again(world);
	await(world, only_quorumless_wait, small, "rid of a move that cannot finish, or it blocks a repair");
	const struct map_shard *shard = map_shard_find(world_newest_map(world), place.shard.id);

	if (count_decisions(world, DECISION_ABANDON) == 0 ||
		map_replica_on(shard->replicas, shard->replica_count, place.shard.replicas[0].node) != NULL)
		world_fail(world, "the move to the full disk was not abandoned");
	disk_model_quota(dir, UINT64_MAX);
	if (world->seed % 2 == 1)
		await(world, is_replaced, victim, "replaced");
}

static const struct scenario scenarios[] = {
	{ "autopilot-faults", "repairs, splits and balancing amid random faults", eager, play_faults },
	{ "autopilot-dead", "a node is lost: its replicas and vote are replaced, and it is used again on return",
		eight_nodes, play_dead },
	{ "autopilot-leader", "meta's leader crashes before and during the repair of a lost node", eight_nodes,
		play_leader_crashes },
	{ "autopilot-vouched", "a node that only meta's leader cannot hear is not dead", eight_nodes, play_vouched },
	{ "autopilot-mass", "three of eight nodes vanish: repairs wait until two return", eight_nodes,
		play_mass_failure },
	{ "autopilot-capacity", "a move to a full disk is refused or abandoned, and blocks no repair", eight_nodes,
		play_capacity },
	{ "autopilot-growth", "each region gets a second node, and bytes level within 20%", growing, play_growth },
};
const struct stories stories_autopilot = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
