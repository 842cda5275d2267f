#include "tests/sim/load.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "client/routing/operation.h"
#include "tests/sim/checkers.h"
#include "tests/sim/churn.h"
#include "tests/sim/contenders.h"
#include "tests/sim/found.h"
#include "tests/sim/sim_client.h"
#include "tests/sim/standing.h"
#include "tests/sim/watchers.h"
#include "tests/lib/toy_signature.h"
#include "wire/txn.h"

enum { OPEN_PER_CLIENT = 2, LANES_MAX = 4, PATIENCE_SECONDS = 8, VALUE_MAX = 8192, SCAN_LIMIT = 200 };
enum { LATE_ONE_IN = 20, LATE_SECONDS_MAX = 15, WRONG_CLOCK_ONE_IN = 8 }; /* With knobs.unruly_clients. */

static const char *const prefixes[] = { "w/", "eu/" CANARY_EU "/" };

struct sim_operation {
	bool busy, fetching;
	struct operation_machine machine;
	char key[64], value[VALUE_MAX];
	uint64_t generation; /* replies and timers of an earlier one are dropped */
	size_t record;
	struct {
		uint32_t attempt, request;
		unsigned slot;
	} sent[OPERATION_OPEN_MAX];
	unsigned sent_count;
	uint64_t timer_ns;
};

enum { SEEN_MAX = 512 };
struct seen { /* a session: how far an answer of the shard was */
	uint64_t shard, index;
};

struct sim_client {
	unsigned number, region;
	struct peer_identity who;
	struct router *router;
	struct lane lane_memory[LANES_MAX];
	struct lanes lanes;
	struct sim_operation operations[OPEN_PER_CLIENT];
	struct seen seen[SEEN_MAX];
	bool map_asked;
	uint64_t map_asked_ns;
};

struct load {
	struct sim_client clients[WORLD_CLIENTS_MAX];
	unsigned count;
	uint32_t request_next;
	uint64_t value_next;
	bool running;
	struct load_record *history;
	size_t history_count;
};

static const struct map_limits limits = {
	.regions = 8, .nodes = 64, .policies = 8, .bindings = 128, .shards = 256, .operations = 256
};

static void carry_out(struct world *world, struct sim_client *client, struct sim_operation *operation,
	struct operation_action action, const struct message_reply *reply);
static void on_client_timer(struct world *world, void *arg, uint64_t value, struct buffer *bytes);

uint64_t load_value_number(struct bytes value)
{
	const char *text = value.data;
	uint64_t number = 0;

	/* "<canary> <number>" */
	for (size_t i = 0; i < value.size; i++) {
		if (text[i] == ' ')
			number = 0;
		else if (text[i] >= '0' && text[i] <= '9')
			number = number * 10 + (uint64_t)(text[i] - '0');
	}
	return number;
}

void load_key_text(const struct world *world, unsigned key, char text[64])
{
	const bool eu = key >= world->knobs.keys;

	if (world->knobs.txns) /* each with the next one */
		snprintf(text, 64, "%sk%u{%u}", prefixes[eu], key, (eu ? key - world->knobs.keys : key) / 2);
	else
		snprintf(text, 64, "%sk%u", prefixes[eu], key);
}

/* Where the session's index for the shard is kept. */
static uint64_t *seen_of(struct sim_client *client, uint64_t shard)
{
	for (unsigned i = 0; i < SEEN_MAX; i++) {
		if (client->seen[i].shard == 0)
			client->seen[i].shard = shard;
		if (client->seen[i].shard == shard)
			return &client->seen[i].index;
	}
	abort(); /* those that split and merge make new ones, a few in a second */
}

static struct load_record *record_new(struct load *load, const struct sim_client *client, uint8_t operation)
{
	struct load_record *record = &load->history[load->history_count++];

	memset(record, 0, sizeof(*record));
	record->client = (uint16_t)client->number;
	record->operation = operation;
	return record;
}

