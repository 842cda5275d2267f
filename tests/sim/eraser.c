/* See eraser.h. */
#include "tests/sim/eraser.h"

#include <stdlib.h>
#include <string.h>

#include "base/time_units.h"
#include "policy/map/subject_binding.h"
#include "tests/sim/story.h"

enum { RETRY_MS = 20, PATIENCE_MS = 60000, ERASURES_MAX = 3 };

static struct eraser eraser;

static struct world *world_of_eraser(void)
{
	return eraser.caller->client.world;
}

struct eraser *eraser_start(struct world *world, unsigned region)
{
	eraser.caller = caller_new(world, region, NULL, false);
	return &eraser;
}

static void drop_polls(void)
{
	for (uint32_t i = 0; i < MAP_NODES_MAX; i++) {
		sim_call_free(eraser.polls[i]);
		eraser.polls[i] = NULL;
	}
}

void eraser_free(void)
{
	if (eraser.caller == NULL)
		return;
	drop_polls();
	purge_clear(&eraser.purge);
	memset(&eraser, 0, sizeof(eraser));
}

/* --- requests --- */

bool eraser_insist(const struct operation_spec *spec)
{
	struct world *world = world_of_eraser();
	const uint64_t end_ns = world->now_ns + PATIENCE_MS * MS_NS;

	while (world->failure[0] == '\0') {
		struct sim_call *call = caller_request(eraser.caller, spec);
		const enum status status = sim_call_wait(call);
		const bool done = status == STATUS_OK || status == STATUS_NOT_FOUND;

		world_log(world, "eraser: operation %u on %.*s: %s", spec->operation, (int)spec->key.size,
			(const char *)spec->key.data, status_name(status));
		if (!done && world->now_ns > end_ns)
			world_fail(world, "operation %u on %.*s keeps failing: %s", spec->operation,
				(int)spec->key.size, (const char *)spec->key.data, call->message);
		sim_call_free(call);
		if (done)
			return status == STATUS_OK;
		story_wait_ms(world, RETRY_MS);
	}
	return false;
}

static bool is_subject(struct bytes name)
{
	return map_binding_of(world_newest_map(world_of_eraser()), name)->subject != SUBJECT_NONE;
}

/* `found_in` is NULL, or the policy in which a node has found the name. */
static void delete_in(struct bytes name, const char *found_in)
{
	if (is_subject(name))
		eraser_insist(&(struct operation_spec){ .operation = OPERATION_SUBJECT_JOB,
			.task = SUBJECT_TASK_ERASE,
			.key = name,
			.home = found_in });
	else
		eraser_insist(&(struct operation_spec){ .operation = OPERATION_DELETE, .key = name });
}

void eraser_delete(struct bytes name)
{
	delete_in(name, NULL);
}

/* --- polls --- */

static void take_poll(struct world *world, uint32_t at)
{
	struct sim_call *poll = eraser.polls[at];
	const struct erase_outcome *outcome = &eraser.purge.receipt.outcomes[at];

	purge_polled(&eraser.purge, at, poll->status,
		poll->status == STATUS_OK ? buffer_bytes(poll->value) : bytes_of(NULL, 0), poll->message,
		world->now_ns);
	if (poll->status != STATUS_OK && poll->status != STATUS_TIMED_OUT && poll->status != STATUS_BUSY)
		world_fail(world, "node %u refuses a poll: %s", poll->slot, poll->message);
	if (!outcome->confirmed)
		world_log(world, "eraser: node %u: %.*s", poll->slot, (int)outcome->reason.size,
			(const char *)outcome->reason.data);
	if (eraser.answered != NULL && poll->status == STATUS_OK)
		eraser.answered(world, poll->slot, outcome);
	sim_call_free(poll);
	eraser.polls[at] = NULL;
}

static event_fn on_wake;

static void send_poll(uint32_t at)
{
	struct purge *purge = &eraser.purge;
	const struct erase_query query = purge->query;

	if (eraser.sends_no_query)
		purge->query = (struct erase_query){ 0 };
	struct buffer *body = purge_poll(purge, at);

	if (body == NULL)
		abort();
	purge->query = query;
	eraser.polls[at] = caller_ask(eraser.caller, purge->receipt.request.nodes[at].id, ERASE_VERB,
		buffer_bytes(body), PURGE_POLL_TIMEOUT_MS);
	eraser.polls[at]->wake = on_wake;
	buffer_unref(body);
}

