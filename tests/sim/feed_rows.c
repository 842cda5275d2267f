/* See feed_rows.h. */
#define _GNU_SOURCE
#include "tests/sim/feed_rows.h"

#include <inttypes.h>
#include <stdlib.h>

#include "policy/map/feed.h"
#include "replication/group/hlc.h"
#include "server/node/node_internal.h"
#include "server/replica/feed/queue.h"
#include "server/replica/group_driver_internal.h"
#include "tests/sim/checkers.h"
#include "tests/sim/feed_truth.h"

enum { EXCEEDED_MAX = 1024 };
#define CLOCK_JUMP_US UINT64_C(3600000000)

static uint64_t exceeded[EXCEEDED_MAX]; /* Feed IDs. */
static unsigned exceeded_count;

struct shard_census {
	struct world *world;
	const struct cluster_map *map;
	uint64_t policy;
	bool in_eu;
	uint64_t retained_us; /* Unix time of the oldest row that must be kept. */
	uint64_t bytes[MAP_FEEDS_MAX];
};

void feed_rows_begin(void)
{
	exceeded_count = 0;
}

bool feed_rows_exceeded(uint64_t feed)
{
	for (unsigned i = 0; i < exceeded_count; i++)
		if (exceeded[i] == feed)
			return true;
	return false;
}

/* Time that has passed by every clock, although the simulation skipped it. */
static uint64_t skipped_us(const struct world *world)
{
	int64_t least_us = world->nodes[0].wall_error_us;

	for (unsigned i = 1; i < world->node_count; i++)
		if (world->nodes[i].wall_error_us < least_us)
			least_us = world->nodes[i].wall_error_us;
	return least_us > 0 ? (uint64_t)least_us : 0;
}

/* One wrong clock is no reason to drop rows. When any number of them jump, the nodes cannot know better. */
static uint64_t retained_since_us(const struct world *world)
{
	const uint64_t within_s =
		world->knobs.erase_within_s != 0 ? world->knobs.erase_within_s : ERASE_WITHIN_S_DEFAULT;
	const uint64_t error_us = world->knobs.clock_jumps ? CLOCK_JUMP_US : 2 * (uint64_t)CLOCK_TOLERANCE_US;

	return world_wall_us(world) + skipped_us(world) + error_us - within_s * 1000000 / FEED_AGE_DIVISOR;
}

static bool may_store(const struct shard_census *census, const struct feed_definition *feed, struct bytes owner)
{
	const struct true_name *subject = truth_subject(owner);

	if (feed->home != 0 && feed->home != census->policy)
		return false;
	if (subject != NULL)
		return subject->homes >> census->policy % 64 & 1;
	return census->in_eu || owner.size == 0 || memmem(owner.data, owner.size, CANARY_EU, strlen(CANARY_EU)) == NULL;
}

static void count_row(void *arg, uint64_t id, struct bytes key, struct bytes value)
{
	struct shard_census *census = arg;
	struct feed_key name;

	(void)id;
	if (!feed_key_decode(key, &name))
		abort();
	const struct feed_definition *feed = map_feed_by_id(census->map, name.feed);

	if (feed == NULL)
		return;
	if (!may_store(census, feed, name.owner))
		world_fail(census->world, "policy %" PRIu64 " must not have the row of feed %s for %.*s",
			census->policy, feed->name, (int)name.owner.size, (const char *)name.owner.data);
	uint64_t *bytes = &census->bytes[feed - census->map->feeds];

	*bytes += key.size + value.size;
	if ((*bytes > feed->retain_bytes || hlc_wall_us(name.version) < census->retained_us) &&
		!feed_rows_exceeded(feed->id) && exceeded_count < EXCEEDED_MAX)
		exceeded[exceeded_count++] = feed->id;
}

void feed_rows_observe(
	struct world *world, const struct driver *driver, const struct engine_batch *batch, uint64_t policy)
{
	struct shard_census census = { .world = world,
		.map = truth_map(),
		.policy = policy,
		.in_eu = place_within(&world_node_of(world, driver->options.node)->who.place, "eu"),
		.retained_us = retained_since_us(world) };

	engine_model_scan(driver->engine, batch, bytes_text(FEED_KEY_MAGIC), policy, count_row, &census);
}

void feed_rows_scan(struct world *world, struct bytes prefix, engine_model_row_fn *fn, void *arg)
{
	for (const struct world_node *at = world->nodes; at < world->nodes + world->node_count; at++) {
		for (size_t i = 0; at->node != NULL && i < at->node->table_size; i++) {
			const struct hosted *hosted = at->node->table[i];

			if (hosted != NULL && hosted->policy != 0 && !hosted->doomed)
				engine_model_scan(driver_engine(hosted->driver), NULL, prefix, hosted->policy, fn, arg);
		}
	}
}

bool feed_rows_dropped(const struct world *world, uint64_t feed)
{
	for (const struct world_node *at = world->nodes; at < world->nodes + world->node_count; at++) {
		for (size_t i = 0; at->node != NULL && i < at->node->table_size; i++) {
			const struct hosted *hosted = at->node->table[i];
			const struct feed_queue *queue = hosted != NULL ? driver_feed(hosted->driver, feed) : NULL;

			if (queue != NULL && !queue->deleted && queue->loss != FEED_LOSS_NONE)
				return true;
		}
	}
	return false;
}

struct remainder {
	struct feed_key name; /* Its feed is 0 if no row remains. */
	uint64_t policy;
};

static void note_remainder(void *arg, uint64_t policy, struct bytes key, struct bytes value)
{
	struct remainder *remainder = arg;

	(void)value;
	if (remainder->name.feed == 0 && feed_key_decode(key, &remainder->name))
		remainder->policy = policy;
}

bool feed_rows_remain(struct world *world)
{
	struct remainder first = { 0 };

	feed_rows_scan(world, bytes_text(FEED_KEY_MAGIC), note_remainder, &first);
	if (first.name.feed != 0)
		world_log(world, "policy %" PRIu64 " still has row %" PRIx64 " of feed %" PRIu64 " for `%.*s`",
			first.policy, first.name.version, first.name.feed, (int)first.name.owner.size,
			(const char *)first.name.owner.data);
	return first.name.feed != 0;
}
