/* Replaces the lost node's replicas through meta's state machine, and measures the map traffic that this causes. One
 * node outside meta follows the map with the real delta code. Copying the data is modelled, not run. */
#include "tests/scale/scale.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/prng.h"
#include "client/routing/router.h"
#include "policy/map/delta.h"
#include "server/node/map_feed.h"

enum { SHARD_MB = 256, COPY_MB_PER_SECOND = 50 }; /* A shard has half to one and a half times the mean size. */
enum { META_MEMBERS = 5 + META_LEARNERS_MAX, POLL_MS = 250 };

struct copy {
	uint64_t shard;
	uint64_t start_ms, end_ms;
	unsigned reports; /* Sent so far: one when the learner joins, one when it has replaced the lost replica. */
};

struct follower {
	struct map_feed feeds[META_MEMBERS]; /* It asks them in turn. */
	struct router *router;		     /* Holds its map. */
	uint64_t fetches, fallbacks, sent_bytes, full_bytes;
	double serve_ms, apply_ms; /* CPU time in total. */
};

/* Returns false if a delta did not apply. */
static bool fetch(struct follower *follower, struct map_feed *feed, const struct cluster_map *map, uint64_t base_epoch)
{
	const double start_ms = cpu_ms();
	struct bytes reply = map_feed_reply(feed, map, base_epoch);
	const double served_ms = cpu_ms();
	void *memory = allocate(1, map_delta_memory(reply));

	follower->sent_bytes += reply.size;
	const bool applied = !map_is_delta(reply) ||
			     map_delta_apply(router_map(follower->router), reply, memory, &reply) == STATUS_OK;
	if (applied && router_learn_map(follower->router, reply) != STATUS_OK)
		abort();
	free(memory);
	follower->serve_ms += served_ms - start_ms;
	follower->apply_ms += cpu_ms() - served_ms;
	return applied;
}

static void poll_map(struct follower *follower, const struct cluster_map *map)
{
	if (router_epoch(follower->router) == map->epoch)
		return;
	struct map_feed *feed = &follower->feeds[follower->fetches++ % META_MEMBERS];
	if (!fetch(follower, feed, map, router_epoch(follower->router))) {
		follower->fallbacks++;
		fetch(follower, feed, map, 0);
	}
	follower->full_bytes += map_feed_full(feed, map).size;
}

/* Two epochs pass first, so that the feeds have a history, as in a running cluster. */
static void start_follower(struct follower *follower, struct cluster_map *map)
{
	struct router *router = router_init(allocate(1, router_size(&map_limits_default)), &map_limits_default, "");
	follower->router = router;
	for (unsigned round = 0; round < 2; round++) {
		must_apply(map, &(struct change){ .kind = CHANGE_SHARD_LEAD, .shard.id = map->shards[0].id });
		for (unsigned i = 0; i < META_MEMBERS; i++)
			map_feed_full(&follower->feeds[i], map);
		poll_map(follower, map);
	}
	follower->fetches = follower->sent_bytes = follower->full_bytes = 0;
	follower->serve_ms = follower->apply_ms = 0;
}

static const struct map_replica *newcomer_of(const struct map_shard *shard)
{
	for (unsigned i = 0; i < shard->wanted_count; i++)
		if (!map_replica_on(shard->replicas, shard->replica_count, shard->wanted[i].node))
			return &shard->wanted[i];
	abort();
}

/* One of the two surviving replicas, taken in turn. */
static uint64_t sender_of(const struct map_shard *shard, uint32_t turn)
{
	for (unsigned i = 0, skip = turn % 2; i < shard->replica_count; i++)
		if (map_replica_on(shard->wanted, shard->wanted_count, shard->replicas[i].node) && skip-- == 0)
			return shard->replicas[i].node;
	abort();
}

struct node_link {
	uint64_t free_ms; /* When its last scheduled transfer ends. */
	bool sends, receives;
};

/* A node takes part in one transfer at a time. Returns the number of copies. */
static uint32_t schedule(const struct cluster_map *map, struct copy *copies, struct node_link *links)
{
	uint32_t count = 0;
	struct prng prng;

	prng_seed(&prng, 1);
	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_shard *shard = &map->shards[i];
		if (shard->operation == 0)
			continue;
		struct node_link *from = &links[map_node_find(map, sender_of(shard, count)) - map->nodes];
		struct node_link *to = &links[map_node_find(map, newcomer_of(shard)->node) - map->nodes];
		const uint64_t start_ms = from->free_ms > to->free_ms ? from->free_ms : to->free_ms;
		const uint64_t took_ms = (SHARD_MB / 2 + prng_below(&prng, SHARD_MB)) * 1000 / COPY_MB_PER_SECOND;
		from->sends = to->receives = true;
		from->free_ms = to->free_ms = start_ms + took_ms;
		copies[count++] = (struct copy){ shard->id, start_ms, start_ms + took_ms, 0 };
	}
	return count;
}

