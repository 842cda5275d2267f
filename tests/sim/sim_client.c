/* See sim_client.h. */
#include "tests/sim/sim_client.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "tests/lib/toy_signature.h"
#include "tests/sim/standing.h"
#include "wire/command_txn.h"

enum { MAP_INTERVAL_NS = 200000000, LATE_ONE_IN = 60, SLOW_ONE_IN = 16, LOST_ONE_IN = 60, LATE_SECONDS_MAX = 6 };

static const struct map_limits limits = {
	.regions = 8, .nodes = 64, .policies = 8, .bindings = 128, .shards = 256, .operations = 256
};

static uint64_t draw(const struct client_process *client, uint64_t below)
{
	return prng_below(&client->world->load, below);
}

void client_process_restart(struct client_process *client)
{
	void *memory = calloc(1, router_size(&limits));

	if (memory == NULL)
		abort();
	free(client->shared.router);
	client->shared = (struct coordinator_client){ .router = router_init(memory, &limits, client->who.place.text),
		.lanes = &client->lanes };
	router_verify_maps(client->shared.router, toy_check);
	router_set_clock(client->shared.router, world_wall_us(client->world) + (uint64_t)client->clock_error_us,
		client->world->now_ns);
	for (size_t i = 0; i < sizeof(client->shared.secret); i++)
		client->shared.secret[i] = (uint8_t)draw(client, 256);
	lanes_init(&client->lanes, client->lane_memory, CLIENT_LANES, prng_next(&client->world->load));
	for (unsigned i = 0; i < client->operations_used; i++)
		client->operations[i].running = false;
	client->stopped = false;
	client->sends_left = 0;
	client->map_asked_ns = 0;
}

void client_process_init(struct client_process *client, struct world *world, unsigned region)
{
	const char *why;

	client->world = world;
	client->region = client->number = region;
	client->who.role = PEER_CLIENT;
	snprintf(client->who.name, sizeof(client->who.name), "app%u", region);
	memset(client->who.issuer_spki_sha256, (int)region + 1, sizeof(client->who.issuer_spki_sha256));
	if (!place_parse(world_places[region], &client->who.place, &why))
		abort();
	client_process_restart(client);
}

void client_process_clear(struct client_process *client)
{
	free(client->shared.router);
}

/* The library asks a node to which it is connected, and so never the same stopped node again and again. */
static unsigned next_running(const struct world *world, unsigned slot)
{
	for (unsigned tried = 0; tried < world->node_count && world->nodes[slot].node == NULL; tried++)
		slot = (slot + 1) % world->node_count;
	return slot;
}

void client_process_ask_map(struct client_process *client)
{
	struct message message = { .kind = MESSAGE_MAP_REQUEST, .request = ++client->requests };

	if (client->map_asked_ns != 0 && client->world->now_ns - client->map_asked_ns < MAP_INTERVAL_NS)
		return;
	client->map_asked_ns = client->world->now_ns;
	message.map_request.epoch = router_epoch(client->shared.router);
	const unsigned drawn =
		draw(client, 2) == 0 ? client->region : (unsigned)draw(client, client->world->node_count);
	world_request(client->world, client->number, client->region, &client->who,
		standing_map_source(client->world, next_running(client->world, drawn)), &message);
}

/* A late write meets recovery. A slow request of any kind lets other transactions pass between two pieces. */
static uint64_t extra_delay_ns(const struct client_process *client, const struct message *message)
{
	if (!client->faulty)
		return message->ask.operation == OPERATION_FEED_ACK ? client->ack_delay_ns : 0;
	if (client->stalls && operation_is_write(message->ask.operation) && draw(client, LATE_ONE_IN) == 0)
		return draw(client, LATE_SECONDS_MAX * (uint64_t)WORLD_SECOND >> draw(client, 4));
	if (client->stalls && message->ask.operation == OPERATION_FEED_ACK && draw(client, SLOW_ONE_IN) == 0)
		return draw(client, WORLD_SECOND); /* It may outlive its consumer. */
	return draw(client, SLOW_ONE_IN) == 0 ? draw(client, WORLD_SECOND / 10) : 0;
}

