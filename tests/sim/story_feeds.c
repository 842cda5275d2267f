/* Scenarios for feeds. feed_index.h checks every event, and the run's end checks that none is missing. */
#include <inttypes.h>

#include "base/time_units.h"
#include "server/replica/feed/queue.h"
#include "tests/sim/faults.h"
#include "tests/sim/feed_app.h"
#include "tests/sim/feeds.h"
#include "tests/sim/found.h"
#include "tests/sim/ranges.h"
#include "tests/sim/story.h"
#include "tests/sim/subject_rig.h"

static void with_feeds(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->feeds = knobs->lives = true;
	knobs->watched = knobs->clock_jumps = false;
	knobs->value_size_max = 0;
	knobs->clients_per_region = 1;
}

static void restart_cluster(struct world *world)
{
	for (unsigned slot = 0; slot < world->node_count; slot++)
		story_kill(world, slot, true);
	for (unsigned slot = 0; slot < world->node_count; slot++)
		story_start(world, slot);
}

static void with_moves(struct world_knobs *knobs)
{
	with_feeds(knobs);
	knobs->bindings = true;
}

/* One consumer reads slowly throughout, and the others only after healing. */
static void play_backlog(struct world *world)
{
	struct change_binding binding = { .prefix = "w/k0", .prefix_size = 4, .policy = "other" };

	found_change_async(
		world, &(struct change){ .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 });
	story_wait_ms(world, 2000);
	feeds_add_unread(world, "w/", NULL, 0);
	feeds_add_unread(world, "w/", "world", 0);
	feeds_add_unread(world, "w/", "other", 0);
	struct feed_app *slow = feeds_add_unread(world, "w/", NULL, 0);

	slow->page_events = 2;
	slow->erratic = true;
	for (unsigned round = 0; round < 40 && world->failure[0] == '\0'; round++) {
		if (round % 2 == 0)
			ranges_change(world);
		else
			faults_rebind(world);
		if (round == 20)
			restart_cluster(world);
		slow->paused_until_ns = round % 5 == 0 ? 0 : UINT64_MAX;
		story_wait_ms(world, 500 + prng_below(&world->faults, 1000));
	}
	if (ranges_done(world, OPERATION_BINDING) == 0 || ranges_done(world, OPERATION_SPLIT) == 0)
		world_fail(world, "no rebind or no split has finished");
}

static void with_short_retention(struct world_knobs *knobs)
{
	with_feeds(knobs);
	knobs->erase_within_s = 50;
	knobs->keys = 4;
}

/* The slow consumer's initial copy moves to the end of its queue every few seconds. */
static void with_moves_and_short_retention(struct world_knobs *knobs)
{
	with_moves(knobs);
	knobs->erase_within_s = 50;
}

/* A consumer sleeps while its successor reads and then pauses. So only the shards can tell it, after they have changed.
 */
static void play_overlap(struct world *world)
{
	struct feed_app *app = feeds_add_unread(world, "w/", NULL, 0);

	for (unsigned round = 0; round < 6 && world->failure[0] == '\0'; round++) {
		app->paused_until_ns = 0;
		story_wait_ms(world, 2000);
		const uint64_t generation = app->index.generation;

		feed_app_overlap(app, 3600 * (uint64_t)WORLD_SECOND);
		story_wait_ms(world, 3000);
		if (app->index.generation <= generation)
			world_fail(world, "a new consumer has no higher generation");
		app->paused_until_ns = UINT64_MAX;
		ranges_change(world);
		story_wait_ms(world, 3000);
		if (round % 3 == 1)
			restart_cluster(world);
		app->predecessor_wakes_ns = 0;
		for (unsigned ms = 0; ms < 30000 && app->predecessor != NULL; ms += 100)
			story_wait_ms(world, 100);
		if (world->stats.feed_replaced != round + 1)
			world_fail(world, "a replaced consumer is not told");
	}
}

static void expect_losses(struct world *world, struct feed_app *app, unsigned losses)
{
	app->paused_until_ns = 0;
	story_wait_ms(world, 3000);
	if (app->losses != losses)
		world_fail(world, "feed %s has reported %u losses, not %u", app->index.feed.name, app->losses, losses);
}

