/* See eraser.h. */
#include "tests/sim/eraser.h"

#include <stdlib.h>
#include <string.h>

#include "base/time_units.h"
#include "policy/map/subject_binding.h"
#include "tests/sim/story.h"

enum { RETRY_MS = 20, PATIENCE_MS = 60000, ERASURES_MAX = 3 };

static struct eraser eraser, listed[ERASER_LIST_MAX];

static struct world *world_of_eraser(void)
{
	return eraser.caller->client.world;
}

struct eraser *eraser_start(struct world *world, unsigned region)
{
	eraser.caller = caller_new(world, region, NULL, false);
	return &eraser;
}

static void drop_polls(struct eraser *own)
{
	for (uint32_t i = 0; i < MAP_NODES_MAX; i++) {
		sim_call_free(own->polls[i]);
		own->polls[i] = NULL;
	}
}

static void clear(struct eraser *own)
{
	if (own->caller == NULL)
		return;
	drop_polls(own);
	purge_clear(&own->purge);
	memset(own, 0, sizeof(*own));
}

void eraser_free(void)
{
	clear(&eraser);
	for (unsigned i = 0; i < ERASER_LIST_MAX; i++)
		clear(&listed[i]);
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

static void take_poll(struct world *world, struct eraser *own, uint32_t at)
{
	struct sim_call *poll = own->polls[at];
	const struct erase_outcome *outcome = &own->purge.receipt.outcomes[at];

	purge_polled(&own->purge, at, poll->status,
		poll->status == STATUS_OK ? buffer_bytes(poll->value) : bytes_of(NULL, 0), poll->message,
		world->now_ns);
	if (poll->status != STATUS_OK && poll->status != STATUS_TIMED_OUT && poll->status != STATUS_BUSY)
		world_fail(world, "node %u refuses a poll: %s", poll->slot, poll->message);
	if (!outcome->confirmed)
		world_log(world, "eraser: node %u: %.*s", poll->slot, (int)outcome->reason.size,
			(const char *)outcome->reason.data);
	if (own->answered != NULL && poll->status == STATUS_OK)
		own->answered(world, poll->slot, outcome);
	sim_call_free(poll);
	own->polls[at] = NULL;
}

static event_fn on_wake;

static void send_poll(struct eraser *own, uint32_t at)
{
	struct purge *purge = &own->purge;
	const struct erase_query query = purge->query;

	if (own->sends_no_query)
		purge->query = (struct erase_query){ 0 };
	struct buffer *body = purge_poll(purge, at);

	if (body == NULL)
		abort();
	purge->query = query;
	own->polls[at] = caller_ask(own->caller, purge->receipt.request.nodes[at].id, ERASE_VERB, buffer_bytes(body),
		PURGE_POLL_TIMEOUT_MS);
	own->polls[at]->wake = on_wake;
	own->polls[at]->arg = own;
	buffer_unref(body);
}

static void on_wake(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct eraser *own = arg;
	struct purge *purge = &own->purge;

	(void)value, (void)bytes;
	for (uint32_t i = 0; i < purge->receipt.request.node_count && !purge->finished; i++)
		if (own->polls[i] != NULL && own->polls[i]->ended)
			take_poll(world, own, i);
	const struct purge_action action =
		purge->finished ? (struct purge_action){ 0 } : purge_step(purge, world->now_ns);

	if (purge->finished || action.restarted)
		drop_polls(own);
	if (purge->finished)
		return;
	if (action.map_wanted != 0)
		client_process_ask_map(&own->caller->client);
	for (uint32_t i = 0; i < purge->receipt.request.node_count; i++)
		if (purge_poll_is_due(purge, i))
			send_poll(own, i);
	if (action.until_ns != own->wake_ns && action.until_ns != UINT64_MAX)
		world_at(world, action.until_ns, on_wake, own, 0, NULL);
	own->wake_ns = action.until_ns;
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

static void begin_round(struct eraser *own, unsigned round)
{
	struct client_process *client = &own->caller->client;
	struct purge *purge = &own->purge;

	learn_newest_map(client->world);
	drop_polls(own);
	purge_clear(purge);
	memset(purge, 0, sizeof(*purge));
	own->options.round = round;
	if (!purge_init(purge, &own->options))
		abort();
	purge->router = client->shared.router;
	purge->requester_place = bytes_text(client->who.place.text);
	purge->requester_name = bytes_text(client->who.name);
	purge->deadline_ns = UINT64_MAX;
	memcpy(purge->receipt.salt, &client->requests, sizeof(client->requests)); /* Each purge has its own. */
	world_at(client->world, client->world->now_ns, on_wake, own, 0, NULL);
}

static void begin_purge(struct eraser *own, const struct purge_options *options)
{
	assert(options->policy_count <= SUBJECT_HOMES_MAX);
	own->options = *options;
	own->options.policies = memcpy(own->policies, options->policies, options->policy_count * sizeof(uint64_t));
	begin_round(own, options->round);
}

static void begin_purge_of(struct eraser *own, struct bytes name)
{
	unsigned count;
	const uint64_t *homes = binding_homes(map_binding_of(world_newest_map(world_of_eraser()), name), &count);

	begin_purge(own, &(struct purge_options){ .policies = homes,
				 .policy_count = count,
				 .kind = is_subject(name) ? ERASE_SUBJECT : ERASE_KEY,
				 .name = name,
				 .shard_key = name });
}

void eraser_begin_purge(const struct purge_options *options)
{
	begin_purge(&eraser, options);
}

void eraser_begin_purge_of(struct bytes name)
{
	begin_purge_of(&eraser, name);
}

const struct eraser *eraser_begin_list(const struct bytes names[], unsigned count)
{
	assert(count <= ERASER_LIST_MAX);
	for (unsigned i = 0; i < count; i++) {
		listed[i].caller = eraser.caller;
		begin_purge_of(&listed[i], names[i]);
	}
	return listed;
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
		begin_round(&eraser, purge->round + 1);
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
		begin_round(&eraser, 0);
	}
}
