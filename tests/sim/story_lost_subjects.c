/* Scenarios: one end of a subject's move loses its quorum, and is recovered from a survivor that lacks steps. The
 * subject must end up whole, in one home. */
#include <string.h>

#include "base/time_units.h"
#include "server/node/subject/subject_jobs.h"
#include "server/node/subject/request.h"
#include "tests/sim/found.h"
#include "tests/sim/operator.h"
#include "tests/sim/story.h"
#include "tests/sim/subject_rig.h"
#include "tools/recovery/procedure.h"

enum { SOURCE, DESTINATION, KEYS = 600 /* Three batches. */, WAIT_MS_MAX = 90000 };

static struct {
	struct world *world;
	struct rig rig;
	struct rig_subject subject;
	uint64_t digest;
	struct rig_cast cast; /* Of the shard that loses its quorum. */
	bool drops_open, only_first_batch;
	uint64_t first_batch; /* Its number. */
	uint32_t copied_generation, refused_generation;
	bool must_not_reopen;
	bool holds_open; /* OPEN is dropped after the recovery too. */
} play;

static bool filter_step(struct world *world, uint64_t from, const struct message_subject_step *step)
{
	(void)world;
	(void)from;
	if (step->kind == SUBJECT_STEP_COPY && play.first_batch == 0)
		play.first_batch = step->number;
	if (step->kind == SUBJECT_STEP_COPY)
		return !play.only_first_batch || step->number == play.first_batch;
	return step->kind != SUBJECT_STEP_OPEN || !play.drops_open || play.first_batch == 0;
}

static struct rig_leader leader_of(unsigned home)
{
	return rig_leader(&play.rig, &play.subject, home);
}

static struct subject_marker marker_at(struct rig_leader replica)
{
	return rig_marker(&play.rig, &play.subject, replica);
}

static struct rig_leader survivor(void)
{
	struct world_node *at = &play.world->nodes[play.cast.survivor];

	return (struct rig_leader){ at, node_hosted(at->node, play.cast.group) };
}

/* Runs until the home's leader has applied a marker in this state. */
static void await_state(unsigned home, enum subject_state state)
{
	const uint64_t limit_ns = play.world->now_ns + WAIT_MS_MAX * MS_NS;

	while (marker_at(leader_of(home)).state != state && world_step(play.world)) {
		const struct subject_marker source = marker_at(leader_of(SOURCE));

		if (play.must_not_reopen && source.state == SUBJECT_OPEN && source.generation > 2)
			world_fail(play.world, "the recovered source serves a subject that has left");
		if (play.world->now_ns > limit_ns)
			world_fail(play.world, "the marker in home %u never reaches state %u", home, state);
	}
}

static void create_subject(void)
{
	rig_create(&play.rig, &play.subject);
	for (unsigned tries = 0, missing = KEYS; missing > 0 && play.world->failure[0] == '\0'; tries++) {
		const struct rig_leader source = leader_of(SOURCE);

		missing = 0;
		for (unsigned i = 0; i < KEYS; i++) {
			if (rig_row(source, rig_key(&play.subject, i)).version != 0)
				continue;
			rig_propose_write(&play.rig, &play.subject, i, 20);
			missing++;
		}
		if (tries == 60)
			world_fail(play.world, "the subject cannot be created");
		story_wait_ms(play.world, 1000);
	}
	play.digest = rig_digest(&play.subject, leader_of(SOURCE));
}

/* Queues the move. `home` is the end that will lose its quorum. */
static bool begin(struct world *world, unsigned home)
{
	memset(&play, 0, sizeof(play));
	play.world = world;
	play.subject = (struct rig_subject){ SUBJECT_BY_SEGMENT, 1, KEYS, .id = 1 };
	if (!rig_init_apart(&play.rig, world))
		return false;
	world->silent = ~0U;
	world->step_filter = filter_step;
	story_wait_ms(world, 15000); /* The cuts and the filter assume that the leaders have settled. */
	create_subject();
	if (!rig_cast_of(&play.rig, &play.subject, home, &play.cast))
		return false;
	rig_propose_job(&play.rig, &play.subject, false);
	return true;
}

