/* Erasure records outlast their shards and their policy while the target is down, reach it once it is back, and go when
 * no backup needs them. See docs/internals/erasure.md. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/time_units.h"
#include "policy/backup/change.h"
#include "policy/erasure/backups.h"
#include "policy/erasure/lost_changes.h"
#include "policy/erasure/scope.h"
#include "policy/map/inventory.h"
#include "server/node/backup/records.h"
#include "server/node/node_internal.h"
#include "server/node/restore/records.h"
#include "storage/backup/exclusion_merge.h"
#include "storage/backup/object.h"
#include "storage/backup/rules.h"
#include "tests/sim/backups.h"
#include "tests/sim/found.h"
#include "tests/sim/operator.h"
#include "tests/sim/story.h"
#include "tools/recovery/procedure.h"

#define PREFIX "eu/k/"
enum { ERASED_MAX = 16, INHERITED = RECORDS_PER_STEP_MAX + 1, STEP_MS = 50, PATIENCE_MS = 90000 };

static const struct exclusion_origin ancestor = { "old secret", true, "old cluster" };

static struct {
	struct hash128 erased[ERASED_MAX];
	unsigned erased_count;
} run;

/* For the condition of a loop. False once `done` is true or the world has failed. */
static bool waiting(struct world *world, uint64_t since_ns, bool done, const char *what)
{
	if (done)
		return false;
	if (world->now_ns > since_ns + PATIENCE_MS * MS_NS)
		world_fail(world, "timed out waiting for %s", what);
	story_wait_ms(world, STEP_MS);
	return world->failure[0] == '\0';
}

#define AWAIT(world, done, what) for (const uint64_t since_ns = (world)->now_ns; waiting(world, since_ns, done, what);)

static const struct message_reply *ask(struct world *world, const struct peer_identity *who, uint64_t node,
	const char *verb, const struct packer *body)
{
	const struct message request = { .kind = MESSAGE_ADMIN,
		.admin = { .verb = bytes_text(verb), .body = pack_result(body) } };
	const struct message_reply *reply =
		found_request(world, story_slot_of(world, node), who, &request, WORLD_SECOND);

	return reply != NULL && reply->status == STATUS_OK ? reply : NULL;
}

/* The shards of the policy that PREFIX is bound to. */
static const struct map_shard *home_shards(const struct world *world, uint32_t *count)
{
	const struct cluster_map *map = world_newest_map(world);

	return map_shards_of(map, map_binding_of(map, bytes_text(PREFIX))->policy, count);
}

/* --- making records --- */

struct erasure_polls {
	struct peer_identity who;
	struct erase_request request;
	struct bytes encoded;
	struct erase_query query;
	struct erase_start starts[WORLD_NODES_MAX];
	bool stored; /* What the confirmations must say of the target. */
	unsigned confirmations;
	bool lists_us;		 /* A confirmation has an entry for the US target, */
	struct erase_backups us; /* which is this one. Its texts have not lasted. */
};

static bool all_confirm(struct world *world, struct erasure_polls *polls)
{
	bool all = true;

	for (uint32_t i = 0; i < polls->request.node_count; i++) {
		struct erase_answer answer = { 0 };
		struct erase_backups target;
		struct unpacker targets;
		struct packer packer;
		uint8_t body[4096];

		pack_init(&packer, body, sizeof(body));
		erase_poll_encode(polls->encoded, polls->starts[i], &polls->query, &packer);
		const struct message_reply *reply =
			ask(world, &polls->who, polls->request.nodes[i].id, ERASE_VERB, &packer);

		if (reply != NULL && erase_answer_decode(reply->detail, &answer) == STATUS_OK)
			polls->starts[i] = answer.start;
		all = all && answer.outcome.confirmed;
		unpack_init(&targets, answer.outcome.confirmation.backups);
		if (answer.outcome.confirmed && answer.outcome.confirmation.replicas > 0 &&
			(!erase_backups_next(&targets, &target) || target.excluded != polls->stored))
			world_fail(world, "a confirmation is wrong about the target");
		polls->confirmations += answer.outcome.confirmed;
		if (answer.outcome.confirmed && erase_backups_next(&targets, &target)) {
			polls->lists_us = true;
			polls->us = target;
		}
	}
	return all;
}

static void request_as(struct erasure_polls *polls, const struct peer_identity *who)
{
	static uint8_t encoded[2048];
	struct packer packer;

	polls->who = *who;
	polls->request.requester_name = bytes_text(polls->who.name);
	polls->request.requester_place = bytes_text(polls->who.place.text);
	pack_init(&packer, encoded, sizeof(encoded));
	erase_request_encode(&polls->request, &packer);
	polls->encoded = pack_result(&packer);
}

