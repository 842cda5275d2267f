/* The placement controller together with meta, on the model in autopilot_model.h, with the default settings. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/autopilot/waiting.h"
#include "tests/unit/replication/autopilot_model.h"

enum { HOUR = 3600, DEAD_AFTER = 300, COOLDOWN = 300 };

/* Three regions and one policy with a copy in each. */
static struct model *three_regions(uint64_t seed, unsigned nodes, uint64_t bytes)
{
	struct model *model = model_new(seed, 3, nodes);
	model_policy(model, policy_of("eu", "eu", 3, SPREAD_REGION));
	model_spread(model->bytes[0], 0, SLICES, bytes);
	model_run(model, 60);
	return model;
}

static bool is_dead(const struct model *model, unsigned node)
{
	return controller_dead(&model->map->controller, model->map->nodes[node].id) != NULL;
}

static bool is_empty(const struct model *model, unsigned node)
{
	return !map_shard_on(model->map, model->map->nodes[node].id);
}

static enum wait_reason why_waiting(const struct model *model, unsigned node)
{
	const struct map_shard *shard = map_shard_on(model->map, model->map->nodes[node].id);
	const struct map_replica *replica =
		map_replica_on(shard->wanted, shard->wanted_count, model->map->nodes[node].id);
	struct replacer replacer;
	replacer_init(&replacer, model->map);
	replacer_select(&replacer, shard);
	return replica_wait_reason(&replacer, (unsigned)(replica - shard->wanted));
}

static void assert_level(const struct model *model, bool rate, unsigned percent)
{
	uint64_t least = UINT64_MAX, most = 0;
	for (unsigned i = 0; i < model->map->node_count; i++) {
		const uint64_t amount = model_on_node(model, rate, i);
		least = amount < least ? amount : least;
		most = amount > most ? amount : most;
	}
	if (most * 100 > least * (100 + percent))
		fail_msg("nodes have from %llu to %llu", (unsigned long long)least, (unsigned long long)most);
}

static struct change decision_of(const struct model *model, struct decision decision)
{
	decision.epoch = model->map->epoch;
	return (struct change){ .kind = CHANGE_AUTOPILOT_DECISION, .decision = decision };
}

static void mark_dead(struct model *model, unsigned node)
{
	const struct decision dead = { .kind = DECISION_NODE_DEAD, .from = model->map->nodes[node].id };
	model->down[node] = true;
	assert_int_equal(model_change(model, decision_of(model, dead)).status, STATUS_OK);
}

/* --- dead nodes --- */

static void test_small_idle_cluster_is_left_alone(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 3, 10 * MIB);
	model_add_node(model, 0, 'b');
	assert_int_equal(model_run(model, 2 * HOUR), 0);
	model_free(model);
}

static void test_dead_node_is_replaced_and_used_again(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 6, 1024 * MIB);
	assert_true(model->map->nodes[1].meta_voter);
	model->down[1] = true;
	assert_int_equal(model_run(model, DEAD_AFTER - 10), 0);
	model_run(model, 120);
	assert_true(is_dead(model, 1));
	assert_true(is_empty(model, 1));
	assert_false(model->map->nodes[1].meta_voter);
	assert_true(model->map->nodes[4].meta_voter);
	model->down[1] = false;
	model_run(model, HOUR);
	assert_false(is_dead(model, 1));
	assert_level(model, false, 20);
	model_free(model);
}

static void test_a_node_is_silent_long_before_it_is_dead(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 6, 0);
	model->down[4] = true;
	model_run(model, 45);
	assert_false(is_dead(model, 4));
	for (uint32_t i = 0; i < model->map->node_count; i++)
		assert_int_equal(controller_is_silent(model->controller, model->map->nodes[i].id), i == 4);
	model->down[4] = false;
	model_run(model, 15);
	assert_false(controller_is_silent(model->controller, model->map->nodes[4].id));
	model_free(model);
}