static void on_wake(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct purge *purge = &eraser.purge;

	(void)arg, (void)value, (void)bytes;
	for (uint32_t i = 0; i < purge->receipt.request.node_count && !purge->finished; i++)
		if (eraser.polls[i] != NULL && eraser.polls[i]->ended)
			take_poll(world, i);
	const struct purge_action action =
		purge->finished ? (struct purge_action){ 0 } : purge_step(purge, world->now_ns);

	if (purge->finished || action.restarted)
		drop_polls();
	if (purge->finished)
		return;
	if (action.map_wanted != 0)
		client_process_ask_map(&eraser.caller->client);
	for (uint32_t i = 0; i < purge->receipt.request.node_count; i++)
		if (purge_poll_is_due(purge, i))
			send_poll(i);
	if (action.until_ns != eraser.wake_ns && action.until_ns != UINT64_MAX)
		world_at(world, action.until_ns, on_wake, NULL, 0, NULL);
	eraser.wake_ns = action.until_ns;
}

/* The library has the map from the deletion, which a scenario may have made in another way. */
static void learn_newest_map(struct world *world)
{
	const uint64_t epoch = world_newest_map(world)->epoch;

	while (world->failure[0] == '\0' && router_epoch(eraser.caller->client.shared.router) < epoch) {
		client_process_ask_map(&eraser.caller->client);
		story_wait_ms(world, 1);
	}
}

static void begin_round(unsigned round)
{
	struct client_process *client = &eraser.caller->client;
	struct purge *purge = &eraser.purge;

	learn_newest_map(client->world);
	drop_polls();
	purge_clear(purge);
	memset(purge, 0, sizeof(*purge));
	eraser.options.round = round;
	if (!purge_init(purge, &eraser.options))
		abort();
	purge->router = client->shared.router;
	purge->requester_place = bytes_text(client->who.place.text);
	purge->requester_name = bytes_text(client->who.name);
	purge->deadline_ns = UINT64_MAX;
	memcpy(purge->receipt.salt, &client->requests, sizeof(client->requests)); /* Each purge has its own. */
	world_at(client->world, client->world->now_ns, on_wake, NULL, 0, NULL);
}

void eraser_begin_purge(const struct purge_options *options)
{
	assert(options->policy_count <= SUBJECT_HOMES_MAX);
	eraser.options = *options;
	eraser.options.policies = memcpy(eraser.policies, options->policies, options->policy_count * sizeof(uint64_t));
	begin_round(options->round);
}

void eraser_begin_purge_of(struct bytes name)
{
	unsigned count;
	const uint64_t *homes = binding_homes(map_binding_of(world_newest_map(world_of_eraser()), name), &count);

	eraser_begin_purge(&(struct purge_options){ .policies = homes,
		.policy_count = count,
		.kind = is_subject(name) ? ERASE_SUBJECT : ERASE_KEY,
		.name = name,
		.shard_key = name });
}

bool eraser_await_purge(unsigned ms)
{
	const struct purge *purge = &eraser.purge;
	struct world *world = world_of_eraser();
	const uint64_t end_ns = world->now_ns + ms * MS_NS;

	while ((!purge->finished || purge->deletes_again) && world->now_ns < end_ns && world_step(world)) {
		if (!purge->deletes_again)
			continue;
		delete_in(eraser.options.name, purge->found_in);
		begin_round(purge->round + 1);
	}
	if (purge->finished && purge->status != STATUS_OK && purge->found_in[0] == '\0')
		world_fail(world, "an erasure ends with %s: %s", status_name(purge->status), purge->message);
	return purge->finished && purge->status == STATUS_OK && world->failure[0] == '\0';
}

void eraser_confirm(void)
{
	struct world *world = world_of_eraser();

	for (unsigned erasures = 1; !eraser_await_purge(PATIENCE_MS) && world->failure[0] == '\0'; erasures++) {
		if (!eraser.purge.finished || erasures == ERASURES_MAX) {
			world_fail(world, "an erasure gets no complete receipt: %s",
				eraser.purge.finished ? eraser.purge.message : "the nodes do not confirm it");
			return;
		}
		eraser_delete(eraser.options.name);
		begin_round(0);
	}
}
