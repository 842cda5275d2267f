/* Placement on disks of limited size, on the model in autopilot_model.h, with the default settings. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "replication/meta/autopilot/room.h"
#include "tests/unit/replication/autopilot_model.h"

#define GIB (1024 * MIB)

enum { HOUR = 3600, DEAD_AFTER = 300, COOLDOWN = 300 };

static void raise_level(struct model *model)
{
	for (uint32_t i = 0; i < model->map->node_count; i++)
		model->map->nodes[i].features = feature_range_own;
	model->map->feature_level = FEATURE_CAPACITY;
}

/* Three regions with one 100 GiB node each. Every node holds all eight shards of 400 MiB. */
static struct model *three_nodes(void)
{
	struct model *model = model_new(1, 3, 3);
	raise_level(model);
	model_policy(model, policy_of("eu", "eu", 3, SPREAD_REGION));
	model_spread(model->bytes[0], 0, SLICES, 3200 * MIB);
	for (unsigned i = 0; i < 3; i++)
		model->disk[i] = 100 * GIB;
	model_run(model, 60);
	return model;
}

static unsigned add_disk(struct model *model, unsigned region, char zone, uint64_t size)
{
	const unsigned node = model_add_node(model, region, zone);
	model->disk[node] = size;
	return node;
}

static uint64_t id_of(const struct model *model, unsigned node)
{
	return model->map->nodes[node].id;
}

static unsigned count_moving(const struct model *model)
{
	unsigned moving = 0;
	for (uint32_t i = 0; i < model->map->shard_count; i++)
		moving += model->map->shards[i].operation != 0;
	return moving;
}

static struct change place_on(const struct model *model, unsigned shard, unsigned from, unsigned to)
{
	const struct map_shard *entry = &model->map->shards[shard];
	struct change change = {
		.kind = CHANGE_SHARD_PLACE, .shard.id = entry->id, .shard.replica_count = entry->wanted_count
	};
	for (unsigned i = 0; i < entry->wanted_count; i++) {
		const uint64_t node = entry->wanted[i].node;
		change.shard.replicas[i].node = node == id_of(model, from) ? id_of(model, to) : node;
		change.shard.replicas[i].role = ROLE_VOTER;
	}
	return change;
}

static struct change drain_of(const struct model *model, unsigned node)
{
	return (struct change){
		.kind = CHANGE_NODE_STATE, .drain.node = id_of(model, node), .drain.state = NODE_DRAINING
	};
}

/* As meta's leader takes a change from an administrator. */
static struct meta_result submit(struct model *model, struct change change)
{
	struct map_limits limits = test_limits;
	struct meta_result result = { 0 };
	limits.operations = model->map->operation_max;
	struct cluster_map *draft = cluster_map_init(calloc(1, cluster_map_size(&limits)), &limits);
	const bool fits = !meta_room_in_doubt(model->controller, model->map, &change) ||
			  meta_check_room(model->controller, model->map, draft, &change, &result);
	free(draft);
	return fits ? model_change(model, change) : result;
}

/* --- balancing and repair --- */

static void test_data_follows_capacity(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned large = add_disk(model, 0, 'b', 300 * GIB), tiny = add_disk(model, 1, 'b', 1 * GIB);
	model_run(model, 2 * HOUR);
	assert_int_equal(model_on_node(model, false, large), 2400 * MIB);
	assert_true(model_on_node(model, false, tiny) <= 32 * MIB);
	assert_int_equal(model_run(model, HOUR), 0);
	assert_false(model->ever_full);
	model_free(model);
}

static void test_balancing_leaves_headroom(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	model->disk[0] = 3210 * MIB;
	const unsigned small = add_disk(model, 0, 'b', 1000 * MIB);
	model_run(model, 3 * HOUR);
	assert_true(model_on_node(model, false, small) > 0);
	assert_true(model_on_node(model, false, small) + model_largest(model, small) <= 742 * MIB);
	assert_int_equal(model_run(model, HOUR), 0);
	model_free(model);
}