/* Rows are kept for 25 s. */
static void play_retention(struct world *world)
{
	struct feed_app *late = feeds_add_unread(world, "w/", NULL, 0);
	struct feed_app *small = feeds_add_unread(world, "w/", NULL, FEED_RETAIN_BYTES_MIN);
	struct feed_app *timely = feeds_add_unread(world, "w/", NULL, 0);

	story_wait_ms(world, 17000);
	timely->paused_until_ns = 0;
	expect_losses(world, small, 1);
	story_wait_ms(world, 10000);
	restart_cluster(world);
	story_wait_ms(world, 6000);
	expect_losses(world, late, 1);
	expect_losses(world, timely, 0);
}

static void with_few_keys(struct world_knobs *knobs)
{
	with_feeds(knobs);
	knobs->keys = 2;
	knobs->wide = false;
}

/* A consumer reads a backlog and dies with its acknowledgement in flight. That arrives when its successor has applied
 * only the oldest event again. */
static void die_with_requests_in_flight(struct world *world, uint64_t read_copy_ns)
{
	struct feed_app *app = feeds_add_unread(world, "w/", NULL, 0);

	for (unsigned round = 0; round < 10 && world->failure[0] == '\0'; round++) {
		story_wait_ms(world, 3000);
		app->page_events = 0;
		app->client.ack_delay_ns = WORLD_SECOND;
		app->client.read_copy_ns = read_copy_ns;
		app->paused_until_ns = 0;
		feed_app_crash(app);
		story_wait_ms(world, 300);
		app->page_events = 1;
		app->client.ack_delay_ns = app->client.read_copy_ns = 0;
		feed_app_crash(app);
		const uint64_t repeats = world->stats.feed_repeats, end_ns = world->now_ns + WORLD_SECOND;

		while (world->stats.feed_repeats == repeats && world->now_ns < end_ns && world_step(world))
			;
		app->paused_until_ns = world->now_ns + WORLD_SECOND;
		story_wait_ms(world, 2000);
		app->paused_until_ns = UINT64_MAX;
		world->stats.faults++;
	}
	if (world->stats.feed_repeats < 5)
		world_fail(world, "only %" PRIu64 " events came again", world->stats.feed_repeats);
}

static void play_late_ack(struct world *world)
{
	die_with_requests_in_flight(world, 0);
}

/* A copy of its first read takes the queue back just before the acknowledgement arrives. */
static void play_late_read(struct world *world)
{
	die_with_requests_in_flight(world, 900 * MS_NS);
}

/* With a claim, which may replace a tombstone. */
static void create_subject(const struct rig *rig, struct rig_subject *subject)
{
	const struct subject_marker marker = { .state = SUBJECT_OPEN, .id = ++subject->id, .generation = 1 };
	const struct rig_leader home = rig_await_leader(rig, subject, subject->home);
	uint8_t claim[SUBJECT_MARKER_SIZE];
	struct command put = { .kind = COMMAND_PUT, .value = bytes_text("value") };

	put.guard = (struct command_guard){ .kind = GUARD_CLIENT,
		.marker = rig_row_key(rig, subject, SUBJECT_ROW_MARKER),
		.claim = subject_marker_encode(&marker, claim) };
	put.guard.version = rig_row(home, put.guard.marker).version;
	put.key = rig_key(subject, 0);
	rig_propose(home, put);
	story_wait_ms(rig->world, 200);
	for (unsigned ms = 0; ms < 3000 && rig_digest(subject, home) == 0; ms += 50)
		story_wait_ms(rig->world, 50);
	rig_propose_creation(rig, subject); /* For the directory entry. */
	story_wait_ms(rig->world, 200);
	if (rig_digest(subject, home) == 0)
		world_fail(rig->world, "subject %u was not created", subject->number);
}

static void run_job(const struct rig *rig, struct rig_subject *subject, bool erases)
{
	rig_propose_job(rig, subject, erases);
	story_wait_ms(rig->world, 800);
	if (rig_marker(rig, subject, rig_leader(rig, subject, subject->home)).state != SUBJECT_TOMBSTONE)
		world_fail(rig->world, "the job of subject %u has not finished", subject->number);
	subject->home ^= !erases;
	rig->world->stats.faults++;
}