/* A scan of a shard reads each key that lies in it, those too that are not there: as many reads for the history. */
static void scanned(struct world *world, struct sim_client *client, struct sim_operation *operation,
	const struct message_reply *reply)
{
	struct load *load = world->load_state;
	const struct operation_spec *spec = &operation->machine.spec;
	struct load_record scan = load->history[operation->record];
	unsigned found = 0;

	/* A node with a newer map may hold keys that the client's map binds to another policy: where they left it is
	 * told. To which shard of the policy they belong it and the client agree on, or it does not answer. */
	if (reply->more || spec->map_epoch != router_epoch(client->router) ||
		(world->knobs.bindings && reply->map_epoch > spec->map_epoch))
		return;
	for (unsigned key = 0; key < 2 * world->knobs.keys && load->history_count < LOAD_HISTORY_MAX; key++) {
		struct router_target target;
		char text[64], why[ROUTER_WHY_MAX];
		struct load_record *record;

		load_key_text(world, key, text);
		if (strncmp(text, operation->key, strlen(operation->key)) != 0 ||
			router_resolve(client->router, bytes_text(text), false, NULL, &target, why) != STATUS_OK ||
			target.shard != spec->shard)
			continue;
		record = record_new(load, client, OPERATION_GET);
		record->key = (uint16_t)key;
		record->level = scan.level;
		record->staleness_max_ms = scan.staleness_max_ms;
		record->staleness_ms = reply->staleness_ms;
		record->done = true;
		record->scan = (uint32_t)operation->record + 1;
		record->invoked_ns = scan.invoked_ns;
		record->returned_ns = scan.returned_ns;
		record->status = STATUS_NOT_FOUND;
		for (size_t i = 0; i < reply->row_count; i++) {
			if (!bytes_equal(reply->rows[i].key, bytes_text(text)))
				continue;
			record->status = STATUS_OK;
			record->value = load_value_number(reply->rows[i].value);
			record->version = reply->rows[i].version;
			record->expires_us = reply->rows[i].expires_us;
			found++;
		}
	}
	if (found != reply->row_count)
		world_fail(world, "a scan of shard %llx found %zu rows, %u of which are keys of it",
			(unsigned long long)spec->shard, (size_t)reply->row_count, found);
}

static void ask_map(struct world *world, struct sim_client *client)
{
	struct message message = { .kind = MESSAGE_MAP_REQUEST };
	unsigned slot = standing_map_source(world, (unsigned)prng_below(&world->load, world->node_count));

	if (client->map_asked && world->now_ns - client->map_asked_ns < WORLD_SECOND / 2)
		return;
	client->map_asked = true;
	client->map_asked_ns = world->now_ns;
	message.request = ++world->load_state->request_next;
	message.map_request.epoch = router_epoch(client->router);
	world_request(world, client->number, client->region, &client->who, slot, &message);
}

/* A record for each key, as if it had been asked for alone: what was only expected was read. */
static void txn_finished(struct world *world, const struct sim_operation *operation, enum status status,
	const struct message_reply *reply)
{
	struct load_record *records = &world->load_state->history[operation->record];

	for (unsigned i = 0; i < 2; i++) {
		struct load_record *record = &records[i];
		char text[64];

		record->done = true;
		record->returned_ns = world->now_ns;
		record->status = (uint32_t)status;
		load_key_text(world, record->key, text);
		if (status == STATUS_OK && record->operation == OPERATION_GET) {
			record->status = record->expected != 0 ? STATUS_OK : STATUS_NOT_FOUND;
			record->version = record->expected;
			record->value = record->expected_value;
		} else if (status == STATUS_OK) {
			record->version = reply->version;
		} else if (status == STATUS_CONFLICT && reply->row_count == 1 &&
			   bytes_equal(reply->rows[0].key, bytes_text(text))) {
			record->differs = true;
			record->version = reply->rows[0].version;
		}
	}
	world->stats.txns += status == STATUS_OK;
	if (status == STATUS_CONFLICT && !records[0].differs && !records[1].differs)
		world_fail(world, "a transaction was refused, and none of its keys named");
}

