/* See plan_view.h. */
#include "tools/recovery/plan_view.h"

#include "client/view/names.h"
#include "tools/cli/output.h"

enum { VERSION_COUNTER_BITS = 12 }; /* The bits above are microseconds since 1970. */

static json_t *json_node(const struct cluster_map *map, uint64_t node)
{
	char label[PLACE_TEXT_MAX];
	node_label(map, node, label);
	return json_string(label);
}

static json_t *survivor_view(const struct cluster_map *map, const struct survivor *survivor)
{
	const struct survey_replica *replica = survivor->replica;
	json_t *view = json_object();
	set(view, "node", json_node(map, survivor->node->id));
	set(view, "state", json_string(replica_condition_name(replica->condition)));
	set(view, "term", json_integer((json_int_t)replica->last.term));
	set(view, "index", json_integer((json_int_t)replica->last.index));
	set(view, "last_entry_at", json_time_us(replica->version >> VERSION_COUNTER_BITS));
	set(view, "map_epoch", json_integer((json_int_t)survivor->node->facts.map_epoch));
	return view;
}

static json_t *group_view(const struct cluster_map *map, const struct group_plan *plan)
{
	const struct map_shard *shard = map_shard_find(map, plan->group);
	json_t *view = json_object(), *survivors = json_array();
	for (unsigned i = 0; i < plan->survivor_count; i++)
		json_array_append_new(survivors, survivor_view(map, &plan->survivors[i]));
	set(view, "shard", shard == NULL ? json_null() : json_id(shard->id));
	set(view, "policy", shard == NULL ? json_null() : json_string(policy_name_of(map, shard->policy)));
	set(view, "chosen", plan->chosen == NULL ? json_null() : json_node(map, plan->chosen->node->id));
	set(view, "empty", json_boolean(plan->chosen == NULL));
	set(view, "survivors", survivors);
	return view;
}

/* The shards that this recovery leaves without a quorum: those that can be recovered later, and those that cannot. */
static void add_other_shards(const struct recovery *recovery, json_t *view)
{
	json_t *later = json_array(), *never = json_array();
	struct group_plan plan;
	size_t target = 0; /* Targets are in the map's order. */
	for (uint32_t i = 0; i < recovery->map->shard_count; i++) {
		const struct map_shard *shard = &recovery->map->shards[i];
		if (target < recovery->target_count && recovery->targets[target].group == shard->id) {
			target++;
			continue;
		}
		plan_group(&recovery->survey, recovery->map, shard->id, &plan);
		if (!map_shard_empty(shard) && plan.verdict > GROUP_HAS_QUORUM)
			json_array_append_new(plan.verdict == GROUP_HAS_NO_COPY ? never : later, json_id(shard->id));
	}
	set(view, "other_shards_without_quorum", later);
	set(view, "shards_without_copy", never);
}

json_t *plan_view_new(const struct recovery *recovery)
{
	json_t *view = json_object(), *groups = json_array(), *fenced = json_array();
	struct group_plan plan;
	for (size_t i = 0; i < recovery->target_count; i++) {
		plan_group(&recovery->survey, recovery->map, recovery->targets[i].group, &plan);
		json_array_append_new(groups, group_view(recovery->map, &plan));
	}
	for (unsigned i = 0; i < recovery->lost.count; i++)
		json_array_append_new(fenced, json_node(recovery->map, recovery->lost.ids[i]));
	set(view, "recovered", json_false());
	set(view, "groups", groups);
	set(view, "fenced", fenced);
	set(view, "map_epoch", json_integer((json_int_t)survey_map_epoch(&recovery->survey)));
	set(view, "epoch_seen", json_integer((json_int_t)survey_epoch_seen(&recovery->survey)));
	add_other_shards(recovery, view);
	return view;
}

void plan_view_finish(json_t *view, const struct recovery *recovery)
{
	set(view, "recovered", json_true());
	for (size_t i = 0; i < recovery->target_count; i++)
		set(json_array_get(json_object_get(view, "groups"), i), "chosen",
			json_node(recovery->map, recovery->targets[i].node));
}

static bool is_meta(const json_t *view)
{
	return json_is_null(json_object_get(json_array_get(json_object_get(view, "groups"), 0), "shard"));
}

