/* Interleavings of a subject's requests that random runs rarely produce. Requests go straight to a chosen node. */
#include <string.h>

#include "base/time_units.h"
#include "server/node/node_internal.h"
#include "server/replica/subject/markers.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/story.h"
#include "tests/sim/subject_rig.h"

enum { CONNECTION = 900, WRITER = 77, REQUESTS_MAX = 48, COLD_WATCHES = 20, ANSWER_MS = 8000 };

static struct {
	struct rig rig;
	struct rig_subject subject;
	struct node_io io; /* The simulator's own. */
	uint64_t requests;
	struct answer {
		bool arrived, duplicate;
		enum status status;
		unsigned rows;
	} answers[REQUESTS_MAX];
	void (*run)(void *), (*done)(void *); /* The pool job that is held back. */
	void *job;
	const struct pool_job_type *load_type; /* Of the first job that count_loads() saw. */
	unsigned loads;
} play;

static void catch_reply(void *arg, uint64_t connection, const struct message *message)
{
	if (connection == CONNECTION)
		play.answers[message->request] = (struct answer){ true, message->reply.duplicate,
			(enum status)message->reply.status, message->reply.row_count };
	else
		play.io.reply(arg, connection, message);
}

static void hold_job(void *arg, void (*run)(void *), void (*done)(void *), void *job)
{
	play.run = run;
	play.done = done;
	play.job = job;
	((struct world_node *)arg)->node->io.block = play.io.block;
}

/* Sequence 0 reads key 1; any other writes it. */
static struct message_request request(uint64_t sequence, bool retry)
{
	return (struct message_request){ .operation = sequence == 0 ? OPERATION_GET : OPERATION_PUT,
		.level = sequence == 0 ? READ_STRONG : 0,
		.retry = retry,
		.map_epoch = world_newest_map(play.rig.world)->epoch,
		.policy = play.rig.policies[0],
		.shard = rig_shard(&play.rig, &play.subject, 0)->id,
		.client = WRITER,
		.sequence = sequence,
		.low_water = 1,
		.key = rig_key(&play.subject, 1),
		.subject = { .id = play.subject.id, .generation = 1 } };
}

static const struct answer *send(struct world_node *to, struct message_request ask)
{
	const struct message message = { .kind = MESSAGE_REQUEST, .request = play.requests++, .ask = ask };

	to->node->io.reply = catch_reply;
	node_requested(to->node, CONNECTION, &to->who, &message, node_now(to));
	node_kick(to);
	return &play.answers[message.request];
}

static enum status await(const struct answer *answer)
{
	for (unsigned ms = 0; !answer->arrived && ms < ANSWER_MS; ms++)
		story_wait_ms(play.rig.world, 1);
	return answer->arrived ? answer->status : STATUS_TIMED_OUT;
}

static void expect(const struct answer *answer, enum status status, const char *what)
{
	if (await(answer) != status)
		world_fail(play.rig.world, "%s got %s, not %s", what, status_name(await(answer)), status_name(status));
}

static struct rig_leader begin_subject(unsigned number)
{
	play.subject =
		(struct rig_subject){ .kind = SUBJECT_BY_SEGMENT, .number = number, .key_count = 2, .id = number };
	return rig_await_leader(&play.rig, &play.subject, 0);
}

static void two_claims_at_once(struct rig_leader leader)
{
	struct message_request first = request(1, false), second = request(2, false);

	first.subject.claim_until_us = second.subject.claim_until_us = world_wall_us(play.rig.world) + SUBJECT_CLAIM_US;
	const struct answer *winner = send(leader.at, first), *loser = send(leader.at, second);
	expect(winner, STATUS_OK, "a first write");
	expect(loser, STATUS_OK, "a first write that lost the claim");
}