static void finish(struct world *world, struct sim_client *client, struct sim_operation *operation,
	const struct operation_action *action, const struct message_reply *reply)
{
	struct load *load = world->load_state;
	struct load_record *record = &load->history[operation->record];

	record->done = true;
	record->returned_ns = world->now_ns;
	record->status = (uint32_t)action->status;
	if (record->operation == OPERATION_SCAN && action->status == STATUS_OK && action->answered && reply != NULL)
		scanned(world, client, operation, reply);
	if (operation->machine.spec.operation == OPERATION_TXN)
		txn_finished(world, operation, action->status, reply);
	if (action->answered && reply != NULL) {
		uint64_t *seen = action->status == STATUS_UNKNOWN_OUTCOME ? NULL : seen_of(client, action->shard);

		if (seen != NULL && reply->index > *seen)
			*seen = reply->index;
		if (record->txn == 0)
			record->version = reply->version;
		record->staleness_ms = operation_is_write(record->operation) ? 0 : reply->staleness_ms;
		if (record->operation == OPERATION_GET && action->status == STATUS_OK && reply->row_count == 1) {
			record->value = load_value_number(reply->rows[0].value);
			record->version = reply->rows[0].version;
			record->expires_us = reply->rows[0].expires_us;
		}
	}
	world_log(world, "client %u: operation %u on key %u: %s %s", client->number, record->operation, record->key,
		status_name(action->status), operation->machine.text);
	if (operation->machine.spec.lanes != NULL)
		lanes_return(&client->lanes, &operation->machine.spec.ticket);
	const bool answered =
		action->status == STATUS_OK || action->status == STATUS_NOT_FOUND || action->status == STATUS_CONFLICT;
	if (record->operation != OPERATION_SCAN || action->status != STATUS_STALE_MAP) /* The library plans again. */
		standing_check(world, &(struct standing_request){ .region = client->region,
					      .kind = operation->machine.spec.operation,
					      .invoked_ns = record->invoked_ns,
					      .needs_eu = record->key >= world->knobs.keys,
					      .answered = answered,
					      .status = action->status,
					      .text = operation->machine.text });
	if (answered)
		world->stats.acknowledged++;
	else if (action->status == STATUS_UNKNOWN_OUTCOME)
		world->stats.unknown++;
	else
		world->stats.refused++;
	/* A node that restarts just after the cluster's creation may hand out a map from before the first binding. */
	const struct cluster_map *map = router_map(client->router);
	const bool unbound = map->binding_count == 0;
	if (action->status == STATUS_RESIDENCY_REFUSED && record->key < world->knobs.keys && !unbound &&
		!(world->removed >> client->region & 1)) /* who is in no region is nobody's client */
		world_fail(world, "client %u was refused by residency where all may read and write", client->number);
	operation->busy = false;
	operation->generation++;
	if (action->status == STATUS_RESIDENCY_REFUSED && !action->answered)
		ask_map(world, client); /* as client/fetch.c, fetch_doubted */
}

static void arm(struct world *world, struct sim_client *client, struct sim_operation *operation, uint64_t until_ns)
{
	if (until_ns == UINT64_MAX)
		return;
	operation->timer_ns = until_ns;
	world_at(world, until_ns, on_client_timer, operation, operation->generation << 8 | client->number, NULL);
}