/* The result lasts until the next call. */
static struct erasure_polls *plan_erasure(struct world *world, uint64_t policy, bool no_receipt)
{
	static struct erasure_polls polls;
	static char key[16];
	const struct cluster_map *map = world_newest_map(world);

	snprintf(key, sizeof(key), PREFIX "%u", run.erased_count);
	const struct erase_target target = { .kind = ERASE_KEY,
		.name = bytes_text(key),
		.shard_key = bytes_text(key),
		.no_receipt = no_receipt,
		.policy_count = 1,
		.policies = { policy } };

	polls = (struct erasure_polls){ .query = { .evidence = true, .known = target.name, .home = target.policies[0] },
		.stored = world->backups->targets[TARGET_EU].down_until_ns == 0 };
	if (erase_plan(map, &target, &polls.request) != STATUS_OK)
		abort();
	request_as(&polls, &world->admin);
	run.erased[run.erased_count++] = polls.request.name_hash;
	return &polls;
}

static const struct erasure_polls *erase_key_in(struct world *world, uint64_t policy)
{
	struct erasure_polls *polls = plan_erasure(world, policy, false);

	AWAIT(world, all_confirm(world, polls), "an erasure");
	return polls;
}

static void erase_key(struct world *world)
{
	erase_key_in(world, map_binding_of(world_newest_map(world), bytes_text(PREFIX))->policy);
}

static bool has_imported(struct world *world, uint64_t id, const struct packer *request)
{
	const struct map_shard *shard = map_shard_find(world_newest_map(world), id);
	const struct message_reply *reply = ask(world, &world->admin,
		shard->replicas[prng_below(&world->faults, shard->replica_count)].node, RESTORE_VERB_RECORDS, request);

	return reply != NULL && bytes_equal(reply->detail, bytes_of("\1", 1));
}

/* As a restore does. They are more than one read returns. */
static void import_records(struct world *world, uint64_t shard, unsigned first, unsigned end)
{
	static uint8_t body[1 + 8 + RECORDS_STEP_SIZE_MAX];
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_u8(&packer, RECORDS_IMPORT);
	pack_u64(&packer, shard);
	pack_u8(&packer, RECORDS_ADD);
	for (unsigned i = first; i < end; i++)
		erasure_record_pack(&(struct exclusion_record){ .item = { .kind = EXCLUSION_KEY,
									.hash.low = i,
									.version = i + 1,
									.origin = ancestor } },
			bytes_of(NULL, 0), &packer);
	AWAIT(world, has_imported(world, shard, &packer), "an import");
}

/* --- changing the map --- */

static bool operations_ended(const struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);

	for (uint32_t i = 0; i < map->operation_count; i++)
		if (map->operations[i].state == OPERATION_RUNNING)
			return false;
	return true;
}

