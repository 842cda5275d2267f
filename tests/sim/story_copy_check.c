/* Scenarios: copies whose rows differ, and the check that finds them. */
#include "tests/sim/story.h"

#include "base/time_units.h"
#include "policy/quorum.h"
#include "server/node/node_internal.h"
#include "server/replica/check/copy_check.h"
#include "tests/sim/caller.h"
#include "tests/sim/engine_model.h"

#define STRAY_MARK "stray" /* A replicated row that no client reads, so the history stays linearizable. */

enum { REPAIR_MS = 20000 };

static void plain(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->follow = knobs->outside = knobs->clock_jumps = knobs->clock_steps = false;
	knobs->check_interval_us = 4 * SECOND_US;
	knobs->check_slice_size = 1024;
}

static void on_demand(struct world_knobs *knobs)
{
	plain(knobs);
	knobs->check_interval_us = 0;
}

static struct driver *driver_at(const struct world *world, unsigned slot, uint64_t group)
{
	const struct hosted *hosted =
		world->nodes[slot].node != NULL ? node_hosted(world->nodes[slot].node, group) : NULL;

	return hosted != NULL ? hosted->driver : NULL;
}

/* The slots of a group's three voters, the leader first. */
struct copies {
	uint64_t group;
	unsigned slot[3];
};

static bool find_copies(struct world *world, uint64_t group, struct copies *copies)
{
	const int leader = story_leader_slot_of(world, group);
	unsigned count = 1;

	if (leader < 0) {
		world_fail(world, "group %llx has no leader", (unsigned long long)group);
		return false;
	}
	const struct membership *members = group_membership(driver_group(driver_at(world, (unsigned)leader, group)));

	*copies = (struct copies){ .group = group, .slot = { (unsigned)leader } };
	for (unsigned i = 0; i < members->count && count < 3; i++)
		if (members->at[i].node != world->nodes[leader].id &&
			membership_is_voter(members, members->at[i].replica))
			copies->slot[count++] = story_slot_of(world, members->at[i].node);
	assert(count == 3);
	return true;
}

static bool find_shard(struct world *world, struct copies *copies)
{
	story_wait_ms(world, 5000);
	return find_copies(world, world_newest_map(world)->shards[0].id, copies);
}

static void expect_difference(struct world *world)
{
	world->copies_differ = true;
	world->stats.faults++;
	world->stats.damages++;
}

static void add_stray_row(struct world *world, const struct copies *copies, unsigned copy, const char *value)
{
	struct engine *engine = driver_engine(driver_at(world, copies->slot[copy], copies->group));
	struct engine_batch *batch = engine_batch_new();
	uint64_t index, term;

	expect_difference(world);
	engine_applied(engine, &index, &term);
	engine_batch_put(batch, ENGINE_SPACE_MARKS, bytes_text(STRAY_MARK), bytes_text(value));
	if (engine_apply(engine, batch, index, term) != STATUS_OK || engine_flush(engine, &index) != STATUS_OK)
		world_fail(world, "cannot edit the engine of node %u", copies->slot[copy]);
	engine_batch_free(batch);
}

/* Whether the copy is intact, with exactly this stray row, or with none if `value` is NULL. */
static bool has_stray_row(const struct world *world, const struct copies *copies, unsigned copy, const char *value)
{
	const struct driver *driver = driver_at(world, copies->slot[copy], copies->group);
	struct buffer *row = NULL;

	if (driver == NULL || !driver_rows_whole(driver))
		return false;
	const enum status status = engine_get(driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(STRAY_MARK), &row);
	const bool matches =
		value == NULL ? status == STATUS_NOT_FOUND : bytes_equal(buffer_bytes(row), bytes_text(value));

	buffer_unref(row);
	return matches;
}

static void expect_all(struct world *world, const struct copies *copies, const char *value, uint64_t condemnations)
{
	story_wait_ms(world, REPAIR_MS);
	for (unsigned copy = 0; copy < 3; copy++)
		if (!has_stray_row(world, copies, copy, value))
			world_fail(world, "the copy on node %u still differs", copies->slot[copy]);
	if (engine_model_condemnations() != condemnations)
		world_fail(world, "%llu copies were condemned, not %llu",
			(unsigned long long)engine_model_condemnations(), (unsigned long long)condemnations);
}

static struct copy_check_history history_of(const struct world *world, const struct copies *copies, unsigned copy)
{
	struct copy_check_history history;

	driver_check_history(driver_at(world, copies->slot[copy], copies->group), &history);
	return history;
}

/* Sends a verb to the group's leader. NOT_LEADER if there is none. */
static enum status ask(
	struct world *world, const char *verb, struct copy_check_request request, struct copy_check_answer *answer)
{
	const int leader = story_leader_slot_of(world, request.shard);
	uint8_t body[COPY_CHECK_REQUEST_SIZE];
	struct packer packer = { .data = body, .capacity = sizeof(body) };

	if (leader < 0)
		return STATUS_NOT_LEADER;
	copy_check_request_encode(&request, &packer);
	struct caller *caller = caller_new(world, world->nodes[leader].region, &world->admin, false);
	struct sim_call *call = caller_ask(caller, world->nodes[leader].id, verb, pack_result(&packer), 2000);
	enum status status = sim_call_wait(call);

	if (status == STATUS_OK && !copy_check_answer_parse(buffer_bytes(call->value), answer))
		status = STATUS_INVALID;
	sim_call_free(call);
	return status;
}

static struct copy_check_result check_now(struct world *world, uint64_t group, enum copy_verdict expected)
{
	struct copy_check_answer answer = { 0 };