/* Until lag(), the leader commits only what the survivor has. */
static void keep_in_step(void)
{
	story_cut(play.world, play.cast.second, play.cast.leader);
}

static void lag(void)
{
	story_whole_again(play.world);
	story_cut(play.world, play.cast.leader, play.cast.survivor);
	story_cut(play.world, play.cast.second, play.cast.survivor);
}

/* With half of the seeds the job must succeed alone, and with the others beside the repair. */
static bool lose_and_recover(void)
{
	const struct operator_orders orders = { .scope = RECOVER_ALL_SHARDS,
		.lost = UINT64_C(1) << play.cast.leader | UINT64_C(1) << play.cast.second,
		.skips_repair = play.world->seed % 4 == 1 || play.world->seed % 4 == 2 };

	story_kill(play.world, play.cast.leader, true);
	story_kill(play.world, play.cast.second, true);
	story_wait_ms(play.world, 4000);
	story_whole_again(play.world);
	play.drops_open = play.holds_open;
	play.only_first_batch = false;
	return operator_recover(play.world, &orders);
}

static void expect_end(bool erased)
{
	await_state(SOURCE, SUBJECT_TOMBSTONE);
	const struct rig_leader home = rig_await_leader(&play.rig, &play.subject, DESTINATION);
	if (marker_at(home).state != (erased ? SUBJECT_TOMBSTONE : SUBJECT_OPEN) ||
		rig_digest(&play.subject, home) != (erased ? 0 : play.digest))
		world_fail(play.world, "the subject is not whole at its destination");
	if (rig_digest(&play.subject, rig_await_leader(&play.rig, &play.subject, SOURCE)) != 0)
		world_fail(play.world, "the subject has left keys at its source");
	play.world->step_filter = NULL;
	play.world->silent = 0;
	/* The recovered home needs other places before its lost nodes can go. */
	if (play.world->failure[0] == '\0' && rig_init(&play.rig, play.world))
		operator_replace_fenced(play.world);
}

/* The survivor lacks LEFT. With an odd seed it lacks FROZEN too. */
static bool begin_at_source(struct world *world)
{
	if (!begin(world, SOURCE))
		return false;
	keep_in_step();
	if (world->seed % 2 == 0)
		await_state(SOURCE, SUBJECT_FROZEN);
	else
		await_state(DESTINATION, SUBJECT_INCOMING);
	lag();
	return true;
}

/* From the rebuild on, also before the job is resumed, no request may find the old copy open. */
static void watch_survivor(struct world *world, void *arg, uint64_t looks, struct buffer *bytes)
{
	const struct hosted *hosted = survivor().hosted;
	struct marker_row row;

	(void)bytes;
	if (group_status(driver_group(hosted->driver), 0).term >= REBUILD_TERM_JUMP) {
		if (marker_in_effect(hosted, rig_row_key(&play.rig, &play.subject, SUBJECT_ROW_MARKER), true, &row) ==
				STATUS_OK &&
			row.marker.state == SUBJECT_OPEN)
			world_fail(world, "the recovered source would serve a subject that has left");
	} else if (looks < WAIT_MS_MAX) {
		world_at(world, world->now_ns + MS_NS, watch_survivor, arg, looks + 1, NULL);
	}
}

static void play_left(struct world *world)
{
	if (!begin_at_source(world))
		return;
	await_state(DESTINATION, SUBJECT_OPEN);
	world_at(world, world->now_ns, watch_survivor, NULL, 0, NULL);
	play.must_not_reopen = true;
	if (lose_and_recover())
		expect_end(false);
}

static void play_erased(struct world *world)
{
	if (!begin_at_source(world))
		return;
	await_state(SOURCE, SUBJECT_TOMBSTONE);
	play.subject.home = DESTINATION;
	rig_propose_job(&play.rig, &play.subject, true);
	await_state(DESTINATION, SUBJECT_TOMBSTONE);
	play.must_not_reopen = true;
	if (lose_and_recover())
		expect_end(true);
}

static void play_unopened(struct world *world)
{
	if (!begin_at_source(world))
		return;
	play.drops_open = true;
	await_state(SOURCE, SUBJECT_LEFT);
	if (lose_and_recover())
		expect_end(false);
}