static void send_attempt(struct world *world, struct sim_client *client, struct sim_operation *operation,
	const struct operation_action *action)
{
	struct world_node *to = node_addressed(world, client->router, action->node);
	struct message message;

	operation_message(&operation->machine, action->node, world->now_ns, &message);
	message.request = ++world->load_state->request_next;
	message.ask.session_index = *seen_of(client, message.ask.shard);
	assert(to != NULL);
	if (operation->sent_count == OPERATION_OPEN_MAX) { /* the oldest has been given up by the machine */
		memmove(operation->sent, operation->sent + 1, (OPERATION_OPEN_MAX - 1) * sizeof(operation->sent[0]));
		operation->sent_count--;
	}
	operation->sent[operation->sent_count].attempt = action->attempt;
	operation->sent[operation->sent_count].request = (uint32_t)message.request;
	operation->sent[operation->sent_count++].slot = to->slot;
	/* No key of the EU's goes to a node outside, whatever the client is told. */
	if (world->load_state->history[operation->record].key >= world->knobs.keys &&
		!place_within(&to->who.place, "eu"))
		world_fail(world, "client %u sent an eu-only key to node %u", client->number, to->slot);
	world_log(world, "client %u: request %llu to node %u, shard %llx", client->number,
		(unsigned long long)message.request, to->slot, (unsigned long long)message.ask.shard);
	const bool late = world->knobs.unruly_clients && !world->healing && operation_is_write(message.ask.operation) &&
			  prng_below(&world->load, LATE_ONE_IN) == 0;
	world_request_late(world, client->number, client->region, &client->who, to->slot, &message,
		late ? prng_below(&world->load, LATE_SECONDS_MAX * (uint64_t)WORLD_SECOND) : 0);
}

static void carry_out(struct world *world, struct sim_client *client, struct sim_operation *operation,
	struct operation_action action, const struct message_reply *reply)
{
	operation_check(&operation->machine);
	switch (action.kind) {
	case OPERATION_SEND:
		send_attempt(world, client, operation, &action);
		arm(world, client, operation, action.until_ns);
		break;
	case OPERATION_WAIT:
		arm(world, client, operation, action.until_ns);
		break;
	case OPERATION_FETCH_MAP:
		operation->fetching = true;
		ask_map(world, client);
		arm(world, client, operation, action.until_ns);
		break;
	default:
		finish(world, client, operation, &action, reply);
		break;
	}
}

static void on_client_timer(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct sim_operation *operation = arg;
	struct sim_client *client = &world->load_state->clients[value & 0xff];

	(void)bytes;
	if (!operation->busy || operation->generation != value >> 8 || operation->timer_ns > world->now_ns)
		return;
	if (operation->fetching)
		ask_map(world, client);
	carry_out(world, client, operation, operation_expired(&operation->machine, world->now_ns), NULL);
}

static void replied(struct world *world, unsigned number, const struct message *message)
{
	struct sim_client *client;

	if (number >= CONTENDER_CLIENT) {
		contenders_replied(number, message);
		return;
	}
	if (number >= WATCH_CLIENT) {
		watchers_replied(world, number, message);
		return;
	}
	if (number >= ADMIN_CLIENT) {
		found_replied(world, number, message);
		return;
	}
	client = &world->load_state->clients[number];
	if (message->kind == MESSAGE_MAP_REPLY) {
		client->map_asked = false;
		if (message->map_reply.map.size > 0 &&
			router_learn_map(client->router, message->map_reply.map) != STATUS_OK)
			world_fail(world, "a client could not learn a map");
		for (unsigned i = 0; i < OPEN_PER_CLIENT; i++) {
			struct sim_operation *operation = &client->operations[i];

			if (operation->busy && operation->fetching) {
				operation->fetching = false;
				carry_out(world, client, operation,
					operation_map_arrived(&operation->machine, world->now_ns), NULL);
			}
		}
		return;
	}
	world_log(world, "client %u: reply %llu: %s", number, (unsigned long long)message->request,
		status_name((enum status)message->reply.status));
	if (message->reply.map_epoch > router_epoch(client->router))
		ask_map(world, client); /* as the library does (fetch_heard) */
	for (unsigned i = 0; i < OPEN_PER_CLIENT; i++) {
		struct sim_operation *operation = &client->operations[i];

		for (unsigned s = 0; operation->busy && s < operation->sent_count; s++) {
			uint32_t attempt = operation->sent[s].attempt;

			if (operation->sent[s].request != message->request)
				continue;
			operation->sent[s] = operation->sent[--operation->sent_count];
			carry_out(world, client, operation,
				operation_replied(&operation->machine, attempt, &message->reply, world->now_ns),
				&message->reply);
			return;
		}
	}
}

