/* See client/txn/coordination.h. */
#include "client/txn/coordination.h"

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/random.h"
#include "client/routing/alias_lookup.h"
#include "client/routing/txn/coordinator.h"

enum { FLUSH_S = 2 }; /* After this time the shards resolve the pieces themselves. */
enum { CLAIMANTS = 1024 };

struct piece_run {
	struct run run;
	struct list link; /* In the coordination's `runs`. */
	uint32_t piece;
	uint8_t request[];
};

struct coordination {
	struct dom_call *caller;   /* A reference, because the coordinator borrows its keys and options. */
	struct dom_call *internal; /* Owns this. */
	struct coordinator *coordinator;
	struct list runs;
	struct part values; /* Only its pages are used, for the values that a read has found. */
	uint32_t values_attempt;
	bool stepping;
	uint64_t memory[];
};

/* The client's `services.txn`. */
struct txn_service {
	struct coordinator_client shared;
	/* By the hash of an alias: the last coordination that committed a claim of it, while that runs; or NULL. */
	struct coordination *claimants[CLAIMANTS];
};

static struct coordination **claimant_of(const struct dom_client *client, struct bytes alias)
{
	return &((struct txn_service *)client->services.txn)->claimants[hash64(alias) % CLAIMANTS];
}

static void list_claims(struct dom_call *call, bool running)
{
	struct coordination *coordination = call->state;
	struct alias_claim claim;

	for (uint32_t at = 0; coordinator_next_claim(coordination->coordinator, &at, &claim);) {
		struct coordination **claimant = claimant_of(call->client, claim.alias);

		if (running || *claimant == coordination)
			*claimant = running ? coordination : NULL;
	}
}

/* The directory has just allowed this caller a lookup, as part of the claim. */
static bool is_same_caller(const struct dom_call *a, const struct dom_call *b)
{
	return strcmp(a->actor.principal, b->actor.principal) == 0 &&
	       strcmp(a->written_for ? a->written_for->text : "", b->written_for ? b->written_for->text : "") == 0;
}

bool coordination_find_claim(const struct dom_call *call, struct bytes alias, struct alias_claim *claim)
{
	const struct coordination *claimant = *claimant_of(call->client, alias);

	if (claimant == NULL || !is_same_caller(claimant->caller, call))
		return false;
	for (uint32_t at = 0; coordinator_next_claim(claimant->coordinator, &at, claim);)
		if (bytes_equal(claim->alias, alias))
			return true;
	return false;
}

static bool keep_row(void *arg, uint32_t position, const struct reply_row *row)
{
	struct coordination *coordination = arg;
	struct call_row *kept = &coordination->caller->rows[position];

	if (coordination->values_attempt != coordinator_attempts(coordination->coordinator)) {
		coordination->values_attempt = coordinator_attempts(coordination->coordinator);
		rows_free(coordination->values.pages);
		coordination->values.pages = NULL;
	}
	kept->version = row->version;
	kept->expires_us = row->expires_us;
	return part_copy(&coordination->values, row->value, &kept->value);
}

static void report(struct dom_call *call)
{
	struct coordination *coordination = call->state;
	const struct coordinator_outcome *outcome = coordinator_outcome(coordination->coordinator);
	struct dom_call *caller = coordination->caller;

	if (caller->done)
		return;
	caller->version = outcome->version;
	caller->refused_by_node = call->refused_by_node;
	caller->refused_policy = outcome->policy;
	if (outcome->status == STATUS_OK && caller->operation == OPERATION_GET_MANY) {
		caller->row_count = caller->only_locks ? 0 : caller->part_count;
		caller->is_snapshot = outcome->is_snapshot;
		caller->pages = coordination->values.pages;
		coordination->values.pages = NULL;
	} else if (outcome->status == STATUS_OK) {
		caller->copies = outcome->copies;
		caller->degraded = outcome->degraded;
	} else if (outcome->status == STATUS_OUT_OF_BOUNDS) {
		char text[NUMBER_SIZE_MAX];

		if (call_set_value(caller, bytes_of(text, number_write(text, outcome->counter)), outcome->version))
			caller->row.key = outcome->key;
	} else if (outcome->key.size > 0) {
		caller->rows = caller->rows ? caller->rows : &caller->row;
		caller->rows[0] = (struct call_row){ .key = outcome->key, .version = outcome->version };
		caller->row_count = 1;
	}
	if (outcome->status == STATUS_INVALID)
		fetch_doubted(call->client); /* The feature level or a binding may be new. */
	call_end(caller, outcome->status, outcome->text);
}

static void start_piece(struct dom_call *call, const struct coordinator_action *action, uint64_t now_ns)
{
	struct coordination *coordination = call->state;
	struct piece_run *piece = malloc(sizeof(*piece) + action->size);
	struct operation_spec spec;

	if (!piece) {
		coordinator_not_started(coordination->coordinator, action->piece, now_ns);
		return;
	}
	run_init(&piece->run, call);
	list_init(&piece->link);
	list_push_back(&coordination->runs, &piece->link);
	piece->piece = action->piece;
	coordinator_request(coordination->coordinator, action, piece->request, &spec);
	run_start(&piece->run, &spec, now_ns);
}

