/* A fixed workload for tests/checks/instructions: three simulated nodes serve 512 puts at a time on eight shards, and
 * then as many strong gets. Time is virtual, so the same batches form on every run, however busy the machine is.
 * Callgrind writes one profile for each kind, and names it by the kind and the number of requests. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <valgrind/callgrind.h>

#include "base/log.h"
#include "client/routing/lanes.h"
#include "tests/sim/found.h"
#include "tests/sim/load.h"
#include "tests/sim/story.h"

enum { NODES = 3, CLIENTS = 8, DEPTH = LANE_OPEN_MAX, KEYS = 2000, VALUE_SIZE = 128, FIRST_CLIENT = 900 };
enum { ROUND_REQUESTS = CLIENTS * DEPTH, ROUNDS = 16, SETTLE_MS = 10000, TIMEOUT_MS = 5000 };

static unsigned replies;

static void lan3(struct world_knobs *knobs)
{
	*knobs = (struct world_knobs){ .regions = NODES,
		.nodes_per_region = 1,
		.copies = NODES,
		.support_us = 1000000,
		.heartbeat_us = 100000,
		.disk_us = 300,
		.job_late_us = 1000,
		.segment_size = UINT64_C(4) << 20,
		.memory_size = UINT64_C(64) << 20,
		.large_memtables = true,
		.drift_ppm = 10000,
		.ordered = true };
}

static bool create_cluster(struct world *world)
{
	static struct policy policy;
	static struct change_binding binding = { .policy = "world" };
	static struct change change = {
		.kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1, .bindings = &binding, .binding_count = 1
	};

	if (!found_nodes(world))
		return false;
	found_policy_world(&policy, false, NODES, 0, false);
	if (found_change(world, &change, 10 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the policy is refused: %s", found_detail());
	story_wait_ms(world, SETTLE_MS);
	return world->failure[0] == '\0';
}

static bool count_reply(struct world *world, unsigned client, const struct message *reply)
{
	if (client < FIRST_CLIENT || client >= FIRST_CLIENT + CLIENTS)
		return true;
	if (reply->reply.status != STATUS_OK)
		world_fail(world, "a request failed: %s", status_name((enum status)reply->reply.status));
	replies++;
	return false;
}

/* The node gets all requests in one event-loop iteration, as it does from one read of a socket. */
static void send_pipeline(struct world *world, unsigned client, uint8_t operation, unsigned round)
{
	static const uint8_t value[VALUE_SIZE];
	struct world_node *node = &world->nodes[client % NODES];
	const struct cluster_map *map = node_map(node->node);
	const uint64_t connection = FIRST_CLIENT + client + 1 + ((uint64_t)node->region << 32);
	struct peer_identity who = node->who;
	char key[32];

	who.role = PEER_CLIENT;
	for (unsigned i = 0; i < DEPTH; i++) {
		snprintf(key, sizeof(key), "bench/%018u", (round * ROUND_REQUESTS + client * DEPTH + i) % KEYS);
		const struct map_shard *shard =
			map_shard_of(map, map_binding_of(map, bytes_text(key))->policy, bytes_text(key));
		struct message message = { .kind = MESSAGE_REQUEST,
			.request = round * DEPTH + i + 1,
			.ask = { .operation = operation,
				.level = READ_STRONG,
				.map_epoch = map->epoch,
				.policy = shard->policy,
				.shard = shard->id,
				.timeout_ms = TIMEOUT_MS,
				.key = bytes_text(key) } };

		if (operation == OPERATION_PUT) {
			message.ask.client = client + 1;
			message.ask.sequence = message.request;
			message.ask.value = bytes_of(value, sizeof(value));
		}
		node_requested(node->node, connection, &who, &message, node_now(node));
	}
	node_kick(node);
}

static bool run_rounds(struct world *world, uint8_t operation, unsigned first)
{
	for (unsigned round = first; round < first + ROUNDS; round++) {
		const uint64_t deadline_ns = world->now_ns + TIMEOUT_MS * UINT64_C(1000000);

		replies = 0;
		for (unsigned client = 0; client < CLIENTS; client++)
			send_pipeline(world, client, operation, round);
		while (replies < ROUND_REQUESTS && world->now_ns < deadline_ns && world_step(world))
			;
		if (replies != ROUND_REQUESTS)
			world_fail(world, "%u of %d requests got a reply", replies, ROUND_REQUESTS);
		if (world->failure[0] != '\0')
			return false;
	}
	return true;
}

static bool profile(struct world *world, const char *name, uint8_t operation, unsigned first_round)
{
	char title[32];

	snprintf(title, sizeof(title), "%s %d", name, ROUNDS * ROUND_REQUESTS);
	CALLGRIND_START_INSTRUMENTATION;
	CALLGRIND_ZERO_STATS;
	const bool good = run_rounds(world, operation, first_round);

	CALLGRIND_DUMP_STATS_AT(title);
	return good;
}

int main(void)
{
	log_init(LOG_LOGFMT, LOG_ERROR);
	struct world *world = world_new(1, lan3, false);
	struct load *load = load_new(world); /* It has no clients, but passes on the administrator's replies. */

	world->reply_filter = count_reply;
	const bool good = create_cluster(world) && run_rounds(world, OPERATION_PUT, 0) &&
			  profile(world, "put", OPERATION_PUT, ROUNDS) &&
			  profile(world, "get", OPERATION_GET, 2 * ROUNDS);

	if (!good)
		fprintf(stderr, "pipelined: %s\n", world->failure);
	world_free(world);
	load_free(load);
	return good ? EXIT_SUCCESS : EXIT_FAILURE;
}