static void lost(struct world *world, unsigned number, unsigned slot, uint64_t undelivered)
{
	watchers_lost(world, number, slot);
	contenders_lost(number, slot, undelivered);
	for (unsigned c = 0; c < world->load_state->count; c++) {
		struct sim_client *client = &world->load_state->clients[c];

		for (unsigned i = 0; i < OPEN_PER_CLIENT && (number == UINT32_MAX || number == c); i++) {
			struct sim_operation *operation = &client->operations[i];

			for (unsigned s = 0; operation->busy && s < operation->sent_count;) {
				uint32_t attempt = operation->sent[s].attempt;
				bool delivered = operation->sent[s].request != undelivered;

				if (operation->sent[s].slot != slot) {
					s++;
					continue;
				}
				operation->sent[s] = operation->sent[--operation->sent_count];
				carry_out(world, client, operation,
					operation_lost(&operation->machine, attempt, delivered, world->now_ns), NULL);
			}
		}
	}
}

/* --- what clients do ------------------------------------------------------------------------------------------------
 */

static bool touches(const struct load *load, const struct sim_operation *operation, unsigned key)
{
	const struct load_record *record = &load->history[operation->record];

	if (!operation->busy || record->operation == OPERATION_SCAN)
		return false;
	return record->key == key || (record->txn != 0 && record[1].key == key);
}

static unsigned concurrent_on_key(const struct load *load, unsigned key)
{
	unsigned count = 0;

	for (unsigned c = 0; c < load->count; c++) {
		for (unsigned i = 0; i < OPEN_PER_CLIENT; i++)
			count += touches(load, &load->clients[c].operations[i], key);
	}
	return count;
}

/* The newest that the history knows of the key, as a CAS expects it. */
static void expect_known(const struct load *load, unsigned key, struct load_record *cas)
{
	cas->expected = 0;
	cas->expected_value = 0;
	for (size_t i = load->history_count; i > 0; i--) {
		const struct load_record *record = &load->history[i - 1];

		if (record->key != key || !record->done || record->version == 0 || record->status != STATUS_OK)
			continue;
		if (record->operation != OPERATION_DELETE) {
			cas->expected = record->version;
			cas->expected_value = record->value;
		}
		return;
	}
}

static void begin(struct world *world, struct sim_client *client, struct sim_operation *operation,
	struct operation_spec *spec, struct load_record *record)
{
	static const uint8_t levels[] = { READ_STRONG, READ_STRONG, READ_SESSION, READ_BOUNDED, READ_NEAREST };

	spec->level = READ_STRONG;
	if (world->knobs.levels && spec->operation == OPERATION_GET)
		spec->level = levels[prng_below(&world->load, sizeof(levels))];
	if (world->knobs.old_scans && spec->operation == OPERATION_SCAN)
		spec->level = prng_below(&world->load, 2) == 0 ? READ_BOUNDED : READ_NEAREST;
	if (spec->level == READ_BOUNDED)
		spec->staleness_max_ms = 1 + (uint32_t)prng_below(&world->load, 3000);
	record->level = spec->level;
	record->staleness_max_ms = spec->staleness_max_ms;
	spec->deadline_ns = world->now_ns + PATIENCE_SECONDS * (uint64_t)WORLD_SECOND;
	operation->busy = true;
	operation->fetching = false;
	operation->sent_count = 0;
	operation->record = (size_t)(record - world->load_state->history);
	record->invoked_ns = world->now_ns;
	world->stats.operations++;
	carry_out(world, client, operation,
		operation_start(&operation->machine, spec, client->router, prng_next(&world->load), world->now_ns),
		NULL);
}

