#include "tests/sim/watchers.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/hash.h"
#include "client/routing/router.h"
#include "server/node/node_internal.h"
#include "tests/sim/load.h"
#include "tests/lib/toy_signature.h"

enum { PARTS_MAX = 512, TOLD_MAX = 1 << 16, KEYS_MAX = 256, RETRY_MS = 100, SETTLE_SECONDS = 15 };

struct watched { /* a shard */
	uint64_t shard, policy, index;
	uint64_t request; /* that waits; 0: none */
	unsigned slot;
	uint64_t until_ns; /* waiting: given up then; else: not asked before */
};
struct told {
	uint16_t key;
	uint64_t version;
};
struct state { /* of a key, as told since the last gap */
	bool known, gone;
	uint64_t version, value_hash;
};
struct watcher {
	unsigned number, region;
	struct peer_identity who;
	struct router *router;
	const char *prefix;
	struct watched at[PARTS_MAX];
	unsigned count;
	uint64_t plan_epoch, map_wanted, map_asked_ns;
	bool refused;	 /* by a policy of the prefix: it stays where it is until that changes */
	uint64_t gap_ns; /* the last one */
	struct state states[KEYS_MAX];
	struct told *told;
	size_t told_count;
};
struct watchers {
	struct watcher at[WORLD_REGIONS_MAX];
	unsigned count;
	uint64_t request_last;
	struct prng prng;
	char complaint[320];
};

static const struct map_limits limits = {
	.regions = 8, .nodes = 64, .policies = 8, .bindings = 128, .shards = 256, .operations = 256
};

static void gap(struct world *world, struct watcher *watcher)
{
	watcher->gap_ns = world->now_ns;
	memset(watcher->states, 0, sizeof(watcher->states));
	world->stats.gaps++;
}

/* --- where ---------------------------------------------------------------------------------------------- */

static void ask_map(struct world *world, struct watcher *watcher)
{
	struct message message = { .kind = MESSAGE_MAP_REQUEST };
	struct watchers *watchers = world->watchers;

	if (watcher->map_asked_ns != 0 && world->now_ns - watcher->map_asked_ns < WORLD_SECOND / 4)
		return;
	watcher->map_asked_ns = world->now_ns;
	message.request = ++watchers->request_last;
	message.map_request.epoch = router_epoch(watcher->router);
	world_request(world, watcher->number, watcher->region, &watcher->who,
		(unsigned)prng_below(&watchers->prng, world->node_count), &message);
}

static const struct watched *watched_find(const struct watched *at, unsigned count, uint64_t shard)
{
	for (unsigned i = 0; i < count; i++) {
		if (at[i].shard == shard)
			return &at[i];
	}
	return NULL;
}

/* Who stays goes on where it was; who is gone may have had more to tell. */
static void plan(struct world *world, struct watcher *watcher)
{
	static struct watched before[PARTS_MAX];
	const struct cluster_map *map = router_map(watcher->router);
	const unsigned count = watcher->count;
	uint64_t policies[8];
	unsigned policy_count = map_policies_under(map, bytes_text(watcher->prefix), policies, 8);
	char why[ROUTER_WHY_MAX];
	unsigned kept = 0;

	watcher->plan_epoch = map->epoch;
	watcher->refused = false;
	for (unsigned p = 0; p < policy_count; p++)
		watcher->refused |= router_may_access(watcher->router, policies[p], false, why) != STATUS_OK;
	if (watcher->refused)
		return;
	memcpy(before, watcher->at, sizeof(before));
	watcher->count = 0;
	for (uint32_t i = 0; i < map->shard_count; i++) {
		for (unsigned p = 0; p < policy_count; p++) {
			const struct map_shard *shard = &map->shards[i];
			const struct watched *was = watched_find(before, count, shard->id);
			struct watched *at = &watcher->at[watcher->count];

			if (shard->policy != policies[p] || map_shard_empty(shard))
				continue;
			assert(watcher->count < PARTS_MAX);
			*at = (struct watched){ .shard = shard->id, .policy = shard->policy };
			if (was != NULL)
				at->index = was->index;
			kept += was != NULL;
			watcher->count++;
		}
	}
	if (kept < count)
		gap(world, watcher);
}

