/* Scenarios in which a move's destination runs out of room. The move must end, leave nothing behind and keep its
 * source, while the destination's disk still takes writes. Engines take no space here, so another program uses it
 * instead. */
#include <stdio.h>
#include <string.h>

#include "server/node/health/disk_space.h"
#include "server/node/node_internal.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/found.h"
#include "tests/sim/story.h"
#include "tests/sim/subject_rig.h"

#define PREFIX "b/"
enum { MIB = 1 << 20, DISK = 1024 * MIB, FREE_LOW = 70 * MIB /* The margin is 64 MiB. */, FREE_FULL = 48 * MIB };
enum { KEYS = 300, VALUE_SIZE = 4000, LARGE_VALUE_SIZE = 100000, MOVE_RATE = 200000, STEP_MS = 20, WAIT_S_MAX = 120 };
enum { SOURCE, DESTINATION };

static struct {
	struct rig rig;
	struct rig_subject subject; /* Each policy has one shard, so its leaders are also those of the other keys. */
	struct world_node *small;   /* NULL while all disks are large. */
	uint64_t free_bytes;	    /* That `small` is left with, beside its working space. */
	uint64_t operation;
} play;

static struct rig_leader leader_of(unsigned policy)
{
	return rig_await_leader(&play.rig, &play.subject, policy);
}

/* What the node must keep free beside its margin: its memtables, and the space to compact its largest replica. */
static uint64_t working_space(const struct node *node)
{
	uint64_t largest = 0;

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);
		const uint64_t bytes = hosted != NULL ? engine_size(driver_engine(hosted->driver)) : 0;

		largest = bytes > largest ? bytes : largest;
	}
	return largest + engine_shared_memory(node_engines(node)).memtables;
}

static void keep_disk_small(void)
{
	const uint64_t free_bytes = play.free_bytes + working_space(play.small->node);

	disk_model_occupy(play.small->dir, DISK - free_bytes - disk_model_used(play.small->dir));
}

static void await(bool (*condition)(void), const char *what)
{
	struct world *world = play.rig.world;
	const uint64_t end_ns = world->now_ns + WAIT_S_MAX * (uint64_t)WORLD_SECOND;

	while (world->failure[0] == '\0' && !condition()) {
		if (world->now_ns > end_ns)
			world_fail(world, "waited in vain until %s", what);
		if (play.small != NULL && play.free_bytes == FREE_LOW &&
			disk_space_level(play.small->node) != DISK_HAS_SPACE)
			world_fail(world, "the disk became full before %s", what);
		if (play.small != NULL)
			keep_disk_small();
		story_wait_ms(world, STEP_MS);
	}
}

static void shrink_disk(struct world_node *node, uint64_t free_bytes)
{
	world_log(play.rig.world, "node %u is left with %llu free bytes", node->slot, (unsigned long long)free_bytes);
	play.small = node;
	play.free_bytes = free_bytes;
	disk_model_size(node->dir, DISK);
	keep_disk_small();
	play.rig.world->stats.faults++;
}

/* The seed decides whether it is the leader's. */
static void shrink_destination(uint64_t free_bytes)
{
	struct world *world = play.rig.world;
	const struct map_shard *shard = rig_shard(&play.rig, &play.subject, DESTINATION);

	shrink_disk(world_node_by_id(world, shard->replicas[world->seed % shard->replica_count].node), free_bytes);
}

static void free_disk(void)
{
	disk_model_occupy(play.small->dir, 0);
	play.small = NULL;
	story_wait_ms(play.rig.world, 12000); /* More than a poll. */
}

static bool begin(struct world *world)
{
	memset(&play, 0, sizeof(play));
	play.subject = (struct rig_subject){ SUBJECT_BY_SEGMENT, 1, KEYS, .home = SOURCE, .id = 1 };
	for (unsigned i = 0; i < world->node_count; i++)
		world->nodes[i].node->options.settings.move_rate = MOVE_RATE;
	if (!map_feature(world_newest_map(world), FEATURE_MOVE_ROOM)) {
		world->stats.faults++;
		story_wait_ms(world, 30000);
		return false;
	}
	return rig_init(&play.rig, world);
}

static const struct map_operation *operation(void)
{
	return map_operation_find(world_newest_map(play.rig.world), play.operation);
}

static bool operation_ended(void)
{
	return operation()->state != OPERATION_RUNNING;
}