	for (unsigned polls = 0; polls < 20 && (answer.after == 0 || answer.result.index <= answer.after); polls++) {
		(void)ask(world, COPY_CHECK_VERB_RUN, (struct copy_check_request){ group, answer.after, 0 }, &answer);
		story_wait_ms(world, 2000);
	}
	if (answer.result.index <= answer.after || copy_check_verdict(&answer.result) != expected)
		world_fail(world, "the check's verdict is %d, not %d", copy_check_verdict(&answer.result), expected);
	return answer.result;
}

/* The checkers fail the run if a check finds a difference. Checks must also end, although leadership keeps moving. */
static void play_agree(struct world *world)
{
	struct copies copies;

	if (!find_shard(world, &copies))
		return;
	const uint64_t checked_us = history_of(world, &copies, 0).checked_us;

	for (unsigned i = 0; i < 12; i++) {
		story_name_leader(world, copies.group, world->nodes[copies.slot[i % 3]].id);
		story_wait_ms(world, 2000);
	}
	if (history_of(world, &copies, 0).checked_us <= checked_us)
		world_fail(world, "no check has ended while leadership moved");
}

static void play_one_differs(struct world *world)
{
	struct copies copies;

	if (!find_shard(world, &copies))
		return;
	add_stray_row(world, &copies, world->seed % 2, "x"); /* The leader, or a follower. */
	expect_all(world, &copies, NULL, 1);
}

/* The restart must not bring the condemned copy back into service. No further check would find it. */
static void play_restart(struct world *world)
{
	struct copy_check_answer answer;
	struct copies copies;

	if (!find_shard(world, &copies))
		return;
	add_stray_row(world, &copies, 1, "x");
	(void)ask(world, COPY_CHECK_VERB_RUN, (struct copy_check_request){ .shard = copies.group }, &answer);
	const uint64_t deadline_ns = world->now_ns + REPAIR_MS * MS_NS;

	while (engine_model_condemnations() == 0 && world->now_ns < deadline_ns && world_step(world)) {
	}
	story_kill(world, copies.slot[1], true);
	story_start(world, copies.slot[1]);
	story_wait_ms(world, REPAIR_MS);
	if (engine_model_condemnations() == 0 || !has_stray_row(world, &copies, 1, NULL))
		world_fail(world, "the differing copy was not replaced after its restart");
}

static void play_no_majority(struct world *world)
{
	struct copy_check_answer answer;
	struct copies copies;

	if (!find_shard(world, &copies))
		return;
	add_stray_row(world, &copies, 1, "x");
	add_stray_row(world, &copies, 2, "y");
	const uint64_t stale = check_now(world, copies.group, COPIES_NO_MAJORITY).index;
	const struct copy_check_request keep = { .shard = copies.group,
		.after = check_now(world, copies.group, COPIES_NO_MAJORITY).index,
		.node = world->nodes[copies.slot[2]].id };

	if (ask(world, COPY_CHECK_VERB_KEEP, (struct copy_check_request){ keep.shard, stale, keep.node }, &answer) !=
			STATUS_CONFLICT ||
		engine_model_condemnations() != 0)
		world_fail(world, "a copy was replaced without a majority or a valid choice");
	if (ask(world, COPY_CHECK_VERB_KEEP, keep, &answer) != STATUS_OK)
		world_fail(world, "the operator's choice was refused");
	expect_all(world, &copies, "y", 2);
	check_now(world, copies.group, COPIES_CLEAN);
}

/* Two copies that disagree are no majority of three, whichever of them leads. The third one decides. */
static void play_tie(struct world *world)
{
	struct copies copies;

	if (!find_shard(world, &copies))
		return;
	story_kill(world, copies.slot[2], false);
	story_wait_ms(world, 5000);
	check_now(world, copies.group, COPIES_INCOMPLETE);
	add_stray_row(world, &copies, 1, "x");
	check_now(world, copies.group, COPIES_NO_MAJORITY);
	if (history_of(world, &copies, 0).checked_us != 0 || engine_model_condemnations() != 0)
		world_fail(world, "a check counted although a copy was absent");
	story_start(world, copies.slot[2]);
	story_wait_ms(world, 10000);
	check_now(world, copies.group, COPIES_REPLACED);
	story_wait_ms(world, REPAIR_MS);
	check_now(world, copies.group, COPIES_CLEAN);
}

static void play_meta_differs(struct world *world)
{
	struct copies copies;

	story_wait_ms(world, 5000);
	if (!find_copies(world, META_GROUP, &copies))
		return;
	const struct node *node = world->nodes[copies.slot[world->seed % 2]].node;
	const uint64_t id_next = node_meta_map(node)->id_next;

	expect_difference(world);
	node_meta_map(node)->id_next += 1000;
	story_wait_ms(world, REPAIR_MS);
	if (engine_model_condemnations() != 1 || node_meta_map(node)->id_next >= id_next + 1000)
		world_fail(world, "the differing copy of meta was not replaced");
}

static const struct scenario scenarios[] = {
	{ "copies-agree", "copies are checked while leadership keeps moving", plain, play_agree },
	{ "copy-differs", "the leader or a follower has a row that the others lack", plain, play_one_differs },
	{ "copy-restarts", "a differing copy loses power right after it is condemned", on_demand, play_restart },
	{ "copies-undecided", "three copies differ, and the operator chooses one", on_demand, play_no_majority },
	{ "copies-tied", "two copies differ while the third is down", on_demand, play_tie },
	{ "meta-differs", "one node's cluster map differs from the others", plain, play_meta_differs },
};
const struct stories stories_copy_check = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