/* A read that was given up and sent again may still arrive, even after its consumer has died. 0: there is no copy. */
static uint64_t copy_delay_ns(const struct client_process *client, const struct message *message)
{
	if (message->ask.operation != OPERATION_FEED_READ)
		return 0;
	if (!client->stalls)
		return client->read_copy_ns;
	return draw(client, SLOW_ONE_IN) == 0 ? draw(client, WORLD_SECOND) : 0;
}

/* One that was admitted, and does not know it yet, is known by its place. */
struct world_node *node_addressed(struct world *world, const struct router *router, uint64_t id)
{
	const struct map_node *there = map_node_find(router_map(router), id);
	struct world_node *node = world_node_of(world, id);

	for (unsigned i = 0; node == NULL && there != NULL && i < world->node_count; i++) {
		if (place_equal(&world->nodes[i].who.place, &there->place))
			node = &world->nodes[i];
	}
	return node;
}

static void send_attempt(struct client_operation *operation, const struct operation_action *action)
{
	struct client_process *client = operation->client;
	struct world *world = client->world;
	const unsigned slot = node_addressed(world, client->shared.router, action->node)->slot;
	struct txn_step step = { 0 };
	struct message message;

	operation_message(&operation->machine, action->node, world->now_ns, &message);
	message.request = ++client->requests;
	if (operation_is_write(message.ask.operation))
		message.ask.restore_ticket = operation->restore_ticket;
	else if (operation->hides_value && (operation->machine.step == 0 || message.ask.subject.id != 0))
		message.ask.limit = 1;
	operation->sends[action->attempt % CLIENT_SENDS].request = message.request;
	operation->sends[action->attempt % CLIENT_SENDS].attempt = action->attempt;
	operation->sends[action->attempt % CLIENT_SENDS].slot = slot;
	const uint64_t delay_ns = extra_delay_ns(client, &message);
	if (world->verbose && message.ask.txn_step.size > 0)
		(void)txn_step_decode(message.ask.txn_step, &step);
	world_log(world,
		"client %u: request %" PRIu64 " to node %u, shard %" PRIx64 ": operation %u, step %u of %08" PRIx64
		"/%u%s%s",
		client->region, message.request, slot, message.ask.shard, message.ask.operation, step.kind,
		step.id.high >> 32, step.piece, message.ask.retry ? ", retry" : "", delay_ns > 0 ? ", late" : "");
	world_request_late(world, client->number, client->region, &client->who, slot, &message, delay_ns);
	const uint64_t copy_ns = copy_delay_ns(client, &message);
	if (copy_ns > 0)
		world_request_late(world, client->number, client->region, &client->who, slot, &message, copy_ns);
	client->stopped = client->sends_left > 0 && --client->sends_left == 0;
}

static event_fn on_timer;

static void ignore_result(
	struct client_operation *operation, const struct operation_action *action, const struct message_reply *reply)
{
	(void)operation, (void)action, (void)reply;
}

static void start_recheck(struct client_operation *operation)
{
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct operation_spec spec;

	while (operation_takes_recheck(&operation->machine, operation->client->world->now_ns, &spec, key)) {
		struct client_operation *recheck = client_operation_new(operation->client, ignore_result, NULL);

		spec.key.data = memcpy(recheck->payload, key, spec.key.size);
		client_operation_start(recheck, &spec);
	}
}

static void start_machine(struct client_operation *operation, const struct operation_spec *spec);

static void carry_out(
	struct client_operation *operation, struct operation_action action, const struct message_reply *reply)
{
	struct client_process *client = operation->client;