static void test_new_leader_gathers_its_own_evidence(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 6, 0);
	model->down[4] = true;
	model_run(model, DEAD_AFTER - 20);
	model_elect(model);
	assert_int_equal(model_run(model, DEAD_AFTER), 0);
	model_run(model, 5);
	assert_true(is_dead(model, 4));
	model_free(model);
}

static void test_stalled_leader_has_no_evidence(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 6, 0);
	model->now_us += 2 * DEAD_AFTER * SECOND;
	assert_int_equal(model_run(model, HOUR), 0);
	model_free(model);
}

static void test_waits_for_a_compliant_node(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 3, 0);
	model->down[0] = true;
	assert_int_equal(model_run(model, HOUR), 1);
	assert_int_equal(vote_wait_reason(model->map), WAIT_NO_NODE);
	model_add_node(model, 3, 'a'); /* Outside store_in. */
	model_add_node(model, 1, 'b'); /* In a region that has a copy. */
	model_run(model, HOUR);
	assert_int_equal(model->made[DECISION_REPAIR], 0);
	assert_int_equal(why_waiting(model, 0), WAIT_NO_NODE);
	model_add_node(model, 0, 'b');
	model_run(model, 180);
	assert_true(is_empty(model, 0));
	assert_int_equal(model->moving_max, 4);
	model_free(model);
}

static void test_holds_back_in_a_mass_failure(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 9, 0);
	model->down[3] = model->down[6] = true;
	model_run(model, 100); /* The third is not dead yet when the first two are. */
	model->down[7] = true;
	model_run(model, HOUR);
	model_elect(model);
	model_run(model, HOUR);
	assert_true(model->map->controller.holding);
	assert_int_equal(model->made[DECISION_REPAIR] + model->made[DECISION_RELEASE], 0);
	model->down[7] = false;
	model_run(model, 300);
	assert_true(is_empty(model, 3) && is_empty(model, 6));
	model_free(model);
}

static void test_repair_leaves_a_destination_that_died(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 12, 0);
	model->down[3] = true;
	while (model->made[DECISION_REPAIR] == 0)
		model_run(model, 1);
	const struct controller_state *log = &model->map->controller;
	const unsigned second = node_position(model->map, log->decisions[log->decision_count - 1].to);
	model->down[second] = true;
	model_run(model, 2 * DEAD_AFTER);
	assert_true(is_empty(model, 3) && is_empty(model, second));
	model_free(model);
}

static void test_pause(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 6, 8192 * MIB);
	const struct decision split = { .kind = DECISION_SPLIT_SIZE, .shard = model->map->shards[0].id };
	model_change(model, (struct change){ .kind = CHANGE_AUTOPILOT_PAUSE, .paused = 1 });
	assert_refused(model_change(model, decision_of(model, split)), STATUS_CONFLICT, "paused");
	model->down[1] = true;
	model_elect(model);
	assert_int_equal(model_run(model, HOUR), 1);
	assert_int_equal(why_waiting(model, 1), WAIT_PAUSED);
	struct cluster_map *copy = map_new();
	assert_true(cluster_map_copy(model->map, copy));
	copy = reopened(copy);
	assert_true(copy->controller.paused);
	assert_int_equal(copy->controller.dead_count, 1);
	free(copy);
	model_change(model, (struct change){ .kind = CHANGE_AUTOPILOT_PAUSE });
	model_run(model, 120);
	assert_true(is_empty(model, 1));
	model_free(model);
}

/* --- what meta refuses --- */