static void coordination_step(struct dom_call *call)
{
	struct coordination *coordination = call->state;

	/* An operation can finish as it starts. The loop below then goes on. */
	if (coordination->stepping)
		return;
	coordination->stepping = true;
	call_ref(call);
	while (!call->done) { /* A callback may close the client. */
		const uint64_t now_ns = client_now();
		const struct coordinator_action action = coordinator_next(coordination->coordinator, now_ns);
		if (action.kind == COORDINATOR_START) {
			start_piece(call, &action, now_ns);
		} else if (action.kind == COORDINATOR_OUTCOME) {
			list_claims(call, true);
			report(call);
		} else if (action.kind == COORDINATOR_DONE) {
			call_end(call, STATUS_OK, NULL);
		} else {
			if (action.until_ns != UINT64_MAX)
				run_timer(&call->run, action.until_ns);
			break;
		}
	}
	coordination->stepping = false;
	call_unref(call);
}

static void coordination_piece_done(
	struct run *run, const struct operation_action *action, const struct message_reply *reply, uint64_t node)
{
	struct piece_run *piece = LIST_ENTRY(run, struct piece_run, run);
	struct dom_call *call = run->call;
	struct coordination *coordination = call->state;
	struct dom_call *caller = coordination->caller;

	if (action->answered && action->status != STATUS_UNKNOWN_OUTCOME && !caller->done)
		call_saw(caller, node, action->shard, reply->index, run->operation.target.map_epoch);
	coordinator_ended(coordination->coordinator, piece->piece, &run->operation, action, reply, client_now());
	run_abandon(run);
	list_remove(&piece->link);
	free(piece);
	coordination_step(call);
}

static void coordination_stop(struct dom_call *call)
{
	struct coordination *coordination = call->state;

	LIST_EACH_SAFE(link, &coordination->runs)
	{
		run_abandon(&LIST_ENTRY(link, struct piece_run, link)->run);
	}
	list_claims(call, false);
	coordinator_abandon(coordination->coordinator);
	coordination->caller->state = NULL;
}

static void coordination_release(struct dom_call *call)
{
	struct coordination *coordination = call->state;

	LIST_EACH_SAFE(link, &coordination->runs)
	{
		free(LIST_ENTRY(link, struct piece_run, link));
	}
	rows_free(coordination->values.pages);
	call_unref(coordination->caller);
	free(coordination);
}

/* The internal call. Its `state` is the coordination. */
static const struct call_kind internal_kind = {
	.woken = coordination_step,
	.finished = coordination_piece_done,
	.stop = coordination_stop,
	.release = coordination_release,
	.coordinated = true,
};

static bool lacks_feature(const struct dom_client *client)
{
	return router_epoch(client->router) != 0 && !map_feature(router_map(client->router), FEATURE_TRANSACTIONS);
}

static void refuse_at_level_1(struct dom_call *call, enum status status, const char *why)
{
	char message[MESSAGE_SIZE];

	snprintf(message, sizeof(message),
		"%s. Feature level 2 lifts this limit; run `domctl cluster upgrade finalize`", why);
	fetch_doubted(call->client);
	call_end(call, status, message);
}

static void coordination_start(struct dom_call *call, uint64_t deadline_ns)
{
	static const struct bytes none;
	struct dom_client *client = call->client;
	const bool reads = call->operation == OPERATION_GET_MANY;
	const uint32_t index_rows = coordinator_index_rows(router_map(client->router), call->value);

	if (lacks_feature(client) && index_rows == 0) { /* The coordinator names the level that aliases need. */
		refuse_at_level_1(call, reads ? STATUS_INVALID : STATUS_TOO_LARGE,
			reads ? "several keys cannot be read as of one instant"
			      : "the transaction exceeds 256 expected keys, 256 written keys or 1 MiB");
		return;
	}
	const size_t index_size = index_rows * sizeof(struct index_row);
	struct coordination *coordination =
		malloc(sizeof(*coordination) + index_size + coordinator_size(call->part_count + index_rows));
	struct dom_call *internal = coordination ? call_new(client, &internal_kind, none, none, none, 0) : NULL;
	if (!internal) {
		free(coordination);
		call_end(call, STATUS_NO_MEMORY, NULL);
		return;
	}
	const struct coordinator_spec spec = { .request = { .operation = call->operation,
						       .value = call->value,
						       .limit = call->limit,
						       .only_locks = call->only_locks,
						       .life_us = call->life_us,
						       .expires_us = call->expires_us,
						       .guard = call->policy[0] != '\0' ? call->policy : NULL,
						       .written_for = call->written_for,
						       .home = call->home[0] != '\0' ? call->home : NULL,
						       .home_required = call->home_required,
						       .deadline_ns = deadline_ns,
						       .resend_margin_ns = call_resend_margin_ns(call),
						       .trace = call->trace },
		.part_count = call->part_count + index_rows,
		.index_rows = (struct index_row *)coordination->memory,
		.index_capacity = index_rows,
		.reads_once = call->reads_once,
		.under_lock = call->under_lock,
		.releases_alias = call->releases_alias,
		.keep = reads ? keep_row : NULL,
		.arg = coordination,
		.absences = call->absences,
		.absence_count = call->absence_count };
	*coordination = (struct coordination){ .caller = call, .internal = internal };
	call_ref(call);
	list_init(&coordination->runs);
	coordination->coordinator = coordinator_init(
		spec.index_rows + index_rows, &spec, client->services.txn, client_now(), clock_wall_us());
	call->state = coordination;
	internal->state = coordination;
	actor_copy(&internal->actor, &call->actor);
	list_push_back(&client->calls, &internal->link);
	coordination_step(internal);
	call_unref(internal);
}

