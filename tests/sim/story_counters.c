/* Clients in every region add to the same counters, while replies are lost, nodes crash and shards split and merge.
 * Each counter's history must be linearizable, and backups must hold the sums. See docs/internals/requests.md. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/number.h"
#include "base/time_units.h"
#include "tests/lib/counter_history.h"
#include "tests/sim/backup_read.h"
#include "tests/sim/ranges.h"
#include "tests/sim/sim_client.h"
#include "tests/sim/story.h"
#include "wire/command_add.h"

enum {
	FIRST_CLIENT = 7000, /* On the network. */
	CLIENTS = 4,
	COUNTERS = 3,
	CALLS_MAX = 2000, /* For each counter. */
	OPEN_MAX = 4,	  /* For each client. */
	TIMEOUT_MS = 8000,
	ROUNDS = 9,
	SUMS_MIN = 30,
};

struct counter {
	char key[32];
	uint64_t highest; /* Of the values returned. */
	size_t count;
	struct counter_operation calls[CALLS_MAX];
	uint64_t versions[CALLS_MAX];
};

/* Static, because timers may outlive the scenario. */
static struct {
	struct world *world;
	bool stopping;
	unsigned open[CLIENTS], repeated; /* `repeated`: replies that came from a deduplication record. */
	struct client_process clients[CLIENTS];
	struct counter counters[COUNTERS];
} play;

static bool take_reply(struct world *world, unsigned client, const struct message *reply)
{
	(void)world;
	if (client - FIRST_CLIENT >= CLIENTS)
		return true;
	client_process_replied(&play.clients[client - FIRST_CLIENT], reply);
	return false;
}

static uint64_t value_of(struct bytes text)
{
	int64_t value = 0;

	if (!number_parse(text, &value))
		world_fail(play.world, "a counter holds %zu bytes that are not a number", text.size);
	return (uint64_t)value;
}

static uint64_t sum_of(const struct client_operation *operation, const struct message_reply *reply)
{
	struct addition addition;
	struct unpacker masked;

	if (!addition_decode(bytes_of(operation->payload, ADDITION_SIZE), &addition) || reply->row_count != 1) {
		world_fail(play.world, "the answer to an addition has no value");
		return 0;
	}
	unpack_init(&masked, reply->rows[0].value);
	return (uint64_t)addition_unmask(&addition, unpack_u64(&masked));
}

static void finished(
	struct client_operation *operation, const struct operation_action *action, const struct message_reply *reply)
{
	struct counter *counter = operation->arg;
	struct counter_operation *call = &counter->calls[operation->piece];

	play.open[operation->client - play.clients]--;
	if (call->adds)
		lanes_return(&operation->client->lanes, &operation->machine.spec.ticket);
	call->returned = play.world->now_ns;
	if (action->status == STATUS_OK || action->status == STATUS_NOT_FOUND)
		call->outcome = HISTORY_DONE;
	else if (action->status == STATUS_CONFLICT)
		call->outcome = HISTORY_REFUSED;
	else
		call->outcome = status_maybe_applied(action->status) ? HISTORY_UNKNOWN : HISTORY_FAILED;
	if (action->status != STATUS_OK && action->status != STATUS_CONFLICT)
		return;
	call->value = call->adds ? sum_of(operation, reply) : value_of(reply->rows[0].value);
	counter->versions[operation->piece] = reply->version;
	counter->highest = call->value > counter->highest ? call->value : counter->highest;
	play.repeated += reply->duplicate;
}

static void start_call(struct client_process *client, struct counter *counter)
{
	struct world *world = play.world;
	struct client_operation *operation = client_operation_new(client, finished, counter);
	const bool adds = prng_below(&world->load, 5) != 0, bounded = prng_below(&world->load, 3) == 0;
	const struct addition addition = { .amount = 1,
		.max = bounded ? (int64_t)(counter->highest + prng_below(&world->load, 3)) : INT64_MAX,
		.pad = prng_next(&world->load) };
	struct operation_spec spec = { .operation = adds ? OPERATION_ADD : OPERATION_GET,
		.level = READ_STRONG,
		.key = bytes_text(counter->key),
		.deadline_ns = world->now_ns + TIMEOUT_MS * MS_NS };

	if (adds) {
		spec.value = addition_encode(&addition, operation->payload);
		spec.lanes = &client->lanes;
		if (!lanes_take(&client->lanes, &spec.ticket))
			abort();
	}
	operation->piece = (uint32_t)counter->count;
	counter->calls[counter->count++] = (struct counter_operation){
		.adds = adds, .outcome = HISTORY_UNKNOWN, .max = (uint64_t)addition.max, .invoked = world->now_ns
	};
	play.open[client - play.clients]++;
	client_operation_start(operation, &spec);
}

static void on_work(struct world *world, void *arg, uint64_t number, struct buffer *bytes)
{
	struct client_process *client = arg;
	struct counter *counter = &play.counters[prng_below(&world->load, COUNTERS)];

	(void)bytes;
	if (play.stopping)
		return;
	if (router_epoch(client->shared.router) == 0)
		client_process_ask_map(client);
	else if (play.open[number] < OPEN_MAX && counter->count < CALLS_MAX)
		start_call(client, counter);
	world_at(world, world->now_ns + prng_below(&world->load, 120 * MS_NS), on_work, client, number, NULL);
}

