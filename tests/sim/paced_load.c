/* See paced_load.h. */
#include "tests/sim/paced_load.h"

#include <assert.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/routing/lanes.h"
#include "policy/map.h"

enum { PACED_CLIENT = 900, STREAMS_MAX = 6, REQUESTS_MAX = 1 << 13, LANES = 64, KEYS = 1000000, DRAIN_MS = 1000 };

struct sender {
	struct paced_stream *stream;
	struct peer_identity who;
	struct lanes lanes;
	struct lane lane_memory[LANES];
	struct lane_ticket tickets[REQUESTS_MAX];
	uint64_t sent_ns[REQUESTS_MAX], latency_ns[REQUESTS_MAX];
	unsigned sent, answered;
};

static struct {
	struct sender senders[STREAMS_MAX];
	uint64_t end_ns;
	uint64_t only_shard; /* 0: any. */
} paced;

static const struct map_shard *shard_of(const struct cluster_map *map, const char *key)
{
	return map_shard_of(map, map_binding_of(map, bytes_text(key))->policy, bytes_text(key));
}

static void send_next(struct world *world, void *arg, uint64_t number, struct buffer *bytes)
{
	struct sender *sender = arg;
	const unsigned region = sender->stream->region;
	const struct cluster_map *map = node_map(world->nodes[region].node);
	const struct map_shard *shard;
	char key[32];

	(void)bytes;
	if (world->now_ns >= paced.end_ns)
		return;
	do {
		snprintf(key, sizeof(key), "paced/%u", (unsigned)prng_below(&world->load, KEYS));
		shard = shard_of(map, key);
	} while (paced.only_shard != 0 && shard->id != paced.only_shard);
	assert(sender->sent < REQUESTS_MAX);
	struct message message = { .kind = MESSAGE_REQUEST,
		.request = sender->sent + 1,
		.ask = { .operation = sender->stream->operation,
			.level = READ_STRONG,
			.map_epoch = map->epoch,
			.policy = shard->policy,
			.shard = shard->id,
			.timeout_ms = DRAIN_MS,
			.key = bytes_text(key) } };
	if (sender->stream->operation == OPERATION_PUT) {
		struct lane_ticket *ticket = &sender->tickets[sender->sent];

		if (!lanes_take(&sender->lanes, ticket)) {
			world_fail(world, "%s has too many unanswered writes", world_region_names[region]);
			return;
		}
		message.ask.client = ticket->client;
		message.ask.sequence = ticket->sequence;
		message.ask.low_water = lanes_low_water(&sender->lanes, ticket);
		message.ask.value = bytes_text("value");
	}
	sender->sent_ns[sender->sent++] = world->now_ns;
	world_request(world, PACED_CLIENT + (unsigned)number, region, &sender->who, region, &message);

	const double uniform = (double)(1 + prng_below(&world->load, 1 << 20)) / (1 << 20);
	const double gap_ns = -log(uniform) * WORLD_SECOND / sender->stream->rate;
	world_at(world, world->now_ns + (uint64_t)gap_ns, send_next, sender, number, NULL);
}

static bool take_reply(struct world *world, unsigned client, const struct message *reply)
{
	if (client < PACED_CLIENT || client >= PACED_CLIENT + STREAMS_MAX)
		return true;
	struct sender *sender = &paced.senders[client - PACED_CLIENT];
	const enum status status = (enum status)reply->reply.status;

	if (status != STATUS_OK && status != STATUS_NOT_FOUND)
		world_fail(world, "a request from %s failed: %s", sender->who.place.text, status_name(status));
	if (sender->stream->operation == OPERATION_PUT)
		lanes_return(&sender->lanes, &sender->tickets[reply->request - 1]);
	sender->latency_ns[sender->answered++] = world->now_ns - sender->sent_ns[reply->request - 1];
	return false;
}

static int ascending(const void *a, const void *b)
{
	const uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;

	return (left > right) - (left < right);
}

static void summarize(struct world *world, struct sender *sender)
{
	if (sender->answered < sender->sent) {
		world_fail(world, "%u requests from %s got no reply", sender->sent - sender->answered,
			sender->who.place.text);
		return;
	}
	qsort(sender->latency_ns, sender->answered, sizeof(sender->latency_ns[0]), ascending);
	sender->stream->p50_us = sender->latency_ns[sender->answered / 2] / 1000;
	sender->stream->p99_us = sender->latency_ns[sender->answered * 99 / 100] / 1000;
}

void paced_load_run(struct world *world, struct paced_stream *streams, unsigned count, bool one_shard, unsigned ms)
{
	assert(count <= STREAMS_MAX);
	assert(world->knobs.nodes_per_region == 1);
	paced.end_ns = world->now_ns + ms * UINT64_C(1000000);
	paced.only_shard = one_shard ? shard_of(world_newest_map(world), "paced/")->id : 0;
	for (unsigned i = 0; i < count; i++) {
		struct sender *sender = &paced.senders[i];

		sender->stream = &streams[i];
		sender->sent = sender->answered = 0;
		sender->who = (struct peer_identity){ .role = PEER_CLIENT, .name = "paced" };
		if (!place_parse(world_places[streams[i].region], &sender->who.place, NULL))
			abort();
		memset(sender->who.issuer_spki_sha256, (int)streams[i].region + 1, 32);
		lanes_init(&sender->lanes, sender->lane_memory, LANES, prng_next(&world->load));
		world_at(world, world->now_ns, send_next, sender, i, NULL);
	}
	world->reply_filter = take_reply;
	if (world_run_until(world, paced.end_ns + DRAIN_MS * UINT64_C(1000000)))
		for (unsigned i = 0; i < count; i++)
			summarize(world, &paced.senders[i]);
	world->reply_filter = NULL;
}
