/* tools/cmd_top.c: domctl top: where the work is just now. Two looks at what nodes count, and the difference: a shard's
 * log grows by its writes, a node counts the requests of clients. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"

enum { TIMEOUT_MS = 3000, LOOK_MS = 2000 };

struct look {
	struct statuses statuses;
	uint64_t at_ns;
};

static void look(struct session *session, struct look *look)
{
	session_statuses(session,
		session->invocation->timeout_ms < TIMEOUT_MS ? session->invocation->timeout_ms : TIMEOUT_MS,
		&look->statuses);
	look->at_ns = clock_boot_ns();
}

/* A node that was started anew, or did not answer, counts from there. */
static double rate(uint64_t before, uint64_t after, double seconds)
{
	return before != 0 && after > before ? (double)(after - before) / seconds : 0;
}

/* By the leader's log, whoever that was before. */
static double writes_of(const struct look looks[2], uint64_t shard, double seconds)
{
	uint64_t leader = statuses_leader(&looks[1].statuses, shard);

	return rate(field_u64(statuses_replica(&looks[0].statuses, leader, shard), "last"),
		field_u64(statuses_replica(&looks[1].statuses, leader, shard), "last"), seconds);
}

static json_t *load_item(const char *by, json_t *id, double writes)
{
	json_t *item = json_object();

	set(item, "by", json_string(by));
	set(item, "id", id);
	set(item, "writes_per_s", json_real(writes));
	return item;
}

static json_t *by_shard(const struct cluster_map *map, const struct look looks[2], double seconds)
{
	json_t *items = json_array();
	char label[PLACE_TEXT_MAX];

	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_shard *shard = &map->shards[i];
		uint64_t leader = statuses_leader(&looks[1].statuses, shard->id);
		json_t *item = load_item("shard", json_id(shard->id), writes_of(looks, shard->id, seconds));

		node_label(map, leader, label);
		set(item, "policy", json_string(policy_name_of(map, shard->policy)));
		set(item, "leader", leader == 0 ? json_null() : json_string(label));
		json_array_append_new(items, item);
	}
	return items;
}

/* Requests where they arrive, writes where they are led. */
static json_t *by_region(const struct cluster_map *map, const struct look looks[2], double seconds)
{
	double requests[MAP_REGIONS_MAX] = { 0 }, writes[MAP_REGIONS_MAX] = { 0 };
	json_t *items = json_array();

	for (uint32_t i = 0; i < looks[1].statuses.count; i++) {
		const struct map_node *node = map_node_find(map, looks[1].statuses.at[i].node);

		if (node != NULL && i < looks[0].statuses.count)
			requests[node->region] += rate(field_u64(looks[0].statuses.at[i].json, "requests"),
				field_u64(looks[1].statuses.at[i].json, "requests"), seconds);
	}
	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_node *leader =
			map_node_find(map, statuses_leader(&looks[1].statuses, map->shards[i].id));

		if (leader != NULL)
			writes[leader->region] += writes_of(looks, map->shards[i].id, seconds);
	}
	for (uint32_t i = 0; i < map->region_count; i++) {
		json_t *item = load_item("region", json_string(map->regions[i].name), writes[i]);

		set(item, "requests_per_s", json_real(requests[i]));
		json_array_append_new(items, item);
	}
	return items;
}

static int busiest_first(const void *a, const void *b)
{
	static const char *const fields[] = { "requests_per_s", "writes_per_s" };
	const json_t *left = *(json_t *const *)a, *right = *(json_t *const *)b;

	for (size_t i = 0; i < 2; i++) {
		double x = json_number_value(json_object_get(left, fields[i])),
		       y = json_number_value(json_object_get(right, fields[i]));

		if (x != y)
			return x < y ? 1 : -1;
	}
	return 0;
}

/* Takes items over. */
static json_t *sorted(json_t *items)
{
	size_t count = json_array_size(items);
	json_t **list = calloc(count + 1, sizeof(json_t *)), *result = json_array();

	if (list == NULL)
		abort();
	for (size_t i = 0; i < count; i++)
		list[i] = json_array_get(items, i);
	qsort(list, count, sizeof(json_t *), busiest_first);
	for (size_t i = 0; i < count; i++)
		json_array_append(result, list[i]);
	free(list);
	json_decref(items);
	return result;
}

int run_top(const struct invocation *invocation)
{
	static const struct column shard_columns[] = { { .title = "SHARD", .field = "id", .right = true },
		{ .title = "POLICY", .field = "policy" }, { .title = "LEADER", .field = "leader" },
		{ .title = "WRITES/S", .field = "writes_per_s", .right = true }, { 0 } };
	static const struct column region_columns[] = { { .title = "REGION", .field = "id" },
		{ .title = "REQUESTS/S", .field = "requests_per_s", .right = true },
		{ .title = "WRITES LED/S", .field = "writes_per_s", .right = true }, { 0 } };
	static struct look looks[2];
	const char *by = flag_text(invocation, "by");
	const bool regions = by != NULL && strcmp(by, "region") == 0;
	struct session session;
	double seconds;
	json_t *items;
	int code = session_open_with_map(&session, invocation, AS_READER);

	if (code != EXIT_OK)
		return code;
	look(&session, &looks[0]);
	usleep(LOOK_MS * 1000);
	look(&session, &looks[1]);
	seconds = (double)(looks[1].at_ns - looks[0].at_ns) / 1e9;
	items = sorted((regions ? by_region : by_shard)(session.map, looks, seconds));
	code = output_items(invocation, "LoadList", session_cluster(&session), items,
		regions ? region_columns : shard_columns, "id");
	for (unsigned i = 0; i < 2; i++)
		statuses_free(&looks[i].statuses);
	session_close(&session);
	return code;
}
