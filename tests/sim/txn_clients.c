/* Executes the workload's calls in the simulator. Commits and consistent reads go through the product's coordinator,
 * and the other calls through one operation each. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/found.h"
#include "tests/sim/sim_client.h"
#include "tests/sim/standing.h"
#include "tests/sim/txns_internal.h"
#include "wire/command_add.h"
#include "wire/txn_range.h"

enum {
	CALLS = 12,	    /* Per client, including those that only resolve their pieces. */
	OPEN_CALLS_MAX = 2, /* Per client, without an outcome yet. */
	TIMEOUT_MS = 3000,
	STEADY_TIMEOUT_MS = 8000,
	DIES_ONE_IN = 40, /* Commits and consistent reads, while faults run. */
	DEAF_ONE_IN = 40,
	LOCK_MS_MAX = 500,
	PARTS_SIZE_MAX = WORKLOAD_KEYS_MAX * 3 * (TXN_PART_HEAD_MAX + WORKLOAD_KEY_SIZE + WORKLOAD_VALUE_SIZE),
};

struct call {
	struct client_process *client;
	bool busy, open;   /* `open`: the workload has no outcome for it yet. */
	bool must_succeed; /* Unless its client dies. */
	bool driving;	   /* Guards against an operation that finishes as it starts. */
	unsigned rivals;   /* As in struct standing_request. */
	uint64_t deadline_ns, timer_ns;
	struct coordinator *coordinator; /* NULL for a plain call. */
	struct workload_call work;
	uint8_t parts[PARTS_SIZE_MAX];
};

struct txn_clients {
	struct client_process processes[TXN_CLIENTS];
	struct call calls[TXN_CLIENTS][CALLS];
	uint64_t end_ns, think_ns;
	bool deaths, deafness; /* Each blocks keys for seconds, so half of the runs go without. */
	bool locks_ranges;     /* Clients lock the ranges that they scan, as dom_txn_snapshot() does. */
};

static struct txn_run *run; /* The world's callbacks have no argument for it. NULL after the run. */

static uint64_t draw(uint64_t below)
{
	return prng_below(&run->world->load, below);
}

static enum workload_outcome outcome_of(const struct call *call, enum status status)
{
	if (status == STATUS_OK || (status == STATUS_NOT_FOUND && call->work.operation <= WORKLOAD_SCAN))
		return WORKLOAD_OK;
	if (status == STATUS_NOT_FOUND && call->work.operation == WORKLOAD_DELETE)
		return WORKLOAD_ABSENT;
	if (status == STATUS_CONFLICT || status == STATUS_OUT_OF_BOUNDS)
		return WORKLOAD_CONFLICT;
	return status_maybe_applied(status) ? WORKLOAD_UNKNOWN : WORKLOAD_FAILED;
}

static bool crosses_shards(const struct call *call)
{
	const struct workload_key *keys = call->work.keys;

	for (unsigned i = 1; i < call->work.key_count; i++)
		if (!router_together(call->client->shared.router, bytes_text(keys[0].name), bytes_text(keys[i].name)))
			return true;
	return false;
}

static unsigned restarts_of(const struct call *call)
{
	const uint32_t attempts = call->coordinator != NULL ? coordinator_attempts(call->coordinator) : 0;

	return attempts > 0 ? attempts - 1 : 0;
}

static bool share_a_key(const struct workload_call *a, const struct workload_call *b)
{
	for (unsigned i = 0; i < a->key_count; i++)
		for (unsigned j = 0; j < b->key_count; j++)
			if (strcmp(a->keys[i].name, b->keys[j].name) == 0)
				return true;
	return false;
}

static void count_as_rival(const struct call *winner)
{
	for (unsigned i = 0; i < TXN_CLIENTS * CALLS; i++) {
		struct call *other = &run->clients->calls[i / CALLS][i % CALLS];

		if (other->open && other->work.invoked > winner->work.invoked &&
			share_a_key(&other->work, &winner->work))
			other->rivals++;
	}
}

