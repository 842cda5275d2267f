/* Clients of the subjects run, driven by the product's state machine (client/routing/operation.h).
 *
 * All clients work on the same few subjects at a time and prefer different homes, so creations race. While faults
 * run, some requests are delayed for seconds and some replies are lost. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "client/routing/operation.h"
#include "tests/sim/found.h"
#include "tests/sim/load.h"
#include "tests/sim/subjects_internal.h"
#include "tests/sim/txns_internal.h"
#include "tests/sim/ttl_starts.h"
#include "tests/lib/toy_signature.h"
#include "wire/txn.h"

enum {
	CLIENTS = 4,
	CALLS = 2, /* Open per client. */
	LANES = 2,
	SENDS_MAX = 32,
	VALUES_MAX = 1 << 13,
	PAYLOAD_MAX = FILL_KEYS * 80,
	TIMEOUT_MS = 5000,
	HEALTHY_TIMEOUT_MS = 30000,
	STALENESS_MS = 300,
	DELAY_MS_MAX = 6000,
	WINDOW = 2, /* Subjects that get most of the operations at a time. */
};
#define LONG_TTL_US (UINT64_C(100) * 3600 * 1000000)

enum action { GET, BOUNDED, SCAN, PUT, CAS, DELETE, TXN, EXPIRING, FILL, SET, INSPECT, MOVE, ERASE };
static const char *const action_names[] = { "get", "bounded get", "scan", "put", "cas", "delete", "txn", "expiring put",
	"fill", "set", "inspect", "move", "erase" };

struct call {
	struct subject_client *client;
	struct operation_machine machine;
	bool busy, fetching, must_succeed, has_ticket;
	enum action action;
	unsigned subject, key, erasures; /* `erasures`: of the subject when the call began. */
	uint64_t version_floor, open_id; /* Of the subject when the call began. */
	struct lane_ticket ticket;
	struct history_operation *records[SUBJECT_KEYS]; /* By key; NULL if the call does not touch it. */
	uint64_t generation, timer_ns;
	struct {
		uint64_t request; /* 0: free. */
		uint32_t attempt;
		unsigned slot;
	} sends[SENDS_MAX];
	char name[SUBJECT_TEXT_MAX], payload[PAYLOAD_MAX];
};

struct subject_client {
	unsigned number;
	struct peer_identity who;
	struct router *router;
	struct lane lane_memory[LANES];
	struct lanes lanes;
	struct call calls[CALLS];
	uint64_t map_asked_ns;
};

struct subject_load {
	struct subject_client clients[CLIENTS];
	uint64_t begin_ns, end_ns, requests, value_count;
	bool faulty;
	struct {
		uint64_t version; /* 0: not known yet. */
		bool expires;
	} values[VALUES_MAX];
	struct {
		uint64_t version, value;
	} seen[SUBJECTS][SUBJECT_KEYS]; /* What a compare-and-set expects. */
};

static struct subjects *run; /* The world's callbacks have no argument for it. NULL after the run. */

static void carry_out(struct call *call, struct operation_action action, const struct message_reply *reply);

static uint64_t draw(uint64_t below)
{
	return prng_below(&run->world->load, below);
}

/* --- results ------------------------------------------------------------------------------------------------ */

static void note_version(uint64_t value, uint64_t version)
{
	uint64_t *known = &run->load->values[value].version;

	if (*known != 0 && *known != version)
		world_fail(run->world, "value %" PRIu64 " has two versions: it was written twice, or a move changed it",
			value);
	*known = version;
}

uint64_t subject_load_check_row(struct subjects *subjects, const struct reply_row *row)
{
	char text[SUBJECT_TEXT_MAX];

	snprintf(text, sizeof(text), "%.*s", (int)row->value.size, (const char *)row->value.data);
	const char *space = strchr(text, ' ');
	const uint64_t value = space != NULL ? strtoull(space, NULL, 10) : 0;
	if (value == 0 || value > subjects->load->value_count) {
		world_fail(subjects->world, "a read returned a value that nobody wrote");
		return 0;
	}
	note_version(value, row->version);
	const uint64_t start_us = ttl_start_us(row->version, load_value_number(row->value));
	if (row->expires_us != (subjects->load->values[value].expires ? start_us + LONG_TTL_US : 0))
		world_fail(subjects->world, "value %" PRIu64 " has lost its expiry time", value);
	return value;
}