/* One shard of one policy, as the client's map has them. */
static void start_scan(struct world *world, struct sim_client *client, struct sim_operation *operation, bool eu)
{
	const struct cluster_map *map = router_map(client->router);
	struct operation_spec spec = { .operation = OPERATION_SCAN, .limit = SCAN_LIMIT };
	const char *policy = eu ? "eu-only" : "world";
	struct load_record *record;
	unsigned count = 0, chosen;

	if (world->knobs.old_scans && prng_below(&world->load, 2) == 0)
		policy = eu ? "eu-other" : "other";
	for (uint32_t i = 0; i < map->policy_count; i++) {
		if (strcmp(map->policies[i].name, policy) == 0)
			spec.policy = map->policies[i].id;
	}
	for (uint32_t i = 0; i < map->shard_count; i++)
		count += map->shards[i].policy == spec.policy && !map_shard_empty(&map->shards[i]);
	if (count == 0)
		return;
	chosen = (unsigned)prng_below(&world->load, count);
	for (uint32_t i = 0; i < map->shard_count; i++) {
		if (map->shards[i].policy == spec.policy && !map_shard_empty(&map->shards[i]) && chosen-- == 0)
			spec.shard = map->shards[i].id;
	}
	spec.map_epoch = router_epoch(client->router);
	snprintf(operation->key, sizeof(operation->key), "%s", prefixes[eu]);
	spec.key = bytes_text(operation->key);
	record = record_new(world->load_state, client, OPERATION_SCAN);
	record->key = eu ? (uint16_t)world->knobs.keys : 0;
	begin(world, client, operation, &spec, record);
}

/* Some for a moment, some to an instant, some so long that they are there in the end; to the instant once in a while
 * when it is over already. */
static void live(struct world *world, struct operation_spec *spec)
{
	uint64_t us = prng_below(&world->lives, 4) == 0 ? UINT64_C(3600000000) : prng_below(&world->lives, 5000000);

	switch (prng_below(&world->lives, 4)) {
	case 0:
		spec->life_us = us + 1;
		break;
	case 1:
		spec->expires_us = world_wall_us(world) + us - 200000;
		break;
	default:
		break; /* for ever */
	}
}

/* What the transaction does with one of its keys. The write stands before what is expected, which is of the state
 * before all the same. */
static void add_part(struct world *world, const struct sim_client *client, unsigned key, uint32_t txn,
	const struct operation_spec *spec, struct packer *parts)
{
	static const uint8_t kinds[] = { OPERATION_PUT, OPERATION_PUT, OPERATION_CAS, OPERATION_CAS, OPERATION_DELETE,
		OPERATION_GET };
	struct load *load = world->load_state;
	struct load_record *record = record_new(load, client, kinds[prng_below(&world->load, sizeof(kinds))]);
	char text[64], value[64];
	struct txn_part part = { 0 };

	load_key_text(world, key, text);
	part.key = bytes_text(text);
	record->key = (uint16_t)key;
	record->txn = txn;
	record->level = READ_STRONG;
	record->invoked_ns = world->now_ns;
	if (record->operation != OPERATION_PUT)
		expect_known(load, key, record);
	if (record->operation == OPERATION_DELETE && record->expected == 0)
		record->operation = OPERATION_GET; /* else the answer does not say whether it was there */
	if (record->operation == OPERATION_DELETE) {
		part.kind = TXN_DELETE;
		txn_part_pack(&part, parts);
	} else if (record->operation != OPERATION_GET) {
		record->value = ++load->value_next;
		snprintf(value, sizeof(value), "%s %llu", key >= world->knobs.keys ? CANARY_EU : "world",
			(unsigned long long)record->value);
		record->life_us = spec->life_us;
		record->expires_us = spec->expires_us;
		part.kind = TXN_PUT;
		part.value = bytes_text(value);
		txn_part_pack(&part, parts);
	}
	if (record->operation == OPERATION_PUT)
		return;
	part = (struct txn_part){ .kind = TXN_EXPECT, .key = part.key, .version = record->expected };
	txn_part_pack(&part, parts);
}

