/* client/run.c: carries out what an operation machine says: sends over endpoints, waits by the loop's timers, asks for
 * a newer map, and gives the result to its call's kind. */
#include "client/client_internal.h"

#include <stdlib.h>

#include "base/text.h"
#include "base/time_units.h"
#include "client/routing/attempt.h"
#include "client/shard_request.h"
#include "client/unavailable.h"

enum { LATE_MS = 2 }; /* More than a timer's usual delay. */

void run_init(struct run *run, struct dom_call *call)
{
	timer_init(&run->timer);
	list_init(&run->slots);
	list_init(&run->awaiting_map);
	run->queue = NULL;
	run->call = call;
	run->part = NULL;
}

void run_timer(struct run *run, uint64_t until_ns)
{
	struct dom_client *client = run->call->client;
	if (!client_timer_add(client, &run->timer, until_ns))
		return; /* no memory: the connection's end, or the tick's, moves it on */
}

void run_abandon(struct run *run)
{
	struct dom_client *client = run->call->client;
	timers_cancel(&client->timers, &run->timer);
	list_remove(&run->awaiting_map);
	if (run->queue)
		backlog_leave_queue(run);
	for (struct list *link; (link = list_pop_front(&run->slots));)
		LIST_ENTRY(link, struct slot, of_owner)->run = NULL;
}

/* A node of level 1 could not decode these fields. */
static void add_access_fields(const struct dom_call *call, struct message_request *ask)
{
	if ((call->actor.principal[0] == '\0' && !call->erases) ||
		!map_feature(router_map(call->client->router), FEATURE_ACCESS))
		return;
	ask->principal = bytes_text(call->actor.principal);
	ask->origin = bytes_text(ask->principal.size > 0 ? call->actor.origin : NULL);
	if (ask->operation == OPERATION_SCAN)
		ask->erases = call->erases && ask->key.size == call->key.size;
	else
		ask->erases = call->erases && operation_is_write(ask->operation) &&
			      map_feature(router_map(call->client->router), FEATURE_UNFILLED);
}

/* The ticket also goes with the directory entry that a write creates. */
static void add_restore_fields(const struct run *run, struct message_request *ask)
{
	if (ask->restore_version == 0)
		return;
	if (operation_is_write(ask->operation))
		ask->restore_ticket = run->call->restore_ticket;
	else if (run->operation.step == 0 || ask->subject.id != 0)
		ask->limit = run->call->limit;
}

static struct operation_action undelivered(struct run *run, uint32_t attempt, uint64_t node, uint64_t now_ns)
{
	const char *rejection = endpoint_rejection(run->call->client, node);
	return rejection ? operation_rejected(&run->operation, attempt, rejection, now_ns)
			 : operation_lost(&run->operation, attempt, false, now_ns);
}

/* False: it did not go out; *action is what to do now. */
static bool send_attempt(struct run *run, struct operation_action *action, uint64_t now_ns)
{
	struct dom_client *client = run->call->client;
	struct message message;
	struct endpoint *endpoint = endpoint_of_node(client, action->node);
	enum status status;
	if (!endpoint) {
		router_node_lost(client->router, action->node, now_ns);
		*action = undelivered(run, action->attempt, action->node, now_ns);
		return false;
	}
	struct write_queue *queue = backlog_queue_of(run, action->node);
	if (queue && backlog_defers(queue, run, action, now_ns))
		return false;
	operation_message(&run->operation, action->node, now_ns, &message);
	if (endpoint->own)
		message.ask.page_bytes = 0;
	add_access_fields(run->call, &message.ask);
	add_restore_fields(run, &message.ask);
	const bool own_request = run->operation.step == 0 || message.ask.subject.id != 0;
	if (run->call->session && own_request && !operation_is_write(message.ask.operation))
		message.ask.session_index = session_index(run->call->session, message.ask.shard);
	/* Nobody answered the dial before this one: ask who does, and come back when this one is up. */
	bool unheard = endpoint->state == ENDPOINT_DIALLING && endpoint->failures > 0;
	struct slot *slot = NULL;
	status = STATUS_CANNOT_CONNECT;
	if (!unheard)
		slot = endpoint_send(endpoint, SLOT_RUN, &message, now_ns, &status);
	if (!slot) {
		*action = status == STATUS_BUSY ? operation_refused(&run->operation, action->attempt, now_ns)
						: undelivered(run, action->attempt, action->node, now_ns);
		return false;
	}
	slot->run = run;
	slot->attempt = action->attempt;
	list_push_back(&run->slots, &slot->of_owner);
	if (queue)
		backlog_note_sent(queue, slot);
	return true;
}

static void start_recheck(struct run *run, uint64_t now_ns)
{
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct operation_spec spec;

	while (operation_takes_recheck(&run->operation, now_ns, &spec, key))
		dom_call_free(shard_request_start(run->call, &spec));
}

static void act(struct run *run, struct operation_action action, const struct message_reply *reply, uint64_t node,
	uint64_t now_ns)
{
	while (action.kind == OPERATION_SEND && !send_attempt(run, &action, now_ns))
		;
	if (run->queue && run->operation.deferred_node == 0)
		backlog_leave_queue(run);
	start_recheck(run, now_ns);
	if (action.kind == OPERATION_FINISHED) {
		const struct call_kind *kind = run->call->kind;
		if (kind->continues && kind->continues(run, &action, &reply, now_ns))
			return;
		unavailable_explain_run(run, action.status);
		kind->finished(run, &action, reply, node);
		return;
	}
	run_timer(run, action.until_ns);
	if (action.kind == OPERATION_FETCH_MAP) {
		struct dom_client *client = run->call->client;
		list_remove(&run->awaiting_map);
		list_push_back(&client->awaiting_map, &run->awaiting_map);
		fetch_map(client, NULL);
	}
}

