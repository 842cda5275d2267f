/* See operator.h. */
#define _GNU_SOURCE
#include "tests/sim/operator.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/node/node_internal.h"
#include "tests/sim/checkers.h"
#include "tests/sim/drains.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/found.h"
#include "tests/sim/story.h"
#include "tools/recovery/procedure.h"

enum { ATTEMPTS_MAX = 30, PAUSE_MS = 100, PAUSES_MAX = 300 };

struct attempt {
	struct world *world;
	const struct operator_orders *orders;
	struct cluster_map *map;
	unsigned pauses;
	const char *crash_verb; /* The attempt ends at a request with this verb; NULL: never. */
	unsigned crash_skips;	/* That many such requests pass first. */
	bool crashed;
};

static bool reaches(const struct attempt *attempt, unsigned slot)
{
	return !attempt->crashed && slot < attempt->world->node_count && attempt->world->nodes[slot].node != NULL &&
	       !(attempt->orders->lost >> slot & 1);
}

/* A lost node that still has a survivor's promise may hold a lease. */
static void check_promises(const struct attempt *attempt)
{
	struct world *world = attempt->world;
	for (unsigned i = 0; i < world->node_count; i++) {
		for (unsigned j = 0; reaches(attempt, i) && j < world->node_count; j++) {
			struct world_node *survivor = &world->nodes[i];
			if (world->nodes[j].fenced && liveness_promised_until_ns(survivor->node->liveness,
							      world->nodes[j].id) > node_now(survivor).now_ns)
				world_fail(world, "a group is rebuilt while node %u still supports lost node %u", i, j);
		}
	}
}

/* Q13. The rebuilt replica itself may already lead again when the order is repeated. */
static void check_leases(const struct attempt *attempt, struct bytes body)
{
	struct world *world = attempt->world;
	struct rebuild_order order;
	struct unpacker unpacker;

	unpack_init(&unpacker, body);
	rebuild_order_decode(&unpacker, &order);
	for (unsigned i = 0; i < world->node_count; i++) {
		const struct group *group = reaches(attempt, i) ? node_group(world->nodes[i].node, order.group) : NULL;

		if (group != NULL && group_last_position(group).index < order.base.index &&
			group_may_read(group, node_now(&world->nodes[i]).now_ns))
			world_fail(world, "a group is rebuilt while node %u still has its lease", i);
		const struct hosted *hosted = group != NULL ? node_hosted(world->nodes[i].node, order.group) : NULL;

		/* Without a fence, damaged copies could elect a leader after a restart. */
		if (hosted != NULL && order.lost.count == 0 && driver_engine_damaged(hosted->driver) &&
			!engine_model_is_blank(world->nodes[i].dir, driver_replica_id(hosted->driver)))
			world_fail(world, "a group is rebuilt while node %u keeps its damaged copy", i);
	}
}

/* The request is under way, or has just arrived, when its node loses power and the operator's terminal dies. */
static void crash_during(struct attempt *attempt, unsigned slot, const struct message *request)
{
	struct world *world = attempt->world;
	(void)found_request(world, slot, &world->admin, request, prng_below(&world->faults, 2000000));
	story_kill(world, slot, true);
	story_start(world, slot);
	attempt->crashed = true;
}

static void ask(void *arg, const struct node_set *nodes, const char *verb, struct bytes body,
	recovery_answer_fn *answered, void *answered_arg)
{
	struct attempt *attempt = arg;
	struct world *world = attempt->world;
	const struct message request = { .kind = MESSAGE_ADMIN, .admin = { bytes_text(verb), body, 1000 } };
	if (strcmp(verb, REBUILD_VERB_REBUILD) == 0) {
		check_promises(attempt);
		check_leases(attempt, body);
	}
	for (unsigned i = 0; i < nodes->count; i++) {
		const unsigned slot = story_slot_of(world, nodes->ids[i]);
		if (reaches(attempt, slot) && attempt->crash_verb != NULL && strcmp(verb, attempt->crash_verb) == 0 &&
			attempt->crash_skips-- == 0)
			crash_during(attempt, slot, &request);
		const struct message_reply *reply =
			reaches(attempt, slot) ? found_request(world, slot, &world->admin, &request, WORLD_SECOND)
					       : NULL;
		if (reply != NULL && memmem(reply->detail.data, reply->detail.size, "seg/", strlen("seg/")) != NULL)
			world_fail(world, "node %u has sent a name of subject_rig.h to domctl", slot);
		if (reply == NULL)
			answered(answered_arg, nodes->ids[i], STATUS_TIMED_OUT, bytes_text("no answer"));
		else
			answered(answered_arg, nodes->ids[i], (enum status)reply->status, reply->detail);
	}
}

static const struct cluster_map *newest_map(void *arg, uint64_t epoch)
{
	const struct attempt *attempt = arg;
	for (unsigned i = 0; i < attempt->world->node_count; i++) {
		const struct cluster_map *map = reaches(attempt, i) ? node_map(attempt->world->nodes[i].node) : NULL;
		const bool wanted = attempt->map->epoch == 0 || attempt->map->epoch < epoch;
		if (wanted && map != NULL && map->epoch > attempt->map->epoch && !cluster_map_copy(map, attempt->map))
			abort();
	}
	return attempt->map->epoch == 0 ? NULL : attempt->map;
}