static void caller_start(struct dom_call *call)
{
	coordination_start(call, client_now() + call->timeout_ns);
}

/* The coordinator goes on without the call, to release its locks. */
static void caller_cancel(struct dom_call *call)
{
	const struct coordination *coordination = call->state;

	if (coordination)
		coordinator_cancel(coordination->coordinator);
}

void coordination_unlock(struct dom_call *call)
{
	const struct coordination *coordination = call->state;

	dom_call_cancel(call);
	caller_cancel(call);
	if (coordination)
		run_timer(&coordination->internal->run, client_now());
}

/* While the internal call runs, the `state` of this one is its coordination. */
const struct call_kind call_kind_coordinated = { .start = caller_start, .cancel = caller_cancel, .coordinated = true };

/* For a single-shard transaction that is about to end as INVALID. True: its keys may only be apart, and the call has
 * been taken over. */
static bool take_over(struct dom_call *call)
{
	const struct operation_machine *operation = &call->run.operation;
	/* Otherwise a node has refused it for another reason. */
	const bool refused_here =
		operation->attempt_last == 0 || operation->target.map_epoch != router_epoch(call->client->router);

	if (call->part_count < 2 || !refused_here)
		return false;
	if (lacks_feature(call->client)) {
		refuse_at_level_1(call, STATUS_INVALID, operation->text);
		return true;
	}
	run_abandon(&call->run);
	lanes_return(&call->client->lanes, &call->ticket);
	call->has_ticket = false;
	call->kind = &call_kind_coordinated;
	coordination_start(call, operation->spec.deadline_ns);
	return true;
}

static void one_entry_finished(
	struct run *run, const struct operation_action *action, const struct message_reply *reply, uint64_t node)
{
	if (action->status != STATUS_INVALID || !take_over(run->call))
		single_finished(run, action, reply, node);
}

const struct call_kind call_kind_one_entry = {
	.start = single_start,
	.finished = one_entry_finished,
	.in_doubt = single_in_doubt,
	.single = true,
};

static enum status coordinators_open(struct dom_client *client)
{
	struct txn_service *service = calloc(1, sizeof(*service));

	if (!service)
		return STATUS_NO_MEMORY;
	struct coordinator_client *shared = &service->shared;
	*shared = (struct coordinator_client){ .router = client->router, .lanes = &client->lanes };
	client->services.txn = shared; /* The service's first member. */
	return random_bytes(shared->secret, sizeof(shared->secret)) == STATUS_OK ? STATUS_OK : STATUS_UNSUPPORTED;
}

static void coordinators_close(struct dom_client *client)
{
	free(client->services.txn);
}

/* Returns whether there is any. */
static bool cancel_all(struct dom_client *client)
{
	bool any = false;

	LIST_EACH_SAFE(link, &client->calls)
	{
		const struct dom_call *call = LIST_ENTRY(link, struct dom_call, link);
		const struct coordination *coordination = call->kind == &internal_kind ? call->state : NULL;
		if (coordination)
			coordinator_cancel(coordination->coordinator);
		any |= coordination != NULL;
	}
	return any;
}

/* Runs the client's own loop until its transactions are resolved, so that closing leaves no locks behind. */
static void coordinators_flush(struct dom_client *client)
{
	const uint64_t until_ns = client_now() + FLUSH_S * (uint64_t)1000000000;

	assert(client->own_thread);
	queue_close(&client->queue);
	if (!cancel_all(client))
		return;
	if (client->closing) { /* In a callback. Timers no longer run, but the resolves that are queued can be sent. */
		event_base_loop(client->base, EVLOOP_NONBLOCK);
		return;
	}
	event_base_loopexit(client->base, &(struct timeval){ .tv_sec = FLUSH_S });
	while (cancel_all(client) && client_now() < until_ns && !event_base_got_exit(client->base))
		event_base_loop(client->base, EVLOOP_ONCE);
}

const struct client_service client_txn_service = {
	.open = coordinators_open,
	.flush = coordinators_flush,
	.close = coordinators_close,
};
