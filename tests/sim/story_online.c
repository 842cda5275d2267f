/* Scenarios for online moves of shards that are large enough to need many rounds. The keys under "b/" are written and
 * deleted throughout a move. What the sources hold at the switch must be exactly what the destinations hold after it.
 */
#include <stdio.h>
#include <string.h>

#include "server/node/node_internal.h"
#include "server/node/placement/mover.h"
#include "server/node/placement/moves.h"
#include "tests/sim/checkers.h"
#include "tests/sim/found.h"
#include "tests/sim/story.h"

#define PREFIX "b/"
enum { KEYS = 500, VALUE_SIZE = 4000, MOVE_RATE = 500000, MOVE_MS_MAX = 120000, FENCE_MS_MAX = 9000 };
enum { RESET_FENCE_MS_MAX = 2000 };

enum fault {
	FAULT_NONE,
	FAULT_CRASH_SOURCE,
	FAULT_CRASH_TARGET,
	FAULT_TRANSFER,
	FAULT_PAUSE_SOURCE,
	FAULT_CRASH_META,
	FAULT_LOSE_LOG,
	FAULT_STALL,
	FAULT_LOSE_LOG_FENCED,
	FAULT_LOSE_BATCH,
};

struct run {
	struct world *world;
	unsigned names[KEYS]; /* Numbers whose keys all hash into the lowest eighth of the range. */
	struct map_operation operation;
	uint64_t source, target;
};

static struct bytes key_named(unsigned name)
{
	static char key[32];

	return bytes_of(key, (size_t)snprintf(key, sizeof(key), PREFIX "%u", name));
}

static uint64_t home_of(const struct cluster_map *map, struct bytes key)
{
	const struct map_binding *binding = map_binding_of(map, key);

	return binding == NULL ? 0 : map_shard_of(map, binding->policy, key)->id;
}

/* Proposes at the shard's leader, if its own map has the key in `home`. Nobody waits for the outcome. */
static void propose_write(struct world *world, uint64_t shard, uint64_t home, struct bytes key, bool deletes)
{
	static const uint8_t value[VALUE_SIZE];
	const int slot = story_leader_slot_of(world, shard);

	if (slot < 0 || world->nodes[slot].paused_until_ns > world->now_ns)
		return;
	struct node *node = world->nodes[slot].node;
	if (home_of(node_map(node), key) != home)
		return;
	struct command command = { .kind = deletes ? COMMAND_DELETE : COMMAND_PUT,
		.map_epoch = node_map(node)->epoch,
		.key = key,
		.value = bytes_of(value, deletes ? 0 : sizeof(value)) };
	driver_propose(node_hosted(node, shard)->driver, &command, hash64(key), 0, node_now(&world->nodes[slot]));
	node_touch(node, node_hosted(node, shard));
	node_kick(&world->nodes[slot]);
}

static void write_key(struct run *run, unsigned index, bool deletes)
{
	const struct bytes key = key_named(run->names[index]);
	const uint64_t home = home_of(world_newest_map(run->world), key);

	propose_write(run->world, home, home, key, deletes);
}

/* A misrouted delete makes another source's log name a key that it does not hold. */
static void delete_at_wrong_shard(struct run *run, unsigned index)
{
	const struct cluster_map *map = world_newest_map(run->world);
	const struct map_shard *shard = &map->shards[prng_below(&run->world->faults, map->shard_count)];

	if (shard->id != run->source && shard->policy == map_shard_find(map, run->source)->policy)
		propose_write(run->world, shard->id, run->source, key_named(run->names[index]), true);
}

/* The running replica that has applied most, or NULL. */
static const struct driver *best_replica(const struct world *world, uint64_t shard)
{
	const struct driver *best = NULL;

	for (unsigned i = 0; i < world->node_count; i++) {
		const struct hosted *hosted =
			world->nodes[i].node == NULL ? NULL : node_hosted(world->nodes[i].node, shard);

		if (hosted != NULL && driver_rows_whole(hosted->driver) &&
			(best == NULL || driver_applied(hosted->driver) > driver_applied(best)))
			best = hosted->driver;
	}
	return best;
}