static void saw(struct call *call, unsigned key, const struct reply_row *row)
{
	call->records[key]->seen = subject_load_check_row(run, row);
	run->load->seen[call->subject][key].value = call->records[key]->seen;
	run->load->seen[call->subject][key].version = row->version;
}

static void read_succeeded(struct call *call, const struct message_reply *reply)
{
	char text[SUBJECT_TEXT_MAX];

	if (call->action != SCAN) {
		saw(call, call->key, &reply->rows[0]);
		return;
	}
	for (uint32_t i = 0; i < reply->row_count; i++)
		saw(call, !bytes_equal(reply->rows[i].key, subject_key_text(call->subject, "k0", text)),
			&reply->rows[i]);
}

static void write_succeeded(struct call *call, uint64_t version)
{
	struct subject_truth *truth = &run->truth[call->subject];

	for (unsigned key = 0; key < SUBJECT_KEYS; key++) {
		if (call->records[key] == NULL || call->action == DELETE)
			continue;
		note_version(call->records[key]->value, version);
		run->load->seen[call->subject][key].value = call->records[key]->value;
		run->load->seen[call->subject][key].version = version;
		if (call->erasures != truth->erasures)
			continue;
		if (key == call->key && version <= call->version_floor)
			world_fail(run->world, "a version of subject %u went back", call->subject);
		if (version > truth->versions[key])
			truth->versions[key] = version;
	}
	if (call->action == FILL) {
		truth->fills[call->key].acknowledged = true;
		truth->fills[call->key].erasures = call->erasures;
	}
}

static uint8_t outcome_of(const struct history_operation *record, enum status status)
{
	if (status == STATUS_OK || (status == STATUS_NOT_FOUND && record->kind == HISTORY_READ))
		return HISTORY_DONE;
	if (status == STATUS_NOT_FOUND || status == STATUS_CONFLICT)
		return HISTORY_REFUSED;
	return status_maybe_applied(status) ? HISTORY_UNKNOWN : HISTORY_FAILED;
}

static void finish(struct call *call, const struct operation_action *action, const struct message_reply *reply)
{
	struct world *world = run->world;
	const enum status status = action->status;
	const bool answered = status == STATUS_OK || status == STATUS_NOT_FOUND || status == STATUS_CONFLICT;

	world_log(world, "client %u: %s of subject %u key %u: %s %s", call->client->number, action_names[call->action],
		call->subject, call->key, status_name(status), call->machine.text);
	for (unsigned key = 0; key < SUBJECT_KEYS; key++) {
		if (call->records[key] != NULL) {
			call->records[key]->returned = world->now_ns;
			call->records[key]->outcome = outcome_of(call->records[key], status);
		}
	}
	if (status == STATUS_OK && action->answered && reply != NULL && call->action <= SCAN)
		read_succeeded(call, reply);
	else if (status == STATUS_OK && action->answered && reply != NULL && call->action <= FILL)
		write_succeeded(call, reply->version);
	else if (status == STATUS_OK && call->action == ERASE && call->open_id != 0)
		run->truth[call->subject].condemned_id = call->open_id;
	if (!answered && (call->must_succeed || status == STATUS_INVALID || status == STATUS_RESIDENCY_REFUSED))
		world_fail(world, "%s of subject %u failed%s: %s: %s", action_names[call->action], call->subject,
			call->must_succeed ? " after healing" : "", status_name(status), call->machine.text);
	world->stats.acknowledged += answered;
	world->stats.unknown += status == STATUS_UNKNOWN_OUTCOME;
	world->stats.refused += !answered && status != STATUS_UNKNOWN_OUTCOME;
	if (call->has_ticket)
		lanes_return(&call->client->lanes, &call->ticket);
	call->busy = false;
	call->generation++;
}

/* --- the network -------------------------------------------------------------------------------------------- */

static void ask_map(struct subject_client *client)
{
	struct world *world = run->world;
	struct message message = { .kind = MESSAGE_MAP_REQUEST, .request = ++run->load->requests };

	if (client->map_asked_ns != 0 && world->now_ns - client->map_asked_ns < MS(300))
		return;
	client->map_asked_ns = world->now_ns;
	message.map_request.epoch = router_epoch(client->router);
	world_request(world, client->number, client->number, &client->who, (unsigned)draw(world->node_count), &message);
}