	operation_check(&operation->machine);
	if (client->stopped)
		return;
	start_recheck(operation);
	if (action.kind == OPERATION_FINISHED) {
		struct operation_spec next;

		operation->timer_ns = UINT64_MAX;
		operation->fetching = false;
		memset(operation->sends, 0, sizeof(operation->sends));
		if (operation->lookup != NULL && alias_lookup_continues(operation->lookup, &operation->machine, &action,
							 &reply, client->world->now_ns, &next)) {
			start_machine(operation, &next);
			return;
		}
		operation->finished(operation, &action, action.answered ? reply : NULL);
		operation->running = false;
		return;
	}
	if (action.kind == OPERATION_SEND)
		send_attempt(operation, &action);
	if (action.kind == OPERATION_FETCH_MAP) {
		operation->fetching = true;
		client_process_ask_map(client);
	}
	if (action.until_ns != UINT64_MAX && action.until_ns != operation->timer_ns)
		world_at(client->world, action.until_ns, on_timer, operation, 0, NULL);
	operation->timer_ns = action.until_ns;
}

static void on_timer(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct client_operation *operation = arg;

	(void)value, (void)bytes;
	if (!operation->running || operation->client->stopped || operation->timer_ns > world->now_ns)
		return;
	operation->timer_ns = UINT64_MAX;
	if (operation->fetching)
		client_process_ask_map(operation->client);
	carry_out(operation, operation_expired(&operation->machine, world->now_ns), NULL);
}

struct client_operation *client_operation_new(struct client_process *client, client_finished_fn *finished, void *arg)
{
	unsigned at = 0;

	while (at < client->operations_used && client->operations[at].running)
		at++;
	if (at == CLIENT_OPERATIONS)
		abort();
	client->operations_used += at == client->operations_used;
	struct client_operation *operation = &client->operations[at];
	memset(operation, 0, offsetof(struct client_operation, machine));
	operation->client = client;
	operation->finished = finished;
	operation->arg = arg;
	operation->running = true;
	operation->timer_ns = UINT64_MAX;
	return operation;
}

static void start_machine(struct client_operation *operation, const struct operation_spec *spec)
{
	struct world *world = operation->client->world;

	carry_out(operation,
		operation_start(&operation->machine, spec, operation->client->shared.router, prng_next(&world->load),
			world->now_ns),
		NULL);
}

void client_operation_start(struct client_operation *operation, const struct operation_spec *spec)
{
	struct operation_spec first = *spec;

	if (operation->lookup != NULL)
		alias_lookup_begin(operation->lookup, router_map(operation->client->shared.router), &first,
			operation->client->world->now_ns);
	start_machine(operation, &first);
}

static void map_arrived(struct client_process *client, struct bytes map)
{
	bool waiting[CLIENT_OPERATIONS] = { false };

	client->map_asked_ns = 0;
	if (map.size > 0 && router_learn_map(client->shared.router, map) != STATUS_OK)
		world_fail(client->world, "a client could not learn a map");
	for (unsigned i = 0; i < client->operations_used; i++)
		waiting[i] = client->operations[i].running && client->operations[i].fetching;
	for (unsigned i = 0; i < client->operations_used; i++) {
		if (waiting[i]) {
			client->operations[i].fetching = false;
			carry_out(&client->operations[i],
				operation_map_arrived(&client->operations[i].machine, client->world->now_ns), NULL);
		}
	}
}

static void reply_arrived(struct client_operation *operation, uint32_t attempt, const struct message *message)
{
	const struct client_process *client = operation->client;
	const uint64_t now_ns = client->world->now_ns;
	const bool lost = client->faulty && draw(client, LOST_ONE_IN) == 0;

	world_log(client->world, "client %u: reply %" PRIu64 "%s: %s, version %" PRIx64 ", index %" PRIu64,
		client->region, message->request, lost ? " is lost" : "",
		status_name((enum status)message->reply.status), message->reply.version, message->reply.index);
	if (lost)
		carry_out(operation, operation_lost(&operation->machine, attempt, true, now_ns), NULL);
	else
		carry_out(operation, operation_replied(&operation->machine, attempt, &message->reply, now_ns),
			&message->reply);
}