void run_start(struct run *run, const struct operation_spec *spec, uint64_t now_ns)
{
	struct dom_client *client = run->call->client;
	run->overdue = false;
	run->locked.count = 0;
	run->locked.asked_ns = 0;
	client->seed = client->seed * 6364136223846793005 + 1442695040888963407;
	act(run, operation_start(&run->operation, spec, client->router, client->seed, now_ns), NULL, 0, now_ns);
}

void run_answered(struct run *run, struct slot *slot, const struct message *message, uint64_t now_ns)
{
	uint64_t node = slot->endpoint->node;
	if (message->kind != MESSAGE_REPLY)
		return;
	unavailable_note_reply(run, node, &message->reply);
	run->call->refused_by_node |= message->reply.status == STATUS_RESIDENCY_REFUSED;
	act(run, operation_replied(&run->operation, slot->attempt, &message->reply, now_ns), &message->reply, node,
		now_ns);
}

void run_lost(struct run *run, uint32_t attempt, uint64_t node, bool delivered)
{
	uint64_t now_ns = client_now();
	struct operation_action action = delivered ? operation_lost(&run->operation, attempt, true, now_ns)
						   : undelivered(run, attempt, node, now_ns);
	act(run, action, NULL, 0, now_ns);
}

void run_map_arrived(struct run *run)
{
	uint64_t now_ns = client_now();
	act(run, operation_map_arrived(&run->operation, now_ns), NULL, 0, now_ns);
}

/* A write's deadline: what still waits for connections that nobody answers is taken back, so that it is certain not to
 * have been proposed. Returns how many connections then have to go, with all that is queued there. */
static unsigned withdraw(struct run *run, struct endpoint *stuck[OPERATION_OPEN_MAX])
{
	unsigned count = 0;
	LIST_EACH_SAFE(link, &run->slots)
	{
		struct slot *slot = LIST_ENTRY(link, struct slot, of_owner);
		if (!endpoint_is_stuck(slot->endpoint) || count == OPERATION_OPEN_MAX)
			continue;
		operation_withdrawn(&run->operation, slot->attempt);
		list_remove(&slot->of_owner);
		slot->run = NULL;
		stuck[count++] = slot->endpoint;
	}
	return count;
}

uint64_t run_silent_since_ns(struct run *run)
{
	uint64_t latest_ns = 0;
	LIST_EACH_SAFE(link, &run->slots)
	{
		const uint64_t since_ns = slot_silent_since_ns(LIST_ENTRY(link, struct slot, of_owner));
		latest_ns = since_ns > latest_ns ? since_ns : latest_ns;
	}
	return latest_ns;
}

/* Postpones what the operation would do about a silent node by the time that its requests have spent on the wire. */
static void excuse_transfers(struct run *run, uint64_t now_ns)
{
	struct dom_client *client = run->call->client;
	if (list_empty(&run->slots))
		return;
	endpoints_note_arrivals(client);
	LIST_EACH_SAFE(link, &run->slots)
	{
		const struct slot *slot = LIST_ENTRY(link, struct slot, of_owner);
		if (slot->kind == SLOT_RUN)
			attempt_excuse(&run->operation, slot->attempt, &slot->progress,
				endpoint_progress(slot->endpoint), client->waits_for_transfers);
	}
	attempts_review(&run->operation, now_ns);
}

/* A busy or paused loop reaches a write's deadline late, and the answer may be waiting in a socket by then. True: the
 * loop reads its sockets once more before it reports an unknown outcome. */
static bool reads_once_more(struct run *run, uint64_t now_ns)
{
	const struct operation_spec *spec = &run->operation.spec;
	if (run->overdue || now_ns < spec->deadline_ns + LATE_MS * MS_NS || !operation_is_write(spec->operation) ||
		list_empty(&run->slots))
		return false;
	run->overdue = true;
	run_timer(run, now_ns + 1);
	return true;
}

void run_expired(struct run *run)
{
	struct endpoint *stuck[OPERATION_OPEN_MAX];
	uint64_t now_ns = client_now();
	if (reads_once_more(run, now_ns))
		return;
	excuse_transfers(run, now_ns);
	backlog_excuse(run);
	unavailable_limit_wait(run, now_ns);
	bool at_end = now_ns >= run->operation.spec.deadline_ns && operation_is_write(run->operation.spec.operation);
	unsigned count = at_end ? withdraw(run, stuck) : 0;
	const uint64_t awaited = operation_awaited_node(&run->operation);
	const bool was_suspect = awaited != 0 && router_is_suspect(run->operation.router, awaited, now_ns);
	const struct operation_action action = operation_expired(&run->operation, now_ns);
	if (awaited != 0 && !was_suspect && router_is_suspect(run->operation.router, awaited, now_ns))
		backlog_fail_over(run->call->client);
	act(run, action, NULL, 0, now_ns); /* run may be gone */
	for (unsigned i = 0; i < count; i++)
		if (endpoint_is_stuck(stuck[i])) /* not closed and dialled anew meanwhile */
			endpoint_close(stuck[i], "timed out waiting for the node");
}
