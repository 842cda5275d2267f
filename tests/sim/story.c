/* tests/sim/story.c: see tests/sim/story.h. */
#include "tests/sim/story.h"

#include <string.h>

#include "policy/map/change.h"
#include "server/node/meta_change.h"
#include "server/node/outside.h"
#include "server/node/node_internal.h"
#include "tests/sim/faults.h"
#include "tests/sim/found.h"
#include "tests/sim/load.h"

void story_wait_ms(struct world *world, uint64_t ms)
{
	(void)world_run_until(world, world->now_ns + ms * 1000000);
}

void story_cut(struct world *world, unsigned from, unsigned to)
{
	world->cut[from][to] = true;
	world->stats.partitions++;
	world->stats.faults++;
}

void story_cut_regions(struct world *world, unsigned regions)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		bool in = regions >> world->nodes[i].region & 1;

		for (unsigned j = 0; j < world->node_count; j++) {
			if (in != (regions >> world->nodes[j].region & 1))
				story_cut(world, i, j);
		}
		world->cut_clients[i] = world->cut_clients[i] || in;
	}
}

void story_whole_again(struct world *world)
{
	memset(world->cut, 0, sizeof(world->cut));
	memset(world->cut_clients, 0, sizeof(world->cut_clients));
	for (unsigned i = 0; i < world->node_count; i++) {
		for (unsigned j = 0; j < world->node_count && world->nodes[i].node != NULL; j++) {
			if (i != j && world->nodes[j].id != 0)
				node_peer_connected(
					world->nodes[i].node, world->nodes[j].id, node_now(&world->nodes[i]));
		}
		node_kick(&world->nodes[i]);
	}
}

void story_kill(struct world *world, unsigned slot, bool power)
{
	node_crash(world, slot, power);
	world->stats.faults++;
	if (power)
		world->stats.power_cuts++;
	else
		world->stats.crashes++;
}

void story_start(struct world *world, unsigned slot)
{
	if (world->nodes[slot].node == NULL)
		node_start(world, slot);
}

bool story_insist(struct world *world, uint8_t kind, uint64_t node, uint8_t state)
{
	static struct change change;

	for (unsigned i = 0; i < 60 && world->failure[0] == '\0'; i++) {
		memset(&change, 0, sizeof(change));
		change.kind = kind;
		if (kind == CHANGE_AUTOPILOT_PAUSE)
			change.paused = state;
		else
			change.drain = (struct change_drain){ .node = node, .state = state };
		if (found_change(world, &change, 10 * (uint64_t)WORLD_SECOND) == STATUS_OK)
			return true;
		story_wait_ms(world, 1000);
	}
	world_fail(world, "node %llu: change %u is never taken: %s", (unsigned long long)node, kind, found_detail());
	return false;
}

void story_apply_world(struct world *world, bool eu_only, unsigned copies)
{
	static struct change change;
	static struct policy policy;

	memset(&change, 0, sizeof(change));
	found_policy_world(&policy, eu_only, copies, 0, world->knobs.local_reads);
	policy.follow = world->knobs.follow;
	if (eu_only && world->knobs.witness && world->knobs.erased_in_time)
		found_policy_witnessed(&policy, "us");
	if (world->knobs.erase_within_s > 0)
		policy.erase_within_s = world->knobs.erase_within_s;
	change.kind = CHANGE_APPLY;
	change.policies = &policy;
	change.policy_count = 1;
	found_change_async(world, &change);
	world->stats.moves++;
	world->stats.faults++;
}

unsigned story_succeeded_since(const struct world *world, uint64_t since_ns)
{
	size_t count;
	const struct load_record *history = load_history(world, &count);
	unsigned good = 0;

	for (size_t i = 0; i < count; i++)
		good += history[i].invoked_ns >= since_ns && history[i].done && history[i].status == STATUS_OK;
	return good;
}

void story_calm(struct world_knobs *knobs)
{
	knobs->regions = 4;
	knobs->nodes_per_region = 1;
	knobs->copies = 3;
	knobs->loss_ppm = knobs->duplicate_ppm = 0;
	knobs->compactions = knobs->bindings = knobs->witness = knobs->ranges = false;
	knobs->erase_within_s = 0;
	knobs->lives = false;
}

void story_lossy(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->loss_ppm = 20000;
	knobs->duplicate_ppm = 20000;
	knobs->compactions = true;
}

void story_five_regions(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->regions = 5;
}

int story_leader_slot_of(const struct world *world, uint64_t id)
{
	uint64_t term = 0;
	int slot = -1;

	for (unsigned i = 0; i < world->node_count; i++) {
		const struct group *group = world->nodes[i].node == NULL ? NULL : node_group(world->nodes[i].node, id);
		struct group_status status;

		if (group == NULL)
			continue;
		status = group_status(group, world->nodes[i].last_local_ns);
		if (status.role == GROUP_LEADER && status.term > term) {
			term = status.term;
			slot = (int)i;
		}
	}
	return slot;
}