/* The key and the one that has its tag; none when there is no other, or one of them lives elsewhere. */
static void start_txn(struct world *world, struct sim_client *client, struct sim_operation *operation, unsigned key)
{
	struct load *load = world->load_state;
	struct operation_spec spec = { .operation = OPERATION_TXN, .lanes = &client->lanes };
	const unsigned first = key < world->knobs.keys ? 0 : world->knobs.keys, other = first + ((key - first) ^ 1);
	const uint32_t txn = (uint32_t)load->history_count + 1;
	char text[64], other_text[64];
	struct packer parts;

	load_key_text(world, key, text);
	load_key_text(world, other, other_text);
	if (other >= first + world->knobs.keys || txn >= LOAD_HISTORY_MAX || concurrent_on_key(load, other) >= 6 ||
		!router_together(client->router, bytes_text(text), bytes_text(other_text)) ||
		!lanes_take(&client->lanes, &spec.ticket))
		return;
	if (world->knobs.lives)
		live(world, &spec);
	pack_init(&parts, operation->value, sizeof(operation->value));
	add_part(world, client, key, txn, &spec, &parts);
	add_part(world, client, other, txn, &spec, &parts);
	spec.value = pack_result(&parts);
	begin(world, client, operation, &spec, &load->history[txn - 1]);
}

static void start_operation(struct world *world, struct sim_client *client, struct sim_operation *operation)
{
	static const uint8_t kinds[] = { OPERATION_GET, OPERATION_GET, OPERATION_GET, OPERATION_GET, OPERATION_PUT,
		OPERATION_PUT, OPERATION_PUT, OPERATION_PUT, OPERATION_DELETE, OPERATION_CAS };
	struct load *load = world->load_state;
	struct load_record *record;
	struct operation_spec spec = { 0 };
	unsigned key = (unsigned)prng_below(&world->load, world->knobs.keys);
	bool eu = place_within(&client->who.place, "eu") && prng_below(&world->load, 2) == 0;
	size_t pad = prng_below(&world->load, world->knobs.value_size_max + 1);

	if (eu)
		key += world->knobs.keys;
	if (load->history_count == LOAD_HISTORY_MAX || world->silent >> client->region & 1)
		return;
	if (prng_below(&world->load, 16) == 0) {
		start_scan(world, client, operation, eu);
		return;
	}
	if (concurrent_on_key(load, key) >= 6)
		return;
	if (world->knobs.txns && world->writers == 0 && prng_below(&world->load, 3) == 0) {
		start_txn(world, client, operation, key);
		return;
	}
	spec.operation = kinds[prng_below(&world->load, sizeof(kinds))];
	if (world->writers != 0 && !(world->writers >> client->region & 1))
		spec.operation = OPERATION_GET;
	if (operation_is_write(spec.operation) && !lanes_take(&client->lanes, &spec.ticket))
		return;
	spec.lanes = operation_is_write(spec.operation) ? &client->lanes : NULL;
	load_key_text(world, key, operation->key);
	memset(operation->value, '.', pad);
	snprintf(operation->value + pad, sizeof(operation->value) - pad, "%s %llu", eu ? CANARY_EU : "world",
		(unsigned long long)++load->value_next);
	spec.key = bytes_text(operation->key);
	if (spec.operation == OPERATION_PUT || spec.operation == OPERATION_CAS)
		spec.value = bytes_text(operation->value);
	if (world->knobs.lives && spec.value.size > 0)
		live(world, &spec);
	record = record_new(load, client, spec.operation);
	if (spec.operation == OPERATION_CAS)
		expect_known(load, key, record);
	record->key = (uint16_t)key;
	record->value = spec.value.size > 0 ? load->value_next : 0;
	record->life_us = spec.life_us;
	record->expires_us = spec.expires_us;
	spec.version = record->expected;
	begin(world, client, operation, &spec, record);
}

/* Once it is idle, the client stands for a new process, with other IDs and perhaps another clock. */
static void replace_process(struct world *world, struct sim_client *client)
{
	uint64_t wall_us = world_wall_us(world);

	for (unsigned i = 0; i < OPEN_PER_CLIENT; i++)
		if (client->operations[i].busy)
			return;
	if (world->knobs.unruly_clients && prng_below(&world->load, WRONG_CLOCK_ONE_IN) == 0)
		wall_us += (prng_below(&world->load, 2000) - 1000) * (UINT64_C(1000) << prng_below(&world->load, 13));
	router_set_clock(client->router, wall_us, world->now_ns);
	lanes_init(&client->lanes, client->lane_memory, LANES_MAX, prng_next(&world->load));
}