static void read_versions(const struct run *run, const struct driver *driver, uint64_t versions[KEYS])
{
	for (unsigned i = 0; i < KEYS; i++) {
		struct buffer *row = NULL;
		struct stored_value stored;

		versions[i] = 0;
		if (engine_get(driver_engine(driver), ENGINE_SPACE_KEYS, key_named(run->names[i]), &row) == STATUS_OK &&
			stored_value_decode(buffer_bytes(row), &stored) == STATUS_OK)
			versions[i] = stored.version;
		buffer_unref(row);
	}
}

static void bind_prefix(struct world *world, const char *policy)
{
	static struct change change;
	struct change_binding binding = { .prefix_size = sizeof(PREFIX) - 1, .prefix = PREFIX };

	snprintf(binding.policy, sizeof(binding.policy), "%s", policy);
	change = (struct change){ .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 };
	found_change_async(world, &change);
	world->stats.rebinds++;
}

static void restart_leader(struct world *world, uint64_t group)
{
	const int slot = story_leader_slot_of(world, group);

	if (slot < 0)
		return;
	story_kill(world, (unsigned)slot, prng_below(&world->faults, 2) == 0);
	story_start(world, (unsigned)slot);
}

/* As an erasure does. */
static void trim_logs(struct world *world, uint64_t shard)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		struct hosted *hosted = world->nodes[i].node == NULL ? NULL : node_hosted(world->nodes[i].node, shard);

		if (hosted != NULL && driver_flush(hosted->driver, 0, node_now(&world->nodes[i])) == STATUS_OK)
			node_kick(&world->nodes[i]);
	}
}

static void inject(struct run *run, enum fault fault)
{
	struct world *world = run->world;
	const int leader = story_leader_slot_of(world, run->source);

	world->stats.faults++;
	if (fault == FAULT_LOSE_LOG)
		trim_logs(world, run->source);
	if (fault == FAULT_CRASH_SOURCE || fault == FAULT_LOSE_LOG)
		restart_leader(world, run->source);
	else if (fault == FAULT_CRASH_TARGET)
		restart_leader(world, run->target);
	else if (fault == FAULT_CRASH_META)
		restart_leader(world, META_GROUP);
	else if (fault == FAULT_PAUSE_SOURCE && leader >= 0)
		node_pause(world, (unsigned)leader, 3 * (uint64_t)WORLD_SECOND);
	else if (fault == FAULT_TRANSFER && leader >= 0)
		mover_hand_over(world->nodes[leader].node, node_hosted(world->nodes[leader].node, run->source));
	if (leader >= 0 && world->nodes[leader].node != NULL)
		node_kick(&world->nodes[leader]);
}

static const struct map_operation *running_move(const struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);

	for (uint32_t i = 0; i < map->operation_count; i++)
		if (map_operation_copies_online(&map->operations[i]))
			return &map->operations[i];
	return NULL;
}

/* Waits for the trim, so that the log is gone whichever replica leads next. */
static void lose_log_while_fenced(struct run *run)
{
	trim_logs(run->world, run->source);
	story_wait_ms(run->world, 300);
	inject(run, FAULT_CRASH_SOURCE);
}

/* Delays all scans, so that a reset lasts as long as it would with much data. */
static void delay_scans(struct world *world)
{
	for (unsigned i = 0; i < world->node_count; i++)
		if (world->nodes[i].node != NULL)
			world->nodes[i].node->moves->paced_ns = node_now(&world->nodes[i]).now_ns + WORLD_SECOND / 10;
}

/* A source cannot know when the switch happens, so its fast read path must decline from the fence on. */
static void check_fast_read(struct run *run)
{
	const int slot = story_leader_slot_of(run->world, run->source);
	struct row_read read;

	if (slot < 0)
		return;
	const struct world_node *leader = &run->world->nodes[slot];
	if (!driver_fence_of(node_hosted(leader->node, run->source)->driver, run->operation.id) ||
		!node_read(leader->node, &leader->who, NULL, key_named(run->names[0]), node_map(leader->node)->epoch,
			&read))
		return;
	buffer_unref(read.owner);
	if (read.shard == run->source)
		world_fail(run->world, "a source answered a read of a fenced key");
}

