/* See copy_view.h. */
#include "tools/recovery/copy_view.h"

#include <string.h>

#include "client/view/copy_checks.h"
#include "client/view/diagnosis.h"
#include "tools/cli/output.h"

enum { MENTIONS_MAX = 5 }; /* Lines about groups that were not compared in full. One node may be in thousands. */

static const char *const verdict_names[] = { [COPIES_UNCHECKED] = "unchecked",
	[COPIES_CLEAN] = "clean",
	[COPIES_INCOMPLETE] = "incomplete",
	[COPIES_REPLACED] = "replaced",
	[COPIES_NO_MAJORITY] = "undecided" };

enum copy_verdict copy_task_verdict(const struct copy_task *task)
{
	if (task->all_damaged)
		return COPIES_REPLACED;
	return task->done ? copy_check_verdict(&task->result) : COPIES_UNCHECKED;
}

static json_t *copy_item(const struct cluster_map *map, const struct copy_result *copy)
{
	static const char *const states[] = { [COPY_AGREES] = "agrees",
		[COPY_DIFFERS] = "differs",
		[COPY_UNDECIDED] = "undecided",
		[COPY_DAMAGED] = "damaged",
		[COPY_ABSENT] = "absent" };
	json_t *item = json_object();
	char label[PLACE_TEXT_MAX];

	node_label(map, copy->node, label);
	set(item, "node", json_id(copy->node));
	set(item, "label", json_string(label));
	set(item, "state", json_string(states[copy->state]));
	set(item, "variant", copy->variant == 0 ? json_null() : json_integer(copy->variant));
	set(item, "rows", copy->variant == 0 ? json_null() : json_integer((json_int_t)copy->rows));
	return item;
}

static bool has_absent_copy(const struct copy_check_result *result)
{
	for (unsigned i = 0; i < result->count; i++)
		if (result->copies[i].state == COPY_ABSENT)
			return true;
	return false;
}

static bool has_intact_copy(const struct copy_check_result *result)
{
	for (unsigned i = 0; i < result->count; i++)
		if (result->copies[i].variant != 0)
			return true;
	return false;
}

static void set_advice(json_t *view, const struct copy_task *task)
{
	const struct copy_group_name name = copy_group_name(task->group);
	json_t *problem = json_null(), *fix = json_null();

	switch (copy_task_verdict(task)) {
	case COPIES_CLEAN:
		break;
	case COPIES_UNCHECKED:
		problem = json_sprintf("not compared: %s", task->why);
		fix = json_sprintf("run `domctl doctor`, and then `domctl shard check %s`", name.argument);
		break;
	case COPIES_INCOMPLETE:
		problem = json_string("not every copy was read: a node is unreachable, locked or behind");
		fix = json_sprintf("run `domctl shard check %s` when every copy is back", name.argument);
		break;
	case COPIES_REPLACED:
		if (task->all_damaged) {
			problem = json_string("it has stopped, because every copy is damaged");
			fix = diagnosis_stopped_fix(name.argument);
			break;
		}
		problem = json_string("a copy differs or is damaged");
		fix = has_intact_copy(&task->result)
			      ? json_sprintf("that copy stops serving and is replaced automatically; confirm it with "
					     "`domctl shard check %s`, and run `domctl doctor`",
					name.argument)
			      : json_string("no intact copy was read; run `domctl doctor` for the way to recover");
		break;
	case COPIES_NO_MAJORITY:
		problem = json_string("the copies differ and no majority agrees, so all of them still serve");
		fix = copy_choice_advice(task->group, has_absent_copy(&task->result));
		break;
	}
	set(view, "problem", problem);
	set(view, "fix", fix);
}

json_t *copy_view_new(const struct cluster_map *map, const struct copy_task *task)
{
	const struct map_shard *shard = map_shard_find(map, task->group);
	json_t *view = json_object(), *copies = json_array();

	for (unsigned variant = 1; task->done && variant <= REPLICAS_MAX + 1; variant++) /* Variant 0 comes last. */
		for (unsigned i = 0; i < task->result.count; i++)
			if (task->result.copies[i].variant == variant % (REPLICAS_MAX + 1))
				json_array_append_new(copies, copy_item(map, &task->result.copies[i]));
	set(view, "shard", json_id(task->group));
	set(view, "policy", shard == NULL ? json_null() : json_string(policy_name_of(map, shard->policy)));
	set(view, "verdict", json_string(verdict_names[copy_task_verdict(task)]));
	set(view, "checked_at", json_time_us(task->done ? task->result.began_us : 0));
	set(view, "copies", copies);
	set_advice(view, task);
	return view;
}

static void print_headline(const json_t *view)
{
	const char *problem = field_text(view, "problem"), *policy = field_text(view, "policy");

	printf("%s", copy_group_name(field_u64(view, "shard")).text);
	if (policy[0] != '\0')
		printf(" (policy %s)", policy);
	printf(": %s\n", problem[0] != '\0' ? problem : "all copies agree");
}

void copy_view_print(const json_t *view)
{
	static const struct column columns[] = { { .title = "NODE", .field = "label" },
		{ .title = "STATE", .field = "state" }, { .title = "VARIANT", .field = "variant", .right = true },
		{ .title = "ROWS", .field = "rows", .right = true }, { 0 } };

	print_headline(view);
	if (json_array_size(json_object_get(view, "copies")) > 0)
		output_table(stdout, json_object_get(view, "copies"), columns, false);
	if (field_text(view, "fix")[0] != '\0')
		printf("next: %s\n", field_text(view, "fix"));
}

json_t *copy_summary_new(const struct cluster_map *map, const struct copy_task tasks[], size_t count)
{
	json_t *summary = json_object(), *findings = json_array(), *incomplete = json_array();

	for (const struct copy_task *task = tasks; task < tasks + count; task++) {
		const enum copy_verdict verdict = copy_task_verdict(task);

		if (verdict == COPIES_REPLACED || verdict == COPIES_NO_MAJORITY)
			json_array_append_new(findings, copy_view_new(map, task));
		else if (verdict != COPIES_CLEAN)
			json_array_append_new(incomplete, copy_view_new(map, task));
	}
	set(summary, "clean",
		json_integer((json_int_t)(count - json_array_size(findings) - json_array_size(incomplete))));
	set(summary, "findings", findings);
	set(summary, "incomplete", incomplete);
	return summary;
}

void copy_summary_print(const json_t *summary)
{
	const json_t *findings = json_object_get(summary, "findings");
	const json_t *incomplete = json_object_get(summary, "incomplete");

	for (size_t i = 0; i < json_array_size(findings); i++) {
		copy_view_print(json_array_get(findings, i));
		printf("\n");
	}
	for (size_t i = 0; i < json_array_size(incomplete) && i < MENTIONS_MAX; i++)
		print_headline(json_array_get(incomplete, i));
	if (json_array_size(incomplete) > MENTIONS_MAX)
		printf("and %zu more, which -o json lists\n", json_array_size(incomplete) - MENTIONS_MAX);
	printf("Copies of the shards and of meta: %llu clean, %zu with findings, %zu not compared in full.\n",
		(unsigned long long)field_u64(summary, "clean"), json_array_size(findings),
		json_array_size(incomplete));
}