static void report(struct cluster_map *map, struct copy *copy)
{
	const struct map_shard *shard = map_shard_find(map, copy->shard);
	const bool done = ++copy->reports == 2;
	struct change change = { .kind = CHANGE_SHARD_REPORT,
		.shard.id = shard->id,
		.shard.generation = shard->generation + 1,
		.shard.membership_index = shard->membership_index + 1000,
		.shard.replica_count = done ? shard->wanted_count : shard->replica_count };

	memcpy(change.shard.replicas, done ? shard->wanted : shard->replicas, sizeof(change.shard.replicas));
	if (!done) {
		change.shard.replicas[change.shard.replica_count] = *newcomer_of(shard);
		change.shard.replicas[change.shard.replica_count++].role = ROLE_LEARNER;
	}
	must_apply(map, &change);
}

/* Returns the virtual time that it took, in milliseconds. */
static uint64_t run_copies(struct cluster_map *map, struct follower *follower, struct copy *copies, uint32_t count)
{
	for (uint64_t now_ms = 0;; now_ms += POLL_MS) {
		uint32_t done = 0;
		poll_map(follower, map);
		for (uint32_t i = 0; i < count; i++) {
			done += copies[i].reports == 2;
			if (copies[i].reports < 2 &&
				now_ms >= (copies[i].reports == 0 ? copies[i].start_ms : copies[i].end_ms))
				report(map, &copies[i]);
		}
		if (done == count)
			return now_ms;
	}
}

static void print_traffic(const struct follower *follower, uint32_t outside)
{
	const double fetches = (double)follower->fetches;
	printf("map traffic during the repair, polling every %d ms\n", POLL_MS);
	printf("  fetches per node              %" PRIu64 ", of which %" PRIu64 " fell back to the full map\n",
		follower->fetches, follower->fallbacks);
	printf("  per fetch, full and delta     %.0f bytes, %.0f bytes\n", (double)follower->full_bytes / fetches,
		(double)follower->sent_bytes / fetches);
	printf("  %3u nodes, full and delta     %.0f MB, %.1f MB\n", outside,
		(double)follower->full_bytes * outside / 1e6, (double)follower->sent_bytes * outside / 1e6);
	printf("  CPU per fetch                 %.1f ms to serve, %.1f ms to apply\n", follower->serve_ms / fetches,
		follower->apply_ms / fetches);
}

bool repair_run(struct cluster_map *map, uint32_t lost)
{
	static struct follower follower;
	const uint64_t node = map->nodes[lost].id;
	struct copy *copies = allocate(map->shard_count, sizeof(*copies));
	struct node_link links[MAP_NODES_MAX] = { 0 };
	uint32_t senders = 0, receivers = 0;

	start_follower(&follower, map);
	const uint64_t first_epoch = map->epoch;
	const double before_ms = cpu_ms();
	must_apply(
		map, &(struct change){ .kind = CHANGE_NODE_STATE, .drain.node = node, .drain.state = NODE_DRAINING });
	const double drain_ms = cpu_ms() - before_ms;
	const uint32_t count = schedule(map, copies, links);
	for (uint32_t i = 0; i < map->node_count; i++) {
		senders += links[i].sends;
		receivers += links[i].receives;
	}
	const uint64_t took_ms = run_copies(map, &follower, copies, count);
	free(copies);
	meta_check(map);

	printf("repair of %u replicas from %u nodes to %u nodes (%d MB per shard, %d MB/s per node)\n", count, senders,
		receivers, SHARD_MB, COPY_MB_PER_SECOND);
	printf("  choosing the new nodes        %.0f ms CPU\n", drain_ms);
	printf("  all copies restored           %.1f s, %" PRIu64 " map changes\n", (double)took_ms / 1e3,
		map->epoch - first_epoch);
	print_traffic(&follower, map->node_count - META_MEMBERS - 1);
	return !map_shard_on(map, node) && meta_digest(router_map(follower.router)) == meta_digest(map);
}