static bool try_operation(struct change *change)
{
	struct world *world = play.rig.world;

	if (found_change(world, change, 10 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		return false;
	play.operation = world_newest_map(world)->operations[world_newest_map(world)->operation_count - 1].id;
	return true;
}

static void start_operation(struct change *change)
{
	if (!try_operation(change))
		world_fail(play.rig.world, "the change is refused: %s", found_detail());
}

static void expect_end(enum operation_state state)
{
	struct world *world = play.rig.world;

	await(operation_ended, "the operation ends");
	if (world->failure[0] != '\0')
		return;
	const char *text = operation()->text;
	const char *small = play.small != NULL ? story_in_map(world, play.small->slot)->place.text : "";

	if (operation()->state != state ||
		(state == OPERATION_FAILED && (strstr(text, small) == NULL || strstr(text, "disk space") == NULL)))
		world_fail(world, "the operation ends in state %u: %s", operation()->state, text);
}

/* --- bindings ----------------------------------------------------------------------------------------------- */

static struct bytes key_at(unsigned index)
{
	static char key[16];

	return bytes_of(key, (size_t)snprintf(key, sizeof(key), PREFIX "%u", index));
}

static unsigned keys_in(unsigned policy)
{
	const struct rig_leader leader = leader_of(policy);
	unsigned count = 0;

	for (unsigned i = 0; i < KEYS; i++)
		count += rig_row(leader, key_at(i)).version != 0;
	return count;
}

static bool some_keys_arrived(void)
{
	return keys_in(DESTINATION) > 0;
}

static void expect_keys(unsigned policy)
{
	const struct cluster_map *map = world_newest_map(play.rig.world);
	const bool bound = map_binding_of(map, key_at(0))->policy == play.rig.policies[policy];

	if (!bound || keys_in(policy) != KEYS || keys_in(1 - policy) != 0)
		world_fail(play.rig.world, "the source has %u keys, and the destination %u", keys_in(SOURCE),
			keys_in(DESTINATION));
}

static void bind_to(const char *policy)
{
	static struct change change;
	static struct change_binding binding = { .prefix_size = sizeof(PREFIX) - 1, .prefix = PREFIX };

	snprintf(binding.policy, sizeof(binding.policy), "%s", policy);
	change = (struct change){ .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 };
	start_operation(&change);
}

/* Proposes whatever is missing, and returns true if nothing is. */
static bool keys_written(void)
{
	static const uint8_t value[VALUE_SIZE];

	for (unsigned i = 0; i < KEYS; i++) {
		if (rig_row(leader_of(SOURCE), key_at(i)).version != 0)
			continue;
		rig_propose(leader_of(SOURCE),
			(struct command){ .kind = COMMAND_PUT, .key = key_at(i), .value = { value, sizeof(value) } });
		story_wait_ms(play.rig.world, 2);
	}
	return keys_in(SOURCE) == KEYS;
}

static void write_keys(void)
{
	bind_to("first");
	expect_end(OPERATION_DONE);
	await(keys_written, "the keys are written");
}

static void play_binding(struct world *world)
{
	if (!begin(world))
		return;
	write_keys();
	bind_to("second");
	await(some_keys_arrived, "keys arrive");
	shrink_destination(FREE_LOW);
	expect_end(OPERATION_FAILED);
	expect_keys(SOURCE);

	shrink_destination(FREE_FULL); /* One full copy of three stops nothing. */
	story_wait_ms(world, 12000);
	bind_to("second");
	expect_end(OPERATION_DONE);
	expect_keys(DESTINATION);
	free_disk();
}

/* A move without keys needs no room, but it does need a destination that can commit. */
static void play_empty_binding(struct world *world)
{
	if (!begin(world))
		return;
	bind_to("first");
	expect_end(OPERATION_DONE);
	shrink_destination(FREE_LOW);
	story_wait_ms(world, 2000);
	bind_to("second");
	expect_end(OPERATION_DONE);
	free_disk();

	const struct map_shard full = *rig_shard(&play.rig, &play.subject, SOURCE);
	for (unsigned i = 0; i < full.replica_count; i++)
		shrink_disk(world_node_by_id(world, full.replicas[i].node), FREE_FULL);
	play.small = NULL;
	story_wait_ms(world, 2000);
	bind_to("first");
	expect_end(OPERATION_FAILED);
	for (unsigned i = 0; i < world->node_count; i++)
		disk_model_occupy(world->nodes[i].dir, 0);
	story_wait_ms(world, 12000);
}

/* --- replicas ----------------------------------------------------------------------------------------------- */

static struct change *placement_on(const struct world_node *node)
{
	static struct change change;
	const struct map_shard *shard = rig_shard(&play.rig, &play.subject, SOURCE);

	change = (struct change){
		.kind = CHANGE_SHARD_PLACE, .shard.id = shard->id, .shard.replica_count = shard->wanted_count
	};
	for (unsigned i = 0; i < shard->wanted_count; i++)
		change.shard.replicas[i] =
			(struct map_replica){ .node = i == 0 ? node->id : shard->wanted[i].node, .role = ROLE_VOTER };
	return &change;
}

/* A new replica then needs a snapshot. */
static void trim_log(const struct world *world, uint64_t shard)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		struct node *node = world->nodes[i].node;

		if (node_hosted(node, shard) != NULL)
			(void)!driver_flush(node_hosted(node, shard)->driver, 0, node_time(node));
	}
}

