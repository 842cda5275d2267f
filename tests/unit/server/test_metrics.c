/* Metrics: as many series as there may be at most, and both formats agree. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/node/node_internal.h"
#include "tests/unit/server/birth.h"

#include "server/daemon/telemetry/shell_metrics.h"
#include "server/node/counts.h"

enum { SERIES_MAX = 3200, REGIONS = 10, POLICIES = 20 };

static void take(struct histogram *histogram)
{
	histogram_add(histogram, &histogram_times, 70000);
}

/* Whatever can have been counted has been. */
static void count_everything(struct node_counts *counts)
{
	for (unsigned op = 0; op < COUNTS_OPS; op++) {
		const bool reads = !operation_is_write((uint8_t)(op + 1));

		if (counts_op_name(op) == NULL)
			continue;
		for (unsigned level = reads ? READ_STRONG : 0; level <= (reads ? READ_NEAREST : 0); level++) {
			for (unsigned path = 0; path < COUNTS_PATHS; path++) {
				for (unsigned result = 0; result < COUNTS_RESULTS; result++) {
					if (reads ? path != PATH_ORIGIN : path == PATH_LOCAL || path == PATH_ORIGIN)
						take(&counts->ops[op][level][path][result]);
				}
			}
		}
		histogram_add(&counts->ratios[op], &histogram_ratios, 1100);
	}
}

/* A map as large as the budget is meant for, all of its regions connected; what the node itself is in stays. */
static void fill_map(struct cluster_map *map)
{
	for (; map->region_count < REGIONS; map->region_count++) {
		struct map_region *region = &map->regions[map->region_count];
		const char *why;
		struct place node;
		char place[96];

		snprintf(region->name, sizeof(region->name), "region-%u", map->region_count);
		snprintf(place, sizeof(place), "eu/%s/a/n1", region->name);
		assert_true(place_parse(place, &node, &why));
		region->site.place = place_prefix(&node, 2);
		region->latitude = region->longitude = map->region_count;
		assert_non_null(traffic_of(&server->traffic, &node));
	}
	for (; map->policy_count < POLICIES; map->policy_count++) {
		struct policy *policy = &map->policies[map->policy_count];

		policy->id = 1000 + map->policy_count;
		snprintf(policy->name, sizeof(policy->name), "policy-%u", map->policy_count);
	}
}

static unsigned lines(const struct buffer *page, bool comments)
{
	const char *at = (const char *)page->data, *end = at + page->size;
	unsigned count = 0;

	for (; at < end; at = (const char *)memchr(at, '\n', (size_t)(end - at)) + 1)
		count += (at[0] == '#') == comments;
	return count;
}

static void series_stay_within_their_budget(void **state)
{
	struct node_counts *counts;
	struct buffer *page, *open;
	dom_client *admin = administrator();

	(void)state;
	begin_cluster(admin);
	dom_close(admin);
	UNTIL(node_map(server->node)->epoch > 0);
	counts = server->node->counts;
	count_everything(counts);
	fill_map(server->node->map);
	for (unsigned i = 0; i < POLICIES; i++) {
		counts->staleness[i].policy = server->node->map->policies[i].id;
		take(&counts->staleness[i].histogram);
	}
	page = shell_metrics(server, false);
	open = shell_metrics(server, true);
	assert_non_null(page);
	assert_non_null(open);
	print_message("%u series\n", lines(page, false));
	assert_in_range(lines(page, false), SERIES_MAX / 2, SERIES_MAX); /* or it was not everything */
	assert_int_equal(lines(open, false), lines(page, false));
	assert_int_equal(lines(page, true), 2 * METRICS);
	assert_memory_equal(open->data + open->size - 6, "# EOF\n", 6);
	buffer_unref(page);
	buffer_unref(open);
}

static void a_value_lies_at_or_below_its_bound(void **state)
{
	struct histogram histogram = { 0 };

	(void)state;
	histogram_add(&histogram, &histogram_times, 0);
	histogram_add(&histogram, &histogram_times, 50);
	histogram_add(&histogram, &histogram_times, 51);
	histogram_add(&histogram, &histogram_times, 20000000);
	histogram_add(&histogram, &histogram_times, 20000001);
	assert_int_equal(histogram.at[0], 2);
	assert_int_equal(histogram.at[1], 1);
	assert_int_equal(histogram.at[17], 1);
	assert_int_equal(histogram.at[18], 1);
	assert_int_equal(histogram.count, 5);
}

static void deleted_policies_give_up_their_series(void **state)
{
	struct node *node = server->node;
	struct cluster_map *map = node->map;
	struct policy *last = &map->policies[map->policy_count - 1];

	(void)state;
	for (unsigned i = 0; i < 2 * METRICS_POLICIES_MAX; i++) {
		last->id++; /* Replaces the policy by a new one. */
		map->epoch++;
		counts_stale(node, &(struct pending){ .policy = last->id }, 5);
	}
	assert_int_equal(node->counts->staleness[POLICIES - 1].policy, last->id);
	assert_int_equal(node->counts->staleness[POLICIES - 1].histogram.count, 1);
	assert_int_equal(node->counts->staleness[0].policy, map->policies[0].id);
	assert_int_equal(node->counts->staleness[METRICS_POLICIES_MAX - 1].histogram.count, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(series_stay_within_their_budget),
		cmocka_unit_test(deleted_policies_give_up_their_series), /* Uses the map of the test above. */
		cmocka_unit_test(a_value_lies_at_or_below_its_bound),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
