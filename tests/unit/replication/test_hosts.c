/* Copies and meta voters stay on different hosts: in new placements, drains, repairs and balancing. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/map/host.h"
#include "policy/placement/level.h"
#include "tests/unit/replication/autopilot_model.h"

enum { HOUR = 3600, PER_HOST = 3 };

static void report_host(struct model *model, unsigned node, const char *host)
{
	struct change change = { .kind = CHANGE_NODE_FEATURES,
		.node = { .id = model->map->nodes[node].id, .features = feature_range_own } };

	snprintf(change.node.host, sizeof(change.node.host), "%s", host);
	assert_int_equal(model_change(model, change).status, STATUS_OK);
}

/* Node i is on host i / PER_HOST. */
static void report_hosts(struct model *model)
{
	for (unsigned i = 0; i < model->map->node_count; i++)
		report_host(model, i, (char[]){ 'h', (char)('a' + i / PER_HOST), '\0' });
}

/* One zone of one region. */
static struct model *one_zone(unsigned hosts)
{
	struct model *model = model_new(1, 1, 1);

	while (model->map->node_count < hosts * PER_HOST)
		model_add_node(model, 0, 'a');
	return model;
}

static void add_policy(struct model *model, uint8_t copies)
{
	struct policy policy = policy_of("p", "*", copies, SPREAD_NODE);

	policy.shards = 24;
	model_policy(model, policy);
	model_spread(model->bytes[0], 0, SLICES, 2400 * MIB);
}

static bool together(const struct map_node *first, const struct map_node *second)
{
	return first->host[0] != '\0' && first->region == second->region && strcmp(first->host, second->host) == 0;
}

/* The most copies that any shard has on one host. */
static unsigned most_copies(const struct cluster_map *map)
{
	unsigned most = 0;

	for (const struct map_shard *shard = map->shards; shard < map->shards + map->shard_count; shard++) {
		for (unsigned i = 0; i < shard->wanted_count; i++) {
			unsigned count = 1;

			for (unsigned j = 0; j < i; j++)
				count += together(map_node_find(map, shard->wanted[i].node),
					map_node_find(map, shard->wanted[j].node));
			most = count > most ? count : most;
		}
	}
	return most;
}

static unsigned voter_pairs(const struct cluster_map *map)
{
	unsigned pairs = 0;

	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++) {
		for (const struct map_node *other = map->nodes; other < node; other++)
			pairs += node->meta_voter && other->meta_voter && together(node, other);
	}
	return pairs;
}

static void new_shards_use_every_node_and_no_host_twice(void **state)
{
	struct model *model = one_zone(3);

	(void)state;
	report_hosts(model);
	add_policy(model, 3);
	assert_int_equal(most_copies(model->map), 1);
	assert_int_equal(voter_pairs(model->map), 0);
	for (unsigned i = 0; i < model->map->node_count; i++)
		assert_in_range(model_on_node(model, false, i), 790 * MIB, 810 * MIB);
	assert_int_equal(model_run(model, HOUR), 0);
	model_free(model);
}

static void too_few_hosts_share_copies_evenly(void **state)
{
	struct model *model = one_zone(3);

	(void)state;
	report_hosts(model);
	add_policy(model, 5);
	assert_int_equal(most_copies(model->map), 2);
	model_run(model, HOUR);
	assert_int_equal(model->made[DECISION_SPREAD], 0);
	assert_int_equal(most_copies(model->map), 2);
	model_free(model);
}

static void an_upgraded_cluster_is_spread(void **state)
{
	struct model *model = one_zone(3);

	(void)state;
	model->map->feature_level = FEATURE_HOSTS - 1;
	add_policy(model, 3);
	report_hosts(model);
	assert_string_equal(model->map->nodes[0].host, "");
	model->map->feature_level = FEATURE_HOSTS;
	report_hosts(model);
	assert_int_equal(voter_pairs(model->map), 0);
	assert_true(most_copies(model->map) > 1);
	model_run(model, HOUR);
	assert_int_equal(most_copies(model->map), 1);
	assert_in_range(model->made[DECISION_SPREAD], 1, 2 * model->map->shard_count);
	assert_int_equal(model_run(model, HOUR), 0);

	/* A level 3 client gets neither the hosts nor the decisions that it cannot decode. */
	model->map->feature_level = FEATURE_HOSTS - 1;
	struct cluster_map *older =
		cluster_map_init(calloc(1, cluster_map_size(&map_limits_default)), &map_limits_default);
	static uint8_t bytes[1 << 20];
	struct packer packer;

	pack_init(&packer, bytes, sizeof(bytes));
	cluster_map_encode(model->map, &packer);
	assert_int_equal(cluster_map_decode(pack_result(&packer), older), STATUS_OK);
	assert_string_equal(older->nodes[0].host, "");
	for (unsigned i = 0; i < older->controller.decision_count; i++)
		assert_int_not_equal(older->controller.decisions[i].kind, DECISION_SPREAD);
	free(older);
	model_free(model);
}