static void retry_at_a_replica_that_lags(struct rig_leader leader)
{
	struct world *world = play.rig.world;
	const struct map_shard *shard = rig_shard(&play.rig, &play.subject, 0);
	struct world_node *lagging =
		world_node_by_id(world, shard->replicas[shard->replicas[0].node == leader.at->id].node);

	world->cut[leader.at->slot][lagging->slot] = true;
	rig_propose_creation(&play.rig, &play.subject);
	story_wait_ms(world, 50);
	expect(send(leader.at, request(3, false)), STATUS_OK, "a write");
	const struct answer *retry = send(lagging, request(3, true));
	story_wait_ms(world, 20);
	story_whole_again(world);
	if (await(retry) == STATUS_NOT_LEADER) /* Its ReadIndex round was lost. */
		retry = send(leader.at, request(3, true));
	expect(retry, STATUS_OK, "the retry of an applied write, at a replica that lags,");
}

static const struct answer *rewrite_entry(unsigned home)
{
	const struct rig_leader directory = rig_await_leader(&play.rig, &play.subject, RIG_DIRECTORY);
	struct message_request ask = request(play.requests + 1, false);
	uint8_t value[SUBJECT_ENTRY_SIZE];

	ask.operation = OPERATION_CAS;
	ask.policy = play.rig.policies[RIG_DIRECTORY];
	ask.shard = directory.hosted->group;
	ask.subject = (struct request_subject){ 0 };
	ask.key = rig_row_key(&play.rig, &play.subject, SUBJECT_ROW_ENTRY);
	ask.version = rig_row(directory, ask.key).version;
	ask.value = subject_entry_encode(
		&(struct subject_entry){ play.subject.id, 1, play.rig.policies[home], false }, value);
	return send(directory.at, ask);
}

static void read_across_a_move(struct rig_leader leader)
{
	struct world *world = play.rig.world;

	engine_model_cold(1);
	leader.at->node->io.block = hold_job;
	const struct answer *read = send(leader.at, request(0, false));
	engine_model_cold(0);
	if (play.job == NULL) {
		world_fail(world, "a cold read did not go to the pool");
		return;
	}
	rig_propose_job(&play.rig, &play.subject, false);
	for (unsigned ms = 0; ms < ANSWER_MS && rig_marker(&play.rig, &play.subject, leader).state != SUBJECT_TOMBSTONE;
		ms += 10)
		story_wait_ms(world, 10);
	play.io.block(leader.at, play.run, play.done, play.job);
	expect(read, STATUS_NOT_HOME, "a read whose subject left while it waited for the disk");
}

static void write_after_a_move(struct rig_leader leader)
{
	const uint64_t applied = driver_applied(leader.hosted->driver);
	const struct answer *retry = send(leader.at, request(3, true));

	expect(retry, STATUS_OK, "the retry of a write that was applied before the move");
	expect(send(leader.at, request(4, true)), STATUS_NOT_HOME, "the retry of a write that was never applied");
	expect(send(leader.at, request(5, false)), STATUS_NOT_HOME, "a write after the move");
	story_wait_ms(play.rig.world, 100);
	if (!retry->duplicate || driver_applied(leader.hosted->driver) != applied)
		world_fail(play.rig.world, "a write entered the log of a former home");
}

static bool lose_copy_step(struct world *world, uint64_t from, const struct message_subject_step *step)
{
	(void)world;
	(void)from;
	return step->kind != SUBJECT_STEP_COPY;
}

static void await_state(struct rig_leader leader, enum subject_state state)
{
	for (unsigned ms = 0; rig_marker(&play.rig, &play.subject, leader).state != state; ms++) {
		if (ms == ANSWER_MS) {
			world_fail(play.rig.world, "subject %u does not reach state %u", play.subject.number, state);
			return;
		}
		story_wait_ms(play.rig.world, 1);
	}
}

/* A destination of 0 asks for an erasure. */
static const struct answer *send_job(struct rig_leader leader, uint64_t destination)
{
	struct message_request ask = request(1, false);

	ask.operation = OPERATION_SUBJECT_JOB;
	ask.client = ask.sequence = ask.low_water = 0;
	ask.key = rig_key(&play.subject, 0);
	ask.version = destination;
	ask.subject.generation = rig_marker(&play.rig, &play.subject, leader).generation;
	return send(leader.at, ask);
}