static void ask(struct world *world, struct watcher *watcher, struct watched *at)
{
	struct watchers *watchers = world->watchers;
	struct message message = { .kind = MESSAGE_REQUEST };
	uint64_t nodes[REPLICAS_MAX];
	unsigned count = router_candidates(watcher->router, at->shard, OPERATION_CHANGES, false, world->now_ns, nodes);
	uint64_t to = count == 0 ? 0 : nodes[prng_below(&watchers->prng, count)];
	struct world_node *node = to == 0 ? NULL : world_node_of(world, to);

	at->until_ns = world->now_ns + RETRY_MS * 1000000ULL;
	if (node == NULL)
		return;
	at->request = message.request = ++watchers->request_last;
	at->slot = node->slot;
	at->until_ns = world->now_ns + (CHANGES_WAIT_MS + 2000) * 1000000ULL;
	message.ask = (struct message_request){ .operation = OPERATION_CHANGES,
		.map_epoch = watcher->plan_epoch,
		.policy = at->policy,
		.shard = at->shard,
		.session_index = at->index,
		.timeout_ms = 10000,
		.key = router_sendable(watcher->router, bytes_text(watcher->prefix), to) };
	world_request(world, watcher->number, watcher->region, &watcher->who, node->slot, &message);
}

static void on_look(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct watcher *watcher = arg;

	(void)value;
	(void)bytes;
	if (router_epoch(watcher->router) == 0 || watcher->refused ||
		watcher->map_wanted > router_epoch(watcher->router))
		ask_map(world, watcher);
	if (router_epoch(watcher->router) != watcher->plan_epoch)
		plan(world, watcher);
	for (unsigned i = 0; i < watcher->count && !watcher->refused; i++) {
		if (watcher->at[i].until_ns > world->now_ns)
			continue;
		ask(world, watcher, &watcher->at[i]);
	}
	world_at(world, world->now_ns + WORLD_SECOND / 5, on_look, watcher, 0, NULL);
}

/* --- what ------------------------------------------------------------------------------------------------- */

static unsigned key_of(const struct world *world, struct bytes key)
{
	char text[64];

	for (unsigned i = 0; i < 2 * world->knobs.keys; i++) {
		load_key_text(world, i, text);
		if (bytes_equal(key, bytes_text(text)))
			return i;
	}
	return UINT32_MAX;
}

static void take(struct world *world, struct watcher *watcher, const struct reply_row *row, uint64_t before)
{
	unsigned key = key_of(world, row->key);
	struct state *state = &watcher->states[key % KEYS_MAX];

	if (!bytes_starts_with(row->key, bytes_text(watcher->prefix)))
		return;
	if (key == UINT32_MAX)
		return; /* of a scenario's own */
	assert(key < KEYS_MAX);
	if (state->known && row->version <= state->version && row->version != before)
		world_fail(world, "watcher %u was told version %llu of key %u behind version %llu", watcher->region,
			(unsigned long long)row->version, key, (unsigned long long)state->version);
	*state = (struct state){ true, row->expires_us == ROW_GONE, row->version, hash64(row->value) };
	if (watcher->told_count == TOLD_MAX)
		abort();
	watcher->told[watcher->told_count++] = (struct told){ (uint16_t)key, row->version };
	world->stats.told++;
}

static void answered(
	struct world *world, struct watcher *watcher, struct watched *at, const struct message_reply *reply)
{
	uint64_t before = 0; /* a transaction's keys have one version */