static void test_repair_takes_only_what_fits(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned small = add_disk(model, 0, 'b', 1400 * MIB);
	model->down[0] = true;
	model_run(model, HOUR);
	assert_int_equal(model_on_node(model, false, small), 800 * MIB);
	assert_false(model->ever_full);
	add_disk(model, 0, 'c', 100 * GIB);
	model_run(model, 180);
	assert_null(map_shard_on(model->map, id_of(model, 0)));
	model_free(model);
}

/* The copy fits, but the node could not compact it, and would report a full disk. */
static void test_a_repair_leaves_space_for_compaction(void **state)
{
	(void)state;
	static const struct {
		uint64_t disk, repaired;
	} cases[] = { { 700 * MIB, 0 }, { 1100 * MIB, 400 * MIB } };
	for (unsigned i = 0; i < 2; i++) {
		struct model *model = three_nodes();
		const unsigned small = add_disk(model, 0, 'b', cases[i].disk);
		model->compacts = model->down[0] = true;
		model_run(model, 4 * COOLDOWN);
		assert_int_equal(model->made[DECISION_ABANDON], 0);
		assert_false(model->ever_full);
		assert_int_equal(model_on_node(model, false, small), cases[i].repaired);
		model_free(model);
	}
}

/* The copy arrives between two reports, so the last one still shows its space as free. */
static void test_space_is_not_promised_twice(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned small = add_disk(model, 0, 'b', 1100 * MIB);
	model_run(model, 60);
	model->frozen = model->hides_arrivals = true;
	assert_int_equal(submit(model, place_on(model, 0, 0, small)).status, STATUS_OK);
	assert_refused(submit(model, place_on(model, 1, 0, small)), STATUS_CONFLICT, "not enough disk space");
	model_run(model, 12);
	settle(model->map);
	model_run(model, 1);
	assert_refused(submit(model, place_on(model, 1, 0, small)), STATUS_CONFLICT, "not enough disk space");
	model_free(model);
}

static void test_other_moves_take_no_slot_from_repairs(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned spare = add_disk(model, 0, 'b', 100 * GIB), other = add_disk(model, 0, 'c', 100 * GIB);
	model_run(model, 60);
	for (unsigned i = 0; i < 4; i++)
		assert_int_equal(submit(model, place_on(model, i, 0, other)).status, STATUS_OK);
	settle(model->map);
	model->frozen = model->full[other] = true;
	for (unsigned i = 0; i < 4; i++)
		assert_int_equal(submit(model, place_on(model, i, other, spare)).status, STATUS_OK);
	model->down[0] = true;
	model_run(model, DEAD_AFTER + 60);
	assert_int_equal(model->made[DECISION_REPAIR], 4);
	model_free(model);
}

static void test_balancing_waits_for_repairs(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	add_disk(model, 0, 'b', 100 * GIB);
	model_run(model, HOUR);
	add_disk(model, 1, 'b', 100 * GIB);
	model->frozen = model->down[1] = true;
	model_run(model, DEAD_AFTER + 60);
	const unsigned balanced = model->made[DECISION_BALANCE_BYTES];
	for (uint32_t i = 0; i < model->map->shard_count; i++) {
		if (model->map->shards[i].operation != 0)
			settle_shard(model->map, &model->map->shards[i]);
	}
	add_disk(model, 2, 'b', 100 * GIB);
	model_run(model, HOUR);
	assert_true(count_moving(model) > 0);
	assert_int_equal(model->made[DECISION_BALANCE_BYTES], balanced);
	model->frozen = false;
	model_run(model, HOUR);
	assert_true(model->made[DECISION_BALANCE_BYTES] > balanced);
	model_free(model);
}

/* --- moves that cannot finish --- */