void story_name_leader(struct world *world, uint64_t shard, uint64_t node)
{
	struct change change;

	memset(&change, 0, sizeof(change));
	change.kind = CHANGE_SHARD_LEAD;
	change.shard.id = shard;
	change.shard.leader = node;
	found_change_async(world, &change);
	world->stats.transfers++;
	world->stats.faults++;
}

bool story_of_world(const struct cluster_map *map, const struct map_shard *shard)
{
	const struct policy *policy = map_policy_find(map, shard->policy);

	return policy != NULL && strcmp(policy->name, "world") == 0;
}

void story_drained(struct world_knobs *knobs)
{
	knobs->nodes_per_region = 2;
	knobs->disk_full = knobs->ranges = false;
	knobs->drains = knobs->crashes = knobs->partitions = knobs->splits = knobs->moves = knobs->overlap = true;
}

void story_disturb(struct world *world, unsigned slot, unsigned other)
{
	story_wait_ms(world, prng_below(&world->faults, 700));
	switch (prng_below(&world->faults, 4)) {
	case 0:
		story_kill(world, slot, false);
		break;
	case 1:
		story_kill(world, slot, true);
		break;
	case 2:
		story_cut(world, slot, other);
		break;
	default:
		break; /* undisturbed */
	}
	story_wait_ms(world, prng_below(&world->faults, 1500));
	story_start(world, slot);
	story_whole_again(world);
	story_wait_ms(world, prng_below(&world->faults, 2000));
}

void story_one_cannot_go(struct world *world)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		struct node *node = world->nodes[i].node;
		const struct cluster_map *map = node == NULL ? NULL : node_map(node);

		for (uint32_t j = 0; map != NULL && j < map->operation_count; j++) {
			const struct map_operation *operation = &map->operations[j];
			struct change change = { .kind = CHANGE_MOVE_REPORT,
				.move.operation = operation->id,
				.move.phase = PHASE_COPY,
				.move.keys_found = 1 };

			if (operation->state != OPERATION_RUNNING || operation->phase != PHASE_COPY)
				continue;
			change.move.shard = operation->shards_done[operation->steps_done];
			if (operation->stage != STAGE_OFFLINE) {
				change.move.phase_epoch = operation->phase_epoch;
				change.move.outcome = COPY_KEY_STUCK;
			}
			if (node_hosted(node, change.move.shard) == NULL)
				continue;
			meta_send_change(node, &change);
			node_kick(&world->nodes[i]);
			return;
		}
	}
}

void story_rehomed_drains(struct world *world)
{
	faults_start(world);
	for (unsigned round = 0; round < 40 && world->failure[0] == '\0'; round++) {
		faults_rebind(world);
		story_wait_ms(world, 300 + prng_below(&world->faults, 2500));
	}
}

void story_outside(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->regions = 5;
	knobs->nodes_per_region = 2;
	knobs->outside = true;
}

uint64_t story_epoch_at(const struct world *world, unsigned slot)
{
	return world->nodes[slot].node == NULL ? 0 : node_map(world->nodes[slot].node)->epoch;
}

bool story_is_outside(const struct world *world, unsigned slot)
{
	return world->nodes[slot].node != NULL && world->nodes[slot].node->outside->is;
}

const struct map_node *story_in_map(const struct world *world, unsigned slot)
{
	return map_node_find(world_newest_map(world), world->nodes[slot].id);
}

void story_check_newest(struct world *world, const char *when)
{
	for (unsigned i = 0; i < world->node_count; i++)
		if (world->nodes[i].node != NULL && story_epoch_at(world, i) != world_newest_map(world)->epoch)
			world_fail(world, "%s: node %u has map %llu, not %llu", when, i,
				(unsigned long long)story_epoch_at(world, i),
				(unsigned long long)world_newest_map(world)->epoch);
}

void story_check_stopped(struct world *world, unsigned slot)
{
	if (world->nodes[slot].node != NULL)
		world_fail(world, "node %u was decommissioned, and runs on", slot);
}

unsigned story_slot_of(const struct world *world, uint64_t id)
{
	unsigned slot = 0;

	while (slot < world->node_count && world->nodes[slot].id != id)
		slot++;
	return slot;
}

void story_leaving(struct world_knobs *knobs)
{
	story_outside(knobs);
	knobs->nodes_per_region = 3;
	knobs->drains = true;
	knobs->disk_full = knobs->bit_flips = knobs->damages = false;
}

unsigned story_first(const struct world *world, bool out, bool leads)
{
	const unsigned leader = (unsigned)story_leader_slot_of(world, META_GROUP);
	unsigned slot = 0;

	while (slot < world->node_count && (story_is_outside(world, slot) != out || (slot == leader) != leads))
		slot++;
	return slot;
}