static void end_call(struct call *call, enum status status, struct workload_result result, const char *text)
{
	struct world *world = run->world;
	const enum workload_operation operation = call->work.operation;
	const bool expected = status_retryable(status) || status == STATUS_UNKNOWN_OUTCOME;
	const bool replans = status == STATUS_STALE_MAP && operation == WORKLOAD_SCAN; /* The library would. */

	result.outcome = outcome_of(call, status);
	world_log(world, "client %u: call of %.6f ends: %s, version %" PRIx64 " %s", call->client->region,
		(double)call->work.invoked / 1e9, status_name(status), result.version, text);
	if (result.outcome >= WORKLOAD_FAILED && !replans && (call->must_succeed || !expected))
		world_fail(world, "a call of kind %u failed%s: %s: %s", operation,
			call->must_succeed ? " on a healthy cluster" : "", status_name(status), text);
	if (!replans)
		standing_check(world, &(struct standing_request){ .region = call->client->region,
					      .kind = operation,
					      .invoked_ns = call->work.invoked,
					      .restarts = restarts_of(call),
					      .rivals = call->rivals,
					      .answered = result.outcome < WORKLOAD_FAILED,
					      .status = status,
					      .text = text });
	if (status == STATUS_OK && operation == WORKLOAD_COMMIT)
		count_as_rival(call);
	workload_end(run->workload, &call->work, result, world->now_ns);
	call->open = false;
	world->stats.acknowledged += result.outcome < WORKLOAD_FAILED;
	world->stats.refused += result.outcome == WORKLOAD_FAILED;
	world->stats.unknown += result.outcome == WORKLOAD_UNKNOWN;
	world->stats.conflicts += result.outcome == WORKLOAD_CONFLICT;
	world->stats.consistent_reads += status == STATUS_OK && operation == WORKLOAD_GET_MANY;
	world->stats.txns += status == STATUS_OK && operation == WORKLOAD_COMMIT;
	world->stats.cross_shard_commits += status == STATUS_OK && operation == WORKLOAD_COMMIT && crosses_shards(call);
}

static void release_call(struct call *call)
{
	free(call->coordinator);
	call->coordinator = NULL;
	call->busy = false;
}

/* Each commit that it had begun may take effect or not. */
static void restart_if_dead(struct client_process *client)
{
	if (!client->stopped)
		return;
	world_log(run->world, "client %u has died", client->region);
	for (struct call *call = run->clients->calls[client->region];
		call < run->clients->calls[client->region] + CALLS; call++) {
		call->must_succeed = false;
		if (call->open)
			end_call(call, STATUS_UNKNOWN_OUTCOME, (struct workload_result){ 0 }, "");
		release_call(call);
	}
	client_process_restart(client);
	run->world->stats.client_deaths++;
}

/* --- commits and consistent reads --------------------------------------------------------------------------- */

static void drive(struct call *call);

static void piece_finished(
	struct client_operation *operation, const struct operation_action *action, const struct message_reply *reply)
{
	struct call *call = operation->arg;

	coordinator_ended(call->coordinator, operation->piece, &operation->machine, action, reply, run->world->now_ns);
	drive(call);
}

static void on_timer(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct call *call = arg;

	(void)value, (void)bytes;
	if (call->coordinator != NULL && call->timer_ns <= world->now_ns)
		drive(call);
}

static void start_piece(struct call *call, const struct coordinator_action *action)
{
	struct client_operation *operation = client_operation_new(call->client, piece_finished, call);
	struct operation_spec spec;

	if (action->size > sizeof(operation->payload))
		abort();
	operation->piece = action->piece;
	coordinator_request(call->coordinator, action, operation->payload, &spec);
	client_operation_start(operation, &spec);
}

static void drive(struct call *call)
{
	struct coordinator_action action = { 0 };

	if (call->driving)
		return;
	call->driving = true;
	while (!call->client->stopped && action.kind != COORDINATOR_WAIT && action.kind != COORDINATOR_DONE) {
		const struct coordinator_outcome *outcome = coordinator_outcome(call->coordinator);

		action = coordinator_next(call->coordinator, run->world->now_ns);
		if (action.kind == COORDINATOR_START)
			start_piece(call, &action);
		else if (action.kind == COORDINATOR_OUTCOME && call->open)
			end_call(call, outcome->status,
				(struct workload_result){ .version = outcome->version, .conflict_key = outcome->key },
				outcome->text);
	}
	call->driving = false;
	if (action.kind == COORDINATOR_DONE)
		release_call(call);
	if (action.kind != COORDINATOR_WAIT)
		return;
	if (action.until_ns != UINT64_MAX && action.until_ns != call->timer_ns)
		world_at(run->world, action.until_ns, on_timer, call, 0, NULL);
	call->timer_ns = action.until_ns;
}