static void test_meta_checks_decisions(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 3, 0);
	const struct map_node *nodes = model->map->nodes;
	const unsigned outside = model_add_node(model, 3, 'a'), crowded = model_add_node(model, 1, 'b');
	const unsigned spare = model_add_node(model, 0, 'b'), dead = model_add_node(model, 0, 'c');
	struct decision move = {
		.kind = DECISION_BALANCE_BYTES, .shard = model->map->shards[0].id, .from = nodes[0].id
	};
	mark_dead(model, dead);
	const unsigned forbidden[] = { outside, crowded, dead };
	for (unsigned i = 0; i < 3; i++) {
		move.to = nodes[forbidden[i]].id;
		assert_refused(model_change(model, decision_of(model, move)), STATUS_CONFLICT, "cannot hold");
	}
	move.to = nodes[spare].id;
	move.kind = DECISION_REPAIR;
	assert_refused(model_change(model, decision_of(model, move)), STATUS_CONFLICT, "not dead");
	move.kind = DECISION_BALANCE_BYTES;
	const struct change stale =
		decision_of(model, (struct decision){ .kind = DECISION_SPLIT_SIZE, .shard = move.shard });
	assert_int_equal(model_change(model, decision_of(model, move)).status, STATUS_OK);
	settle(model->map);
	assert_refused(model_change(model, stale), STATUS_CONFLICT, "has changed");
	const struct decision merge = {
		.kind = DECISION_MERGE, .shard = model->map->shards[2].id, .other = model->map->shards[1].id
	};
	assert_refused(model_change(model, decision_of(model, merge)), STATUS_CONFLICT, "fewer shards");
	model_free(model);
}

static void test_nothing_at_level_one(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();
	struct change pause = { .kind = CHANGE_AUTOPILOT_PAUSE, .paused = 1 };
	struct meta_result result;
	map->feature_level = 1;
	assert_false(meta_prepare(map, &pause, &result));
	assert_non_null(strstr(apply(map, &pause).flaw.cure, "`domctl cluster upgrade finalize`"));
	assert_refused(apply(map, &pause), STATUS_UNSUPPORTED, "feature level 2");
	assert_int_equal(
		apply(map, &(struct change){ .kind = CHANGE_SHARD_SPLIT, .range.shard = map->shards[0].id }).status,
		STATUS_OK);
	assert_int_equal(map->controller.pin_count, 0);
	free(map);
}

static void test_no_command_picks_a_dead_node(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 4, 0); /* Region 0 has nodes 0 and 3. */
	struct cluster_map *map = model->map;
	const unsigned dead = model_add_node(model, 0, 'c');
	struct change place = { .kind = CHANGE_SHARD_PLACE, .shard.id = map->shards[0].id, .shard.replica_count = 3 };
	struct change drain = {
		.kind = CHANGE_NODE_STATE, .drain.state = NODE_DRAINING, .drain.node = map->nodes[0].id
	};
	mark_dead(model, dead);
	model_policy(model, policy_of("new", "*", 3, SPREAD_REGION));
	assert_int_equal(model_change(model, (struct change){ .kind = CHANGE_REBALANCE }).status, STATUS_OK);
	assert_int_equal(model_change(model, drain).status, STATUS_OK);
	settle(map);
	assert_true(is_empty(model, dead));
	assert_false(map->nodes[dead].meta_voter);
	drain.drain.node = map->nodes[3].id;
	assert_refused(model_change(model, drain), STATUS_RESIDENCY_REFUSED, "not counting dead nodes");
	place.shard.replicas[0].node = map->nodes[dead].id;
	place.shard.replicas[1].node = map->nodes[1].id;
	place.shard.replicas[2].node = map->nodes[2].id;
	assert_refused(model_change(model, place), STATUS_CONFLICT, "is dead");
	assert_int_equal(model_change(model, (struct change){ .kind = CHANGE_REGION_STATE,
						     .drain.region = "r1",
						     .drain.state = REGION_FENCED })
				 .status,
		STATUS_OK);
	assert_true(is_empty(model, dead));
	model_free(model);
}