static void play_replica(struct world *world)
{
	if (!begin(world))
		return;
	write_keys();
	const uint64_t shard = rig_shard(&play.rig, &play.subject, SOURCE)->id;
	struct world_node *outsider = world->nodes;

	while (node_hosted(outsider->node, shard) != NULL)
		outsider++;
	if (world->seed % 2 == 0)
		trim_log(world, shard);
	story_wait_ms(world, 1000);
	shrink_disk(outsider, FREE_LOW);
	if (!try_operation(placement_on(outsider))) { /* A poll came first, so meta's leader has refused it. */
		free_disk();
		shrink_disk(outsider, FREE_LOW);
		start_operation(placement_on(outsider));
	}
	expect_end(OPERATION_FAILED);
	free_disk();
	if (node_hosted(outsider->node, shard) != NULL)
		world_fail(world, "the abandoned replica remains");
	story_wait_ms(world, 30000);
	start_operation(placement_on(outsider));
	expect_end(OPERATION_DONE);
	expect_keys(SOURCE);
}

/* --- subjects ----------------------------------------------------------------------------------------------- */

/* Proposes whatever is missing, and returns true if nothing was. The keys need more than one round. */
static bool subject_written(void)
{
	const struct rig_leader source = leader_of(SOURCE);
	bool complete = true;

	for (unsigned i = 0; i < KEYS; i++) {
		if (rig_row(source, rig_key(&play.subject, i)).version != 0)
			continue;
		rig_propose_write(&play.rig, &play.subject, i, i % 6 == 5 ? LARGE_VALUE_SIZE : 20);
		complete = false;
	}
	story_wait_ms(play.rig.world, 700);
	return complete;
}

static bool some_rows_arrived(void)
{
	return rig_digest(&play.subject, leader_of(DESTINATION)) != 0;
}

static bool job_ended(void)
{
	return rig_row(leader_of(SOURCE), rig_row_key(&play.rig, &play.subject, SUBJECT_ROW_JOB)).version == 0;
}

static void expect_home(unsigned policy, uint64_t digest)
{
	await(job_ended, "the job ends");
	if (rig_marker(&play.rig, &play.subject, leader_of(policy)).state != SUBJECT_OPEN ||
		rig_digest(&play.subject, leader_of(policy)) != digest ||
		rig_digest(&play.subject, leader_of(1 - policy)) != 0)
		world_fail(play.rig.world, "the subject is not open in home %u alone, with all of its keys", policy);
}

static void play_subject(struct world *world)
{
	if (!begin(world))
		return;
	rig_create(&play.rig, &play.subject);
	await(subject_written, "the subject is written");
	story_wait_ms(world, 1000);
	const uint64_t digest = rig_digest(&play.subject, leader_of(SOURCE));

	rig_propose_job(&play.rig, &play.subject, false);
	await(some_rows_arrived, "rows arrive");
	story_wait_ms(world, 1000);
	shrink_destination(FREE_LOW);
	expect_home(SOURCE, digest);

	free_disk();
	rig_propose_job(&play.rig, &play.subject, false);
	await(some_rows_arrived, "rows arrive again");
	expect_home(DESTINATION, digest);
}

static void calm(struct world_knobs *knobs)
{
	rig_knobs_apart(knobs);
	knobs->regions = 4;
	knobs->nodes_per_region = 1;
	knobs->wide = knobs->levels = false;
}

static const struct scenario scenarios[] = {
	{ "room-binding", "a binding's destination runs out of room during the copy", calm, play_binding },
	{ "room-no-keys", "a binding without keys moves to a policy whose disks are full", calm, play_empty_binding },
	{ "room-replica", "a replica is placed on a node that has just run out of room", calm, play_replica },
	{ "room-subject", "a subject's destination runs out of room during the copy", calm, play_subject },
};
const struct stories stories_move_room = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