static struct rig_leader create_subject(unsigned number)
{
	const struct rig_leader leader = begin_subject(number);

	rig_propose_creation(&play.rig, &play.subject);
	story_wait_ms(play.rig.world, 200);
	expect(send(leader.at, request(10 + number, false)), STATUS_OK, "a write");
	return leader;
}

/* The leader does not look at its job rows for a while. */
static void delay_runner(struct rig_leader leader)
{
	struct subject_runner *runner = leader.hosted->subject_runner;

	runner->sweep.start_ns = runner->urgent.start_ns = node_now(leader.at).now_ns + 1000 * MS_NS;
}

static void cancel_a_move(unsigned number)
{
	const struct rig_leader source = create_subject(number);
	const struct map_shard *shard = rig_shard(&play.rig, &play.subject, 1);
	const uint64_t digest = rig_digest(&play.subject, source);

	/* Only steps between nodes can be lost. */
	story_name_leader(play.rig.world, shard->id, shard->replicas[shard->replicas[0].node == source.at->id].node);
	story_wait_ms(play.rig.world, 4000);
	const struct rig_leader destination = rig_await_leader(&play.rig, &play.subject, 1);
	play.rig.world->step_filter = lose_copy_step;
	expect(send_job(source, play.rig.policies[1]), STATUS_OK, "a move");
	story_wait_ms(play.rig.world, 500);
	if (rig_marker(&play.rig, &play.subject, source).peer == 0)
		world_fail(play.rig.world, "the move has not begun");
	expect(send_job(source, play.rig.policies[0]), STATUS_OK, "a move to the present home");
	play.rig.world->step_filter = NULL;
	story_wait_ms(play.rig.world, 3000);
	const struct subject_marker marker = rig_marker(&play.rig, &play.subject, source);
	if (marker.state != SUBJECT_OPEN || marker.peer != 0 || rig_digest(&play.subject, source) != digest ||
		rig_row(source, rig_row_key(&play.rig, &play.subject, SUBJECT_ROW_JOB)).version != 0 ||
		rig_digest(&play.subject, destination) != 0 ||
		rig_marker(&play.rig, &play.subject, destination).state != SUBJECT_TOMBSTONE)
		world_fail(play.rig.world, "a cancelled move has left its subject in state %u", marker.state);
}

/* With `racing`, the erasure replaces the move after the cancellation has read that move's row. */
static void cancel_an_erasure(unsigned number, bool racing)
{
	const struct rig_leader source = create_subject(number);

	delay_runner(source);
	expect(send_job(source, racing ? play.rig.policies[1] : 0), STATUS_OK, "a job");
	play.job = NULL;
	if (racing)
		source.at->node->io.block = hold_job;
	const struct answer *cancellation = send_job(source, play.rig.policies[0]);
	if (racing) {
		story_wait_ms(play.rig.world, 100);
		expect(send_job(source, 0), STATUS_OK, "an erasure");
		if (play.job != NULL)
			play.io.block(source.at, play.run, play.done, play.job);
	}
	expect(cancellation, STATUS_CONFLICT, "a move to the present home that meets an erasure");
	await_state(source, SUBJECT_TOMBSTONE);
}

static void count_loads(void *arg, void (*run)(void *), void (*done)(void *), void *job)
{
	const struct pool_job_type *type = ((const struct pool_job *)job)->type;

	if (play.load_type == NULL)
		play.load_type = type;
	play.loads += type == play.load_type;
	play.io.block(arg, run, done, job);
}