static bool keep_row(void *arg, uint32_t position, const struct reply_row *row)
{
	struct call *call = arg;
	struct workload_key *key = &call->work.keys[position];

	key->before = (struct workload_state){ 0 };
	if (row->version != 0)
		workload_found(run->workload, &call->work, bytes_text(key->name), row->value, row->version);
	return true;
}

static uint32_t pack_table(const struct workload_key *table, struct packer *packer)
{
	struct txn_range range = { .prefix = bytes_text(table->name) };
	uint8_t encoded[TXN_RANGE_VALUE_MAX];
	char key[WORKLOAD_KEY_SIZE];

	for (uint32_t row = 0; row < table->before.length; row++) {
		workload_row_key(table, &table->before, row, key);
		txn_range_add_row(&range, bytes_text(key), table->before.row_versions[row]);
	}
	const struct txn_part condition = txn_range_part(&range, encoded);
	txn_part_pack(&condition, packer);
	if (!table->puts)
		return 1;
	workload_row_key(table, &table->after, table->before.length, key);
	txn_part_pack(&(struct txn_part){ .kind = TXN_PUT, .key = bytes_text(key), .value = bytes_text(table->value) },
		packer);
	return 2;
}

static uint32_t pack_addition(const struct workload_key *key, struct packer *packer)
{
	const struct addition addition = { key->amount, key->min, key->max, .pad = draw(UINT64_MAX) };
	uint8_t encoded[ADDITION_SIZE];

	txn_part_pack(
		&(struct txn_part){
			.kind = TXN_ADD, .key = bytes_text(key->name), .value = addition_encode(&addition, encoded) },
		packer);
	return 1;
}

static uint32_t pack_parts(const struct workload_key *key, bool reads, struct packer *packer)
{
	const struct bytes name = bytes_text(key->name);
	const struct txn_part parts[] = {
		{ .kind = key->expects || reads ? TXN_EXPECT : 0, .key = name, .version = key->before.version },
		{ .kind = key->overwritten[0] != '\0' ? TXN_PUT : 0,
			.key = name,
			.value = bytes_text(key->overwritten) },
		{ .kind = key->puts	 ? TXN_PUT
			  : key->deletes ? TXN_DELETE
					 : 0,
			.key = name,
			.value = bytes_text(key->value) },
	};
	uint32_t count = 0;

	if (key->is_table || key->amount != 0)
		return (key->is_table ? pack_table : pack_addition)(key, packer);
	for (size_t i = 0; i < sizeof(parts) / sizeof(*parts); i++) {
		if (parts[i].kind != 0) {
			txn_part_pack(&parts[i], packer);
			count++;
		}
	}
	return count;
}

static void init_coordinator(struct call *call, const struct coordinator_spec *spec)
{
	void *memory = malloc(coordinator_size(spec->part_count));

	if (memory == NULL)
		abort();
	call->coordinator = coordinator_init(memory, spec, &call->client->shared, run->world->now_ns,
		world_wall_us(run->world) + (uint64_t)call->client->clock_error_us);
	call->timer_ns = UINT64_MAX;
}

/* Holds the lock until the call's deadline. The history does not have the call, since no result may depend on it. */
static void lock_range(struct call *call, const struct workload_key *table)
{
	uint8_t encoded[TXN_RANGE_VALUE_MAX];
	const struct txn_part range = txn_range_part(&(struct txn_range){ .prefix = bytes_text(table->name) }, encoded);
	struct packer packer;

	pack_init(&packer, call->parts, sizeof(call->parts));
	txn_part_pack(&range, &packer);
	call->busy = true;
	init_coordinator(call, &(struct coordinator_spec){ .request = { .operation = OPERATION_GET_MANY,
								   .value = pack_result(&packer),
								   .only_locks = true,
								   .deadline_ns = call->deadline_ns },
				       .part_count = 1,
				       .keep = keep_row });
	drive(call);
}