static bool check_probe(struct world *world, uint64_t from, const struct message_subject_step *step)
{
	if (step->kind == SUBJECT_STEP_OPEN && step->round == 0 && step->data.size > 0)
		world_fail(world, "node %" PRIu64 " sent a subject's name before its move began", from);
	return true;
}

/* The first two subjects move in opposite directions, so one's erasure is read before its old home. The third is
 * created again and leaves before the scrub. */
static void play_erasures(struct world *world)
{
	struct rig_subject subjects[3];
	struct rig rig;

	if (!rig_init(&rig, world))
		return;
	for (unsigned i = 0; i < 3; i++) {
		subjects[i] =
			(struct rig_subject){ .kind = SUBJECT_BY_SEGMENT, .number = i, .key_count = 1, .home = i % 2 };
		create_subject(&rig, &subjects[i]);
	}
	feeds_add_unread(world, "seg/", NULL, 0);
	world->step_filter = check_probe;
	for (unsigned i = 0; i < 2; i++) {
		run_job(&rig, &subjects[i], false);
		run_job(&rig, &subjects[i], true);
	}
	run_job(&rig, &subjects[2], true);
	create_subject(&rig, &subjects[2]);
	run_job(&rig, &subjects[2], false);
	world->step_filter = NULL;
}

static bool drop_entry_removal(struct world *world, uint64_t from, const struct message_subject_step *step)
{
	(void)world, (void)from;
	return step->kind != SUBJECT_STEP_REMOVE;
}

/* The erasure's job waits for the directory's answer, while the subject is created again in the other home. */
static void play_early_successor(struct world *world)
{
	struct rig_subject erased = { .kind = SUBJECT_BY_SEGMENT, .key_count = 1 };
	struct rig rig;

	if (!rig_init(&rig, world))
		return;
	create_subject(&rig, &erased);
	feeds_add_unread(world, "seg/", NULL, 0);
	world->step_filter = drop_entry_removal;
	rig_propose_job(&rig, &erased, true);
	story_wait_ms(world, 1500);
	struct rig_subject successor = erased;

	successor.home = 1;
	create_subject(&rig, &successor);
	world->step_filter = NULL;
	story_wait_ms(world, 2500);
	if (rig_marker(&rig, &erased, rig_await_leader(&rig, &erased, erased.home)).state != SUBJECT_TOMBSTONE)
		world_fail(world, "the erasure has not finished");
	run_job(&rig, &successor, false); /* A home scrubs only while it does not have the subject. */
}

/* Gives the subject's shard a leader that is not in these slots (bits), and returns its slot. */
static unsigned lead_elsewhere(const struct rig *rig, const struct rig_subject *subject, unsigned home, unsigned slots)
{
	const struct map_shard *shard = rig_shard(rig, subject, home);
	unsigned at = 0, slot;

	do
		slot = story_slot_of(rig->world, shard->wanted[at++].node);
	while (slots >> slot & 1);
	story_name_leader(rig->world, shard->id, rig->world->nodes[slot].id);
	story_wait_ms(rig->world, 3000);
	return slot;
}

static bool source_captures(const struct rig *rig, const struct rig_subject *subject)
{
	const struct rig_leader source = rig_leader(rig, subject, 0);

	return source.at != NULL && driver_feeds(source.hosted->driver)->count > 0;
}

/* The source has a backlog before the departure, so the consumer finishes the destination first unless it is held back.
 */