void client_process_replied(struct client_process *client, const struct message *message)
{
	if (client->stopped)
		return;
	if (message->kind == MESSAGE_MAP_REPLY) {
		map_arrived(client, message->map_reply.map);
		return;
	}
	if (client->faulty && client->world->now_ns < client->deaf_until_ns)
		return;
	if (message->reply.map_epoch > router_epoch(client->shared.router))
		client_process_ask_map(client);
	for (struct client_operation *at = client->operations; at < client->operations + client->operations_used;
		at++) {
		for (unsigned i = 0; at->running && i < CLIENT_SENDS; i++) {
			if (at->sends[i].request == message->request) {
				at->sends[i].request = 0;
				reply_arrived(at, at->sends[i].attempt, message);
				return;
			}
		}
	}
}

void client_process_lost(struct client_process *client, unsigned slot, uint64_t undelivered)
{
	const uint64_t newest = client->requests;

	for (struct client_operation *at = client->operations; at < client->operations + client->operations_used;
		at++) {
		for (unsigned i = 0; at->running && !client->stopped && i < CLIENT_SENDS; i++) {
			const uint64_t request = at->sends[i].request;

			if (request == 0 || request > newest || at->sends[i].slot != slot)
				continue;
			at->sends[i].request = 0;
			carry_out(at,
				operation_lost(&at->machine, at->sends[i].attempt, request != undelivered,
					client->world->now_ns),
				NULL);
		}
	}
}

/* --- driving a coordinator ---------------------------------------------------------------------------------- */

static void drive(struct client_coordination *call);

static void piece_finished(
	struct client_operation *operation, const struct operation_action *action, const struct message_reply *reply)
{
	struct client_coordination *call = operation->arg;

	coordinator_ended(
		call->coordinator, operation->piece, &operation->machine, action, reply, call->client->world->now_ns);
	drive(call);
}

static void on_coordinator_timer(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct client_coordination *call = arg;

	(void)value, (void)bytes;
	if (call->coordinator != NULL && call->timer_ns <= world->now_ns)
		drive(call);
}

static void drive(struct client_coordination *call)
{
	struct coordinator_action action = { 0 };
	struct operation_spec spec;

	if (call->driving || call->client->stopped)
		return;
	call->driving = true;
	while (action.kind != COORDINATOR_WAIT && action.kind != COORDINATOR_DONE) {
		action = coordinator_next(call->coordinator, call->client->world->now_ns);
		if (action.kind == COORDINATOR_OUTCOME)
			call->decided(call->arg, coordinator_outcome(call->coordinator));
		if (action.kind != COORDINATOR_START)
			continue;
		struct client_operation *operation = client_operation_new(call->client, piece_finished, call);
		operation->piece = action.piece;
		coordinator_request(call->coordinator, &action, operation->payload, &spec);
		client_operation_start(operation, &spec);
	}
	call->driving = false;
	if (action.kind == COORDINATOR_DONE) {
		client_coordination_clear(call);
		return;
	}
	if (action.until_ns != UINT64_MAX && action.until_ns != call->timer_ns)
		world_at(call->client->world, action.until_ns, on_coordinator_timer, call, 0, NULL);
	call->timer_ns = action.until_ns;
}

void client_coordination_start(struct client_coordination *call, const struct coordinator_spec *spec)
{
	const struct world *world = call->client->world;
	void *memory = malloc(coordinator_size(spec->part_count));

	if (memory == NULL)
		abort();
	call->coordinator = coordinator_init(memory, spec, &call->client->shared, world->now_ns, world_wall_us(world));
	call->timer_ns = UINT64_MAX;
	drive(call);
}

void client_coordination_clear(struct client_coordination *call)
{
	free(call->coordinator);
	call->coordinator = NULL;
}