static void on_work(struct world *world, void *arg, uint64_t number, struct buffer *bytes)
{
	struct load *load = world->load_state;
	struct sim_client *client = &load->clients[number];

	(void)arg;
	(void)bytes;
	if (!load->running)
		return;
	if (router_epoch(client->router) == 0)
		ask_map(world, client); /* as connecting does */
	if (world->knobs.session_clients != 0)
		replace_process(world, client);
	for (unsigned i = 0; i < OPEN_PER_CLIENT && router_epoch(client->router) != 0; i++) {
		if (!client->operations[i].busy && prng_below(&world->load, 2) == 0)
			start_operation(world, client, &client->operations[i]);
	}
	world_at(world, world->now_ns + 20000000 + prng_below(&world->load, 400000000), on_work, NULL, number, NULL);
}

/* --- life -----------------------------------------------------------------------------------------------------------
 */

struct load *load_new(struct world *world)
{
	struct load *load = calloc(1, sizeof(*load));

	if (load == NULL)
		abort();
	load->history = calloc(LOAD_HISTORY_MAX, sizeof(struct load_record));
	if (load->history == NULL)
		abort();
	load->count = world->knobs.regions * world->knobs.clients_per_region;
	assert(load->count <= WORLD_CLIENTS_MAX);
	for (unsigned i = 0; i < load->count; i++) {
		struct sim_client *client = &load->clients[i];
		const char *why;
		void *memory = calloc(1, router_size(&limits));

		if (memory == NULL)
			abort();
		client->number = i;
		client->region = i % world->knobs.regions;
		client->who.role = PEER_CLIENT;
		snprintf(client->who.name, sizeof(client->who.name), "app%u", i);
		if (!place_parse(world_places[client->region], &client->who.place, &why))
			abort();
		memset(client->who.issuer_spki_sha256, (int)client->region + 1, 32);
		client->router = router_init(memory, &limits, client->who.place.text);
		router_verify_maps(client->router, toy_check);
		router_set_clock(client->router, world_wall_us(world), world->now_ns);
		lanes_init(&client->lanes, client->lane_memory, LANES_MAX, prng_next(&world->load) ^ i);
	}
	world->load_state = load;
	churn_attach(world);
	world_on_reply(world, replied, lost);
	return load;
}

void load_free(struct load *load)
{
	churn_attach(NULL);
	for (unsigned i = 0; i < load->count; i++)
		free(load->clients[i].router);
	free(load->history);
	free(load);
}

void load_start(struct world *world)
{
	world->load_state->running = true;
	for (unsigned i = 0; i < world->load_state->count; i++)
		world_at(world, world->now_ns + prng_below(&world->load, 100000000), on_work, NULL, i, NULL);
}

void load_stop(struct world *world)
{
	world->load_state->running = false;
}

unsigned load_open(const struct world *world)
{
	unsigned open = 0;

	for (unsigned c = 0; c < world->load_state->count; c++) {
		for (unsigned i = 0; i < OPEN_PER_CLIENT; i++)
			open += world->load_state->clients[c].operations[i].busy;
	}
	return open;
}

bool load_idle(const struct world *world)
{
	return load_open(world) == 0;
}

const struct load_record *load_history(const struct world *world, size_t *count)
{
	*count = world->load_state->history_count;
	return world->load_state->history;
}

unsigned load_failed_since(const struct world *world, uint64_t since_ns)
{
	unsigned failed = 0;

	for (size_t i = 0; i < world->load_state->history_count; i++) {
		const struct load_record *record = &world->load_state->history[i];

		if (record->invoked_ns < since_ns)
			continue;
		if (record->operation == OPERATION_SCAN && record->status == STATUS_STALE_MAP)
			continue; /* its plan was made with another map: it makes a new one */
		if (record->txn != 0 && record->status == STATUS_INVALID)
			continue; /* its keys were parted by a binding */
		if (!record->done || (record->status != STATUS_OK && record->status != STATUS_NOT_FOUND &&
					     record->status != STATUS_CONFLICT))
			failed++;
	}
	return failed;
}