	at->request = 0;
	at->until_ns = world->now_ns;
	if (reply->map_epoch > watcher->map_wanted)
		watcher->map_wanted = reply->map_epoch;
	if (reply->status != STATUS_OK && reply->status != STATUS_END) {
		at->until_ns = world->now_ns + RETRY_MS * 1000000ULL;
		return;
	}
	if (reply->index < at->index) {
		world_fail(world, "watcher %u was sent back from %llu to %llu", watcher->region,
			(unsigned long long)at->index, (unsigned long long)reply->index);
		return;
	}
	if (reply->status == STATUS_END || at->index == 0)
		gap(world, watcher);
	for (uint32_t i = 0; i < reply->row_count; i++) {
		take(world, watcher, &reply->rows[i], before);
		before = reply->rows[i].version;
	}
	at->index = reply->index;
}

void watchers_replied(struct world *world, unsigned client, const struct message *message)
{
	struct watcher *watcher = &world->watchers->at[client - WATCH_CLIENT];

	if (message->kind == MESSAGE_MAP_REPLY) {
		watcher->map_asked_ns = 0;
		if (message->map_reply.map.size > 0 &&
			router_learn_map(watcher->router, message->map_reply.map) != STATUS_OK)
			world_fail(world, "a watcher could not learn a map");
		return;
	}
	for (unsigned i = 0; i < watcher->count; i++) {
		if (watcher->at[i].request == message->request) {
			answered(world, watcher, &watcher->at[i], &message->reply);
			return;
		}
	}
}

void watchers_lost(struct world *world, unsigned client, unsigned slot)
{
	struct watchers *watchers = world->watchers;

	for (unsigned w = 0; watchers != NULL && w < watchers->count; w++) {
		struct watcher *watcher = &watchers->at[w];

		for (unsigned i = 0; i < watcher->count; i++) {
			struct watched *at = &watcher->at[i];

			if (at->request == 0 || at->slot != slot || (client != UINT32_MAX && client != watcher->number))
				continue;
			at->request = 0;
			at->until_ns = world->now_ns;
		}
	}
}

/* --- judgement -------------------------------------------------------------------------------------------- */