/* One node of the home crashes soon after. */
static void change_map(struct world *world, struct change change)
{
	uint32_t count;

	if (found_change(world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK) {
		world_fail(world, "a change is refused: %s", found_detail());
		return;
	}
	story_wait_ms(world, prng_below(&world->faults, 1000));
	const struct map_shard *shard = home_shards(world, &count);
	const unsigned slot =
		story_slot_of(world, shard->replicas[prng_below(&world->faults, shard->replica_count)].node);

	story_kill(world, slot, prng_below(&world->faults, 2) == 0);
	story_wait_ms(world, prng_below(&world->faults, 2000));
	story_start(world, slot);
	story_wait_ms(world, 3000);
	AWAIT(world, operations_ended(world), "an operation");
}

static void bind_to(struct world *world, const char *name)
{
	static struct policy policy;
	struct change_binding binding = { .prefix_size = sizeof(PREFIX) - 1, .prefix = PREFIX };

	policy = *map_policy_by_name(world_newest_map(world), "eu-only"); /* It encloses PREFIX. */
	policy.id = policy.epoch = policy.changed_us = 0;
	policy.shards = 1;
	snprintf(policy.name, sizeof(policy.name), "%s", name);
	snprintf(binding.policy, sizeof(binding.policy), "%s", name);
	change_map(world, (struct change){ .kind = CHANGE_APPLY,
				  .policies = &policy,
				  .policy_count = 1,
				  .bindings = &binding,
				  .binding_count = 1 });
}

/* An operation may fail for the crash. */
static void resize_to(struct world *world, uint32_t wanted)
{
	uint32_t count;

	for (const struct map_shard *shards = home_shards(world, &count); count != wanted && world->failure[0] == '\0';
		shards = home_shards(world, &count)) {
		const unsigned kept = (unsigned)prng_below(&world->faults, count);

		change_map(world, (struct change){ .kind = count == 1 ? CHANGE_SHARD_SPLIT : CHANGE_SHARD_MERGE,
					  .range = { .shard = shards[kept].id,
						  .merged = count == 1 ? 0 : shards[1 - kept].id } });
		world->stats.ranges++;
	}
}

/* --- checks --- */

struct holdings {
	bool erased[ERASED_MAX], inherited[INHERITED];
	size_t batches, unmerged, distinct;
};

static void note_batch(struct world *world, const struct exclusion_batch *batch, struct holdings *found)
{
	const struct exclusion_origin origin = exclusion_batch_origin(batch);
	const struct exclusion_origin own = exclusion_origin_of(world_newest_map(world));

	for (const struct exclusion *item = batch->items; item < batch->items + batch->count; item++) {
		bool *seen = exclusion_origin_equal(&origin, &ancestor) && item->hash.low < INHERITED &&
					     item->version == item->hash.low + 1
				     ? &found->inherited[item->hash.low]
				     : NULL;

		for (unsigned i = 0; exclusion_origin_equal(&origin, &own) && i < run.erased_count; i++)
			seen = hash128_equal(item->hash, run.erased[i]) && item->version != 0 ? &found->erased[i]
											      : seen;
		if (seen == NULL) {
			world_fail(world, "a target has an exclusion that nobody made");
			return;
		}
		found->distinct += !*seen;
		*seen = true;
	}
}

static struct holdings holdings_of(struct world *world, unsigned number)
{
	struct sim_target *target = &world->backups->targets[number];
	struct backup_store *store = backup_memory_open(&target->memory);
	struct exclusion_object *objects = NULL;
	struct holdings found = { 0 };
	struct exclusion_batch batch;
	struct backup_error error;
	enum status status = exclusion_objects_list(store, &objects, &found.batches, &error);

	for (size_t i = 0; status == STATUS_OK && i < found.batches; i++) {
		status = exclusion_batch_get(store, &target->catalog, objects[i], &batch, &error);
		if (status != STATUS_OK)
			break;
		found.unmerged += !exclusion_object_is_merged(objects[i]);
		note_batch(world, &batch, &found);
		free(batch.items);
	}
	if (status != STATUS_OK)
		world_fail(world, "cannot read the exclusions: %s", error.text);
	free(objects);
	backup_store_close(store);
	return found;
}

/* The policy that PREFIX was rebound from has records too. */
static bool deliveries_are_logged(const struct world *world)
{
	const struct backup_target *target =
		backup_target_by_name(&world_newest_map(world)->backup, world->backups->targets[TARGET_EU].name);

	for (unsigned slot = 0; slot < world->node_count; slot++) {
		for (size_t i = 0; i < node_hosted_slots(world->nodes[slot].node); i++) {
			const struct hosted *hosted = node_hosted_at(world->nodes[slot].node, i);

			if (hosted != NULL &&
				!erasure_records_delivered(hosted, target, driver_records(hosted->driver)->last))
				return false;
		}
	}
	return true;
}

static void expect_records_in(struct world *world, const struct map_shard *shard, uint64_t expected, const char *when)
{
	for (unsigned i = 0; i < shard->replica_count && world->failure[0] == '\0'; i++) {
		const struct node *node = world->nodes[story_slot_of(world, shard->replicas[i].node)].node;
		const uint64_t found = driver_records(node_hosted(node, shard->id)->driver)->count;

		if (found != expected)
			world_fail(world, "a replica has %u records %s, not %u", (unsigned)found, when,
				(unsigned)expected);
	}
}

static void expect_records(struct world *world, uint64_t expected, const char *when)
{
	uint32_t count;

	story_wait_ms(world, 2000);
	expect_records_in(world, home_shards(world, &count), expected, when);
}

/* Then the nodes look for obsolete records. */
static void skip_days(struct world *world, int64_t days)
{
	for (unsigned i = 0; i < world->node_count; i++)
		world->nodes[i].wall_error_us += days * (int64_t)(DAY_S * SECOND_US);
	story_wait_ms(world, 10000 + 2 * TICK_MS);
}

/* --- the scenario --- */

static void outlast_shards(struct world *world)
{
	uint32_t count;

	bind_to(world, "first");
	erase_key(world);
	import_records(world, home_shards(world, &count)->id, 0, INHERITED - 1);
	import_records(world, home_shards(world, &count)->id, 1, INHERITED);
	resize_to(world, 2);
	while (run.erased_count < ERASED_MAX / 2 && world->failure[0] == '\0')
		erase_key(world);
	resize_to(world, 1);
	expect_records(world, run.erased_count + INHERITED, "after a merge");
	bind_to(world, "second");
	change_map(world, (struct change){ .kind = CHANGE_POLICY_DELETE, .deleted_policy = "first" });
	expect_records(world, run.erased_count + INHERITED, "after the deletion of a policy");
}

/* As a deleted policy's replica does if it has no heir. */
static bool replica_stores_all(struct world *world)
{
	uint32_t count;
	const struct map_shard *shard = home_shards(world, &count);
	struct node *node = world->nodes[story_slot_of(world, shard->replicas[0].node)].node;

	return erasure_records_store_all(node, node_hosted(node, shard->id));
}

static void reach_target(struct world *world)
{
	uint32_t count;

	AWAIT(world, replica_stores_all(world), "a replica's own delivery");
	AWAIT(world, holdings_of(world, TARGET_EU).distinct == run.erased_count + INHERITED, "the records' delivery");
	AWAIT(world, deliveries_are_logged(world), "the shards' positions");
	story_wait_ms(world, TICK_MS); /* A merge of the new batches changes their number. */
	const size_t batches = holdings_of(world, TARGET_EU).batches;
	const int leader = story_leader_slot_of(world, home_shards(world, &count)->id);

	if (leader < 0) {
		world_fail(world, "the home has no leader");
		return;
	}
	story_kill(world, (unsigned)leader, false);
	story_wait_ms(world, 3 * TICK_MS);
	story_start(world, (unsigned)leader);
	if (holdings_of(world, TARGET_EU).batches != batches)
		world_fail(world, "a new leader delivers the records again");
	if (holdings_of(world, TARGET_US).batches != 0)
		world_fail(world, "a target gets the records of a policy that it cannot hold");
}

static void roll_back_target(struct world *world)
{
	backups_add_again(world, TARGET_EU);
	story_wait_ms(world, 2 * TICK_MS);
	AWAIT(world, deliveries_are_logged(world), "the positions for a target with an identity");
	backup_memory_clear(&world->backups->targets[TARGET_EU].memory);
	backups_add_again(world, TARGET_EU);
	AWAIT(world, holdings_of(world, TARGET_EU).distinct == run.erased_count + INHERITED,
		"the records' delivery to an older copy of the target");
}

static void play(struct world *world)
{
	memset(&run, 0, sizeof(run));
	world->backups->targets[TARGET_EU].down_until_ns = UINT64_MAX;
	outlast_shards(world);
	if (world->failure[0] == '\0' && replica_stores_all(world))
		world_fail(world, "a target that is down counts as having the records");
	world->backups->targets[TARGET_EU].down_until_ns = 0;
	if (world->failure[0] == '\0')
		reach_target(world);
	if (world->failure[0] == '\0')
		roll_back_target(world);
	if (world->failure[0] != '\0')
		return;
	skip_days(world, 29);
	expect_records(world, run.erased_count + INHERITED, "before a month has passed");
	skip_days(world, 2);
	expect_records(world, 0, "that no backup needs");
	(void)backups_complete(world, true);
	erase_key(world);
	skip_days(world, 31);
	expect_records(world, 1, "while an older backup exists");
	AWAIT(world, world_newest_map(world)->backup.run.id == 0, "the end of a backup");
	backups_change_target(world, TARGET_EU, BACKUP_REMOVE_TARGET);
	skip_days(world, 1);
	expect_records(world, 1, "while a removed target has an older backup");
	backups_change_target(world, TARGET_EU, BACKUP_FORGET_TARGET);
	skip_days(world, 1);
	expect_records(world, 0, "once the removed target is forgotten");
	backups_add_again(world, TARGET_EU);
}

/* --- a target with a deadline --- */

enum { DEADLINE_S = 120 };

static const struct backup_target *eu_target(const struct world *world)
{
	return backup_target_by_name(&world_newest_map(world)->backup, world->backups->targets[TARGET_EU].name);
}

static bool has_backup(struct world *world, uint64_t id)
{
	return backup_memory_find(&world->backups->targets[TARGET_EU].memory,
		       backup_name_manifest(world_newest_map(world)->cluster, id).text) != NULL;
}

static void set_deadline(struct world *world)
{
	struct backup_change schedule = { .action = BACKUP_SET_SCHEDULE,
		.set_schedule.schedule = { .every_s = DAY_S, .keep_s = 30 * DAY_S, .erase_within_s = DEADLINE_S } };
	struct backup_change_bytes storage;
	struct change change;

	memcpy(schedule.set_schedule.name, eu_target(world)->name, sizeof(schedule.set_schedule.name));
	backup_change_wrap(&schedule, &storage, &change);
	change_map(world, change);
	AWAIT(world, eu_target(world)->scheduled_us != 0 && world_newest_map(world)->backup.run.id == 0,
		"the schedule");
}

/* Damages the chunks of every later full backup before the cluster can verify it. Returns whether meta has been told.
 */
static bool reports_despite_damage(struct world *world, uint64_t intact)
{
	const struct backup_memory *memory = &world->backups->targets[TARGET_EU].memory;
	struct backup_parsed_name name;

	for (size_t i = 0; i < memory->count; i++) {
		backup_name_parse(memory->objects[i].name, &name);
		if (name.kind == BACKUP_OBJECT_CHUNK && name.chunk.base > intact)
			memset(memory->objects[i].content->data + memory->objects[i].content->size - 8, 0, 8);
	}
	return strstr(eu_target(world)->deadline.problem, "complete and verified") != NULL;
}

static void play_deadline(struct world *world)
{
	memset(&run, 0, sizeof(run));
	bind_to(world, "first");
	set_deadline(world);
	const uint64_t first = backups_complete(world, true).id;

	story_wait_ms(world, DEADLINE_S * 1000);
	if (!has_backup(world, first))
		world_fail(world, "a deadline deletes a backup although nothing was erased");
	const uint64_t erased_ns = world->now_ns;

	while (run.erased_count < ERASED_MAX - 2 && world->failure[0] == '\0')
		erase_key(world);
	resize_to(world, 2);
	AWAIT(world, holdings_of(world, TARGET_EU).unmerged < EXCLUSION_MERGE_MIN, "a merge of the exclusions");
	if (holdings_of(world, TARGET_EU).distinct != run.erased_count)
		world_fail(world, "a merge has lost an exclusion");
	while (has_backup(world, first) && world->now_ns < erased_ns + DEADLINE_S * SECOND_NS &&
		world->failure[0] == '\0')
		story_wait_ms(world, STEP_MS);
	if (has_backup(world, first))
		world_fail(world, "a backup outlasts the deadline: %s", eu_target(world)->deadline.problem);
	story_wait_ms(world, DEADLINE_S * 1000);
	if (eu_target(world)->deadline.problem[0] != '\0')
		world_fail(world, "a deadline that was met has a problem: %s", eu_target(world)->deadline.problem);
	const uint64_t second = backups_complete(world, false).id;

	erase_key(world);
	story_wait_ms(world, DEADLINE_S * 1000 / 3);
	AWAIT(world, reports_despite_damage(world, second), "the report of a damaged backup");
	if (!has_backup(world, second))
		world_fail(world, "a damaged backup has replaced an intact one"); /* BD2 */
	AWAIT(world, !has_backup(world, second) && eu_target(world)->deadline.problem[0] == '\0', "an intact backup");
	erase_key(world); /* The damaged backups then go too, before the final check reads them. */
	story_wait_ms(world, DEADLINE_S * 1000);
}

/* --- a policy that gets its shards late --- */

enum { LATE_SHARDS = 3 };

static void apply_late_policy(struct world *world, bool placeable)
{
	static struct policy policy;

	policy = *map_policy_by_name(world_newest_map(world), "eu-only");
	policy.id = policy.epoch = policy.changed_us = 0;
	policy.shards = LATE_SHARDS;
	snprintf(policy.name, sizeof(policy.name), "late");
	if (!placeable) {
		policy.copies = COPIES_MAX;
		policy.spread = SPREAD_REGION;
	}
	change_map(world,
		(struct change){ .kind = CHANGE_APPLY, .awaits_nodes = true, .policies = &policy, .policy_count = 1 });
}

static void play_held(struct world *world)
{
	struct backup_change adoption = { .action = BACKUP_ADD_ANCESTORS,
		.add_ancestors.ancestors = { .count = 1, .at = { { .cluster = "old" } } } };
	struct backup_change_bytes storage;
	struct change change;
	uint32_t count;

	memset(&run, 0, sizeof(run));
	backup_change_wrap(&adoption, &storage, &change);
	change_map(world, change);
	apply_late_policy(world, false);
	if (world->failure[0] != '\0')
		return;
	const uint64_t late = map_policy_by_name(world_newest_map(world), "late")->id;

	while (run.erased_count < ERASED_MAX && world->failure[0] == '\0')
		erase_key_in(world, late);
	if (world_newest_map(world)->inventory->held_count != ERASED_MAX)
		world_fail(world, "meta does not hold the records of confirmed erasures");
	apply_late_policy(world, true);
	AWAIT(world, world_newest_map(world)->inventory->held_count == 0, "the shards to take the records");
	AWAIT(world, holdings_of(world, TARGET_EU).distinct == ERASED_MAX, "the records' delivery");
	story_wait_ms(world, 2000);
	for (unsigned i = 0; i < LATE_SHARDS && world->failure[0] == '\0'; i++)
		expect_records_in(
			world, map_shards_of(world_newest_map(world), late, &count) + i, ERASED_MAX, "from meta");
}

/* --- an heir whose nodes do not use the target --- */

#define VAULT "us/vault"

/* Then only the nodes in the US use a target there, unless its history says more. */
static void forbid_vault(struct world *world)
{
	static struct policy policy;
	const char *why;

	policy = *map_policy_by_name(world_newest_map(world), "world");
	policy.id = policy.epoch = policy.changed_us = 0;
	if (!selector_parse(VAULT, &policy.never_in.at[policy.never_in.count++], &why))
		abort();
	change_map(world, (struct change){ .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 });
}

/* Adds the removed target with the history that backups of the policy give it. */
static void add_vault(struct world *world, uint64_t policy)
{
	struct backup_target *target = &world->backups->targets[TARGET_US].removed;

	target->place = (struct place){ VAULT };
	memset(target->history, 0, sizeof(target->history));
	backup_history_add(target, policy);
	backups_add_again(world, TARGET_US);
}

static uint64_t records_in_all_replicas(const struct world *world)
{
	uint64_t count = 0;

	for (unsigned slot = 0; slot < world->node_count; slot++) {
		for (size_t i = 0; i < node_hosted_slots(world->nodes[slot].node); i++) {
			const struct hosted *hosted = node_hosted_at(world->nodes[slot].node, i);

			count += hosted != NULL ? driver_records(hosted->driver)->count : 0;
		}
	}
	return count;
}

/* Gives each shard that has records a later one, which no backup needs. */
static void add_obsolete_records(struct world *world)
{
	for (unsigned slot = 0; slot < world->node_count; slot++) {
		for (size_t i = 0; i < node_hosted_slots(world->nodes[slot].node); i++) {
			const struct hosted *hosted = node_hosted_at(world->nodes[slot].node, i);

			if (hosted != NULL && driver_records(hosted->driver)->count > 0)
				import_records(world, hosted->group, 0, 1);
		}
	}
}

/* Erases a key of a new policy and deletes that, while the target is down or removed. Returns the policy's ID. */
static uint64_t miss_an_erasure(struct world *world, bool removes)
{
	apply_late_policy(world, true);
	if (world->failure[0] != '\0')
		return 0;
	const uint64_t late = map_policy_by_name(world_newest_map(world), "late")->id;

	backups_change_target(world, TARGET_US, BACKUP_REMOVE_TARGET);
	add_vault(world, late);
	if (removes)
		backups_change_target(world, TARGET_US, BACKUP_REMOVE_TARGET);
	erase_key_in(world, late);
	change_map(world, (struct change){ .kind = CHANGE_POLICY_DELETE, .deleted_policy = "late" });
	story_wait_ms(world, 10000);
	return late;
}

static void play_heir(struct world *world)
{
	memset(&run, 0, sizeof(run));
	forbid_vault(world);
	world->backups->targets[TARGET_US].down_until_ns = UINT64_MAX;
	(void)miss_an_erasure(world, false);
	const uint64_t inherited = records_in_all_replicas(world);

	add_obsolete_records(world);
	skip_days(world, 31);
	if (records_in_all_replicas(world) > inherited)
		world_fail(world, "an inherited record keeps an heir from pruning later ones");
	if (inherited == 0 || records_in_all_replicas(world) < inherited)
		world_fail(world, "an heir drops a record for a target that it cannot list");
	if (world->failure[0] != '\0')
		return;
	const uint64_t deleted = miss_an_erasure(world, true);

	world->backups->targets[TARGET_US].down_until_ns = 0;
	add_vault(world, deleted);
	AWAIT(world, holdings_of(world, TARGET_US).distinct == run.erased_count, "the delivery of inherited records");
}

/* --- map changes that a recovery of meta undoes --- */

/* What the lost nodes have left in the US target. */
enum lost_change { LOST_NOTHING, LOST_WIDENING, LOST_REBIND };

static void put_abroad(struct world *world, struct backup_name name, struct bytes content)
{
	struct sim_target *target = &world->backups->targets[TARGET_US];
	struct backup_store *store = backup_memory_open(&target->memory);
	struct backup_error error;

	if (backup_blob_put(store, name.text, &target->catalog, &(struct backup_salt){ 0 }, content, &error) !=
		STATUS_OK)
		world_fail(world, "cannot write to the target: %s", error.text);
	backup_store_close(store);
}

/* The first object of a backup that the survivors never heard of. */
static void begin_lost_backup(struct world *world, const char *policy)
{
	const struct cluster_map *map = world_newest_map(world);
	struct backup_stream_id stream = { .number = map->id_next };
	const struct backup_chunk chunk = { map->id_next + 1, 1, { 0, UINT64_MAX, 1, 1 }, BACKUP_CURSOR_START, 7, 0 };

	memcpy(stream.cluster, map->cluster, sizeof(stream.cluster));
	snprintf(stream.policy, sizeof(stream.policy), "%s", policy);
	put_abroad(world, backup_name_chunk(&stream, &chunk), bytes_text("rows"));
}

static void archive_lost_rebind(struct world *world, const char *policy)
{
	struct buffer *encoded = backup_rules_encode(world_newest_map(world));
	struct cluster_map *lost;

	if (backup_rules_decode(buffer_bytes(encoded), &lost, &(struct backup_error){ 0 }) != STATUS_OK)
		abort();
	buffer_unref(encoded);
	lost->epoch += 10;
	lost->bindings[map_binding_of(lost, bytes_text(PREFIX)) - lost->bindings].policy =
		map_policy_by_name(lost, policy)->id;
	encoded = backup_rules_encode(lost);
	put_abroad(world, backup_name_rules(lost->cluster, 1, lost->epoch, 0), buffer_bytes(encoded));
	buffer_unref(encoded);
	backup_rules_free(lost);
}

/* Loses meta's voters outside the EU and one inside it. Returns the ID of the one in the US. */
static uint64_t recover_meta(struct world *world)
{
	struct operator_orders orders = { .scope = META_GROUP };
	uint64_t abroad = 0;

	for (unsigned slot = 0; slot < world->node_count; slot++) {
		const struct map_node *node = story_in_map(world, slot);

		if (!node->meta_voting || place_within(&node->place, "eu/de") || place_within(&node->place, "eu/se"))
			continue;
		orders.lost |= UINT64_C(1) << slot;
		abroad = place_within(&node->place, "us") ? node->id : abroad;
	}
	for (unsigned slot = 0; slot < world->node_count; slot++)
		if (orders.lost >> slot & 1)
			story_kill(world, slot, true);
	story_wait_ms(world, 3000);
	if (!operator_recover(world, &orders))
		return 0;
	orders.scope = RECOVER_ALL_SHARDS;
	story_wait_ms(world, 2000);
	if (operator_plan(world, &orders) != STATUS_CONFLICT)
		(void)operator_recover(world, &orders);
	return abroad;
}

/* The fenced node in the EU goes first, so that the map shows no reason to wait for another. */
static void expect_wait_for(struct world *world, uint64_t policy, uint64_t abroad)
{
	for (unsigned slot = 0; slot < world->node_count; slot++) {
		const struct world_node *node = &world->nodes[slot];

		if (node->fenced && place_within(&node->who.place, "eu") &&
			!(story_insist(world, CHANGE_NODE_STATE, node->id, NODE_DRAINING) &&
				story_insist(world, CHANGE_NODE_REMOVE, node->id, 0)))
			return;
	}
	story_wait_ms(world, 2000);
	if (erase_request_node(&plan_erasure(world, policy, false)->request, abroad) == NULL)
		world_fail(world, "a receipt does not wait for a fenced node outside the policy's places");
	run.erased_count = 0;
	struct erasure_polls *older = plan_erasure(world, policy, true);

	for (unsigned i = 0; i < 40; i++) {
		(void)all_confirm(world, older);
		story_wait_ms(world, 250);
	}
	if (older->confirmations > 0)
		world_fail(world, "a request that omits a fenced node is confirmed");
	if (holdings_of(world, TARGET_EU).distinct != 1)
		world_fail(world, "a request that omits a fenced node is not carried out");
}

static void decommission_fenced(struct world *world)
{
	for (unsigned slot = 0; slot < world->node_count; slot++) {
		const struct map_node *node = story_in_map(world, slot);
		const uint64_t id = world->nodes[slot].id;

		if (node != NULL && node_awaits_decommission(node) &&
			!(story_insist(world, CHANGE_NODE_STATE, id, NODE_DRAINING) &&
				story_insist(world, CHANGE_NODE_REMOVE, id, 0)))
			return;
	}
	story_wait_ms(world, 5000);
}

/* No node is told the key, so its exclusion counts only for the policy. */
static const struct erasure_polls *erase_key_as_client(struct world *world, uint64_t policy)
{
	struct erasure_polls *polls = plan_erasure(world, policy, false);
	struct peer_identity client = world->nodes[story_slot_of(world, polls->request.nodes[0].id)].who;

	client.role = PEER_CLIENT;
	polls->query.known = bytes_text(PREFIX);
	request_as(polls, &client);
	AWAIT(world, all_confirm(world, polls), "a client's erasure");
	return polls;
}

static void play_lost(struct world *world, enum lost_change change)
{
	struct sim_target *us = &world->backups->targets[TARGET_US];
	const uint64_t policy = map_policy_by_name(world_newest_map(world), "eu-only")->id;

	memset(&run, 0, sizeof(run));
	story_wait_ms(world, 5000);
	world->silent = ~0U;
	story_wait_ms(world, 3000);
	if (change != LOST_NOTHING)
		begin_lost_backup(world, change == LOST_REBIND ? "world" : "eu-only");
	if (change == LOST_REBIND)
		archive_lost_rebind(world, "world");
	us->down_until_ns = UINT64_MAX;
	const uint64_t abroad = recover_meta(world);

	if (world->failure[0] != '\0')
		return;
	expect_wait_for(world, policy, abroad);
	decommission_fenced(world);
	const struct erasure_polls *polls = erase_key_in(world, policy);

	if (!polls->lists_us || polls->us.excluded)
		world_fail(world, "a receipt is complete before a target is searched");
	us->down_until_ns = 0;
	AWAIT(world, backup_target_by_name(&world_newest_map(world)->backup, us->name)->lost_after_epoch == 0,
		"the search");
	story_wait_ms(world, 2 * TICK_MS);
	polls = erase_key_in(world, policy);
	if (change == LOST_NOTHING ? polls->lists_us : !polls->us.excluded || polls->us.count != 1)
		world_fail(world, "a receipt is wrong about what the searched target holds");
	if (holdings_of(world, TARGET_US).distinct != (change == LOST_NOTHING ? 0 : run.erased_count))
		world_fail(world, "the searched target has the wrong exclusions");
	if (erase_key_as_client(world, policy)->us.excluded != (change == LOST_WIDENING))
		world_fail(world, "a receipt is wrong about whether one policy's exclusion covers the searched target");
	backup_memory_clear(&us->memory);
	world->silent = 0;
}

static void play_lost_nothing(struct world *world)
{
	play_lost(world, LOST_NOTHING);
}

static void play_lost_widening(struct world *world)
{
	play_lost(world, LOST_WIDENING);
}

static void play_lost_rebind(struct world *world)
{
	play_lost(world, LOST_REBIND);
}

static void records_knobs(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->backups = knobs->clock_jumps = true;
	knobs->wide = knobs->follow = knobs->watched = knobs->outside = knobs->witness = false;
	knobs->clients_per_region = 1;
	knobs->cold = 0;
}

/* Meta has a voter in each of five regions, and every region has a spare node. */
static void lost_knobs(struct world_knobs *knobs)
{
	records_knobs(knobs);
	knobs->regions = 5;
	knobs->nodes_per_region = 2;
	knobs->clock_jumps = knobs->clock_steps = false;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
}

static void deadline_knobs(struct world_knobs *knobs)
{
	records_knobs(knobs);
	knobs->clock_jumps = knobs->clock_steps = false;
}

static const struct scenario scenarios[] = {
	{ "backup-deadline", "exclusions are merged, and a verified backup replaces those from before an erasure",
		deadline_knobs, play_deadline },
	{ "erasure-records", "records outlast their shards and policy, reach the target, and go when unneeded",
		records_knobs, play },
	{ "held-records", "meta holds records until their policy has shards, and every shard then gets them",
		records_knobs, play_held },
	{ "inherited-records", "an heir keeps records for a target that it does not use, and a re-added one gets them",
		records_knobs, play_heir },
	{ "lost-no-change", "after a recovery of meta, receipts need a target abroad only until it is searched",
		lost_knobs, play_lost_nothing },
	{ "lost-widening", "a target gets the exclusions of a policy that only a lost change allowed there", lost_knobs,
		play_lost_widening },
	{ "lost-rebind", "a target gets the exclusions of keys that only a lost change had rebound", lost_knobs,
		play_lost_rebind },
};
const struct stories stories_records = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