/* The survivor has the first batch only, or with an odd seed none. */
static void play_partial(struct world *world)
{
	if (!begin(world, DESTINATION))
		return;
	play.drops_open = true;
	if (world->seed % 2 == 0) {
		keep_in_step();
		await_state(DESTINATION, SUBJECT_INCOMING);
	}
	lag();
	await_state(SOURCE, SUBJECT_LEFT);
	if (rig_digest(&play.subject, survivor()) == play.digest)
		world_fail(world, "the survivor was to lack rows");
	if (lose_and_recover())
		expect_end(false);
}

/* The same, and the subject is in a new shard before the source asks it to open. */
static void play_split(struct world *world)
{
	static struct change change;

	if (!begin(world, DESTINATION))
		return;
	play.drops_open = play.holds_open = true;
	keep_in_step();
	await_state(DESTINATION, SUBJECT_INCOMING);
	lag();
	await_state(SOURCE, SUBJECT_LEFT);
	if (!lose_and_recover() || !rig_init(&play.rig, world))
		return;
	operator_replace_fenced(world);
	for (unsigned tries = 0; rig_shard(&play.rig, &play.subject, DESTINATION)->id == play.cast.group; tries++) {
		change = (struct change){ .kind = CHANGE_SHARD_SPLIT, .range.shard = play.cast.group };
		(void)found_change(world, &change, 10 * (uint64_t)WORLD_SECOND);
		story_wait_ms(world, 10000);
		if (tries == 20 || world->failure[0] != '\0') {
			world_fail(world, "the subject stays in its shard: %s", found_detail());
			return;
		}
	}
	play.drops_open = false;
	expect_end(false);
}

static void play_mid_round(struct world *world)
{
	if (!begin(world, DESTINATION))
		return;
	play.only_first_batch = true;
	lag();
	await_state(DESTINATION, SUBJECT_INCOMING);
	story_wait_ms(world, 500);
	if (lose_and_recover())
		expect_end(false);
}

/* Answers the first OPEN as a recovered destination would, while the job that made the copy is still loaded. */
static bool refuse_first_open(struct world *world, uint64_t from, const struct message_subject_step *step)
{
	if (step->kind == SUBJECT_STEP_COPY && step->generation > play.copied_generation) {
		if (step->round != 1)
			world_fail(world, "an attempt begins with round %u", step->round);
		play.copied_generation = step->generation;
	}
	if (step->kind != SUBJECT_STEP_OPEN || step->round == 0)
		return true;
	if (step->generation != play.copied_generation)
		world_fail(world, "an attempt has copied nothing");
	if (play.refused_generation == 0) {
		play.refused_generation = step->generation;
		subject_reply_received(world_node_by_id(world, from)->node, leader_of(DESTINATION).at->id,
			&(struct message_subject_reply){
				.source = step->source, .number = step->number, .status = STATUS_END });
	}
	return step->generation != play.refused_generation;
}

static void play_refused(struct world *world)
{
	if (!begin(world, DESTINATION))
		return;
	world->step_filter = refuse_first_open;
	expect_end(false);
	if (play.copied_generation <= play.refused_generation)
		world_fail(world, "there was no second attempt");
	story_kill(world, play.cast.leader, true); /* A run counts only if it has a fault. */
	story_start(world, play.cast.leader);
}

static const struct scenario scenarios[] = {
	{ "quorum-subject-left", "a recovered source has forgotten that its subject left", rig_knobs_apart, play_left },
	{ "quorum-subject-erased", "the same, and the new home has erased the subject", rig_knobs_apart, play_erased },
	{ "quorum-subject-unopened", "the same, but the destination has not opened", rig_knobs_apart, play_unopened },
	{ "quorum-subject-partial", "a recovered destination lacks batches, and the source has left", rig_knobs_apart,
		play_partial },
	{ "quorum-subject-split", "the same, and its shard splits before the copy is opened", rig_knobs_apart,
		play_split },
	{ "quorum-subject-refused", "the job whose copy is refused makes the next attempt itself", rig_knobs_apart,
		play_refused },
	{ "quorum-subject-mid-round", "a recovered destination lacks the first batch of a running round",
		rig_knobs_apart, play_mid_round },
};
const struct stories stories_lost_subjects = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
