/* Scenarios: nodes outside an owned home's places try to draw a subject out of it, as a gateway, as a host of the
 * directory and of another home, by answering a job's steps, and as a witness. In two more, the owned
 * home is down or closed. */
#include <stdio.h>
#include <string.h>

#include "base/time_units.h"
#include "client/routing/operation.h"
#include "server/node/subject/subject_jobs.h"
#include "server/node/node_internal.h"
#include "tests/sim/found.h"
#include "tests/sim/story.h"
#include "tests/sim/subject_rig.h"

enum { HOME, ABROAD };				   /* The rig's policies. */
enum { IRELAND, GERMANY, USA, SWEDEN, SINGAPORE }; /* HOME is in the first two; Singapore hosts only the directory. */
enum { CONNECTION = 900, WAIT_MS = 10000, ATTEMPTS_MAX = 256 };

static struct {
	struct world *world;
	struct rig rig;
	struct rig_subject subject;
	void (*reply)(void *arg, uint64_t connection, const struct message *message); /* The simulator's own. */
	struct operation_machine machine;
	struct operation_action action;
	bool acted;	      /* `action` has not been carried out yet. */
	uint64_t requests;    /* Operations started, times ATTEMPTS_MAX. */
	bool may_leave;	      /* The operation's key may go to another home than HOME. */
	uint64_t lost_number; /* Of the last step that was dropped. */
	struct message copy;  /* The first COPY step that was dropped, and the bytes that it borrows. */
	uint8_t copy_key[SUBJECT_ROW_KEY_MAX], copy_data[1024];
	uint64_t copy_from;
	unsigned copies_sent;
} play;

static struct world_node *node_in(unsigned region)
{
	struct world_node *node = play.world->nodes;

	while (node->region != region)
		node++;
	return node;
}

static void select_places(struct selectors *selectors, const char *const places[])
{
	for (selectors->count = 0; places[selectors->count] != NULL; selectors->count++) {
		if (!selector_parse(places[selectors->count], &selectors->at[selectors->count], NULL))
			abort();
	}
}

