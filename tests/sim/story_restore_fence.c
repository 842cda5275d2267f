/* A restore job keeps writing keys and subjects while some of them are erased. Once an erasure is confirmed, no replica
 * may have the name again, and all other names must be restored in the end.
 *
 * Each round erases one name under a different disturbance. Two more rounds erase a subject without polls, and hide
 * that from a node behind a snapshot. Only its term or its shard's range then tells the node to refuse the ticket. */
#include <stdio.h>
#include <string.h>

#include "server/node/node_internal.h"
#include "tests/sim/backups.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/eraser.h"
#include "tests/sim/found.h"
#include "tests/sim/keys.h"
#include "tests/sim/story.h"

#define KEYS	 "k/"
#define SUBJECTS "s/"
enum { HOME, DIRECTORY, POLICIES };
enum { REPLICAS = 3, STEP_MS = 50, PATIENCE_MS = 60000, LATE_MS = 7000, SLOW_SYNC_US = 400000, DELETIONS_MAX = 20 };
enum disturbance { CALM, SLOW_WRITE, LEADER_CHANGE, CRASH, PARTITION, SPLIT, MERGE, DISTURBANCES };

static const char *const policy_names[POLICIES] = { RESTORE_JOB_HOME, "directory" };

static struct {
	struct restore_job job;
	bool erased[RESTORE_NAMES_MAX];
	unsigned rows[RESTORE_NAMES_MAX][RESTORE_KEYS_MAX]; /* Bits of the nodes that have the key. */
	const struct restore_name *victim;
	bool disturbed;
} run;

/* --- checks --- */

static void note_row(void *node, uint64_t id, struct bytes tagged, struct bytes value)
{
	const struct bytes key = bytes_of(tagged.data + 1, tagged.size - 1); /* After the tag of its space. */

	(void)id, (void)value;
	if (!bytes_starts_with(key, bytes_text(KEYS)) && !bytes_starts_with(key, bytes_text(SUBJECTS)))
		return;
	for (unsigned i = 0; i < run.job.name_count; i++)
		for (unsigned k = 0; k < run.job.names[i].key_count; k++)
			if (bytes_equal(key, bytes_text(run.job.names[i].keys[k])))
				run.rows[i][k] |= 1U << ((struct world_node *)node)->slot;
}

static void check_erased(struct world *world)
{
	memset(run.rows, 0, sizeof(run.rows));
	for (unsigned slot = 0; slot < world->node_count; slot++)
		engine_model_rows(world->nodes[slot].dir, note_row, &world->nodes[slot]);
	for (unsigned i = 0; i < run.job.name_count; i++)
		for (unsigned k = 0; k < RESTORE_KEYS_MAX; k++)
			if (run.erased[i] && run.rows[i][k] != 0)
				world_fail(world, "a replica has %s after its erasure was confirmed",
					run.job.names[i].keys[k]);
}

static void on_check(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	(void)arg, (void)value, (void)bytes;
	check_erased(world);
	if (!run.job.client.stopped)
		world_at(world, world->now_ns + WORLD_SECOND / 4, on_check, NULL, 0, NULL);
}

static void check_restored(struct world *world)
{
	check_erased(world);
	for (unsigned i = 0; i < run.job.name_count; i++) {
		const struct restore_name *name = &run.job.names[i];

		if (name->excluded != run.erased[i])
			world_fail(world, "the job has %s exclusion of %s", name->excluded ? "an" : "no", name->text);
		for (unsigned k = 0; k < name->key_count; k++)
			if (!run.erased[i] && __builtin_popcount(run.rows[i][k]) != REPLICAS)
				world_fail(world, "%s was not restored to every replica", name->keys[k]);
	}
}

/* For the condition of a loop. False once `done` is true or the world has failed. */
static bool waiting(struct world *world, uint64_t since_ns, bool done, const char *what)
{
	if (done)
		return false;
	if (world->now_ns > since_ns + PATIENCE_MS * UINT64_C(1000000))
		world_fail(world, "timed out waiting for %s", what);
	story_wait_ms(world, STEP_MS);
	return world->failure[0] == '\0';
}