/* `value` is the node's slot. */
static void on_delay_over(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	static struct codec_scratch scratch;
	const struct subject_client *client = arg;
	struct message message;

	if (message_decode(buffer_bytes(bytes), &scratch, &message) != STATUS_OK)
		abort();
	world_request(world, client->number, client->number, &client->who, (unsigned)value, &message);
}

static void send_late(struct subject_client *client, unsigned slot, const struct message *message)
{
	struct packer packer;

	pack_init(&packer, NULL, 0);
	message_encode(message, &packer);
	struct buffer *bytes = buffer_new(packer.size);
	if (bytes == NULL)
		abort();
	pack_init(&packer, bytes->data, bytes->size);
	message_encode(message, &packer);
	world_at(
		run->world, run->world->now_ns + draw(MS(DELAY_MS_MAX) >> draw(4)), on_delay_over, client, slot, bytes);
}

static void send_attempt(struct call *call, const struct operation_action *action)
{
	struct world *world = run->world;
	const unsigned slot = world_node_of(world, action->node)->slot;
	struct message message;

	operation_message(&call->machine, action->node, world->now_ns, &message);
	message.request = ++run->load->requests;
	call->sends[action->attempt % SENDS_MAX].request = message.request;
	call->sends[action->attempt % SENDS_MAX].attempt = action->attempt;
	call->sends[action->attempt % SENDS_MAX].slot = slot;
	subject_check_bytes(run, message.ask.policy, message.ask.key, "a request to a node");
	subject_check_bytes(run, message.ask.policy, message.ask.value, "a request to a node");
	world_log(world,
		"client %u: subject %u: request %" PRIu64 " to node %u: operation %u step %u policy %" PRIu64
		" generation %u%s",
		call->client->number, call->subject, message.request, slot, message.ask.operation, call->machine.step,
		message.ask.policy, message.ask.subject.generation, message.ask.retry ? " retry" : "");
	if (run->load->faulty && operation_is_write(message.ask.operation) &&
		draw(message.ask.subject.claim_until_us != 0 ? 8 : 30) == 0)
		send_late(call->client, slot, &message);
	else
		world_request(world, call->client->number, call->client->number, &call->client->who, slot, &message);
}

/* `value` is the call's generation. */
static void on_timer(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct call *call = arg;

	(void)bytes;
	if (!call->busy || call->generation != value || call->timer_ns > world->now_ns)
		return;
	if (call->fetching)
		ask_map(call->client);
	carry_out(call, operation_expired(&call->machine, world->now_ns), NULL);
}

static void carry_out(struct call *call, struct operation_action action, const struct message_reply *reply)
{
	operation_check(&call->machine);
	if (action.kind == OPERATION_FINISHED) {
		finish(call, &action, reply);
		return;
	}
	if (action.kind == OPERATION_SEND)
		send_attempt(call, &action);
	if (action.kind == OPERATION_FETCH_MAP) {
		call->fetching = true;
		ask_map(call->client);
	}
	if (action.until_ns != UINT64_MAX && action.until_ns != call->timer_ns)
		world_at(run->world, action.until_ns, on_timer, call, call->generation, NULL);
	call->timer_ns = action.until_ns;
}

static void map_arrived(struct subject_client *client, struct bytes map)
{
	client->map_asked_ns = 0;
	if (map.size > 0 && router_learn_map(client->router, map) != STATUS_OK)
		world_fail(run->world, "a client could not learn a map");
	for (struct call *call = client->calls; call < client->calls + CALLS; call++) {
		if (call->busy && call->fetching) {
			call->fetching = false;
			carry_out(call, operation_map_arrived(&call->machine, run->world->now_ns), NULL);
		}
	}
}