/* Writes until the move has switched, with the fault at random moments of its stages. */
static void write_during_move(struct run *run, enum fault fault)
{
	struct world *world = run->world;
	unsigned faults_left = 3, fenced_ms = 0, reset_ms = 0;
	bool injected = false;

	for (unsigned ms = 0; world->failure[0] == '\0'; ms += 2) {
		const struct map_operation *operation = running_move(world);
		const struct driver *source = best_replica(world, run->source);

		if (operation == NULL || operation->id != run->operation.id)
			return;
		const bool handover = operation->stage == STAGE_HANDOVER;
		if (ms > MOVE_MS_MAX)
			world_fail(world, "a move is still in stage %u", operation->stage);
		fenced_ms = source != NULL && driver_fence_of(source, operation->id) ? fenced_ms + 2 : 0;
		if (fault == FAULT_STALL && fenced_ms > FENCE_MS_MAX)
			world_fail(world, "keys stay fenced while their destination does not answer");
		reset_ms = fault == FAULT_LOSE_LOG_FENCED && operation->stage == STAGE_RESET ? reset_ms + 2 : 0;
		if (reset_ms > RESET_FENCE_MS_MAX && fenced_ms > 0)
			world_fail(world, "keys stay fenced while their destination is reset");
		if (reset_ms > 0 && reset_ms <= RESET_FENCE_MS_MAX)
			delay_scans(world);
		if (fault == FAULT_LOSE_LOG_FENCED && handover && !injected)
			world->adopts_lost_until_ns = world->now_ns + (uint64_t)WORLD_SECOND;
		if (fault == FAULT_STALL && handover && !injected) {
			world->adopts_lost_until_ns = world->now_ns + 12 * (uint64_t)WORLD_SECOND;
			injected = true;
		} else if (fault == FAULT_LOSE_LOG_FENCED && fenced_ms > 0 && !injected) {
			lose_log_while_fenced(run);
			injected = true;
		} else if (fault == FAULT_LOSE_BATCH && ms == 2000) {
			world->adopts_lost_until_ns = world->now_ns + WORLD_SECOND / 2;
		} else if (faults_left > 0 && prng_below(&world->faults, handover ? 100 : 1500) == 0) {
			inject(run, fault);
			faults_left--;
		}
		for (unsigned i = 0; i < world->node_count; i++)
			if (world->nodes[i].node != NULL)
				world->nodes[i].node->options.settings.move_rate = MOVE_RATE;
		if (ms % 20 == 0)
			write_key(run, (unsigned)prng_below(&world->faults, KEYS), prng_below(&world->faults, 3) == 0);
		if (handover)
			check_fast_read(run);
		if (ms % 100 == 0)
			delete_at_wrong_shard(run, (unsigned)prng_below(&world->faults, KEYS));
		story_wait_ms(world, 2);
	}
}

static bool wait_until_settled(struct world *world)
{
	for (unsigned ms = 0; ms < 60000 && world->failure[0] == '\0'; ms += 100) {
		story_wait_ms(world, 100);
		if (checkers_settled(world))
			return true;
	}
	world_fail(world, "an operation does not finish");
	return false;
}