static enum status change_map(void *arg, struct change *change, char why[RECOVERY_TEXT_MAX])
{
	const struct attempt *attempt = arg;
	const enum status status = found_change(attempt->world, change, 10 * (uint64_t)WORLD_SECOND);
	snprintf(why, RECOVERY_TEXT_MAX, "%s", found_detail());
	return status;
}

static bool pause_briefly(void *arg)
{
	struct attempt *attempt = arg;
	story_wait_ms(attempt->world, PAUSE_MS);
	return attempt->world->failure[0] == '\0' && attempt->pauses++ < PAUSES_MAX;
}

static void announce(struct world *world, const struct recovery *recovery)
{
	for (unsigned i = 0; i < recovery->lost.count; i++)
		world_node_by_id(world, recovery->lost.ids[i])->fenced = true;
	for (size_t i = 0; i < recovery->target_count; i++)
		checkers_rebuilding(world, recovery->targets[i].group);
}

/* `*planned` says whether there was anything to recover. */
static enum status run_attempt(struct attempt *attempt, bool confirmed, bool *planned)
{
	struct recovery *recovery = calloc(1, sizeof(*recovery));
	void *memory = calloc(1, cluster_map_size(&map_limits_default));
	if (recovery == NULL || memory == NULL)
		abort();
	attempt->map = cluster_map_init(memory, &map_limits_default);
	recovery->io = (struct recovery_io){ attempt, ask, newest_map, change_map, pause_briefly };
	recovery->starts_empty = attempt->orders->starts_empty;
	*planned = recovery_plan(recovery, attempt->orders->scope);
	if (*planned && confirmed) {
		announce(attempt->world, recovery);
		if (attempt->orders->confirmed != NULL)
			attempt->orders->confirmed(attempt->world, attempt->orders);
		(void)recovery_run(recovery);
	}
	const enum status status = recovery->status;
	world_log(attempt->world, "recovery of %zu groups: %s %s", recovery->target_count, status_name(status),
		recovery->why);
	recovery_free(recovery);
	free(recovery);
	free(memory);
	return status;
}

enum status operator_plan(struct world *world, const struct operator_orders *orders)
{
	struct attempt attempt = { .world = world, .orders = orders };
	bool planned;
	return run_attempt(&attempt, false, &planned);
}

void operator_check(struct world *world, uint64_t lost, struct check *check)
{
	static void *memory;
	const size_t size = cluster_map_size(&map_limits_default);
	const struct operator_orders orders = { .lost = lost };
	struct attempt attempt = { .world = world, .orders = &orders };
	free(memory);
	if ((memory = calloc(1, size)) == NULL)
		abort();
	attempt.map = cluster_map_init(memory, &map_limits_default);
	check->io = (struct recovery_io){ &attempt, ask, newest_map, change_map, pause_briefly };
	check->ticket = world->now_ns;
	if (!check_run(check))
		world_fail(world, "the check fails: %s", check->why);
	check->io.arg = NULL;
	for (const struct check_line *line = check->lines; line < check->lines + check->line_count; line++)
		world_log(world, "finding %u in state %u: %llu in shard %llx", line->kind, line->state,
			(unsigned long long)line->count, (unsigned long long)line->shard);
}

/* The last step of `domctl shard recover`. */
static bool reconcile(struct world *world, const struct operator_orders *orders)
{
	struct check check = { .repairs = true, .only_recovered = true };
	if (orders->scope == META_GROUP || orders->skips_repair ||
		!map_feature(world_newest_map(world), FEATURE_RECONCILE))
		return true;
	operator_check(world, orders->lost, &check);
	for (const struct check_line *line = check.lines; line < check.lines + check.line_count; line++)
		if (line->state != FINDING_REPAIRED && line->kind != FINDING_TRANSACTIONS_STUCK)
			world_fail(world, "the recovery leaves finding %u in shard %llx", line->kind,
				(unsigned long long)line->shard);
	check_free(&check);
	return world->failure[0] == '\0';
}

bool operator_recover(struct world *world, const struct operator_orders *orders)
{
	bool begun = false;
	for (unsigned i = 0; i < ATTEMPTS_MAX && world->failure[0] == '\0'; i++) {
		struct attempt attempt = { .world = world, .orders = orders };
		bool planned;
		if (i < orders->crashes) {
			attempt.crash_verb = i % 2 == 0 ? REBUILD_VERB_FENCE : REBUILD_VERB_REBUILD;
			attempt.crash_skips = (unsigned)prng_below(&world->faults, i % 2 == 0 ? 6 : 3);
			if (i % 2 == 0 && orders->lost == 0) {
				attempt.crash_verb = REBUILD_VERB_DISCARD;
				attempt.crash_skips /= 2;
			}
		}
		const enum status status = run_attempt(&attempt, true, &planned);
		/* An interrupted attempt may have got far enough. */
		if (status == STATUS_OK || (begun && !planned && status == STATUS_CONFLICT))
			return reconcile(world, orders);
		begun |= planned;
		story_wait_ms(world, 3000);
	}
	world_fail(world, "the recovery never succeeds");
	return false;
}

void operator_replace_fenced(struct world *world)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		const uint64_t id = world->nodes[i].id;
		if (world->nodes[i].fenced && !(story_insist(world, CHANGE_NODE_STATE, id, NODE_DRAINING) &&
						      story_insist(world, CHANGE_NODE_REMOVE, id, 0)))
			return;
	}
	for (unsigned round = 0; round < 30; round++) {
		story_wait_ms(world, 500);
		drains_replace(world);
		found_joins(world);
	}
}