static void reply_arrived(struct call *call, uint32_t attempt, const struct message *message)
{
	const uint64_t now_ns = run->world->now_ns;
	const bool lost = run->load->faulty && draw(30) == 0;
	struct subject_marker marker = { 0 };

	if (message->reply.status == STATUS_NOT_HOME && message->reply.row_count == 1 &&
		subject_marker_decode(message->reply.rows[0].value, &marker) != STATUS_OK)
		world_fail(run->world, "a refusal has a malformed marker");
	world_log(run->world, "client %u: reply %" PRIu64 "%s: %s, marker state %u generation %u", call->client->number,
		message->request, lost ? " is lost" : "", status_name((enum status)message->reply.status), marker.state,
		marker.generation);
	if (lost)
		carry_out(call, operation_lost(&call->machine, attempt, true, now_ns), NULL);
	else
		carry_out(call, operation_replied(&call->machine, attempt, &message->reply, now_ns), &message->reply);
}

static void on_reply(struct world *world, unsigned number, const struct message *message)
{
	if (run == NULL || alias_load_replied(run, number, message))
		return;
	if (number >= ADMIN_CLIENT) {
		found_replied(world, number, message);
		return;
	}
	if (number >= TXN_CLIENT) {
		txn_clients_replied(world, number, message);
		return;
	}
	if (number == OBSERVER_CLIENT) {
		subject_probe_replied(run, message);
		return;
	}
	struct subject_client *client = &run->load->clients[number];
	if (message->kind == MESSAGE_MAP_REPLY) {
		map_arrived(client, message->map_reply.map);
		return;
	}
	if (message->reply.map_epoch > router_epoch(client->router))
		ask_map(client);
	for (struct call *call = client->calls; call < client->calls + CALLS; call++) {
		for (unsigned i = 0; call->busy && i < SENDS_MAX; i++) {
			if (call->sends[i].request == message->request) {
				call->sends[i].request = 0;
				reply_arrived(call, call->sends[i].attempt, message);
				return;
			}
		}
	}
}

static void on_lost(struct world *world, unsigned number, unsigned slot, uint64_t undelivered)
{
	if (run != NULL)
		alias_load_lost(run, number, slot, undelivered);
	txn_clients_lost(world, number, slot, undelivered);
	for (unsigned at = 0; run != NULL && at < CLIENTS * CALLS; at++) {
		struct call *call = &run->load->clients[at / CALLS].calls[at % CALLS];
		const uint64_t newest = run->load->requests;

		for (unsigned i = 0; call->busy && (number == UINT32_MAX || number == at / CALLS) && i < SENDS_MAX;
			i++) {
			const uint64_t request = call->sends[i].request;

			if (request == 0 || request > newest || call->sends[i].slot != slot)
				continue;
			call->sends[i].request = 0;
			carry_out(call,
				operation_lost(
					&call->machine, call->sends[i].attempt, request != undelivered, world->now_ns),
				NULL);
		}
	}
}

/* --- what clients ask for ----------------------------------------------------------------------------------- */

static struct history_operation *record(struct call *call, unsigned key, uint8_t kind)
{
	call->records[key] = subject_history_add(run, call->subject, key, kind);
	call->records[key]->client = call->client->number;
	call->records[key]->outcome = HISTORY_UNKNOWN;
	return call->records[key];
}

static struct bytes new_value(struct call *call, unsigned key, uint8_t kind, bool expires, char *text)
{
	const uint64_t value = ++run->load->value_count;

	if (value == VALUES_MAX)
		abort();
	record(call, key, kind)->value = value;
	run->load->values[value].expires = expires;
	snprintf(text, SUBJECT_TEXT_MAX, SUBJECT_CANARY "%02u %" PRIu64, call->subject, value);
	return bytes_text(text);
}

static void describe_transaction(struct call *call, struct operation_spec *spec)
{
	struct packer parts;

	pack_init(&parts, call->payload, sizeof(call->payload));
	for (unsigned i = 0; i < (call->action == FILL ? FILL_KEYS : SUBJECT_KEYS); i++) {
		char rest[16], key[SUBJECT_TEXT_MAX], value[SUBJECT_TEXT_MAX];
		struct txn_part part = { .kind = TXN_PUT };

		if (call->action == FILL) {
			snprintf(rest, sizeof(rest), "x%u-%u", call->key, i);
		} else {
			snprintf(rest, sizeof(rest), "k%u", i);
			part.value = new_value(call, i, HISTORY_WRITE, false, value);
		}
		part.key = subject_key_text(call->subject, rest, key);
		txn_part_pack(&part, &parts);
	}
	spec->operation = OPERATION_TXN;
	spec->key = bytes_of(NULL, 0);
	spec->value = pack_result(&parts);
}