#define AWAIT(world, done, what) for (const uint64_t since_ns = (world)->now_ns; waiting(world, since_ns, done, what);)

/* --- shards --- */

static const struct map_shard *victims_shard(const struct world *world, unsigned policy)
{
	const struct cluster_map *map = world_newest_map(world);

	return map_shard_of(map, map_policy_by_name(map, policy_names[policy])->id, bytes_text(run.victim->text));
}

/* Another shard of the same policy, or NULL. */
static const struct map_shard *neighbour_of(const struct world *world, const struct map_shard *shard)
{
	const struct cluster_map *map = world_newest_map(world);

	if (shard > map->shards && shard[-1].policy == shard->policy)
		return shard - 1;
	return shard + 1 < map->shards + map->shard_count && shard[1].policy == shard->policy ? shard + 1 : NULL;
}

static bool operations_ended(const struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);

	for (uint32_t i = 0; i < map->operation_count; i++)
		if (map->operations[i].state == OPERATION_RUNNING)
			return false;
	return true;
}

/* Merges the victim's shard into its neighbour, or splits it. */
static struct change range_change(const struct world *world, unsigned policy, bool merge)
{
	const struct map_shard *shard = victims_shard(world, policy), *neighbour = neighbour_of(world, shard);

	if (merge && neighbour != NULL)
		return (struct change){
			.kind = CHANGE_SHARD_MERGE, .range.shard = neighbour->id, .range.merged = shard->id
		};
	return (struct change){ .kind = CHANGE_SHARD_SPLIT, .range.shard = shard->id };
}