static void start_coordinated(struct call *call)
{
	struct world *world = run->world;
	const bool reads = call->work.operation == WORKLOAD_GET_MANY;
	struct coordinator_spec spec = { .keep = reads ? keep_row : NULL, .arg = call };
	struct packer packer;

	pack_init(&packer, call->parts, sizeof(call->parts));
	for (unsigned i = 0; i < call->work.key_count; i++)
		spec.part_count += pack_parts(&call->work.keys[i], reads, &packer);
	spec.request = (struct operation_spec){ .operation = reads ? OPERATION_GET_MANY : OPERATION_TXN,
		.value = pack_result(&packer),
		.only_locks = call->work.keys[0].is_table &&
			      txn_write_count(pack_result(&packer)) == 0, /* As in dom_txn_check(). */
		.home = reads ? NULL : txn_home_names[run->first_home],
		.deadline_ns = call->deadline_ns };
	spec.under_lock = spec.request.only_locks && run->clients->locks_ranges;
	init_coordinator(call, &spec);
	if (call->client->faulty && run->clients->deaths && draw(DIES_ONE_IN) == 0)
		call->client->sends_left = 1 + (unsigned)draw(2 * (uint64_t)call->work.key_count);
	if (call->client->faulty && run->clients->deafness && !reads &&
		draw(DEAF_ONE_IN) == 0) /* Recovery decides while it still waits. */
		call->client->deaf_until_ns = world->now_ns + MS(TIMEOUT_MS / 2 + draw(TIMEOUT_MS));
	drive(call);
}

/* --- plain calls -------------------------------------------------------------------------------------------- */

static void plain_finished(
	struct client_operation *operation, const struct operation_action *action, const struct message_reply *reply)
{
	struct call *call = operation->arg;
	const struct operation_spec *spec = &operation->machine.spec;

	if (spec->lanes != NULL)
		lanes_return(&call->client->lanes, &spec->ticket);
	for (uint32_t i = 0; reply != NULL && action->status == STATUS_OK && call->work.operation <= WORKLOAD_SCAN &&
			     i < reply->row_count;
		i++)
		workload_found(run->workload, &call->work,
			call->work.operation == WORKLOAD_SCAN ? reply->rows[i].key
							      : bytes_text(call->work.keys[0].name),
			reply->rows[i].value, reply->rows[i].version);
	if (call->open)
		end_call(call, action->status,
			(struct workload_result){ .version = reply != NULL ? reply->version : 0 },
			operation->machine.text);
	release_call(call);
}

static void run_operation(struct call *call, struct operation_spec *spec)
{
	spec->level = READ_STRONG;
	spec->deadline_ns = call->deadline_ns;
	if (operation_is_write(spec->operation)) {
		spec->lanes = &call->client->lanes;
		if (!lanes_take(&call->client->lanes, &spec->ticket))
			abort();
	}
	client_operation_start(client_operation_new(call->client, plain_finished, call), spec);
}

static void start_plain(struct call *call)
{
	static const uint8_t operations[] = { [WORKLOAD_GET] = OPERATION_GET,
		[WORKLOAD_SCAN] = OPERATION_SCAN,
		[WORKLOAD_PUT] = OPERATION_PUT,
		[WORKLOAD_CAS] = OPERATION_CAS,
		[WORKLOAD_DELETE] = OPERATION_DELETE };
	const struct workload_key *key = &call->work.keys[0];
	const struct cluster_map *map = router_map(call->client->shared.router);
	struct operation_spec spec = { .operation = operations[call->work.operation],
		.key = bytes_text(key->name),
		.value = bytes_text(key->value),
		.version = key->before.version,
		.home = key->puts ? txn_home_names[run->first_home] : NULL };

	if (spec.operation == OPERATION_SCAN)
		spec.limit = key->is_table ? SCAN_ROWS_MAX : 2;
	if (key->is_table)
		spec.listing.flags = LISTING_TXN;
	if (spec.operation == OPERATION_SCAN && run->slots[key->slot].subject < 0) {
		spec.policy = map_binding_of(map, spec.key)->policy;
		spec.shard = map_shard_of(map, spec.policy, spec.key)->id;
		spec.map_epoch = map->epoch;
	}
	run_operation(call, &spec);
}