static void describe_read(struct call *call, struct operation_spec *spec)
{
	spec->operation = OPERATION_GET;
	record(call, call->key, HISTORY_READ);
	if (call->action == BOUNDED) { /* It is a strong read that began earlier. */
		spec->level = READ_BOUNDED;
		spec->staleness_max_ms = STALENESS_MS;
		call->records[call->key]->invoked -= MS(STALENESS_MS);
	} else if (call->action == SCAN) {
		spec->operation = OPERATION_SCAN;
		spec->key = subject_key_text(call->subject, "k", call->name);
		spec->limit = SUBJECT_KEYS;
		record(call, !call->key, HISTORY_READ);
	}
}

static void describe_write(struct call *call, struct operation_spec *spec)
{
	spec->operation = call->action == CAS	   ? OPERATION_CAS
			  : call->action == DELETE ? OPERATION_DELETE
						   : OPERATION_PUT;
	if (call->action == DELETE) {
		record(call, call->key, HISTORY_DELETE);
		return;
	}
	if (call->action == EXPIRING) {
		spec->key = subject_key_text(call->subject, "t", call->name);
		spec->life_us = 1 + draw(400000);
		return;
	}
	spec->life_us = draw(3) == 0 ? LONG_TTL_US : 0;
	spec->value = new_value(
		call, call->key, call->action == CAS ? HISTORY_CAS : HISTORY_WRITE, spec->life_us != 0, call->payload);
	if (call->action == CAS) {
		spec->version = run->load->seen[call->subject][call->key].version;
		call->records[call->key]->expected = run->load->seen[call->subject][call->key].value;
		call->records[call->key]->seen = HISTORY_NOT_TOLD;
	}
}

static void describe_task(struct call *call, struct operation_spec *spec)
{
	static const uint8_t tasks[] = { SUBJECT_TASK_SET, SUBJECT_TASK_GET, SUBJECT_TASK_MOVE, SUBJECT_TASK_ERASE };
	static const uint8_t operations[] = { OPERATION_CAS, OPERATION_GET, OPERATION_SUBJECT_JOB,
		OPERATION_SUBJECT_JOB };
	struct subject_truth *truth = &run->truth[call->subject];

	spec->task = tasks[call->action - SET];
	spec->operation = operations[call->action - SET];
	if (call->action == MOVE) {
		const unsigned destination = (unsigned)draw(HOMES);

		spec->home = subject_home_names[destination];
		truth->allowed |= 1U << destination;
	} else if (call->action != SET) {
		spec->home = NULL;
	}
	call->open_id = 0;
	for (unsigned home = 0; home < HOMES; home++)
		if (truth->markers[home].state == SUBJECT_OPEN)
			call->open_id = truth->markers[home].id;
	truth->erasures_requested += call->action == ERASE;
}

unsigned subject_load_choose(void)
{
	const struct subject_load *load = run->load;
	const uint64_t first =
		(run->world->now_ns - load->begin_ns) * (SUBJECTS - WINDOW + 1) / (load->end_ns - load->begin_ns);

	return (unsigned)(draw(6) == 0 ? draw(first + WINDOW) : first + draw(WINDOW));
}

static enum action choose_action(unsigned subject)
{
	static const enum action common[] = { GET, GET, GET, GET, GET, BOUNDED, BOUNDED, SCAN, SCAN, PUT, PUT, PUT, PUT,
		CAS, CAS, DELETE, TXN, EXPIRING, MOVE };
	static const enum action rare[] = { SET, INSPECT, MOVE, ERASE, ERASE, FILL };
	const enum action action = draw(12) == 0 ? rare[draw(sizeof(rare) / sizeof(*rare))]
						 : common[draw(sizeof(common) / sizeof(*common))];

	return action == FILL && subject % 3 != 0 ? SET : action;
}