/* Other files take the node's disk after the moves have started. */
static void test_a_stuck_move_is_reverted(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned node = add_disk(model, 0, 'b', 100 * GIB);
	model_run(model, 60);
	const uint64_t operation = submit(model, place_on(model, 0, 0, node)).id;
	model->disk[node] = 100 * MIB;
	model_run(model, 120);
	assert_int_equal(count_moving(model), 0);
	assert_null(map_shard_on(model->map, id_of(model, node)));
	assert_int_equal(map_operation_find(model->map, operation)->state, OPERATION_FAILED);
	assert_non_null(strstr(map_operation_find(model->map, operation)->text, "b/n3 ran out of disk space"));
	model->disk[node] = 100 * GIB;
	assert_int_equal(model_run(model, HOUR / 2), 0);
	assert_true(model_run(model, HOUR) > 0);
	model_free(model);
}

/* The transfer fails and starts over, so the disk is never seen full. A slow transfer looks the same, but advances. */
static void test_only_a_move_without_progress_is_abandoned(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned node = add_disk(model, 0, 'b', 900 * MIB);
	model_run(model, 60);
	model->frozen = true;
	assert_int_equal(submit(model, place_on(model, 0, 0, node)).status, STATUS_OK);
	model->hides_arrivals = true;
	model->disk[node] = 500 * MIB;
	for (unsigned i = 0; i < 20; i++) {
		model->disk[node] -= 20 * MIB;
		model_run(model, 30);
	}
	assert_int_equal(model->made[DECISION_ABANDON], 0);
	model_run(model, 150);
	assert_int_equal(model->made[DECISION_ABANDON], 1);
	model_free(model);
}

static void test_a_stuck_move_does_not_block_a_repair(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned node = add_disk(model, 0, 'b', 100 * GIB);
	model->frozen = true;
	model_run(model, 2 * COOLDOWN);
	assert_int_equal(count_moving(model), 4);
	const unsigned spare = add_disk(model, 1, 'b', 100 * GIB);
	model->down[1] = true;
	model_run(model, DEAD_AFTER + 60);
	model->disk[node] = 100 * MIB;
	model->frozen = false;
	model_run(model, 240);
	assert_int_equal(model_on_node(model, false, spare), 3200 * MIB);
	assert_null(map_shard_on(model->map, id_of(model, 1)));
	assert_null(map_shard_on(model->map, id_of(model, node)));
	model_free(model);
}

static void test_a_repair_without_room_is_given_up(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned node = add_disk(model, 0, 'b', 100 * GIB);
	model->frozen = model->down[0] = true;
	model_run(model, DEAD_AFTER + 60);
	assert_int_equal(count_moving(model), 4);
	model->disk[node] = 100 * MIB;
	model->frozen = false;
	model_run(model, 120);
	assert_null(map_shard_on(model->map, id_of(model, node)));
	model->disk[node] = 100 * GIB;
	model_run(model, 2 * COOLDOWN);
	assert_null(map_shard_on(model->map, id_of(model, 0)));
	model_free(model);
}

static void test_a_stuck_drain_is_redirected_or_cancelled(void **state)
{
	(void)state;
	for (unsigned spares = 0; spares < 2; spares++) {
		struct model *model = three_nodes();
		const unsigned node = add_disk(model, 0, 'b', 100 * GIB);
		model_run(model, 60);
		const uint64_t operation = submit(model, drain_of(model, 0)).id;
		model->disk[node] = 100 * MIB;
		if (spares == 1)
			add_disk(model, 0, 'c', 100 * GIB);
		model->frozen = model->hides_arrivals = true;
		model_run(model, 180);
		model->frozen = false;
		model_run(model, 100);
		const struct map_operation *drain = map_operation_find(model->map, operation);
		assert_int_equal(drain->state, spares == 1 ? OPERATION_DONE : OPERATION_FAILED);
		assert_int_equal(model->map->nodes[0].state, spares == 1 ? NODE_DRAINING : NODE_ACTIVE);
		assert_null(map_shard_on(model->map, id_of(model, node)));
		model_free(model);
	}
}