/* --- starting calls ----------------------------------------------------------------------------------------- */

static bool has_map(struct client_process *client)
{
	const struct router *router = client->shared.router;

	if (router_epoch(router) != 0 && map_binding_of(router_map(router), bytes_text("")) != NULL)
		return true;
	client_process_ask_map(client);
	return false;
}

static unsigned open_calls(unsigned number)
{
	unsigned open = 0;

	for (unsigned i = 0; i < CALLS; i++)
		open += run->clients->calls[number][i].open;
	return open;
}

/* Returns NULL if the client cannot take another call now. */
static struct call *new_call(unsigned number, uint64_t deadline_ns, bool must_succeed)
{
	struct client_process *client = &run->clients->processes[number];
	struct call *unused = NULL;

	restart_if_dead(client);
	for (struct call *call = run->clients->calls[number]; call < run->clients->calls[number] + CALLS; call++) {
		unused = unused == NULL && !call->busy ? call : unused;
	}
	if (unused == NULL || !has_map(client))
		return NULL;
	unused->client = client;
	unused->deadline_ns = deadline_ns;
	unused->must_succeed = must_succeed;
	return unused;
}

static void start_call(struct call *call)
{
	call->busy = call->open = true;
	call->rivals = 0;
	call->work.client = call->client->region;
	run->world->stats.operations++;
	for (const struct workload_key *key = call->work.keys; key < call->work.keys + call->work.key_count; key++)
		world_log(run->world, "client %u: call of kind %u: %s expects %" PRIx64 "%s%s", call->client->region,
			call->work.operation, key->name, key->before.version,
			key->deletes ? ", deletes"
			: key->puts  ? ", puts "
				     : "",
			key->value);
	if (call->work.operation == WORKLOAD_COMMIT || call->work.operation == WORKLOAD_GET_MANY)
		start_coordinated(call);
	else
		start_plain(call);
}

void txn_client_call(struct txn_run *owner, unsigned client, enum workload_action action, uint64_t deadline_ns)
{
	struct call *call = new_call(client, deadline_ns, true);

	workload_begin(owner->workload, action, client, owner->world->now_ns, &call->work);
	start_call(call);
}

bool txn_client_sweep(struct txn_run *owner, unsigned client, unsigned step, uint64_t deadline_ns)
{
	struct call *call = new_call(client, deadline_ns, true);

	if (!workload_begin_sweep(owner->workload, step, owner->world->now_ns, &call->work))
		return false;
	start_call(call);
	return true;
}

void txn_client_move_subject(struct txn_run *owner, const char *subject, const char *home)
{
	struct call *call = new_call((unsigned)draw(TXN_CLIENTS), owner->world->now_ns + MS(TIMEOUT_MS), false);

	if (call == NULL)
		return;
	world_log(owner->world, "%s is to move to %s", subject, home);
	owner->world->stats.subjects_moved++;
	call->busy = true;
	call->work.operation = WORKLOAD_PUT; /* It returns no rows. */
	run_operation(call, &(struct operation_spec){ .operation = OPERATION_SUBJECT_JOB,
				    .task = SUBJECT_TASK_MOVE,
				    .key = bytes_text(subject),
				    .home = home });
}

static void lock_scanned_range(const struct call *scan)
{
	if (!run->clients->locks_ranges || scan->work.operation != WORKLOAD_SCAN || !scan->work.keys[0].is_table)
		return;
	struct call *call = new_call(scan->client->region, run->world->now_ns + MS(1 + draw(LOCK_MS_MAX)), false);
	if (call != NULL)
		lock_range(call, &scan->work.keys[0]);
}

static void on_work(struct world *world, void *arg, uint64_t number, struct buffer *bytes)
{
	struct client_process *client = arg;

	(void)bytes;
	client->faulty = world->now_ns < run->clients->end_ns;
	if (!client->faulty) {
		client->sends_left = 0;
		return;
	}
	const uint64_t timeout_ns = MS(TIMEOUT_MS) >> (draw(10) == 0 ? draw(12) : 0);
	struct call *call = new_call(client->region, world->now_ns + timeout_ns, false);
	if (call != NULL && open_calls(client->region) < OPEN_CALLS_MAX) {
		workload_begin(run->workload, WORKLOAD_ANY, client->region, world->now_ns, &call->work);
		start_call(call);
		if (call->open)
			lock_scanned_range(call);
	}
	world_at(world, world->now_ns + draw(draw(2) == 0 ? run->clients->think_ns : run->clients->think_ns / 20),
		on_work, client, number, NULL);
}