/* A region with one node is down for long. What does not depend on it must still work. */
static void test_commands_beside_a_dead_replica(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 4, 0);
	struct cluster_map *map = model->map;
	struct policy changed = policy_of("eu", "eu", 3, SPREAD_REGION),
		      fresh = policy_of("new", "eu", 3, SPREAD_REGION);
	mark_dead(model, 2);
	changed.erase_within_s += 3600;
	model_policy(model, changed);
	assert_int_equal(model_change(model, (struct change){ .kind = CHANGE_NODE_STATE,
						     .drain.state = NODE_DRAINING,
						     .drain.node = map->nodes[0].id })
				 .status,
		STATUS_OK);
	settle(map);
	assert_true(is_empty(model, 0));
	assert_refused(apply_rules(map, &fresh, 1, NULL, 0), STATUS_RESIDENCY_REFUSED, "not counting dead nodes");
	assert_refused(
		model_change(model, (struct change){ .kind = CHANGE_SHARD_SPLIT, .range.shard = map->shards[0].id }),
		STATUS_CONFLICT, "is dead");
	model_free(model);
}

static void test_last_voter_is_not_the_dead_one(void **state)
{
	(void)state;
	struct model *model = model_new(1, 3, 3);
	mark_dead(model, 0);
	assert_int_equal(model_change(model, (struct change){ .kind = CHANGE_NODE_STATE,
						     .drain.state = NODE_DRAINING,
						     .drain.node = model->map->nodes[1].id })
				 .status,
		STATUS_OK);
	assert_false(model->map->nodes[0].meta_voter);
	assert_true(model->map->nodes[2].meta_voter);
	model_free(model);
}

static void test_a_recent_failure_is_not_evicted(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 3, 8192 * MIB);
	struct cluster_map *map = model->map;
	const struct decision split = { .kind = DECISION_SPLIT_SIZE, .shard = map->shards[0].id };
	model_change(model, (struct change){ .kind = CHANGE_AUTOPILOT_PAUSE, .paused = 1 });
	model_run(model, COOLDOWN);
	while (map->operation_count < map->operation_max) {
		struct map_operation *operation =
			meta_operation_begin(map, OPERATION_PLACE, map->shards[0].policy, 0, SECOND);
		meta_operation_add_shard(operation, split.shard);
		operation->cancelled = map->operation_count == 1; /* The first to start fails, and ends last. */
		meta_operation_moved(operation, split.shard, operation->cancelled ? model->now_us : SECOND);
	}
	const uint64_t failed = map->operations[0].id;
	assert_int_equal(map->operations[0].state, OPERATION_FAILED);
	model_change(model, (struct change){ .kind = CHANGE_AUTOPILOT_PAUSE });
	assert_refused(model_change(model, decision_of(model, split)), STATUS_CONFLICT, "just failed");
	assert_int_equal(model_run(model, 9), 0);
	assert_non_null(map_operation_find(map, failed));
	assert_true(model_run(model, 1) > 0);
	assert_null(map_operation_find(map, failed));
	model_free(model);
}

static void test_a_blocked_change_suggests_a_pause(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 3, 0);
	struct cluster_map *map = model->map;
	struct policy changed = policy_of("eu", "eu", 3, SPREAD_REGION);
	struct change_binding all = binding_of("", "eu"), some = binding_of("a/", "other");
	const struct decision split = { .kind = DECISION_SPLIT_SIZE, .shard = map->shards[0].id };
	model_policy(model, policy_of("other", "eu", 3, SPREAD_REGION));
	assert_int_equal(apply_rules(map, NULL, 0, &all, 1).status, STATUS_OK);
	assert_int_equal(model_change(model, decision_of(model, split)).status, STATUS_OK);
	changed.erase_within_s += 3600;
	assert_non_null(strstr(apply_rules(map, &changed, 1, NULL, 0).flaw.cure, "domctl autopilot pause"));
	assert_non_null(strstr(apply_rules(map, NULL, 0, &some, 1).flaw.cure, "domctl autopilot pause"));
	model_change(model, (struct change){ .kind = CHANGE_AUTOPILOT_PAUSE, .paused = 1 });
	const struct meta_result paused = apply_rules(map, &changed, 1, NULL, 0);
	assert_refused(paused, STATUS_CONFLICT, "still running");
	assert_null(strstr(paused.flaw.cure, "autopilot"));
	model_free(model);
}