static void complain(struct watchers *watchers, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void complain(struct watchers *watchers, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(watchers->complaint, sizeof(watchers->complaint), format, arguments);
	va_end(arguments);
}

static bool was_told(const struct watcher *watcher, unsigned key, uint64_t version)
{
	for (size_t i = 0; i < watcher->told_count; i++) {
		if (watcher->told[i].key == key && watcher->told[i].version == version)
			return true;
	}
	return false;
}

static void check_writes(struct world *world, const struct watcher *watcher)
{
	size_t count;
	const struct load_record *history = load_history(world, &count);

	for (size_t i = 0; i < count && world->watchers->complaint[0] == '\0'; i++) {
		const struct load_record *record = &history[i];
		char text[64];

		if (!record->done || record->status != STATUS_OK || record->invoked_ns <= watcher->gap_ns ||
			record->operation == OPERATION_GET || record->operation == OPERATION_SCAN)
			continue;
		load_key_text(world, record->key, text);
		if (strncmp(text, watcher->prefix, strlen(watcher->prefix)) == 0 &&
			!was_told(watcher, record->key, record->version))
			complain(world->watchers,
				"watcher %u was not told of version %llu of key %u, written from %.3f to %.3f s; its "
				"last gap was at %.3f s",
				watcher->region, (unsigned long long)record->version, record->key,
				(double)record->invoked_ns / 1e9, (double)record->returned_ns / 1e9,
				(double)watcher->gap_ns / 1e9);
	}
}

/* What any replica has; all are equal. */
static enum status read_key(struct world *world, const struct watcher *watcher, struct bytes key, struct buffer **row)
{
	struct router_target target;
	char why[ROUTER_WHY_MAX];

	if (router_resolve(watcher->router, key, false, NULL, &target, why) != STATUS_OK)
		return STATUS_BUSY;
	for (unsigned i = 0; i < world->node_count; i++) {
		struct hosted *hosted =
			world->nodes[i].node == NULL ? NULL : node_hosted(world->nodes[i].node, target.shard);

		if (hosted != NULL && !driver_is_witness(hosted->driver))
			return engine_get(driver_engine(hosted->driver), ENGINE_SPACE_KEYS, key, row);
	}
	return STATUS_BUSY;
}

static void check_state(struct world *world, const struct watcher *watcher, unsigned key)
{
	const struct state *state = &watcher->states[key];
	struct stored_value stored = { 0 };
	struct buffer *row = NULL;
	char text[64];
	enum status status;

	load_key_text(world, key, text);
	status = state->known ? read_key(world, watcher, bytes_text(text), &row) : STATUS_BUSY;
	if (status == STATUS_OK)
		status = stored_value_decode(buffer_bytes(row), &stored);
	if ((status == STATUS_NOT_FOUND && !state->gone) ||
		(status == STATUS_OK &&
			(state->gone || stored.version != state->version || hash64(stored.value) != state->value_hash)))
		complain(world->watchers, "watcher %u knows version %llu of key %u, %s; there is %llu", watcher->region,
			(unsigned long long)state->version, key, state->gone ? "gone" : "there",
			(unsigned long long)stored.version);
	buffer_unref(row);
}

static void check(struct world *world)
{
	struct watchers *watchers = world->watchers;

	watchers->complaint[0] = '\0';
	for (unsigned w = 0; w < watchers->count; w++) {
		if (world->removed >> w & 1 || watchers->at[w].refused)
			continue; /* it may not be told anything */
		check_writes(world, &watchers->at[w]);
		for (unsigned key = 0; key < 2 * world->knobs.keys && watchers->complaint[0] == '\0'; key++)
			check_state(world, &watchers->at[w], key);
	}
}

void watchers_check(struct world *world)
{
	const uint64_t end_ns = world->now_ns + (uint64_t)SETTLE_SECONDS * WORLD_SECOND;

	if (world->watchers == NULL)
		return;
	for (check(world); world->watchers->complaint[0] != '\0'; check(world)) { /* it may be on its way */
		if (world->now_ns >= end_ns) {
			world_fail(world, "%s", world->watchers->complaint);
			return;
		}
		if (!world_run_until(world, world->now_ns + WORLD_SECOND))
			return;
	}
}

/* --- life --------------------------------------------------------------------------------------------------- */

struct watchers *watchers_new(struct world *world)
{
	struct watchers *watchers = calloc(1, sizeof(*watchers));

	if (watchers == NULL)
		abort();
	assert(2 * world->knobs.keys <= KEYS_MAX);
	watchers->count = world->knobs.regions;
	prng_seed(&watchers->prng, world->seed ^ 0x77617463);
	for (unsigned i = 0; i < watchers->count; i++) {
		struct watcher *watcher = &watchers->at[i];
		void *memory = calloc(1, router_size(&limits));
		const char *why;

		watcher->told = calloc(TOLD_MAX, sizeof(*watcher->told));
		if (memory == NULL || watcher->told == NULL)
			abort();
		watcher->number = WATCH_CLIENT + i;
		watcher->region = i;
		watcher->who.role = PEER_CLIENT;
		snprintf(watcher->who.name, sizeof(watcher->who.name), "watch%u", i);
		if (!place_parse(world_places[i], &watcher->who.place, &why))
			abort();
		memset(watcher->who.issuer_spki_sha256, (int)i + 1, 32);
		watcher->router = router_init(memory, &limits, watcher->who.place.text);
		router_verify_maps(watcher->router, toy_check);
		watcher->prefix = place_within(&watcher->who.place, "eu") ? "" : "w/";
	}
	world->watchers = watchers;
	return watchers;
}

void watchers_free(struct watchers *watchers)
{
	for (unsigned i = 0; watchers != NULL && i < watchers->count; i++) {
		free(watchers->at[i].router);
		free(watchers->at[i].told);
	}
	free(watchers);
}

void watchers_start(struct world *world)
{
	struct watchers *watchers = world->watchers;

	for (unsigned i = 0; watchers != NULL && i < watchers->count; i++)
		world_at(world, world->now_ns + prng_below(&watchers->prng, WORLD_SECOND), on_look, &watchers->at[i], 0,
			NULL);
}