/* Two of five nodes are lost, so the autopilot holds until the operator drains one. */
static void test_a_lost_node_stays_drained(void **state)
{
	(void)state;
	for (unsigned dead = 0; dead < 2; dead++) {
		struct model *model = three_nodes();
		const unsigned node = add_disk(model, 0, 'b', 100 * GIB), other = add_disk(model, 1, 'b', 100 * GIB);
		assert_int_equal(submit(model, place_on(model, 0, 1, other)).status, STATUS_OK);
		settle(model->map);
		model->down[0] = model->down[other] = true;
		model_run(model, dead ? DEAD_AFTER + 60 : 60);
		assert_int_equal(model->map->controller.holding, dead);
		const uint64_t operation = submit(model, drain_of(model, 0)).id;
		model->full[node] = true;
		model_run(model, 120);
		assert_int_equal(model->map->nodes[0].state, NODE_DRAINING);
		model_run(model, DEAD_AFTER);
		assert_false(model->map->controller.holding);
		const struct change revert = { .kind = CHANGE_AUTOPILOT_DECISION,
			.decision = { .kind = DECISION_ABANDON,
				.epoch = model->map->epoch,
				.shard = model->map->shards[1].id,
				.from = id_of(model, node) } };
		assert_refused(model_change(model, revert), STATUS_CONFLICT, "cannot go back");
		model->full[node] = model->down[other] = false;
		model_run(model, 180);
		assert_int_equal(map_operation_find(model->map, operation)->state, OPERATION_DONE);
		model_free(model);
	}
}

/* The model fails on any decision that meta refuses. */
static void test_a_move_that_cannot_go_back_waits(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned node = add_disk(model, 3, 'a', 100 * GIB);
	model_policy(model, policy_of("eu", "*", 3, SPREAD_REGION));
	model_run(model, 60);
	struct change fence = { .kind = CHANGE_REGION_STATE, .drain.state = REGION_FENCED, .drain.region = "r2" };
	assert_int_equal(submit(model, fence).status, STATUS_OK);
	model->full[node] = true;
	model_run(model, 180);
	assert_int_equal(count_moving(model), 8);
	assert_int_equal(model->made[DECISION_ABANDON], 0);
	const unsigned spare = add_disk(model, 3, 'b', 100 * GIB);
	model_run(model, 180);
	assert_int_equal(model_on_node(model, false, spare), 3200 * MIB);
	model_free(model);
}

static void test_a_stuck_region_drain_is_cancelled(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned node = add_disk(model, 3, 'a', 100 * GIB);
	model_policy(model, policy_of("eu", "*", 3, SPREAD_REGION));
	model_run(model, 60);
	struct change drain = { .kind = CHANGE_REGION_STATE, .drain.state = REGION_DRAINING, .drain.region = "r2" };
	assert_int_equal(submit(model, drain).status, STATUS_OK);
	model->full[node] = true;
	model_run(model, 180);
	assert_int_equal(model->made[DECISION_ABANDON], 1);
	assert_int_equal(model->map->regions[2].state, REGION_ACTIVE);
	model_free(model);
}

static void test_meta_checks_an_abandonment(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned node = add_disk(model, 0, 'b', 100 * GIB);
	struct change change = { .kind = CHANGE_AUTOPILOT_DECISION,
		.decision = { .kind = DECISION_ABANDON, .shard = model->map->shards[0].id, .from = id_of(model, 1) } };
	assert_int_equal(submit(model, place_on(model, 0, 0, node)).status, STATUS_OK);
	change.decision.epoch = model->map->epoch;
	assert_refused(model_change(model, change), STATUS_CONFLICT, "not moving to that node");
	change.decision.from = id_of(model, node);
	model->map->feature_level = FEATURE_AUTOPILOT;
	assert_refused(model_change(model, change), STATUS_INVALID, "unknown autopilot decision");
	model->map->feature_level = FEATURE_CAPACITY;
	assert_int_equal(model_change(model, change).status, STATUS_OK);
	model_free(model);
}