static void test_a_full_node_gets_no_replica(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 3, 1024 * MIB);
	const unsigned full = model_add_node(model, 0, 'b');
	model->full[full] = true;
	assert_int_equal(model_run(model, HOUR), 0);
	model->down[0] = true;
	model_run(model, HOUR);
	assert_true(is_dead(model, 0));
	assert_true(is_empty(model, full));
	model->full[full] = false;
	model_run(model, 180);
	assert_true(is_empty(model, 0));
	model_free(model);
}

/* --- splits and merges --- */

static void test_splits_then_merges_to_the_floor(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 6, 12000 * MIB);
	model_run(model, HOUR);
	assert_int_equal(model->map->shard_count, 32);
	assert_int_equal(model_run(model, HOUR), 0);
	model_add_node(model, 0, 'c'); /* So that neighbours end up on different nodes. */
	model_run(model, HOUR);
	memset(model->bytes, 0, sizeof(model->bytes));
	model_run(model, 3 * HOUR);
	assert_int_equal(model->map->shard_count, 8);
	assert_true(model->made[DECISION_COLOCATE] > 0);
	assert_int_equal(model_run(model, HOUR), 0);
	model_free(model);
}

static void test_halves_are_not_split_before_compaction(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 3, 8 * (600 * MIB));
	model->bloated_size = 600 * MIB;
	model_run(model, HOUR - 100);
	assert_int_equal(model->map->shard_count, 16);
	model->bloated_size = 0;
	assert_int_equal(model_run(model, HOUR), 0);
	model->bloated_size = 600 * MIB; /* Compaction never catches up. */
	assert_int_equal(model_run(model, HOUR - 100), 0);
	model_run(model, 200);
	assert_int_equal(model->map->shard_count, 32);
	model_free(model);
}

static void test_one_large_value_splits_no_shard(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 3, 8 * (600 * MIB));
	model->indivisible = true;
	model_run(model, HOUR);
	assert_int_equal(model->map->shard_count, 8);
	model_free(model);
}

static void test_hot_shard(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 3, 0);
	model_run(model, COOLDOWN);
	model_spread(model->rates[0], 0, 1, 50000); /* A single hot key. */
	model_run(model, 30);
	memset(model->rates, 0, sizeof(model->rates));
	assert_int_equal(model_run(model, HOUR) + model->decisions, 0);
	model_spread(model->rates[0], 0, 1, 50000);
	model_run(model, 4 * HOUR);
	assert_int_equal(model->made[DECISION_SPLIT_LOAD], 1);
	assert_int_equal(model_run(model, HOUR), 0);
	model_free(model);
}

static void test_operator_split_is_kept_for_an_hour(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 3, 0);
	model_change(model, (struct change){ .kind = CHANGE_SHARD_SPLIT, .range.shard = model->map->shards[0].id });
	assert_int_equal(model_run(model, HOUR - 10), 0);
	model_run(model, 100);
	assert_int_equal(model->map->shard_count, 8);
	model_free(model);
}

static void test_operator_placement_is_kept_for_an_hour(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 4, 1024 * MIB);
	for (uint32_t i = 0; i < model->map->shard_count; i++) {
		struct change place = {
			.kind = CHANGE_SHARD_PLACE, .shard.id = model->map->shards[i].id, .shard.replica_count = 3
		};
		for (unsigned j = 0; j < 3; j++)
			place.shard.replicas[j].node = model->map->nodes[j].id;
		assert_int_equal(model_change(model, place).status, STATUS_OK);
	}
	assert_int_equal(model_run(model, HOUR - 10), 0);
	assert_int_equal(model_run(model, HOUR), 4);
	model_free(model);
}