/* Under a standing fault, clients have no faults of their own. They call seldom, so that waiting for each other's locks
 * does not hide what the fault costs. */
static void on_steady_work(struct world *world, void *arg, uint64_t number, struct buffer *bytes)
{
	struct client_process *client = arg;

	(void)bytes;
	if (world->now_ns >= run->clients->end_ns)
		return;
	struct call *call = new_call(client->region, world->now_ns + MS(STEADY_TIMEOUT_MS), false);
	if (call != NULL && open_calls(client->region) == 0) {
		workload_begin(run->workload, WORKLOAD_ANY, client->region, world->now_ns, &call->work);
		start_call(call);
	}
	world_at(world, world->now_ns + draw(3 * run->clients->think_ns), on_steady_work, client, number, NULL);
}

void txn_clients_work(struct txn_run *owner, uint64_t for_ns)
{
	event_fn *const work = standing_everywhere ? on_steady_work : on_work;

	owner->clients->end_ns = owner->world->now_ns + for_ns;
	for (unsigned i = 0; i < TXN_CLIENTS; i++)
		world_at(owner->world, owner->world->now_ns + draw(MS(20)), work, &owner->clients->processes[i], i,
			NULL);
}

void txn_client_doom(struct txn_run *owner, unsigned client, unsigned sends)
{
	owner->clients->processes[client].sends_left = sends;
}

bool txn_clients_idle(struct txn_run *owner)
{
	bool idle = true;

	for (unsigned number = 0; number < TXN_CLIENTS; number++) {
		struct client_process *client = &owner->clients->processes[number];

		restart_if_dead(client);
		idle = has_map(client) && !client->faulty && idle;
		for (unsigned i = 0; i < CALLS; i++)
			idle = idle && !owner->clients->calls[number][i].busy;
	}
	return idle;
}

void txn_clients_replied(struct world *world, unsigned number, const struct message *message)
{
	if (run != NULL && number >= ADMIN_CLIENT)
		found_replied(world, number, message);
	else if (run != NULL)
		client_process_replied(&run->clients->processes[number - run->first_client], message);
}

void txn_clients_lost(struct world *world, unsigned number, unsigned slot, uint64_t undelivered)
{
	(void)world;
	for (unsigned i = 0; run != NULL && i < TXN_CLIENTS; i++)
		if (number == UINT32_MAX || number == run->first_client + i)
			client_process_lost(&run->clients->processes[i], slot, undelivered);
}

void txn_clients_new(struct txn_run *owner)
{
	run = owner;
	run->clients = calloc(1, sizeof(*run->clients));
	if (run->clients == NULL)
		abort();
	run->clients->think_ns = MS(run->world->knobs.wide ? 300 : 200);
	run->clients->deaths = draw(2) == 0;
	run->clients->deafness = draw(2) == 0;
	run->clients->locks_ranges = run->world->seed % 4 == 0; /* Not drawn, which would change every other seed. */
	const bool stalls = draw(2) == 0;
	for (unsigned i = 0; i < TXN_CLIENTS; i++) {
		client_process_init(&run->clients->processes[i], run->world, i);
		run->clients->processes[i].number = run->first_client + i;
		run->clients->processes[i].stalls = stalls;
		if (draw(8) == 0)
			run->clients->processes[i].clock_error_us =
				((int64_t)draw(2000) - 1000) * (INT64_C(1000) << draw(13));
	}
}

void txn_clients_free(struct txn_run *owner)
{
	for (unsigned number = 0; number < TXN_CLIENTS; number++) {
		client_process_clear(&owner->clients->processes[number]);
		for (unsigned i = 0; i < CALLS; i++)
			release_call(&owner->clients->calls[number][i]);
	}
	free(owner->clients);
	run = NULL;
}