static void print_survivors(const json_t *groups)
{
	static const struct column columns[] = { { .title = "GROUP", .field = "group" },
		{ .title = "POLICY", .field = "policy" }, { .title = "SURVIVOR", .field = "node" },
		{ .title = "STATE", .field = "state" }, { .title = "TERM", .field = "term", .right = true },
		{ .title = "INDEX", .field = "index", .right = true },
		{ .title = "LAST ENTRY", .field = "last_entry_at" }, { 0 } };
	json_t *rows = json_array();
	for (size_t i = 0; i < json_array_size(groups); i++) {
		const json_t *group = json_array_get(groups, i), *survivors = json_object_get(group, "survivors");
		const char *shard = field_text(group, "shard");
		for (size_t j = 0; j < json_array_size(survivors); j++) {
			json_t *row = json_copy(json_array_get(survivors, j));
			set(row, "group", json_string(shard[0] == '\0' ? "meta" : shard));
			json_object_set(row, "policy", json_object_get(group, "policy"));
			if (json_equal(json_object_get(row, "node"), json_object_get(group, "chosen")))
				set(row, "state", json_string("chosen"));
			json_array_append_new(rows, row);
		}
	}
	output_table(stdout, rows, columns, false);
	json_decref(rows);
}

static void print_list(const char *title, const json_t *texts)
{
	if (json_array_size(texts) == 0)
		return;
	printf("%s", title);
	for (size_t i = 0; i < json_array_size(texts); i++)
		printf("%s %s", i == 0 ? "" : ",", json_string_value(json_array_get(texts, i)));
	printf("\n");
}

/* The caller releases the IDs. */
static json_t *emptied_shards(const json_t *view)
{
	const json_t *groups = json_object_get(view, "groups");
	json_t *ids = json_array();
	for (size_t i = 0; i < json_array_size(groups); i++) {
		if (json_is_true(json_object_get(json_array_get(groups, i), "empty")))
			json_array_append(ids, json_object_get(json_array_get(groups, i), "shard"));
	}
	return ids;
}

static void print_emptied(const char *title, const json_t *view)
{
	json_t *ids = emptied_shards(view);
	print_list(title, ids);
	json_decref(ids);
}

void plan_view_print(const json_t *view)
{
	const unsigned long long epoch = field_u64(view, "map_epoch"), seen = field_u64(view, "epoch_seen");
	print_survivors(json_object_get(view, "groups"));
	if (!is_meta(view))
		printf("\nMay be lost: writes and deletes after each chosen survivor's last entry, even if they were "
		       "acknowledged.\nA transaction across shards from that time may be left partly applied.\n");
	else
		printf("\nMay be lost: changes to policies, bindings, nodes and shards after map epoch %llu and the "
		       "chosen survivor's last entry.\n",
			epoch);
	if (is_meta(view) && seen > epoch)
		printf("Epoch %llu existed, but no survivor has that map now. Unless the chosen log has it, those "
		       "changes are lost.\n",
			seen);
	print_emptied("ALL KEYS ARE LOST in these shards, which start empty:", view);
	print_list("Fenced for good, with all their replicas:", json_object_get(view, "fenced"));
	print_list("Other shards without a quorum, for `domctl shard recover --all`:",
		json_object_get(view, "other_shards_without_quorum"));
	print_list("NO USABLE COPY is running for these shards, and a fenced node's copy is never used again:",
		json_object_get(view, "shards_without_copy"));
}

void plan_view_print_result(const json_t *view)
{
	const json_t *groups = json_object_get(view, "groups");
	const size_t count = json_array_size(groups);
	if (is_meta(view))
		printf("\nRecovered meta from %s.", field_text(json_array_get(groups, 0), "chosen"));
	else
		printf("\nRecovered %zu shard%s.", count, count == 1 ? "" : "s");
	printf(" One copy acknowledges writes alone until others are added.\n");
	if (json_array_size(json_object_get(view, "fenced")) > 0)
		printf("Next, replace the fenced nodes: see docs/operations/lost-quorum.md.\n");
	print_emptied("Then restore a backup from BEFORE the loss, since later ones lack the keys of shards", view);
}