static void test_a_level_2_map_has_no_abandonment(void **state)
{
	(void)state;
	static uint8_t bytes[1 << 20];
	struct model *model = three_nodes();
	struct packer packer;
	controller_record(&model->map->controller, &(struct decision){ .kind = DECISION_ABANDON });
	controller_record(&model->map->controller, &(struct decision){ .kind = DECISION_PAUSE });
	model->map->feature_level = FEATURE_AUTOPILOT;
	pack_init(&packer, bytes, sizeof(bytes));
	cluster_map_encode(model->map, &packer);
	assert_int_equal(cluster_map_decode(pack_result(&packer), model->map), STATUS_OK);
	assert_int_equal(model->map->controller.decision_count, 1);
	assert_int_equal(model->map->controller.decisions[0].kind, DECISION_PAUSE);
	model_free(model);
}

/* --- an administrator's changes --- */

static void test_changes_that_do_not_fit_are_refused(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned small = add_disk(model, 0, 'b', 700 * MIB);
	struct policy four = policy_of("eu", "eu", 4, SPREAD_ZONE);
	model_run(model, 60);
	const uint64_t epoch = model->map->epoch;
	assert_refused(submit(model, place_on(model, 0, 0, small)), STATUS_CONFLICT,
		"on eu/ie/r0/b/n3: it would receive 400 MiB, and has room for 257 MiB");
	assert_refused(submit(model, drain_of(model, 0)), STATUS_CONFLICT, "it would receive 3200 MiB");
	assert_refused(submit(model, (struct change){ .kind = CHANGE_APPLY, .policies = &four, .policy_count = 1 }),
		STATUS_CONFLICT, "not enough disk space");
	assert_int_equal(submit(model, (struct change){ .kind = CHANGE_REBALANCE }).id, 0);
	assert_int_equal(model->map->epoch, epoch);
	model_free(model);
}

static void test_a_policy_is_not_emptied_into_a_small_disk(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned small = add_disk(model, 3, 'a', 700 * MIB);
	struct change_binding all = binding_of("a/", "eu"), other = binding_of("b/", "eu");
	struct change change = { .kind = CHANGE_BINDING_SET, .bindings = &all, .binding_count = 1 };
	model_policy(model, policy_of("us", "us", 1, SPREAD_NODE));
	assert_int_equal(submit(model, change).status, STATUS_OK);
	model_run(model, 60);
	all = binding_of("a/", "us");
	assert_refused(submit(model, change), STATUS_CONFLICT, "on us/r3/a/n3: it would receive 3200 MiB");
	change.kind = CHANGE_APPLY;
	assert_refused(submit(model, change), STATUS_CONFLICT, "on us/r3/a/n3: it would receive 3200 MiB");

	model->disk[small] = 4 * GIB;
	model_run(model, 60);
	change.dry_run = true;
	assert_int_equal(submit(model, change).status, STATUS_OK);

	/* The size of one binding of two is unknown. */
	model->disk[small] = 700 * MIB;
	model_run(model, 60);
	assert_int_equal(apply_rules(model->map, NULL, 0, &other, 1).status, STATUS_OK);
	assert_int_equal(submit(model, change).status, STATUS_OK);
	model_free(model);
}

static void test_a_drain_avoids_a_small_disk(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned large = add_disk(model, 0, 'b', 100 * GIB);
	add_disk(model, 0, 'c', 300 * MIB);
	model_run(model, 60);
	assert_int_equal(submit(model, drain_of(model, 0)).status, STATUS_OK);
	model_run(model, 100);
	assert_int_equal(model_on_node(model, false, large), 3200 * MIB);
	assert_false(model->ever_full);
	model_free(model);
}

static void test_a_drain_is_not_steered_to_an_unreachable_node(void **state)
{
	(void)state;
	struct model *model = three_nodes();
	const unsigned drained = add_disk(model, 0, 'b', 100 * GIB), away = add_disk(model, 0, 'c', 100 * GIB);
	struct change drain = drain_of(model, drained);
	add_disk(model, 0, 'd', 300 * MIB);
	assert_int_equal(submit(model, place_on(model, 0, 0, drained)).status, STATUS_OK);
	settle(model->map);
	model->disk[0] = 2900 * MIB;
	model_run(model, 60);
	drain.away[drain.away_count++] = id_of(model, away);
	assert_refused(submit(model, drain), STATUS_CONFLICT, "not enough disk space");
	model_free(model);
}

