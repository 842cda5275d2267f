/* See caller.h. */
#include "tests/sim/caller.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/time_units.h"

enum { RUNNING_MAX = CLIENT_OPERATIONS / 2, REQUEST_TIMEOUT_S = 5, RESEND_MS = 100, LATE_ONE_IN = 30, LATE_S = 3 };

static struct caller **callers;
static size_t caller_count;

struct caller *caller_new(struct world *world, unsigned region, const struct peer_identity *who, bool restorer)
{
	struct caller *caller = calloc(1, sizeof(*caller));

	if (caller == NULL || !ARRAY_APPEND(callers, caller_count, caller))
		abort();
	client_process_init(&caller->client, world, region);
	caller->client.number = CALLER_CLIENT + (unsigned)caller_count - 1;
	if (who != NULL)
		caller->client.who = *who;
	if (restorer)
		router_set_restore(caller->client.shared.router, 1);
	list_init(&caller->calls);
	client_process_ask_map(&caller->client);
	return caller;
}

void sim_call_free(struct sim_call *call)
{
	if (call == NULL)
		return;
	list_remove(&call->link);
	buffer_unref(call->value);
	buffer_unref(call->key);
	buffer_unref(call->body);
	free(call);
}

void callers_free(void)
{
	for (size_t i = 0; i < caller_count; i++) {
		LIST_EACH_SAFE(link, &callers[i]->calls)
		{
			sim_call_free(LIST_ENTRY(link, struct sim_call, link));
		}
		client_process_clear(&callers[i]->client);
		free(callers[i]);
	}
	free(callers);
	callers = NULL;
	caller_count = 0;
}

static struct buffer *copy_of(struct bytes bytes)
{
	struct buffer *copy = buffer_copy(bytes);

	if (copy == NULL)
		abort();
	return copy;
}

static struct sim_call *new_call(struct caller *caller, struct bytes key, struct bytes body)
{
	struct sim_call *call = malloc(sizeof(*call));

	if (call == NULL)
		abort();
	*call = (struct sim_call){
		.caller = caller, .number = ++caller->client.requests, .key = copy_of(key), .body = copy_of(body)
	};
	list_init(&call->link);
	list_push_back(&caller->calls, &call->link);
	return call;
}

/* NULL if it has ended, or is gone. */
static struct sim_call *open_call(struct caller *caller, uint64_t number)
{
	LIST_EACH_SAFE(link, &caller->calls)
	{
		struct sim_call *call = LIST_ENTRY(link, struct sim_call, link);

		if (call->number == number)
			return call->ended ? NULL : call;
	}
	return NULL;
}

static void end_call(struct sim_call *call, enum status status, struct bytes message)
{
	struct world *world = call->caller->client.world;
	struct text text;

	call->ended = true;
	call->status = status;
	text_init(&text, call->message, sizeof(call->message));
	if (status != STATUS_OK)
		text_add_bytes(&text, message);
	if (call->wake != NULL)
		world_at(world, world->now_ns, call->wake, call->arg, 0, NULL);
}

enum status sim_call_wait(struct sim_call *call)
{
	while (!call->ended)
		if (!world_step(call->caller->client.world))
			return STATUS_CLOSED;
	return call->status;
}

/* --- requests --- */

static event_fn on_start_requests;

static void start_soon(struct caller *caller)
{
	world_at(caller->client.world, caller->client.world->now_ns, on_start_requests, caller, 0, NULL);
}

static void request_finished(
	struct client_operation *operation, const struct operation_action *action, const struct message_reply *reply)
{
	const struct operation_machine *machine = &operation->machine;
	struct sim_call *call = operation->arg;

	if (call->spec.lanes != NULL)
		lanes_return(&call->caller->client.lanes, &call->spec.ticket);
	call->version = reply != NULL ? reply->version : 0;
	if (reply != NULL && action->status == STATUS_OK && call->spec.lanes == NULL && reply->row_count == 1) {
		call->value = copy_of(reply->rows[0].value);
		call->version = reply->rows[0].version;
		call->expires_us = reply->rows[0].expires_us;
		call->large = reply->rows[0].large;
	}
	if (action->status == STATUS_POLICY_MISMATCH && machine->step != 0)
		call->home = machine->subject.checked_policy;
	call->locked = action->status == STATUS_QUORUM_UNAVAILABLE && machine->locked > 0;
	call->yields = reply != NULL && action->status == STATUS_OK && reply->more;
	if (call->caller->running-- == RUNNING_MAX)
		start_soon(call->caller);
	end_call(call, action->status, bytes_text(machine->text));
}

static void start_request(struct sim_call *call)
{
	struct client_process *client = &call->caller->client;
	struct client_operation *operation = client_operation_new(client, request_finished, call);

	if (router_epoch(client->shared.router) == 0) /* The node that was asked for the first map may be down. */
		client_process_ask_map(client);
	call->started = true;
	call->caller->running++;
	call->spec.deadline_ns = client->world->now_ns + REQUEST_TIMEOUT_S * SECOND_NS;
	if (operation_is_write(call->spec.operation)) {
		if (!lanes_take(&client->lanes, &call->spec.ticket))
			abort();
		call->spec.lanes = &client->lanes;
	}
	operation->restore_ticket = call->restore_ticket;
	operation->hides_value = call->hides_value;
	client_operation_start(operation, &call->spec);
}

