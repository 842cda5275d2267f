/* Scenario: files of many bindings move keys in batches while nodes fail and clients have stale maps. */
#include "tests/sim/story.h"

#include <stdio.h>
#include <string.h>

#include "policy/map/change.h"
#include "replication/meta/meta_batch.h"
#include "server/node/node_internal.h"
#include "tests/sim/found.h"
#include "tests/sim/load.h"

enum { KEYS = 13, FILLERS = 3 * BATCH_THRESHOLD, ROUNDS = 24 }; /* With 13 keys, w/k12 is nested in w/k1. */

static void batching(struct world_knobs *knobs)
{
	story_lossy(knobs);
	knobs->bindings = true;
	knobs->keys = KEYS;
	knobs->levels = true;
	knobs->splits = false;
}

static const struct cluster_map *newest_map(const struct world *world)
{
	const struct cluster_map *newest = NULL;

	for (unsigned i = 0; i < world->node_count; i++) {
		const struct cluster_map *map = world->nodes[i].node == NULL ? NULL : node_map(world->nodes[i].node);

		if (map != NULL && (newest == NULL || map->epoch > newest->epoch))
			newest = map;
	}
	return newest;
}

static struct change_binding random_binding(struct world *world, const char *text, bool exact)
{
	struct change_binding binding = { 0 };

	snprintf(binding.policy, sizeof(binding.policy), "%s", prng_below(&world->faults, 2) == 0 ? "world" : "other");
	if (exact) {
		change_binding_set_key(&binding, newest_map(world), bytes_text(text));
	} else {
		binding.prefix_size = (uint16_t)strlen(text);
		memcpy(binding.prefix, text, binding.prefix_size);
	}
	return binding;
}

/* Binds most of the clients' keys, and enough empty prefixes to make batches. The other keys must stay. */
static void apply_file(struct world *world)
{
	static struct change_binding bindings[KEYS + FILLERS];
	static struct change change;
	char text[64];

	change = (struct change){ .kind = CHANGE_APPLY, .bindings = bindings };
	for (unsigned key = 0; key < KEYS; key++) {
		load_key_text(world, key, text);
		if (key % 4 != 3)
			bindings[change.binding_count++] = random_binding(world, text, key % 4 == 2);
	}
	for (unsigned i = 0; i < FILLERS; i++) {
		snprintf(text, sizeof(text), "w/empty%u/", i);
		bindings[change.binding_count++] = random_binding(world, text, false);
	}
	found_change_async(world, &change);
	world->stats.rebinds++;
}

static unsigned batches_that_moved_keys(const struct cluster_map *map)
{
	unsigned count = 0;

	for (uint32_t i = 0; i < map->operation_count; i++)
		count += map->operations[i].batch_size > 1 && map->operations[i].phase == PHASE_PURGE;
	return count;
}

static void play_batches(struct world *world)
{
	if (!map_feature(newest_map(world), FEATURE_BINDING_BATCHES))
		return;
	for (unsigned round = 0; round < ROUNDS && world->failure[0] == '\0'; round++) {
		const unsigned slot = (unsigned)prng_below(&world->faults, world->node_count);
		const unsigned other = (unsigned)prng_below(&world->faults, world->node_count);

		apply_file(world);
		story_wait_ms(world, prng_below(&world->faults, 1000));
		/* A batch can take six rounds, so aborts begin only after one has finished. */
		if (round % 6 == 5 && batches_that_moved_keys(newest_map(world)) > 0)
			story_one_cannot_go(world);
		story_disturb(world, slot, other);
	}
	if (world->failure[0] == '\0' && batches_that_moved_keys(newest_map(world)) == 0)
		world_fail(world, "no batch moved a key");
}

static const struct scenario scenarios[] = {
	{ "rehomed-batches", "files of many bindings move keys in batches while nodes fail", batching, play_batches },
};
const struct stories stories_batches = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