static void start_clients(struct world *world)
{
	memset(&play, 0, sizeof(play));
	play.world = world;
	world->reply_filter = take_reply;
	for (unsigned i = 0; i < COUNTERS; i++)
		snprintf(play.counters[i].key, sizeof(play.counters[i].key), "counter" BACKUP_UNTRACKED "%u", i);
	for (unsigned i = 0; i < CLIENTS; i++) {
		client_process_init(&play.clients[i], world, i % world->knobs.regions);
		play.clients[i].number = FIRST_CLIENT + i;
		play.clients[i].faulty = true;
		on_work(world, &play.clients[i], i, NULL);
	}
}

static void stop_clients(struct world *world)
{
	play.stopping = true;
	for (unsigned i = 0; i < CLIENTS; i++) {
		while (play.open[i] > 0 && world_run_until(world, world->now_ns + 100 * MS_NS))
			;
		play.clients[i].stopped = true;
		client_process_clear(&play.clients[i]);
	}
}

static void check_histories(struct world *world)
{
	struct history_report report;

	for (const struct counter *counter = play.counters; counter < play.counters + COUNTERS; counter++) {
		if (counter_history_check(counter->calls, counter->count, &report) != HISTORY_LINEARIZABLE)
			world_fail(world, "%s: %s: value %" PRIu64 " at %.6f", counter->key, report.why,
				counter->calls[report.operation].value,
				(double)counter->calls[report.operation].returned / 1e9);
		else if (counter->highest < SUMS_MIN || play.repeated == 0)
			world_fail(world, "%s reached %" PRIu64 ", with %u repeated answers: the run does not count",
				counter->key, counter->highest, play.repeated);
	}
}

static void note_row(void *values, const struct backup_row *row)
{
	for (unsigned i = 0; i < COUNTERS; i++)
		if (bytes_equal(row->key, bytes_text(play.counters[i].key)))
			((uint64_t *)values)[i] = value_of(row->value);
}

/* The restored counter includes exactly the additions up to that version. */
static void check_restore(
	const struct stored_backup *backup, const struct backup_manifest_policy *policy, uint64_t version)
{
	uint64_t values[COUNTERS] = { 0 };

	stored_backup_rows(backup, policy, version, note_row, values);
	for (unsigned i = 0; i < COUNTERS; i++) {
		const struct counter *counter = &play.counters[i];

		for (size_t at = 0; at < counter->count; at++)
			if (counter->calls[at].adds && counter->calls[at].outcome == HISTORY_DONE &&
				(counter->versions[at] <= version) != (counter->calls[at].value <= values[i]))
				world_fail(play.world,
					"at %" PRIx64 " a backup has %s = %" PRIu64 ", and %" PRIu64
					" is from %" PRIx64,
					version, counter->key, values[i], counter->calls[at].value,
					counter->versions[at]);
	}
}

static void check_backup(void *arg, const struct stored_backup *backup)
{
	const struct map_binding *binding = map_binding_of(backup->rules, bytes_text(play.counters[0].key));
	const uint64_t cut = backup->manifest.cut;

	for (uint32_t i = 0; i < backup->manifest.policy_count; i++) {
		const struct backup_manifest_policy *policy = &backup->manifest.policies[i];

		if (strcmp(policy->stream.policy, map_policy_find(backup->rules, binding->policy)->name) != 0)
			continue;
		check_restore(backup, policy, cut);
		check_restore(backup, policy, policy->base_cut + (cut - policy->base_cut) / 2);
		++*(unsigned *)arg;
	}
}

static void counting(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->backups = true;
	knobs->clock_jumps = knobs->clock_steps = knobs->outside = knobs->watched = knobs->txns = false;
	knobs->clients_per_region = 1;
	knobs->value_size_max = 0;
}

static void play_counters(struct world *world)
{
	unsigned backups = 0;

	(void)backups_complete(world, true);
	start_clients(world);
	for (unsigned round = 0; round < ROUNDS && world->failure[0] == '\0'; round++) {
		world->mute = true; /* Additions are applied, and sent again after the shard has changed. */
		story_wait_ms(world, 200);
		ranges_change_any(world);
		story_wait_ms(world, 600);
		world->mute = false;
		story_disturb(world, round % world->node_count, (round + 1) % world->node_count);
		story_wait_ms(world, 500);
	}
	stop_clients(world);
	check_histories(world);
	if (world->failure[0] != '\0')
		return;
	(void)backups_complete(world, false);
	stored_backups_each(world, check_backup, &backups);
	if (backups < 2)
		world_fail(world, "%u backups have the counters: the run does not count", backups);
}

static const struct scenario scenarios[] = {
	{ "counters", "additions are resent while nodes crash and shards split and merge, and are then restored",
		counting, play_counters },
};
const struct stories stories_counters = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