static void on_start_requests(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct caller *caller = arg;

	(void)world, (void)value, (void)bytes;
	LIST_EACH_SAFE(link, &caller->calls)
	{
		struct sim_call *call = LIST_ENTRY(link, struct sim_call, link);

		if (call->is_request && !call->started && !call->held && caller->running < RUNNING_MAX)
			start_request(call);
	}
}

static const char *copy_name(const char *name, char out[POLICY_NAME_MAX])
{
	if (name != NULL)
		snprintf(out, POLICY_NAME_MAX, "%s", name);
	return name != NULL ? out : NULL;
}

struct sim_call *caller_request(struct caller *caller, const struct operation_spec *spec)
{
	struct sim_call *call = new_call(caller, spec->key, spec->value);

	call->is_request = true;
	call->spec = *spec;
	call->spec.level = READ_STRONG;
	call->spec.key = buffer_bytes(call->key);
	call->spec.value = buffer_bytes(call->body);
	call->spec.guard = copy_name(spec->guard, call->guard);
	call->spec.home = copy_name(spec->home, call->home_name);
	start_soon(caller);
	return call;
}

struct sim_call *caller_restore(struct caller *caller, const struct restore_call *request)
{
	const bool has_ttl = operation_is_write(request->operation) && request->expires_us == 0;
	struct sim_call *call = caller_request(caller, &(struct operation_spec){ .operation = request->operation,
							       .key = request->key,
							       .value = request->value,
							       .version = request->version,
							       .expires_us = request->expires_us,
							       .life_us = !has_ttl		  ? 0
									  : request->life_us != 0 ? request->life_us
												  : LIFE_FOR_EVER,
							       .policy = request->directory,
							       .guard = request->policy,
							       .home = request->home });

	call->restore_ticket = request->ticket;
	call->hides_value = request->hides_value;
	return call;
}

void caller_release(struct caller *caller, const void *arg)
{
	LIST_EACH_SAFE(link, &caller->calls)
	{
		struct sim_call *call = LIST_ENTRY(link, struct sim_call, link);

		call->held &= call->arg != arg;
	}
	start_soon(caller);
}

/* --- verbs and maps --- */

static void on_send(struct world *world, void *arg, uint64_t number, struct buffer *bytes)
{
	struct caller *caller = arg;
	const struct client_process *client = &caller->client;
	const struct sim_call *call = open_call(caller, number);
	struct message message = { .kind = MESSAGE_MAP_REQUEST, .request = number };

	(void)bytes;
	if (call == NULL)
		return;
	const bool late = client->faulty && prng_below(&world->faults, LATE_ONE_IN) == 0;

	if (call->verb != NULL) {
		message.kind = MESSAGE_ADMIN;
		message.admin.verb = bytes_text(call->verb);
		message.admin.body = buffer_bytes(call->body);
		message.admin.timeout_ms = (uint32_t)((call->deadline_ns - world->now_ns) / MS_NS) + 1;
	}
	world_request_late(world, client->number,
		caller->is_everywhere ? world->nodes[call->slot].region : client->region, &client->who, call->slot,
		&message, late ? prng_below(&world->faults, LATE_S * SECOND_NS) : 0);
}

static void on_deadline(struct world *world, void *caller, uint64_t number, struct buffer *bytes)
{
	struct sim_call *call = open_call(caller, number);

	(void)world, (void)bytes;
	if (call != NULL)
		end_call(call, STATUS_TIMED_OUT, bytes_text("the request timed out"));
}

struct sim_call *caller_ask(
	struct caller *caller, uint64_t node, const char *verb, struct bytes body, uint32_t timeout_ms)
{
	struct world *world = caller->client.world;
	struct sim_call *call = new_call(caller, bytes_text(""), body);

	call->slot = world_node_of(world, node)->slot;
	call->verb = verb;
	call->deadline_ns = world->now_ns + timeout_ms * MS_NS;
	world_at(world, world->now_ns, on_send, caller, call->number, NULL);
	world_at(world, call->deadline_ns, on_deadline, caller, call->number, NULL);
	return call;
}

struct sim_call *caller_fetch_map(struct caller *caller, uint64_t node, uint32_t timeout_ms)
{
	return caller_ask(caller, node, NULL, bytes_text(""), timeout_ms);
}

void callers_replied(unsigned client, const struct message *message)
{
	struct caller *caller = callers[client - CALLER_CLIENT];
	struct sim_call *call = open_call(caller, message->request);
	const bool is_map = message->kind == MESSAGE_MAP_REPLY;

	if (call == NULL) {
		client_process_replied(&caller->client, message);
		return;
	}
	call->value = copy_of(is_map ? message->map_reply.map : message->reply.detail);
	end_call(call, is_map ? STATUS_OK : (enum status)message->reply.status, buffer_bytes(call->value));
}

/* The library asks again until the timeout. */
static void resend_verbs(struct caller *caller, unsigned slot, uint64_t undelivered)
{
	struct world *world = caller->client.world;

	LIST_EACH_SAFE(link, &caller->calls)
	{
		const struct sim_call *call = LIST_ENTRY(link, struct sim_call, link);

		if (!call->is_request && !call->ended && call->slot == slot &&
			(undelivered == 0 || undelivered == call->number))
			world_at(world, world->now_ns + RESEND_MS * MS_NS, on_send, caller, call->number, NULL);
	}
}

void callers_lost(unsigned client, unsigned slot, uint64_t undelivered)
{
	for (size_t i = 0; i < caller_count; i++) {
		if (client != UINT32_MAX && client != callers[i]->client.number)
			continue;
		resend_verbs(callers[i], slot, undelivered);
		client_process_lost(&callers[i]->client, slot, undelivered);
	}
}