static void change_range(struct world *world, unsigned policy, bool merge)
{
	struct change change = range_change(world, policy, merge);

	if (found_change(world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "a split or merge is refused: %s", found_detail());
	story_wait_ms(world, 500);
	AWAIT(world, operations_ended(world), "a split or merge");
	world->stats.ranges++;
}

static void lead(struct world *world, uint64_t shard, unsigned slot)
{
	story_name_leader(world, shard, world->nodes[slot].id);
	AWAIT(world, story_leader_slot_of(world, shard) == (int)slot, "a named leader");
}

static unsigned replica_slot(const struct world *world, unsigned number)
{
	return story_slot_of(world, victims_shard(world, HOME)->replicas[number % REPLICAS].node);
}

/* --- erasures with polls --- */

static void set_sync_delay(struct world *world, uint64_t delay_us)
{
	for (unsigned slot = 0; slot < world->node_count; slot++)
		world->nodes[slot].sync_delay_us = delay_us;
}

static void on_heal(struct world *world, void *arg, uint64_t slot, struct buffer *bytes)
{
	(void)arg, (void)bytes;
	story_start(world, (unsigned)slot);
	story_whole_again(world);
	run.disturbed = false;
}

static void on_disturb(struct world *world, void *arg, uint64_t disturbance, struct buffer *bytes)
{
	const uint64_t shard = victims_shard(world, HOME)->id;
	const int leader = story_leader_slot_of(world, shard);
	const unsigned number = (unsigned)prng_below(&world->faults, REPLICAS);
	const unsigned any = replica_slot(world, number);
	const unsigned slot = leader >= 0 && prng_below(&world->faults, 3) != 0 ? (unsigned)leader : any;

	(void)arg, (void)bytes;
	if (disturbance == LEADER_CHANGE) {
		story_name_leader(world, shard, world->nodes[replica_slot(world, number + ((int)any == leader))].id);
	} else if (disturbance == CRASH) {
		story_kill(world, slot, prng_below(&world->faults, 2) == 0);
	} else if (disturbance == PARTITION) {
		story_cut_regions(world, 1U << world->nodes[slot].region);
	} else if (disturbance == SPLIT || disturbance == MERGE) {
		const struct change change = range_change(world, HOME, disturbance == MERGE);

		found_change_async(world, &change);
		world->stats.ranges++;
	}
	world_at(world, world->now_ns + prng_below(&world->faults, 3 * (uint64_t)WORLD_SECOND), on_heal, NULL, slot,
		NULL);
}

/* The job writes the name again between each deletion and its polls. With `slow`, that write is still being synced
 * when the nodes could first search. */
static void erase(struct world *world, struct restore_name *name, bool slow)
{
	for (unsigned deletions = 0; world->failure[0] == '\0'; deletions++) {
		if (deletions == DELETIONS_MAX)
			world_fail(world, "the job keeps writing %s back", name->text);
		eraser_delete(name, deletions > 0);
		set_sync_delay(world, slow ? SLOW_SYNC_US : 0);
		restore_job_write(&run.job, name);
		story_wait_ms(world, slow ? STEP_MS : prng_below(&world->faults, STEP_MS));
		set_sync_delay(world, 0);
		if (eraser_confirm(name))
			break;
	}
	run.erased[name - run.job.names] = true;
	check_erased(world);
}

/* The victim is erased, and a second name is first written during that. */
static void play_round(struct world *world, enum disturbance disturbance, const char *prefix)
{
	struct restore_name *victim = restore_job_add(&run.job, prefix);

	world_log(world, "erasure of %s with disturbance %u", victim->text, disturbance);
	run.victim = victim;
	run.job.client.faulty = run.job.client.stalls = disturbance > SLOW_WRITE;
	if (disturbance <= SLOW_WRITE || prng_below(&world->faults, 3) != 0)
		AWAIT(world, victim->written > 0 || run.rows[victim - run.job.names][0] != 0, "a first write");
	(void)restore_job_add(&run.job, prefix);
	run.disturbed = true;
	world_at(world, world->now_ns + prng_below(&world->faults, WORLD_SECOND / 2 >> prng_below(&world->faults, 4)),
		on_disturb, NULL, disturbance, NULL);
	story_wait_ms(world, prng_below(&world->faults, 200));
	run.job.paused = disturbance == SLOW_WRITE;
	AWAIT(world, !run.job.paused || restore_job_is_idle(&run.job), "the job's last write");
	erase(world, victim, disturbance == SLOW_WRITE);
	run.job.paused = false;
	AWAIT(world, !run.disturbed && operations_ended(world), "the end of a disturbance");
}

/* --- erasures that a node does not see --- */

static bool victim_is_gone(const struct world *world, unsigned policy)
{
	const uint64_t shard = victims_shard(world, policy)->id;
	const int slot = story_leader_slot_of(world, shard);
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct subject subject;
	struct buffer *row = NULL;

	if (slot < 0 ||
		subject_of_key(world_newest_map(world), bytes_text(run.victim->text), &subject) != SUBJECT_KEY_USER)
		return false;
	const enum status status =
		engine_get(driver_engine(node_hosted(world->nodes[slot].node, shard)->driver), ENGINE_SPACE_KEYS,
			subject_row_key(&subject, policy == HOME ? SUBJECT_ROW_JOB : SUBJECT_ROW_ENTRY, key), &row);

	buffer_unref(row);
	return status == STATUS_NOT_FOUND;
}

/* Node `blind` must be cut off from the leaders of the victim's shards. It gets snapshots of them afterwards. */
static void erase_unseen(struct world *world, unsigned blind)
{
	eraser_delete(run.victim, false);
	AWAIT(world, victim_is_gone(world, HOME) && victim_is_gone(world, DIRECTORY), "the erasure of a subject");
	story_wait_ms(world, 1000);
	for (unsigned i = 0; i < POLICIES * REPLICAS; i++) {
		struct world_node *node = &world->nodes[replica_slot(world, i)];
		struct hosted *hosted = node_hosted(node->node, victims_shard(world, i / REPLICAS)->id);

		if (node->slot == blind)
			continue;
		if (driver_flush(hosted->driver, 0, node_now(node)) != STATUS_OK)
			world_fail(world, "node %u cannot compact a log", node->slot);
		node_touch(node->node, hosted);
		node_kick(node);
	}
	story_wait_ms(world, 500);
	story_whole_again(world);
	story_wait_ms(world, 2000);
}

/* Leaves the job paused, with a ticket that all leaders know. */
static void hold_new_ticket(struct world *world)
{
	run.job.paused = true;
	story_wait_ms(world, 1000);
	AWAIT(world, restore_job_is_idle(&run.job), "the job's last write");
	restore_job_renew_ticket(&run.job);
	AWAIT(world, restore_job_is_idle(&run.job), "a ticket");
}

static void expect_refusal(struct world *world, struct restore_name *victim, const char *after)
{
	const unsigned written = victim->written, refused = victim->refused;

	story_wait_ms(world, 1000);
	AWAIT(world, victim->refused > refused, "the refusal of an old ticket")
	{
		if (victim->written > written)
			world_fail(world, "a ticket wrote the erased subject %s after %s", victim->text, after);
		restore_job_write(&run.job, victim);
	}
	run.job.paused = false;
	AWAIT(world, victim->excluded, "the exclusion of a subject");
	erase(world, victim, false);
}

static struct restore_name *restore_subject(struct world *world)
{
	struct restore_name *victim = restore_job_add(&run.job, SUBJECTS);

	run.victim = victim;
	AWAIT(world, victim->written > 0, "a first write");
	return victim;
}

static void lead_again_after_erasure(struct world *world)
{
	struct restore_name *victim = restore_subject(world);
	const unsigned blind = replica_slot(world, 1), other = replica_slot(world, 2);

	for (unsigned policy = 0; policy < POLICIES; policy++)
		lead(world, victims_shard(world, policy)->id, blind);
	hold_new_ticket(world);
	for (unsigned policy = 0; policy < POLICIES; policy++)
		lead(world, victims_shard(world, policy)->id, other);
	story_cut_regions(world, 1U << world->nodes[blind].region);
	erase_unseen(world, blind);
	for (unsigned policy = 0; policy < POLICIES; policy++)
		lead(world, victims_shard(world, policy)->id, blind);
	expect_refusal(world, victim, "a leader change");
}

/* The third node keeps both leaders in office. */
static void absorb_after_erasure(struct world *world)
{
	struct restore_name *victim = restore_subject(world);
	const unsigned blind = replica_slot(world, 1), other = replica_slot(world, 2);

	for (unsigned policy = 0; policy < POLICIES; policy++) {
		change_range(world, policy, false);
		if (world->failure[0] != '\0')
			return;
		lead(world, victims_shard(world, policy)->id, other);
		lead(world, neighbour_of(world, victims_shard(world, policy))->id, blind);
	}
	hold_new_ticket(world);
	story_cut(world, blind, other);
	story_cut(world, other, blind);
	erase_unseen(world, blind);
	for (unsigned policy = 0; policy < POLICIES; policy++)
		change_range(world, policy, true);
	expect_refusal(world, victim, "a merge");
}

/* --- the scenario --- */

static bool route_reply(struct world *world, unsigned client, const struct message *reply)
{
	(void)world;
	if (client == RESTORE_JOB_CLIENT)
		restore_job_replied(&run.job, reply);
	else if (client == ERASER_CLIENT)
		eraser_replied(reply);
	return client < RESTORE_JOB_CLIENT;
}

/* Both policies have one shard, on the three nodes in the EU. */
static bool apply_policies(struct world *world)
{
	static struct policy policies[POLICIES];
	struct change_binding bindings[] = {
		{ .prefix_size = sizeof(KEYS) - 1, .prefix = KEYS, .policy = RESTORE_JOB_HOME },
		{ .prefix_size = sizeof(SUBJECTS) - 1,
			.prefix = SUBJECTS,
			.policy = "directory",
			.subject = SUBJECT_BY_SEGMENT,
			.among = bytes_text(RESTORE_JOB_HOME) },
	};
	struct change change = { .kind = CHANGE_APPLY,
		.policies = policies,
		.policy_count = POLICIES,
		.bindings = bindings,
		.binding_count = sizeof(bindings) / sizeof(bindings[0]) };

	for (unsigned i = 0; i < POLICIES; i++) {
		found_policy_world(&policies[i], true, REPLICAS, 0, false);
		policies[i].shards = 1;
		snprintf(policies[i].name, sizeof(policies[i].name), "%s", policy_names[i]);
	}
	if (found_change(world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the policies are refused: %s", found_detail());
	story_wait_ms(world, 3000);
	return world->failure[0] == '\0';
}

static void play(struct world *world)
{
	static const unsigned eu_slots[REPLICAS] = { 0, 1, 3 };

	memset(&run, 0, sizeof(run));
	if (!apply_policies(world))
		return;
	world->reply_filter = route_reply;
	restore_job_start(&run.job, world, eu_slots[prng_below(&world->faults, REPLICAS)]);
	eraser_start(world, world->nodes[eu_slots[prng_below(&world->faults, REPLICAS)]].region);
	on_check(world, NULL, 0, NULL);
	lead_again_after_erasure(world);
	if (world->failure[0] == '\0')
		absorb_after_erasure(world);
	for (unsigned round = 0; round < 2 * DISTURBANCES && world->failure[0] == '\0'; round++)
		play_round(world, (enum disturbance)(round / 2), round % 2 == 0 ? KEYS : SUBJECTS);
	run.job.client.faulty = false;
	story_wait_ms(world, LATE_MS);
	check_restored(world);
	restore_job_stop(&run.job);
	eraser_stop();
}

static void set_key_access(struct world *world, enum key_access access)
{
	for (unsigned i = 0; i < REPLICAS; i++)
		keys_set_access(world, replica_slot(world, i), KEY_OF_NODE, access);
	story_wait_ms(world, 5000);
}

/* Rule LK12 of docs/internals/locking.md. The target is down during the erasure, so only the outbox has the exclusion.
 */
static void play_locked(struct world *world)
{
	memset(&run, 0, sizeof(run));
	keys_enable(world);
	if (!apply_policies(world))
		return;
	struct sim_target *target = &world->backups->targets[TARGET_EU];

	world->reply_filter = route_reply;
	restore_job_start(&run.job, world, 0);
	eraser_start(world, world->nodes[0].region);
	const struct restore_name *victim = restore_subject(world);

	hold_new_ticket(world);
	target->down_until_ns = UINT64_MAX;
	eraser_delete(victim, false);
	AWAIT(world, victim_is_gone(world, HOME) && victim_is_gone(world, DIRECTORY), "the erasure of a subject");
	set_key_access(world, KEY_REVOKED);
	target->down_until_ns = 0;
	restore_job_renew_ticket(&run.job);
	AWAIT(world, restore_job_is_idle(&run.job), "a ticket while a home is locked");
	if (restore_job_collected_home(&run.job) && !victim->excluded)
		world_fail(world, "a restore may write a subject whose exclusion is in a locked replica");
	set_key_access(world, KEY_GRANTED);
	restore_job_renew_ticket(&run.job);
	AWAIT(world, restore_job_is_idle(&run.job), "a ticket");
	if (!victim->excluded || !restore_job_collected_home(&run.job))
		world_fail(world, "the exclusion does not reach the target after the key is back");
	restore_job_stop(&run.job);
	eraser_stop();
}

static void fence_knobs(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->backups = true;
	knobs->wide = knobs->follow = knobs->watched = knobs->outside = false;
	knobs->clients_per_region = 1;
	knobs->cold = 0;
}

static const struct scenario scenarios[] = {
	{ "restore-fence", "a running restore never brings back a name whose erasure was confirmed", fence_knobs,
		play },
	{ "locked-restore", "a locked home delays no ticket, and does not count as collected", fence_knobs,
		play_locked },
};
const struct stories stories_restore_fence = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