/* Each watch is of another subject, whose marker has never been read. */
static void cold_watches_load_once(unsigned number)
{
	const struct rig_leader leader = begin_subject(number);
	const struct answer *answers[COLD_WATCHES];

	engine_model_cold(1);
	leader.at->node->io.block = count_loads;
	for (unsigned sent = 0; sent < COLD_WATCHES; play.subject.id = ++play.subject.number) {
		struct message_request ask = request(0, false);

		ask.operation = OPERATION_CHANGES;
		if (ask.shard == leader.hosted->group)
			answers[sent++] = send(leader.at, ask);
	}
	for (unsigned i = 0; i < COLD_WATCHES; i++)
		expect(answers[i], STATUS_NOT_HOME, "a watch of a subject without a marker");
	leader.at->node->io.block = play.io.block;
	engine_model_cold(0);
	if (play.loads != COLD_WATCHES)
		world_fail(play.rig.world, "%u watches loaded their markers %u times", COLD_WATCHES, play.loads);
}

/* An expiry is reported only after its subject's marker was read. The watch waits for that, and is not sent back. */
static void watch_a_cold_expiry(unsigned number)
{
	const struct rig_leader leader = create_subject(number);
	struct message_request put = request(100, false), watch = request(0, false);

	put.life_us = 500000;
	expect(send(leader.at, put), STATUS_OK, "a write with a TTL");
	watch.operation = OPERATION_CHANGES;
	watch.key = rig_key(&play.subject, 0);
	watch.key.size--; /* The binding's prefix, since `number` has one digit. */
	watch.subject = (struct request_subject){ 0 };
	watch.session_index = driver_applied(leader.hosted->driver);
	story_wait_ms(play.rig.world, 3000);
	markers_clear(leader.hosted->driver);
	engine_model_cold(1);
	const struct answer *answer = send(leader.at, watch);
	expect(answer, STATUS_OK, "a watch of an expiry");
	engine_model_cold(0);
	if (answer->rows != 1)
		world_fail(play.rig.world, "a watch of an expiry with a cold marker got %u rows", answer->rows);
}

/* The replica does not cache a marker that counts recoveries, and here the engine's cache misses too. */
static void use_a_marker_that_stays_cold(unsigned number)
{
	const struct rig_leader leader = create_subject(number);
	struct subject_marker marker = rig_marker(&play.rig, &play.subject, leader);

	marker.recoveries = 1;
	rig_propose_marker(&play.rig, &play.subject, &marker);
	story_wait_ms(play.rig.world, 500);
	if (rig_marker(&play.rig, &play.subject, leader).recoveries != 1)
		world_fail(play.rig.world, "the marker was not rewritten: the run does not count");
	engine_model_cold(1);
	expect(send(leader.at, request(0, false)), STATUS_OK, "a read whose marker stays cold");
	expect(send(leader.at, request(101, false)), STATUS_OK, "a write whose marker stays cold");
	engine_model_cold(0);
}

static void play_requests(struct world *world)
{
	memset(&play, 0, sizeof(play));
	if (!rig_init(&play.rig, world))
		return;
	play.io = world->nodes[0].node->io;
	struct rig_leader leader = begin_subject(1);
	if (leader.at == NULL)
		return;
	two_claims_at_once(leader);
	leader = begin_subject(2);
	retry_at_a_replica_that_lags(leader);
	expect(rewrite_entry(1), STATUS_INVALID, "a renewal with another home");
	expect(rewrite_entry(0), STATUS_OK, "a renewal");
	read_across_a_move(leader);
	write_after_a_move(leader);
	expect(rewrite_entry(1), STATUS_INVALID, "a renewal of a pinned entry");
	cancel_a_move(3);
	cancel_an_erasure(4, false);
	cancel_an_erasure(5, true);
	watch_a_cold_expiry(6);
	use_a_marker_that_stays_cold(7);
	cold_watches_load_once(8);
	world->stats.faults++;
}

static void calm_lan(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->wide = knobs->local_reads = knobs->follow = knobs->compactions = false;
	knobs->nodes_per_region = knobs->clients_per_region = 1;
	knobs->support_us = 1200000;
	knobs->heartbeat_us = 120000;
	knobs->loss_ppm = knobs->cold = 0;
}

static const struct scenario scenarios[] = {
	{ "subject-requests",
		"racing claims, a retry at a lagging replica, a slow read across a move, cancellations, cold watches",
		calm_lan, play_requests },
};
const struct stories stories_subject_requests = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
