/* See copy_checks.h. */
#include "client/view/copy_checks.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/text.h"
#include "client/view/json.h"
#include "client/view/names.h"
#include "wire/message.h"

struct copy_group_name copy_group_name(uint64_t group)
{
	struct copy_group_name name = { "meta", "meta" };

	if (group != META_GROUP) {
		snprintf(name.text, sizeof(name.text), "shard %" PRIu64, group);
		snprintf(name.argument, sizeof(name.argument), "%" PRIu64, group);
	}
	return name;
}

json_t *copy_choice_advice(uint64_t group, bool has_absent_copy)
{
	const struct copy_group_name name = copy_group_name(group);

	return json_sprintf(
		"%scompare them with `domctl shard check %s --diff`, and choose one with `domctl shard check "
		"%s --keep NODE --confirm %s`",
		has_absent_copy
			? "bring the absent copy back and check again, since it may complete a majority; otherwise "
			: "",
		name.argument, name.argument, name.argument);
}

static const json_t *leader_status(const struct statuses *statuses, uint64_t group)
{
	return statuses_replica(statuses, statuses_leader(statuses, group), group);
}

static void count_group(struct copy_checks *checks, const struct statuses *statuses, uint64_t group)
{
	const json_t *leader = leader_status(statuses, group);
	const uint64_t checked_us = field_u64(leader, "checked_us");

	if (json_object_get(leader, "checked_us") == NULL)
		return;
	checks->reported++;
	checks->unchecked += checked_us == 0;
	if (checked_us != 0 && (checks->oldest_us == 0 || checked_us < checks->oldest_us)) {
		checks->oldest_us = checked_us;
		checks->oldest_group = group;
	}
	if (json_array_size(json_object_get(leader, "check_undecided")) > 0 && checks->undecided++ == 0)
		checks->first_undecided = group;
	if (json_is_true(json_object_get(leader, "check_overdue")) && checks->overdue++ == 0)
		checks->first_overdue = group;
}

struct copy_checks copy_checks_of(const struct cluster_map *map, const struct statuses *statuses)
{
	struct copy_checks checks = { 0 };

	count_group(&checks, statuses, META_GROUP);
	for (uint32_t i = 0; i < map->shard_count; i++)
		count_group(&checks, statuses, map->shards[i].id);
	return checks;
}

static json_t *group_json(uint64_t group)
{
	return group == 0 ? json_null() : json_id(group);
}

json_t *copy_checks_json(const struct copy_checks *checks)
{
	if (checks->reported == 0)
		return json_null();
	json_t *item = json_object();

	set(item, "oldest_at", json_time_us(checks->oldest_us));
	set(item, "oldest_shard", group_json(checks->oldest_group));
	set(item, "unchecked", json_integer(checks->unchecked));
	set(item, "overdue", json_integer(checks->overdue));
	set(item, "undecided", json_integer(checks->undecided));
	return item;
}

/* "shard 12", or "shard 12 and 3 more". */
static void name_groups(char out[64], uint64_t first, uint32_t count)
{
	snprintf(out, 64, count == 1 ? "%s" : "%s and %u more", copy_group_name(first).text, count - 1);
}

static bool lacks_a_copy(const struct statuses *statuses, uint64_t group)
{
	const json_t *copies = json_object_get(leader_status(statuses, group), "check_undecided");

	for (size_t i = 0; i < json_array_size(copies); i++)
		if (field_u64(json_array_get(copies, i), "variant") == 0)
			return true;
	return false;
}

static json_t *undecided_reason(const struct cluster_map *map, const struct statuses *statuses, uint64_t group)
{
	const json_t *copies = json_object_get(leader_status(statuses, group), "check_undecided");
	char why[128 + REPLICAS_MAX * (PLACE_TEXT_MAX + 64)], label[PLACE_TEXT_MAX], part[PLACE_TEXT_MAX + 64];
	struct text text;

	text_init(&text, why, sizeof(why));
	text_add(&text, "no majority agrees, so no copy is replaced or moved, and a read may depend on the copy that "
			"serves it");
	for (size_t i = 0; i < json_array_size(copies); i++) {
		const json_t *copy = json_array_get(copies, i);

		if (field_u64(copy, "variant") == 0)
			continue;
		node_label(map, field_u64(copy, "node"), label);
		snprintf(part, sizeof(part), "; %s has variant %" PRIu64 " (row count %" PRIu64 ")", label,
			field_u64(copy, "variant"), field_u64(copy, "rows"));
		text_add(&text, part);
	}
	return json_string(why);
}

void copy_checks_advise(
	const struct cluster_map *map, const struct statuses *statuses, json_t *damaged, json_t *warnings)
{
	const struct copy_checks checks = copy_checks_of(map, statuses);
	char groups[64];

	if (checks.undecided > 0) {
		name_groups(groups, checks.first_undecided, checks.undecided);
		json_array_append_new(damaged, json_pack("{sssososo}", "urgency", "degraded", "what",
						       json_sprintf("the copies of %s differ", groups), "why",
						       undecided_reason(map, statuses, checks.first_undecided), "do",
						       copy_choice_advice(checks.first_undecided,
							       lacks_a_copy(statuses, checks.first_undecided))));
	}
	if (checks.overdue > 0) {
		name_groups(groups, checks.first_overdue, checks.overdue);
		json_array_append_new(warnings,
			json_pack("{sssossso}", "urgency", "soon", "what",
				json_sprintf("the copy check of %s is overdue", groups), "why",
				"no check has read every copy and settled all differences within `check.interval`, so "
				"damage can go unnoticed",
				"do",
				json_sprintf("run `domctl shard check %s`, which names a copy that cannot be read, or "
					     "`domctl cluster check` for all shards",
					copy_group_name(checks.first_overdue).argument)));
	}
}