/* The nodes of the first host are the emptiest, so counts and sizes alone would bring copies together there. */
static void drains_repairs_and_balancing_keep_hosts_apart(void **state)
{
	struct model *model = one_zone(3);
	static struct level_plan plan;

	(void)state;
	report_hosts(model);
	add_policy(model, 3);
	const struct change drain = {
		.kind = CHANGE_NODE_STATE, .drain.node = model->map->nodes[8].id, .drain.state = NODE_DRAINING
	};

	assert_int_equal(model_change(model, drain).status, STATUS_OK);
	model->down[4] = true;
	for (unsigned second = 0; second < HOUR; second++) {
		model_run(model, 1);
		assert_int_equal(most_copies(model->map), 1);
		assert_int_equal(voter_pairs(model->map), 0);
	}
	assert_true(model->made[DECISION_REPAIR] > 0);
	level_plan(model->map, &plan);
	for (unsigned i = 0; i < plan.count; i++)
		assert_true(together(
			map_node_find(model->map, plan.moves[i].from), map_node_find(model->map, plan.moves[i].to)));
	model_free(model);
}

static void voters_leave_a_region_with_one_host(void **state)
{
	struct model *model = one_zone(1);

	(void)state;
	report_hosts(model);
	assert_int_equal(voter_pairs(model->map), 3);
	report_host(model, model_add_node(model, 1, 'a'), "ha"); /* The same name, but another region's machine. */
	assert_int_equal(voter_pairs(model->map), 1);
	report_host(model, model_add_node(model, 1, 'a'), "hb");
	assert_int_equal(voter_pairs(model->map), 0);
	model_free(model);
}

/* Hosts that span zones, or change, must not make spreading and balancing undo each other. */
static void random_hosts_settle(void **state)
{
	(void)state;
	for (uint64_t seed = 1; seed <= 10; seed++) {
		struct model *model = model_new(seed, 2, 1);

		while (model->map->node_count < 12)
			model_add_node(model, (unsigned)prng_below(&model->prng, 2),
				(char)('a' + prng_below(&model->prng, 3)));
		add_policy(model, 3);
		for (unsigned i = 0; i < model->map->node_count; i++) {
			report_host(model, i, (char[]){ (char)('a' + i % 3), '\0' });
			model_run(model, (unsigned)prng_below(&model->prng, 100));
		}
		model_run(model, HOUR);
		assert_int_equal(most_copies(model->map), 1);
		assert_int_equal(model_run(model, HOUR / 4), 0);
		model_free(model);
	}
}

static void names_are_normalized_and_stay_distinct(void **state)
{
	char name[254] = "";
	char first[HOST_TEXT_MAX];
	char second[HOST_TEXT_MAX];

	(void)state;
	host_from_name("Rack-1.Example.NET", first);
	assert_string_equal(first, "rack-1.example.net");
	host_from_name("a b", first);
	host_from_name("a\xff"
		       "b",
		second);
	assert_true(host_is_valid(first) && host_is_valid(second));
	assert_string_not_equal(first, second);
	memset(name, 'x', sizeof(name) - 1);
	host_from_name(name, first);
	name[sizeof(name) - 2] = 'y';
	host_from_name(name, second);
	assert_true(host_is_valid(first));
	assert_string_not_equal(first, second);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(new_shards_use_every_node_and_no_host_twice),
		cmocka_unit_test(too_few_hosts_share_copies_evenly),
		cmocka_unit_test(an_upgraded_cluster_is_spread),
		cmocka_unit_test(drains_repairs_and_balancing_keep_hosts_apart),
		cmocka_unit_test(voters_leave_a_region_with_one_host),
		cmocka_unit_test(random_hosts_settle),
		cmocka_unit_test(names_are_normalized_and_stay_distinct),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