/* Gateways in Singapore may relay the home's keys, and Sweden may write them but not read them. */
static bool own_home(void)
{
	static struct policy policies[2];
	static struct change change;
	struct policy *home = &policies[0], *enclosing = &policies[1];

	*home = *map_policy_find(world_newest_map(play.world), play.rig.policies[HOME]);
	*enclosing = *map_policy_by_name(world_newest_map(play.world), "world");
	home->transit = enclosing->transit = TRANSIT_ANY;
	select_places(&home->owners, (const char *[]){ world_places[GERMANY], NULL });
	select_places(&home->read_from, (const char *[]){ "eu/ie", "eu/de", "ap", NULL });
	select_places(&home->write_from, (const char *[]){ "*", NULL });
	change = (struct change){ .kind = CHANGE_APPLY, .policies = policies, .policy_count = 2 };
	if (found_change(play.world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(play.world, "the home cannot be given an owner: %s", found_detail());
	story_wait_ms(play.world, 3000);
	return play.world->failure[0] == '\0';
}

static struct rig_leader leader_of(unsigned policy)
{
	return rig_await_leader(&play.rig, &play.subject, policy);
}

static void create_subject(unsigned number)
{
	play.subject = (struct rig_subject){ SUBJECT_BY_SEGMENT, number, .key_count = 3, .home = HOME, .id = 1 };
	rig_create(&play.rig, &play.subject);
	rig_propose_write(&play.rig, &play.subject, 1, 20);
	story_wait_ms(play.world, 1000);
	if (rig_digest(&play.subject, leader_of(HOME)) == 0)
		world_fail(play.world, "subject %u cannot be created", number);
}

/* --- a gateway --- */

/* A destination of 0 asks for an erasure. */
static void expect_job(unsigned gateway_region, uint64_t destination, enum status expected)
{
	const struct rig_leader home = leader_of(HOME);
	const struct message request = { .kind = MESSAGE_REQUEST,
		.ask = { .operation = OPERATION_SUBJECT_JOB,
			.map_epoch = world_newest_map(play.world)->epoch,
			.policy = play.rig.policies[HOME],
			.shard = home.hosted->group,
			.key = rig_key(&play.subject, 0),
			.version = destination,
			.subject = { .id = 1, .generation = 1 } } };
	const struct message_reply *reply =
		found_request(play.world, home.at->slot, &node_in(gateway_region)->who, &request, WAIT_MS * MS_NS);

	if (reply == NULL || reply->status != expected)
		world_fail(play.world, "%s by a gateway in %s got %s", destination != 0 ? "a move" : "an erasure",
			world_places[gateway_region], reply != NULL ? status_name(reply->status) : "no answer");
}

/* --- a client that is lied to --- */

static void catch_reply(void *arg, uint64_t connection, const struct message *message)
{
	if (connection != CONNECTION) {
		play.reply(arg, connection, message);
	} else if (message->request >= play.requests && play.action.kind != OPERATION_FINISHED) {
		play.action = operation_replied(&play.machine, (uint32_t)(message->request - play.requests),
			&message->reply, play.world->now_ns);
		play.acted = true;
	}
}

static void send_attempt(const struct peer_identity *who)
{
	struct world_node *to = world_node_by_id(play.world, play.action.node);
	struct message message;

	operation_message(&play.machine, play.action.node, play.world->now_ns, &message);
	message.request = play.requests + play.action.attempt;
	if (message.ask.subject.id != 0 && message.ask.policy != play.rig.policies[HOME] && !play.may_leave)
		world_fail(play.world, "a client in %s sends a key out of its owned home", who->place.text);
	if (to->node == NULL)
		return;
	to->node->io.reply = catch_reply;
	node_requested(to->node, CONNECTION, who, &message, node_now(to));
	node_kick(to);
}

static struct router *new_router(const char *place)
{
	static const struct map_limits limits = {
		.regions = 8, .nodes = 64, .policies = 8, .bindings = 8, .shards = 256, .operations = 256
	};
	void *memory = calloc(1, router_size(&limits));
	struct router *router = memory != NULL ? router_init(memory, &limits, place) : NULL;

	if (router == NULL || router_learn_map(router, node_map_bytes(leader_of(RIG_DIRECTORY).at->node)) != STATUS_OK)
		abort();
	return router;
}

/* The client of `router`, which is in `region`, writes one key of the subject. `spec` has its options. */
static enum status write_with(struct router *router, unsigned region, unsigned key, struct operation_spec spec)
{
	struct peer_identity who = node_in(region)->who;
	struct lane lane;
	struct lanes lanes;
	char name[48];

	who.role = PEER_CLIENT;
	snprintf(who.place.text, sizeof(who.place.text), "%s", world_places[region]);
	snprintf(name, sizeof(name), "%s", (const char *)rig_key(&play.subject, key).data);
	spec.operation = OPERATION_PUT;
	spec.key = bytes_text(name);
	spec.value = bytes_text("private");
	spec.lanes = &lanes;
	spec.deadline_ns = play.world->now_ns + WAIT_MS * MS_NS;
	lanes_init(&lanes, &lane, 1, 1000 + play.requests);
	if (!lanes_take(&lanes, &spec.ticket))
		abort();
	play.requests += ATTEMPTS_MAX;
	play.action = operation_start(&play.machine, &spec, router, 1, play.world->now_ns);
	for (play.acted = true; play.action.kind != OPERATION_FINISHED && play.world->failure[0] == '\0';) {
		const bool sends = play.acted && play.action.kind == OPERATION_SEND;

		play.acted = false;
		if (sends) {
			send_attempt(&who);
		} else if (play.world->now_ns >= play.action.until_ns) {
			play.action = operation_expired(&play.machine, play.world->now_ns);
			play.acted = true;
		} else {
			story_wait_ms(play.world, 1);
		}
	}
	play.action.kind = OPERATION_FINISHED;
	return play.action.status;
}

static void expect_stored(enum status status, unsigned region, unsigned key, unsigned home)
{
	story_wait_ms(play.world, 1000); /* The origin can acknowledge a write before the leader applies it. */
	const struct rig_leader leader = leader_of(home);

	if (status != STATUS_OK || rig_row(leader, rig_key(&play.subject, key)).version == 0)
		world_fail(play.world, "a write from %s did not reach the home: %s", world_places[region],
			play.machine.text);
}

/* The same by a new client, with nothing in its cache. */
static enum status write_anew(unsigned region, unsigned key, struct operation_spec spec)
{
	struct router *router = new_router(world_places[region]);
	const enum status status = write_with(router, region, key, spec);

	free(router);
	return status;
}

static void write_from(unsigned region, unsigned key)
{
	expect_stored(write_anew(region, key, (struct operation_spec){ 0 }), region, key, HOME);
}

/* The directory names another home for the subject, and that home has a marker to match. */
static void forge_entry(void)
{
	struct rig_subject forged = play.subject;

	forged.home = ABROAD;
	forged.id = 99;
	leader_of(RIG_DIRECTORY);
	leader_of(ABROAD);
	rig_propose_creation(&play.rig, &forged);
	story_wait_ms(play.world, 1000);
	if (rig_marker(&play.rig, &forged, leader_of(ABROAD)).state != SUBJECT_OPEN)
		world_fail(play.world, "the forged marker is missing");
}

/* --- answers to steps --- */

static bool lose_copy_step(struct world *world, uint64_t from, const struct message_subject_step *step)
{
	const bool lost = step->kind == SUBJECT_STEP_COPY || (step->kind == SUBJECT_STEP_OPEN && step->round != 0);

	(void)world;
	(void)from;
	if (lost)
		play.lost_number = step->number;
	return !lost;
}

/* If the source believed these, it would give the subject up to a destination that has none of it. */
static void acknowledge_lost_copies(void)
{
	const uint64_t digest = rig_digest(&play.subject, leader_of(HOME));
	unsigned forged = 0;

	play.world->step_filter = lose_copy_step;
	expect_job(IRELAND, play.rig.policies[ABROAD], STATUS_OK);
	for (unsigned ms = 0; ms < 4000; ms += 10) {
		const struct rig_leader home = leader_of(HOME);
		const struct message reply = { .kind = MESSAGE_SUBJECT_REPLY,
			.subject_reply = { .source = home.hosted->group, .number = play.lost_number } };

		node_received(
			home.at->node, node_in(SINGAPORE)->id, &node_in(SINGAPORE)->who, &reply, node_now(home.at));
		node_kick(home.at);
		forged += play.lost_number != 0;
		story_wait_ms(play.world, 10);
	}
	play.world->step_filter = NULL;
	if (forged == 0 || rig_marker(&play.rig, &play.subject, leader_of(HOME)).state != SUBJECT_OPEN)
		world_fail(play.world, "the source believed a host of the directory that the copy had arrived");
	story_wait_ms(play.world, 15000);
	if (rig_digest(&play.subject, leader_of(ABROAD)) != digest)
		world_fail(play.world, "a move that a node of the home asked for did not complete");
}

static bool begin(struct world *world)
{
	memset(&play, 0, sizeof(play));
	play.world = world;
	play.reply = world->nodes[0].node->io.reply;
	if (!rig_init_apart(&play.rig, world) || !own_home())
		return false;
	create_subject(1);
	return world->failure[0] == '\0';
}

static void play_outsiders(struct world *world)
{
	if (!begin(world))
		return;
	expect_job(SINGAPORE, play.rig.policies[ABROAD], STATUS_RESIDENCY_REFUSED);
	expect_job(SINGAPORE, 0, STATUS_RESIDENCY_REFUSED);
	forge_entry();
	write_from(GERMANY, 0);
	write_from(SWEDEN, 2);
	if (rig_digest(&play.subject, leader_of(ABROAD)) != 0)
		world_fail(world, "a key of the subject is stored abroad");
	if (world->failure[0] != '\0')
		return;
	create_subject(2);
	acknowledge_lost_copies();
	world->stats.faults++;
}

/* --- an owned home that is down --- */

static void set_home_running(bool running)
{
	for (unsigned slot = 0; slot < play.world->node_count; slot++) {
		if (play.world->nodes[slot].region > GERMANY)
			continue;
		if (running)
			story_start(play.world, slot);
		else
			story_kill(play.world, slot, false);
	}
	story_wait_ms(play.world, 12000);
}

static void expect_waits(unsigned region, const struct place *on_behalf_of)
{
	const enum status status = write_anew(region, 2, (struct operation_spec){ .written_for = on_behalf_of });

	if (status == STATUS_OK || strstr(play.machine.text, "policy first has owners") == NULL)
		world_fail(play.world, "a write from %s did not wait for the owned home: %s: %s", world_places[region],
			status_name(status), play.machine.text);
}

/* Sweden is in ABROAD's places. Its clients create a subject there and find it again. */
static void use_own_home(void)
{
	struct router *router = new_router(world_places[SWEDEN]);
	const struct operation_spec spec = { .home = "second" };

	play.subject.number = 2;
	expect_stored(write_anew(SWEDEN, 0, spec), SWEDEN, 0, ABROAD);
	expect_stored(write_with(router, SWEDEN, 1, spec), SWEDEN, 1, ABROAD);
	play.subject.number = 3;
	expect_stored(write_with(router, SWEDEN, 0, spec), SWEDEN, 0, ABROAD);
	play.subject.number = 1;
	free(router);
}

static void play_home_down(struct world *world)
{
	if (!begin(world))
		return;
	forge_entry();
	set_home_running(false);
	expect_waits(GERMANY, NULL);
	expect_waits(SINGAPORE, NULL);
	expect_waits(SWEDEN, &node_in(GERMANY)->who.place);
	play.may_leave = true;
	use_own_home();
	/* The lie works on a client in Sweden, whose data stays in its own home, and only while HOME is down. */
	struct router *router = new_router(world_places[SWEDEN]);

	expect_stored(write_with(router, SWEDEN, 0, (struct operation_spec){ 0 }), SWEDEN, 0, ABROAD);
	play.may_leave = false;
	set_home_running(true);
	expect_stored(write_with(router, SWEDEN, 2, (struct operation_spec){ 0 }), SWEDEN, 2, HOME);
	free(router);
}

/* --- an owned home that is closed --- */

static bool hold_copy_step(struct world *world, uint64_t from, const struct message_subject_step *step)
{
	(void)world;
	if (step->kind != SUBJECT_STEP_COPY)
		return true;
	if (play.copies_sent++ == 0 && play.copy_from == 0) {
		assert(step->data.size <= sizeof(play.copy_data));
		play.copy_from = from;
		play.copy = (struct message){ .kind = MESSAGE_SUBJECT_STEP, .subject_step = *step };
		play.copy.subject_step.key.data = memcpy(play.copy_key, step->key.data, step->key.size);
		play.copy.subject_step.data.data = memcpy(play.copy_data, step->data.data, step->data.size);
	}
	return false;
}

static void expect_change(struct policy *policy, enum status expected, const char *what)
{
	static struct change change;

	change = (struct change){ .kind = CHANGE_APPLY, .policies = policy, .policy_count = 1 };
	const enum status status = found_change(play.world, &change, 30 * (uint64_t)WORLD_SECOND);

	if (status != expected)
		world_fail(play.world, "%s got %s: %s", what, status_name(status), found_detail());
	story_wait_ms(play.world, 3000);
}

/* As if the source had not heard that it is closed. The first delivery only starts a ledger record. */
static void deliver_held_copy(void)
{
	for (unsigned i = 0; i < 4; i++) {
		const struct rig_leader to = leader_of(ABROAD);

		subject_step_received(to.at->node, play.copy_from, &play.copy.subject_step);
		node_kick(to.at);
		story_wait_ms(play.world, 200);
		if (rig_digest(&play.subject, leader_of(ABROAD)) != 0)
			world_fail(play.world, "a home took keys from a closed one");
	}
}

static void play_home_closed(struct world *world)
{
	static struct policy open, closed, wider;

	if (!begin(world))
		return;
	closed = open = *map_policy_find(world_newest_map(world), play.rig.policies[HOME]);
	closed.read_from.count = closed.write_from.count = 0;
	wider = *map_policy_find(world_newest_map(world), play.rig.policies[ABROAD]);
	select_places(&wider.store_in, (const char *[]){ "us", "eu/se", "ap", NULL });
	wider.read_from = wider.write_from = wider.store_in;
	expect_change(&wider, STATUS_CONFLICT, "widening the other home");
	world->step_filter = hold_copy_step;
	expect_job(IRELAND, play.rig.policies[ABROAD], STATUS_OK);
	story_wait_ms(world, 2000);
	if (play.copies_sent == 0)
		world_fail(world, "the move has not begun");
	expect_change(&closed, STATUS_OK, "closing the home");
	if (world->failure[0] == '\0') /* The attempt has not been abandoned yet. */
		deliver_held_copy();
	expect_change(&wider, STATUS_OK, "widening the other home of a closed one");
	play.copies_sent = 0;
	story_wait_ms(world, 20000);
	if (play.copies_sent != 0)
		world_fail(world, "a closed home sends its keys to another");
	world->step_filter = NULL;
	expect_change(&open, STATUS_CONFLICT, "opening the home again");
	world->stats.faults++;
}

/* The witness in the US sends each copy of a shard an entry, as the leader of a later term. */
static void play_posing_witness(struct world *world)
{
	const struct bytes body = bytes_text("job");
	const struct cluster_map *map = world_newest_map(world);
	uint32_t count;
	const struct map_shard shard = *map_shards_of(map, map_policy_by_name(map, "eu-only")->id, &count);
	const struct map_replica *witness = shard.replicas;

	while (witness->role != ROLE_WITNESS)
		witness++;
	story_wait_ms(world, 3000);
	for (const struct map_replica *copy = shard.replicas; copy < shard.replicas + shard.replica_count; copy++) {
		struct world_node *to = world_node_by_id(world, copy->node);
		const struct group *group = driver_group(node_hosted(to->node, shard.id)->driver);
		const struct group_status status = group_status(group, to->last_local_ns);
		const struct entry entry = {
			.index = status.last + 1, .term = status.term + 100, .kind = ENTRY_COMMAND, .size = 3
		};
		const struct message append = { .kind = MESSAGE_APPEND,
			.group = shard.id,
			.from = witness->replica,
			.to = copy->replica,
			.term = entry.term,
			.append = { .prev_index = status.last,
				.prev_term = status.term,
				.first = status.last + 1,
				.last = status.last + 1,
				.entries = &entry,
				.bodies = &body } };

		if (copy == witness)
			continue;
		node_received(
			to->node, witness->node, &world_node_by_id(world, witness->node)->who, &append, node_now(to));
		node_kick(to);
		if (group_status(group, to->last_local_ns).term >= append.term)
			world_fail(world, "node %u follows a witness", to->slot);
	}
	world->stats.faults++;
}

static void calm_with_witness(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->witness = true;
}

static void five_calm_regions(struct world_knobs *knobs)
{
	story_calm(knobs);
	story_five_regions(knobs);
	knobs->signed_rules = true;
	knobs->wide = knobs->follow = knobs->compactions = false;
	knobs->nodes_per_region = 2;
	knobs->clients_per_region = 1;
	knobs->support_us = 1200000;
	knobs->heartbeat_us = 120000;
	knobs->loss_ppm = knobs->cold = 0;
}

static const struct scenario scenarios[] = {
	{ "subject-outsiders",
		"nodes outside an owned home ask for a move, forge its directory entry and answer its steps",
		five_calm_regions, play_outsiders },
	{ "owned-home-down", "clients use their own home while an owned one is down and the directory lies",
		five_calm_regions, play_home_down },
	{ "owned-home-closed", "an administrator closes an owned home during a move, and widens the destination",
		five_calm_regions, play_home_closed },
	{ "witness-poses", "a witness abroad sends entries as if it led", calm_with_witness, play_posing_witness },
};
const struct stories stories_subject_outsiders = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