static void test_evicted_pins_still_hold(void **state)
{
	(void)state;
	static struct controller_state pins;
	for (uint64_t id = 1; id <= 2 * PINS_MAX; id++)
		controller_pin(&pins, id, id);
	assert_true(controller_pinned(&pins, 1, PIN_US));
	assert_false(controller_pinned(&pins, 1, PIN_US + 2 * PINS_MAX));
}

/* --- balancing --- */

static void test_three_nodes_grow_to_six(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 12; seed++) {
		struct model *model = model_new(seed, 3, 3);
		struct policy policy = policy_of("eu", "eu", 3, seed % 3 == 0 ? SPREAD_ZONE : SPREAD_REGION);
		policy.shards = seed % 2 == 0 ? 8 : (uint16_t)(1 + seed / 2);
		model_policy(model, policy);
		model_spread(model->bytes[0], 0, SLICES, 300 * MIB);
		model_spread(model->bytes[0], 0, SLICES / 3, prng_below(&model->prng, 1000 * MIB));
		model_run(model, COOLDOWN);
		for (unsigned region = 0; region < 3; region++)
			model_add_node(model, region, 'b');
		model_run(model, HOUR);
		assert_level(model, false, 20);
		model->noise_percent = 2;
		/* Noise may tip a gap over a threshold once. A cycle would make one decision per cooldown, or 48. */
		assert_in_range(model_run(model, 4 * HOUR), 0, 12);
		model_free(model);
	}
}

static void test_load_is_balanced(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 3, 0);
	model_spread(model->rates[0], 0, SLICES, 16000);
	for (unsigned region = 0; region < 3; region++)
		model_add_node(model, region, 'b');
	assert_int_equal(model_run(model, HOUR), 12);
	assert_level(model, true, 1);
	model_free(model);
}

static void test_cooldown(void **state)
{
	(void)state;
	struct model *model = three_regions(1, 3, 1024 * MIB);
	uint64_t last_us[64] = { 0 };
	for (unsigned region = 0; region < 3; region++)
		model_add_node(model, region, 'b');
	assert_int_equal(model_run(model, HOUR), 12);
	for (unsigned i = 0; i < 12; i++) {
		const struct decision *decision = &model->map->controller.decisions[i];
		const ptrdiff_t at = map_shard_find(model->map, decision->shard) - model->map->shards;
		assert_true(decision->time_us - last_us[at] >= COOLDOWN * SECOND);
		last_us[at] = decision->time_us;
	}
	model_free(model);
}

/* --- random histories --- */

static void random_policies(struct model *model)
{
	struct policy witnessed = policy_of("witnessed", "eu", 2, SPREAD_REGION);
	struct policy anchored = policy_of("anchored", "*", 3, SPREAD_ZONE);
	selectors_add(&witnessed.witness_in, "us");
	policy_complete(&witnessed, FIELD_STORE_IN | FIELD_WITNESS_IN | FIELD_READ_FROM | FIELD_WRITE_FROM);
	selector_parse("eu/de", &anchored.copy_in[0].in, NULL);
	anchored.copy_in[0].copies = anchored.copy_in_count = 1;
	selectors_add(&anchored.lead_in, "eu/ie");
	model_policy(model, policy_of("eu", "eu", 3, SPREAD_REGION));
	model_policy(model, witnessed);
	model_policy(model, anchored);
}

