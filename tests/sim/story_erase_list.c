/* A list of subjects is erased as `domctl subject erase-list` does it: all are deleted, and then all receipts are
 * polled at once. Every receipt must complete and say whether its subject existed, no file may keep a value, and the
 * subjects must share their replicas' passes. A node loses power meanwhile. The list is then repeated without the
 * tombstones. */
#define _GNU_SOURCE
#include <stdio.h>
#include <string.h>

#include "server/node/erasure/erasure.h"
#include "server/node/node_internal.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/eraser.h"
#include "tests/sim/story.h"
#include "tests/sim/subject_rig.h"

#define CANARY "LISTED-CUSTOMER-CANARY"

enum { NAMES = 24, MISSPELLED_EVERY = 5, HOMES = 2, TEXT_MAX = 32, PATIENCE_MS = 60000, PASSES_MAX = NAMES / 4 };

static struct {
	struct rig rig;
	char texts[NAMES][TEXT_MAX];
	struct bytes names[NAMES];
	bool has_canary;
} run;

static bool exists(unsigned number)
{
	return number % MISSPELLED_EVERY != 0;
}

static struct rig_subject subject_of(unsigned number)
{
	return (struct rig_subject){ SUBJECT_BY_SEGMENT, .number = number, .home = number % HOMES };
}

static void search_file(void *arg, const char *path, struct bytes content)
{
	(void)arg, (void)path;
	run.has_canary |= content.size > 0 && memmem(content.data, content.size, CANARY, strlen(CANARY)) != NULL;
}

static void search_row(void *arg, uint64_t id, struct bytes key, struct bytes value)
{
	(void)id, (void)key;
	search_file(arg, NULL, value);
}

static bool any_node_has_canary(const struct world *world)
{
	run.has_canary = false;
	for (unsigned i = 0; i < world->node_count; i++) {
		disk_model_files(world->nodes[i].dir, "", search_file, NULL);
		engine_model_rows(world->nodes[i].dir, search_row, NULL);
	}
	return run.has_canary;
}

static bool has_row(unsigned number, enum subject_row row)
{
	const struct rig_subject subject = subject_of(number);
	const struct rig_leader leader = rig_await_leader(&run.rig, &subject, subject.home);

	return rig_row(leader, rig_row_key(&run.rig, &subject, row)).version != 0;
}

static void create_and_delete(struct world *world)
{
	for (unsigned i = 0; i < NAMES; i++) {
		snprintf(run.texts[i], TEXT_MAX, "seg/%u", i);
		run.names[i] = bytes_text(run.texts[i]);
		if (exists(i))
			eraser_insist(&(struct operation_spec){ .operation = OPERATION_PUT,
				.key = run.names[i],
				.value = bytes_text(CANARY),
				.home = subject_of(i).home == 0 ? "first" : "second" });
	}
	if (!any_node_has_canary(world))
		world_fail(world, "no node has the values: the run does not count");
	for (unsigned i = 0; i < NAMES; i++)
		eraser_delete(run.names[i]);
	for (unsigned i = 0, ms = 0; i < NAMES; i++)
		for (; world->failure[0] == '\0' && has_row(i, SUBJECT_ROW_JOB); ms += 100, story_wait_ms(world, 100))
			if (ms > PATIENCE_MS)
				world_fail(world, "the job of subject %u does not end", i);
}

static void await_receipts(struct world *world, const struct eraser *list)
{
	for (unsigned i = 0, ms = 0; i < NAMES && world->failure[0] == '\0'; i++) {
		const struct purge *purge = &list[i].purge;

		for (; world->failure[0] == '\0' && !purge->finished && ms < PATIENCE_MS; ms += 100)
			story_wait_ms(world, 100);
		const bool expected = !exists(i) && map_feature(world_newest_map(world), FEATURE_ERASE_FOUND);

		if (!purge->finished || purge->status != STATUS_OK)
			world_fail(world, "subject %u of a list gets no complete receipt: %s", i, purge->message);
		else if (purge->receipt.found_nothing != expected)
			world_fail(world, "the receipt of subject %u is wrong about whether it existed", i);
	}
	if (any_node_has_canary(world))
		world_fail(world, "a node has a value of a list whose receipts are complete");
}

/* For a node that has not restarted. */
static void check_passes(struct world *world, unsigned slot, uint64_t before)
{
	const struct node *node = world->nodes[slot].node;
	const uint64_t passes = erasure_state(node)->cleaned - before;
	uint64_t replicas = 0;

	for (size_t i = 0; i < node_hosted_slots(node); i++)
		replicas += node_hosted_at(node, i) != NULL && node_hosted_at(node, i)->policy == run.rig.policies[0];
	if (passes == 0 || passes > replicas * PASSES_MAX)
		world_fail(
			world, "node %u makes %llu passes for a list of %u", slot, (unsigned long long)passes, NAMES);
}

static void delete_tombstones(struct world *world)
{
	for (unsigned i = 0; i < NAMES; i++) {
		const struct rig_subject subject = subject_of(i);

		for (unsigned tries = 0; world->failure[0] == '\0' && has_row(i, SUBJECT_ROW_MARKER); tries++) {
			const struct rig_leader leader = rig_await_leader(&run.rig, &subject, subject.home);

			rig_propose(leader, (struct command){ .kind = COMMAND_DELETE,
						    .key = rig_row_key(&run.rig, &subject, SUBJECT_ROW_MARKER) });
			story_wait_ms(world, 200);
			if (tries > PATIENCE_MS / 200)
				world_fail(world, "the tombstone of subject %u cannot be deleted", i);
		}
	}
}

static void play_list(struct world *world)
{
	const struct rig_subject first = subject_of(2);
	struct rig_cast cast;

	memset(&run, 0, sizeof(run));
	if (!rig_init_apart(&run.rig, world))
		return;
	(void)eraser_start(world, 0);
	create_and_delete(world);
	if (!rig_cast_of(&run.rig, &first, first.home, &cast))
		return;
	const uint64_t passes = erasure_state(world->nodes[cast.survivor].node)->cleaned;
	const unsigned victim = prng_below(&world->faults, 2) == 0 ? cast.leader : cast.second;
	const struct eraser *list = eraser_begin_list(run.names, NAMES);

	story_wait_ms(world, prng_below(&world->faults, 600));
	story_kill(world, victim, true);
	story_wait_ms(world, 300);
	story_start(world, victim);
	await_receipts(world, list);
	check_passes(world, cast.survivor, passes);
	delete_tombstones(world);
	if (world->failure[0] == '\0')
		await_receipts(world, eraser_begin_list(run.names, NAMES));
}

static const struct scenario scenarios[] = {
	{ "erase-list", "the subjects of a list share passes, and each receipt says whether its subject existed",
		rig_knobs_apart, play_list },
};
const struct stories stories_erase_list = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