static void begin(struct call *call)
{
	struct world *world = run->world;
	struct subject_client *client = call->client;

	call->subject = subject_load_choose();
	call->action = choose_action(call->subject);
	call->key = (unsigned)draw(SUBJECT_KEYS);
	call->has_ticket = call->action > SCAN && call->action != INSPECT;
	if (call->has_ticket && !lanes_take(&client->lanes, &call->ticket))
		return;
	struct operation_spec spec = { .level = READ_STRONG,
		.key = subject_key_text(call->subject, call->key == 0 ? "k0" : "k1", call->name),
		.home = subject_home_names[client->number % HOMES],
		.lanes = call->has_ticket ? &client->lanes : NULL,
		.ticket = call->ticket,
		.deadline_ns = world->now_ns + MS(run->load->faulty ? TIMEOUT_MS : HEALTHY_TIMEOUT_MS) };
	call->busy = true;
	call->fetching = false;
	call->timer_ns = 0;
	call->must_succeed = !run->load->faulty;
	call->erasures = run->truth[call->subject].erasures;
	call->version_floor = run->truth[call->subject].versions[call->key];
	memset(call->records, 0, sizeof(call->records));
	memset(call->sends, 0, sizeof(call->sends));
	if (call->action <= SCAN)
		describe_read(call, &spec);
	else if (call->action == TXN || call->action == FILL)
		describe_transaction(call, &spec);
	else if (call->action < FILL)
		describe_write(call, &spec);
	else
		describe_task(call, &spec);
	world->stats.operations++;
	carry_out(call, operation_start(&call->machine, &spec, client->router, prng_next(&world->load), world->now_ns),
		NULL);
}

static void on_work(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct subject_client *client = arg;
	struct call *call = &client->calls[client->calls[0].busy];
	const struct cluster_map *map = router_map(client->router);

	(void)value;
	(void)bytes;
	if (world->now_ns >= run->load->end_ns)
		return;
	if (router_epoch(client->router) == 0 || map_binding_of(map, bytes_text(SUBJECT_PREFIX)) == NULL)
		ask_map(client);
	else if (!call->busy)
		begin(call);
	world_at(world, world->now_ns + draw(MS(160)), on_work, client, 0, NULL);
}

void subject_load_start(struct subjects *subjects, uint64_t for_ns, bool faulty)
{
	struct subject_load *load = subjects->load;

	load->begin_ns = subjects->world->now_ns;
	load->end_ns = load->begin_ns + for_ns;
	load->faulty = faulty;
	for (unsigned i = 0; i < CLIENTS; i++)
		world_at(subjects->world, load->begin_ns + draw(MS(20)), on_work, &load->clients[i], 0, NULL);
	alias_load_start(subjects, for_ns, faulty);
}

bool subject_load_idle(const struct subjects *subjects)
{
	for (unsigned at = 0; at < CLIENTS * CALLS; at++)
		if (subjects->load->clients[at / CALLS].calls[at % CALLS].busy)
			return false;
	return alias_load_idle(subjects);
}

void subject_load_new(struct subjects *subjects)
{
	static const struct map_limits limits = {
		.regions = 8, .nodes = 64, .policies = 8, .bindings = 32, .shards = 256, .operations = 256
	};

	run = subjects;
	run->load = calloc(1, sizeof(*run->load));
	if (run->load == NULL)
		abort();
	for (unsigned i = 0; i < CLIENTS; i++) {
		struct subject_client *client = &run->load->clients[i];
		void *memory = calloc(1, router_size(&limits));
		const char *why;

		if (memory == NULL || !place_parse(world_places[i], &client->who.place, &why))
			abort();
		client->number = i; /* Also its region. */
		client->who.role = PEER_CLIENT;
		snprintf(client->who.name, sizeof(client->who.name), "app%u", i);
		memset(client->who.issuer_spki_sha256, (int)i + 1, sizeof(client->who.issuer_spki_sha256));
		client->router = router_init(memory, &limits, client->who.place.text);
		router_verify_maps(client->router, toy_check);
		router_set_clock(client->router, world_wall_us(run->world), run->world->now_ns);
		lanes_init(&client->lanes, client->lane_memory, LANES, prng_next(&run->world->load) ^ i);
		for (unsigned j = 0; j < CALLS; j++)
			client->calls[j].client = client;
	}
	world_on_reply(run->world, on_reply, on_lost);
}

void subject_load_free(struct subjects *subjects)
{
	for (unsigned i = 0; i < CLIENTS; i++)
		free(subjects->load->clients[i].router);
	free(subjects->load);
	run = NULL;
}
