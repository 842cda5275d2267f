/* See paced_load.h. */
#include "tests/sim/paced_load.h"

#include <assert.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/routing/lanes.h"
#include "policy/map/map.h"

enum { PACED_CLIENT = 900, STREAMS_MAX = 6, REQUESTS_MAX = 1 << 13, LANES = 64, KEYS = 1000000 };
enum { DRAIN_MS = 1000, TIMEOUT_MS = 5000, BULK_TIMEOUT_MS = 15000, RETRY_NS = 20000000 };

struct request {
	char key[16];
	struct lane_ticket ticket;
	uint64_t started_ns;
};

struct sender {
	struct paced_stream *stream;
	struct peer_identity who;
	struct lanes lanes;
	struct lane lane_memory[LANES];
	struct request requests[REQUESTS_MAX];
	uint64_t latency_ns[REQUESTS_MAX];
	unsigned sent, answered;
};

static struct {
	struct sender senders[STREAMS_MAX];
	uint64_t end_ns;
	uint64_t only_shard; /* 0: any. */
} paced;
static uint8_t filler[VALUE_SIZE_MAX];

static const struct map_shard *shard_of(const struct cluster_map *map, const char *key)
{
	return map_shard_of(map, map_binding_of(map, bytes_text(key))->policy, bytes_text(key));
}

static void send_request(struct world *world, void *arg, uint64_t number, struct buffer *bytes)
{
	struct sender *sender = arg;
	const unsigned region = sender->stream->region;
	const struct cluster_map *map = node_map(world->nodes[region].node);
	const struct request *request = &sender->requests[number];
	const struct map_shard *shard = shard_of(map, request->key);
	struct message message = { .kind = MESSAGE_REQUEST,
		.request = number + 1,
		.ask = { .operation = sender->stream->operation,
			.level = READ_STRONG,
			.map_epoch = map->epoch,
			.policy = shard->policy,
			.shard = shard->id,
			.timeout_ms = sender->stream->depth > 0 ? BULK_TIMEOUT_MS : TIMEOUT_MS,
			.key = bytes_text(request->key) } };

	(void)bytes;
	if (sender->stream->operation == OPERATION_PUT) {
		message.ask.client = request->ticket.client;
		message.ask.sequence = request->ticket.sequence;
		message.ask.value =
			sender->stream->depth > 0 ? bytes_of(filler, sender->stream->value_size) : bytes_text("value");
	}
	world_request(world, PACED_CLIENT + (unsigned)(sender - paced.senders), region, &sender->who, region, &message);
}

static void start_request(struct world *world, void *arg, uint64_t number, struct buffer *bytes)
{
	struct sender *sender = arg;
	const struct cluster_map *map = node_map(world->nodes[sender->stream->region].node);

	(void)bytes;
	assert(number < REQUESTS_MAX);
	struct request *request = &sender->requests[number];
	do
		snprintf(request->key, sizeof(request->key), "%s%u",
			sender->stream->prefix != NULL ? sender->stream->prefix : "paced/",
			(unsigned)prng_below(&world->load, KEYS));
	while (paced.only_shard != 0 && shard_of(map, request->key)->id != paced.only_shard);
	if (sender->stream->operation == OPERATION_PUT && !lanes_take(&sender->lanes, &request->ticket)) {
		world_fail(world, "%s has too many unanswered writes", sender->who.place.text);
		return;
	}
	request->started_ns = world->now_ns;
	sender->sent++;
	send_request(world, sender, number, NULL);
	if (sender->stream->depth > 0)
		return;

	const double uniform = (double)(1 + prng_below(&world->load, 1 << 20)) / (1 << 20);
	const double gap_ns = -log(uniform) * WORLD_SECOND / sender->stream->rate;
	if (world->now_ns + (uint64_t)gap_ns < paced.end_ns) /* A later one could fall into the next measurement. */
		world_at(world, world->now_ns + (uint64_t)gap_ns, start_request, sender, number + 1, NULL);
}

static bool take_reply(struct world *world, unsigned client, const struct message *reply)
{
	if (client < PACED_CLIENT || client >= PACED_CLIENT + STREAMS_MAX)
		return true;
	struct sender *sender = &paced.senders[client - PACED_CLIENT];
	const enum status status = (enum status)reply->reply.status;
	const struct request *request = &sender->requests[reply->request - 1];

	if (sender->stream->retries && (status == STATUS_NOT_LEADER || status == STATUS_QUORUM_UNAVAILABLE)) {
		world_at(world, world->now_ns + RETRY_NS, send_request, sender, reply->request - 1, NULL);
		return false;
	}
	if (status != STATUS_OK && status != STATUS_NOT_FOUND)
		world_fail(world, "a request from %s failed: %s: %.*s", sender->who.place.text, status_name(status),
			(int)reply->reply.detail.size, (const char *)reply->reply.detail.data);
	if (sender->stream->operation == OPERATION_PUT)
		lanes_return(&sender->lanes, &request->ticket);
	sender->latency_ns[sender->answered++] = world->now_ns - request->started_ns;
	sender->stream->completed += world->now_ns < paced.end_ns;
	if (sender->stream->depth > 0 && world->now_ns < paced.end_ns)
		start_request(world, sender, sender->sent, NULL);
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
	sender->stream->max_us = sender->latency_ns[sender->answered - 1] / 1000;
}

void paced_load_run(struct world *world, struct paced_stream *streams, unsigned count, bool one_shard, unsigned ms)
{
	uint64_t drain_ms = DRAIN_MS;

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
		streams[i].completed = 0;
		for (unsigned number = 0; number == 0 || number < streams[i].depth; number++)
			world_at(world, world->now_ns, start_request, sender, number, NULL);
		if (streams[i].depth > 0)
			drain_ms = BULK_TIMEOUT_MS;
	}
	world->reply_filter = take_reply;
	if (world_run_until(world, paced.end_ns + drain_ms * UINT64_C(1000000)))
		for (unsigned i = 0; i < count; i++)
			summarize(world, &paced.senders[i]);
	world->reply_filter = NULL;
}