/* Returns false if nothing could be compared, because the move never began or no fenced source was running. */
static bool move_and_compare(struct run *run, const char *policy, enum fault fault)
{
	struct world *world = run->world;
	const struct bytes key = bytes_of(PREFIX, sizeof(PREFIX) - 1);
	uint64_t before[KEYS], after[KEYS];

	run->source = home_of(world_newest_map(world), key_named(run->names[0]));
	run->target = map_shard_of(world_newest_map(world), map_policy_by_name(world_newest_map(world), policy)->id,
		key_named(run->names[0]))
			      ->id;
	if (run->source == run->target)
		return false;
	bind_prefix(world, policy);
	for (unsigned ms = 0; ms < 5000 && running_move(world) == NULL; ms++)
		story_wait_ms(world, 1);
	if (running_move(world) == NULL)
		return false;
	run->operation = *running_move(world);
	write_during_move(run, fault);
	const struct driver *source = best_replica(world, run->source);
	const bool comparable = source != NULL && driver_fence_of(source, run->operation.id);
	if (comparable)
		read_versions(run, source, before);
	if (!wait_until_settled(world))
		return false;
	if (map_binding_by_prefix(world_newest_map(world), key)->policy != run->operation.binding_policy)
		world_fail(world, "a move was given up: %s",
			map_operation_find(world_newest_map(world), run->operation.id)->text);
	read_versions(run, best_replica(world, run->target), after);
	for (unsigned i = 0; comparable && i < KEYS; i++)
		if (before[i] != after[i])
			world_fail(world,
				"key " PREFIX
				"%u had version %llx at the source and has %llx after the move (fault %u)",
				run->names[i], (unsigned long long)before[i], (unsigned long long)after[i], fault);
	return comparable;
}

static void play(struct world *world, const enum fault faults[], unsigned count)
{
	static struct run run;
	unsigned compared = 0;

	run = (struct run){ .world = world };
	for (unsigned name = 0, found = 0; found < KEYS; name++)
		if (hash_key(key_named(name)) < UINT64_MAX / SHARDS_PER_POLICY)
			run.names[found++] = name;
	bind_prefix(world, "world");
	story_wait_ms(world, 3000);
	if (!wait_until_settled(world))
		return;
	for (unsigned i = 0; i < KEYS; i++) {
		write_key(&run, i, false);
		story_wait_ms(world, 2);
	}
	for (unsigned i = 0; i < count && world->failure[0] == '\0'; i++) {
		story_wait_ms(world, 2000);
		compared += move_and_compare(&run, i % 2 == 0 ? "other" : "world", faults[i]);
	}
	if (compared == 0)
		world_fail(world, "no move could be checked");
}

static void play_crashes(struct world *world)
{
	static const enum fault faults[] = { FAULT_NONE, FAULT_CRASH_SOURCE, FAULT_CRASH_TARGET, FAULT_TRANSFER,
		FAULT_PAUSE_SOURCE, FAULT_CRASH_META };

	play(world, faults, sizeof(faults) / sizeof(faults[0]));
}

static void play_setbacks(struct world *world)
{
	static const enum fault faults[] = { FAULT_LOSE_LOG, FAULT_STALL, FAULT_LOSE_LOG, FAULT_STALL,
		FAULT_LOSE_LOG_FENCED, FAULT_LOSE_BATCH };

	play(world, faults, sizeof(faults) / sizeof(faults[0]));
}

static void over_wan(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->bindings = true;
	knobs->wide = true;
	knobs->clients_per_region = 1;
	knobs->support_us = 1200000;
	knobs->heartbeat_us = 120000;
	knobs->memory_size = UINT64_C(64) << 20; /* With 2 MiB, a copy under writes can take over MOVE_MS_MAX. */
	knobs->disk_full = knobs->bit_flips = knobs->damages = false;
	knobs->erase_within_s = 0;
}

static void over_lossy_wan(struct world_knobs *knobs)
{
	over_wan(knobs);
	knobs->loss_ppm = 10000;
	knobs->duplicate_ppm = 30000;
	knobs->jitter_percent = 80;
}

static const struct scenario scenarios[] = {
	{ "online", "a large shard is copied under writes while leaders crash, pause and change", over_wan,
		play_crashes },
	{ "online-lossy", "the same, while batches are lost, repeated and reordered", over_lossy_wan, play_crashes },
	{ "online-setbacks", "a copy loses a batch or the log after its checkpoint, and a handover stalls", over_wan,
		play_setbacks },
};
const struct stories stories_online = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
