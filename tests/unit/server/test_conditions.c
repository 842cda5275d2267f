/* Every node condition reaches the status and the metrics under a name that the view layer knows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/json_writer.h"
#include "client/view/conditions.h"
#include "client/view/json.h"
#include "server/metrics/metrics.h"
#include "server/node/node_internal.h"

static struct node_conditions conditions;
static struct node node = { .conditions = &conditions };

static json_t *reported_conditions(void)
{
	char data[8192];
	struct text text;
	struct json_writer json = { .text = &text };
	json_t *status;
	json_t *items;

	text_init(&text, data, sizeof(data));
	json_begin_object(&json, NULL);
	node_conditions_json(&node, NULL, &json);
	json_end(&json);
	status = json_loads(data, 0, NULL);
	assert_non_null(status);
	items = condition_items(status);
	json_decref(status);
	return items;
}

static void assert_gauge(const char *name, int value)
{
	char data[4096];
	char sample[128];
	struct metrics metrics;

	metrics_init(&metrics, data, sizeof(data), false);
	node_conditions_metrics(&node, &metrics);
	snprintf(sample, sizeof(sample), "domicile_node_condition{condition=\"%s\"} %d\n", name, value);
	assert_non_null(strstr(data, sample));
}

static void conditions_are_reported_until_cleared(void **state)
{
	json_t *items;

	(void)state;
	for (enum node_condition i = 0; i < CONDITION_COUNT; i++)
		node_condition_set(&node, i, "said \"no\"\n\xff");
	items = reported_conditions();
	assert_int_equal(json_array_size(items), CONDITION_COUNT);
	for (enum node_condition i = 0; i < CONDITION_COUNT; i++) {
		const char *name = field_text(json_array_get(items, i), "name");

		assert_string_equal(condition_lookup(name)->name, name);
		assert_string_equal(field_text(json_array_get(items, i), "detail"), "said \"no\"\\x0a\\xff");
		assert_gauge(name, 1);
		node_condition_set(&node, i, NULL);
		assert_gauge(name, 0);
	}
	json_decref(items);
	items = reported_conditions();
	assert_int_equal(json_array_size(items), 0);
	json_decref(items);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(conditions_are_reported_until_cleared) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
