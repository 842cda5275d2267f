/* Items of LatencyList: the recent request latency that each node reports in its status. */
#include "client/view/items.h"
#include "client/view/json.h"
#include "client/view/names.h"

enum { WINDOW_AGE_MS, WINDOW_COUNT, WINDOW_P50_US, WINDOW_P99_US }; /* Positions in a reported window. */

static json_t *window_items(const json_t *windows)
{
	json_t *items = json_array();

	for (size_t i = 0; i < json_array_size(windows); i++) {
		const json_t *window = json_array_get(windows, i);
		json_t *item = json_object();

		set(item, "age_ms", json_integer(json_integer_value(json_array_get(window, WINDOW_AGE_MS))));
		set(item, "count", json_integer(json_integer_value(json_array_get(window, WINDOW_COUNT))));
		set(item, "p50_ms", json_real(json_number_value(json_array_get(window, WINDOW_P50_US)) / 1000));
		set(item, "p99_ms", json_real(json_number_value(json_array_get(window, WINDOW_P99_US)) / 1000));
		json_array_append_new(items, item);
	}
	return items;
}

/* NULL if the node reports no history, which is different from having had no requests. */
static json_t *op_items(json_t *reported)
{
	json_t *items = json_is_object(reported) ? json_array() : NULL;
	const json_t *windows;
	const char *op;

	json_object_foreach(reported, op, windows)
	{
		if (json_array_size(windows) > 0)
			json_array_append_new(
				items, json_pack("{s:s,s:o}", "op", op, "windows", window_items(windows)));
	}
	return items;
}

json_t *latency_items(const struct cluster_map *map, const struct statuses *statuses)
{
	json_t *items = json_array();

	for (uint32_t i = 0; i < statuses->count; i++) {
		const struct node_status *status = &statuses->at[i];
		json_t *item = json_object();
		char label[PLACE_TEXT_MAX];

		node_label(map, status->node, label);
		set(item, "node", json_id(status->node));
		set(item, "label", json_string(label));
		set(item, "ops", op_items(json_object_get(status->json, "latency")));
		json_array_append_new(items, item);
	}
	return items;
}