static void report_failing(struct model *model, unsigned node)
{
	controller_disk_reported(model->controller, id_of(model, node), &(struct disk_report){ .failing = true });
}

static void test_a_failing_disk_is_drained_unless_many_fail(void **state)
{
	struct model *model = three_nodes();

	(void)state;
	assert_int_equal(controller_choose_drain(model->controller, model->map), 0);
	report_failing(model, 0);
	report_failing(model, 1);
	assert_int_equal(controller_choose_drain(model->controller, model->map), 0);
	model_run(model, 60);
	report_failing(model, 1);
	model->map->controller.paused = true;
	assert_int_equal(controller_choose_drain(model->controller, model->map), 0);
	model->map->controller.paused = false;
	assert_int_equal(controller_choose_drain(model->controller, model->map), id_of(model, 1));
	assert_int_equal(controller_choose_drain(model->controller, model->map), 0);
	model_run(model, COOLDOWN);
	report_failing(model, 1);
	assert_int_equal(controller_choose_drain(model->controller, model->map), id_of(model, 1));
	model_free(model);
}

static void test_a_report_carries_the_disk_state(void **state)
{
	(void)state;
	const struct disk_report disks[] = { { .failing = true }, { .full = true },
		{ .measured = true, .free_bytes = 5 * GIB, .data_bytes = 3, .learner_bytes = 2 } };
	for (unsigned i = 0; i < 3; i++) {
		const uint64_t heard = 7;
		uint8_t data[64];
		struct packer packer;
		struct load_report report;
		pack_init(&packer, data, sizeof(data));
		load_report_begin(&packer, &disks[i], &heard, 1);
		assert_int_equal(packer.size, load_report_size(disks[i].measured, 1, 0));
		assert_int_equal(data[0], disks[i].measured ? 2 : 1); /* A level 2 node reads only format 1. */
		assert_true(load_report_open(bytes_of(data, packer.size), &report));
		assert_int_equal(report.disk.full, disks[i].full);
		assert_int_equal(report.disk.failing, disks[i].failing);
		assert_int_equal(report.disk.measured, disks[i].measured);
		assert_int_equal(report.disk.free_bytes, disks[i].free_bytes);
		assert_int_equal(report.disk.data_bytes, disks[i].data_bytes);
		assert_int_equal(report.disk.learner_bytes, disks[i].learner_bytes);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_data_follows_capacity),
		cmocka_unit_test(test_balancing_leaves_headroom),
		cmocka_unit_test(test_repair_takes_only_what_fits),
		cmocka_unit_test(test_space_is_not_promised_twice),
		cmocka_unit_test(test_other_moves_take_no_slot_from_repairs),
		cmocka_unit_test(test_balancing_waits_for_repairs),
		cmocka_unit_test(test_a_stuck_move_is_reverted),
		cmocka_unit_test(test_only_a_move_without_progress_is_abandoned),
		cmocka_unit_test(test_a_stuck_move_does_not_block_a_repair),
		cmocka_unit_test(test_a_repair_without_room_is_given_up),
		cmocka_unit_test(test_a_stuck_drain_is_redirected_or_cancelled),
		cmocka_unit_test(test_a_repair_leaves_space_for_compaction),
		cmocka_unit_test(test_a_lost_node_stays_drained),
		cmocka_unit_test(test_a_move_that_cannot_go_back_waits),
		cmocka_unit_test(test_a_stuck_region_drain_is_cancelled),
		cmocka_unit_test(test_meta_checks_an_abandonment),
		cmocka_unit_test(test_a_level_2_map_has_no_abandonment),
		cmocka_unit_test(test_changes_that_do_not_fit_are_refused),
		cmocka_unit_test(test_a_policy_is_not_emptied_into_a_small_disk),
		cmocka_unit_test(test_a_drain_avoids_a_small_disk),
		cmocka_unit_test(test_a_drain_is_not_steered_to_an_unreachable_node),
		cmocka_unit_test(test_a_failing_disk_is_drained_unless_many_fail),
		cmocka_unit_test(test_a_report_carries_the_disk_state),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