static void depart_during_creation(struct world *world, bool erases)
{
	struct rig_subject subject = { .kind = SUBJECT_BY_SEGMENT, .key_count = 1 };
	struct rig rig;

	if (!rig_init(&rig, world))
		return;
	create_subject(&rig, &subject);
	const unsigned meta = (unsigned)story_leader_slot_of(world, META_GROUP);
	const unsigned destination = lead_elsewhere(&rig, &subject, 1, 1U << meta);

	lead_elsewhere(&rig, &subject, 0, 1U << meta | 1U << destination);
	story_cut(world, meta, destination);
	feeds_add(world, &(struct feed_definition){ .prefix = "seg/", .prefix_size = 4, .existing = true })
		->page_events = 1;
	for (unsigned ms = 0; ms < 5000 && !source_captures(&rig, &subject); ms += 50)
		story_wait_ms(world, 50);
	for (unsigned i = 0; i < 20; i++)
		rig_propose_write(&rig, &subject, 0, 1);
	rig_propose_job(&rig, &subject, erases);
	story_wait_ms(world, erases ? 1500 : 3000);
	if (erases) {
		subject.home = 1;
		subject.id = driver_version_max(rig_leader(&rig, &subject, 0).hosted->driver);
		create_subject(&rig, &subject);
	}
	story_whole_again(world);
	story_wait_ms(world, 15000);
	if (world->stats.feed_events[(erases ? CONSUMED_ERASED : CONSUMED_LEFT) - 1] == 0)
		world_fail(world, "the feed has not seen the subject leave");
}

static void play_creation(struct world *world)
{
	depart_during_creation(world, false);
}

static void play_successor(struct world *world)
{
	depart_during_creation(world, true);
}

/* The consumer reads from nodes that do not hear that the directory's policy has become a home too. */
static void play_new_home(struct world *world)
{
	struct rig_subject subject = { .kind = SUBJECT_BY_SEGMENT, .key_count = 1, .home = RIG_DIRECTORY };
	struct change_binding binding = { .prefix = "seg/",
		.prefix_size = 4,
		.subject = SUBJECT_BY_SEGMENT,
		.among = bytes_text("first,second,directory"),
		.policy = "directory" };
	struct change change = { .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 };
	struct rig rig;

	if (!rig_init(&rig, world))
		return;
	const unsigned meta = (unsigned)story_leader_slot_of(world, META_GROUP);
	const unsigned aware = 1U << meta | 1U << lead_elsewhere(&rig, &subject, RIG_DIRECTORY, 0);
	const unsigned unaware[] = { lead_elsewhere(&rig, &subject, 0, aware),
		lead_elsewhere(&rig, &subject, 1, aware) };
	struct feed_app *app = feeds_add_unread(world, "seg/", NULL, 0);

	app->paused_until_ns = 0;
	story_wait_ms(world, 6000);
	if (app->marked_ns == 0)
		world_fail(world, "an idle feed has no marks");
	for (unsigned i = 0; i < 2; i++)
		story_cut(world, meta, unaware[i]);
	if (found_change(world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the new home is refused: %s", found_detail());
	story_wait_ms(world, 2000);
	create_subject(&rig, &subject);
	story_wait_ms(world, 8000);
	story_whole_again(world);
	world->stats.faults++;
	story_wait_ms(world, 8000);
	if (world->stats.feed_events[CONSUMED_PUT - 1] == 0)
		world_fail(world, "the feed has not seen the new home");
}

static const struct scenario scenarios[] = {
	{ "feed-overlap", "a replaced consumer wakes up after splits, merges and power cuts", with_moves,
		play_overlap },
	{ "feed-slow-copy", "an initial copy lets later changes pass, during splits, merges and rebinds",
		with_moves_and_short_retention, play_backlog },
	{ "feed-new-home", "a new home takes writes before the consumer's shards have heard of it", with_few_keys,
		play_new_home },
	{ "feed-late-read", "a dead consumer's read and acknowledgement arrive while its successor reads",
		with_few_keys, play_late_read },
	{ "feed-creation", "a subject moves to a home that has not heard of a new feed", with_few_keys, play_creation },
	{ "feed-successor", "an erased subject is created again in a home that has not heard of a new feed",
		with_few_keys, play_successor },
	{ "feed-early-successor", "a subject is created again in another home before its erasure's job ends",
		with_few_keys, play_early_successor },
	{ "feed-erasures", "subjects move, are erased and are created again while no consumer runs", with_few_keys,
		play_erasures },
	{ "feed-backlog", "unread changes pass through splits, merges, rebinds and a power cut", with_moves,
		play_backlog },
	{ "feed-retention", "feeds report a loss when they exceed their size or age, and only then",
		with_short_retention, play_retention },
	{ "feed-late-ack", "a dead consumer's acknowledgement arrives while its successor reads", with_few_keys,
		play_late_ack },
};
const struct stories stories_feeds = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