static void random_event(struct model *model)
{
	struct prng *prng = &model->prng;
	const unsigned policy = (unsigned)prng_below(prng, 3), first = (unsigned)prng_below(prng, SLICES);
	const unsigned count = 1 + (unsigned)prng_below(prng, SLICES - first);
	switch (prng_below(prng, 8)) {
	case 0:
	case 1:
		model->down[prng_below(prng, model->map->node_count)] = true;
		break;
	case 2:
		memset(model->down, 0, sizeof(model->down));
		break;
	case 3: {
		const char zone = (char)('a' + prng_below(prng, 3));
		model_add_node(model, (unsigned)prng_below(prng, 4), zone);
		break;
	}
	case 4:
		model_spread(model->bytes[policy], first, count, prng_below(prng, 3000 * MIB));
		break;
	case 5:
		model_spread(model->rates[policy], first, count, prng_below(prng, 20000));
		break;
	case 6:
		memset(model->bytes[policy], 0, sizeof(model->bytes[policy]));
		memset(model->rates[policy], 0, sizeof(model->rates[policy]));
		break;
	default:
		model_elect(model);
	}
}

/* The model checks every decision against the policy. Once events stop, so must decisions. */
static void test_random_histories_settle(void **state)
{
	(void)state;
	const char *runs = getenv("AUTOPILOT_RUNS");
	unsigned made[DECISION_KIND_LAST + 1] = { 0 };
	for (uint64_t seed = 1; seed <= (runs ? strtoull(runs, NULL, 10) : 20); seed++) {
		struct model *model = model_new(seed, 4, 8);
		unsigned hours = 0;
		random_policies(model);
		model->noise_percent = 2;
		for (unsigned i = 0; i < 16; i++) {
			random_event(model);
			model_run(model, (unsigned)prng_below(&model->prng, 1000));
		}
		memset(model->down, 0, sizeof(model->down));
		while (model_run(model, HOUR) > 0) {
			if (++hours == 4)
				fail_msg("seed %llu does not settle", (unsigned long long)seed);
		}
		assert_int_equal(model->map->controller.dead_count, 0);
		assert_true(model->map->shard_count >= 3 * SHARDS_PER_POLICY);
		for (unsigned kind = 1; kind <= DECISION_KIND_LAST; kind++)
			made[kind] += model->made[kind];
		model_free(model);
	}
	for (unsigned kind = 1; kind < DECISION_PAUSE; kind++) {
		if (made[kind] == 0)
			fail_msg("no run made a decision of kind %u", kind);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_small_idle_cluster_is_left_alone),
		cmocka_unit_test(test_dead_node_is_replaced_and_used_again),
		cmocka_unit_test(test_a_node_is_silent_long_before_it_is_dead),
		cmocka_unit_test(test_new_leader_gathers_its_own_evidence),
		cmocka_unit_test(test_stalled_leader_has_no_evidence),
		cmocka_unit_test(test_waits_for_a_compliant_node),
		cmocka_unit_test(test_holds_back_in_a_mass_failure),
		cmocka_unit_test(test_repair_leaves_a_destination_that_died),
		cmocka_unit_test(test_pause),
		cmocka_unit_test(test_meta_checks_decisions),
		cmocka_unit_test(test_nothing_at_level_one),
		cmocka_unit_test(test_no_command_picks_a_dead_node),
		cmocka_unit_test(test_commands_beside_a_dead_replica),
		cmocka_unit_test(test_last_voter_is_not_the_dead_one),
		cmocka_unit_test(test_a_recent_failure_is_not_evicted),
		cmocka_unit_test(test_a_blocked_change_suggests_a_pause),
		cmocka_unit_test(test_a_full_node_gets_no_replica),
		cmocka_unit_test(test_splits_then_merges_to_the_floor),
		cmocka_unit_test(test_halves_are_not_split_before_compaction),
		cmocka_unit_test(test_one_large_value_splits_no_shard),
		cmocka_unit_test(test_hot_shard),
		cmocka_unit_test(test_operator_split_is_kept_for_an_hour),
		cmocka_unit_test(test_operator_placement_is_kept_for_an_hour),
		cmocka_unit_test(test_evicted_pins_still_hold),
		cmocka_unit_test(test_three_nodes_grow_to_six),
		cmocka_unit_test(test_load_is_balanced),
		cmocka_unit_test(test_cooldown),
		cmocka_unit_test(test_random_histories_settle),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
