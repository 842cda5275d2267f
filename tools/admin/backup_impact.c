/* See backup_impact.h. The target is asked, since it may also hold backups of other clusters. */
#include "tools/admin/backup_impact.h"

#include <stdio.h>
#include <string.h>

#include "tools/backup/task_call.h"
#include "tools/cli/output.h"

/* NULL if no node can list the target. */
static json_t *list_target(struct session *session, const struct backup_target *target)
{
	struct backup_task task = { .kind = BACKUP_TASK_LIST };
	struct task_call call = { .node_silent = true };
	uint32_t order[MAP_NODES_MAX];

	snprintf(task.target, sizeof(task.target), "%s", target->name);
	nodes_by_nearness(session->map, &target->place, order);
	for (uint32_t i = 0; i < session->map->node_count && call.node_silent; i++) {
		task_call_start(&call, session, &session->map->nodes[order[i]], &task);
		task_call_finish(&call);
	}
	return call.result;
}

/* Newest first, which is the order in which they can be deleted. */
static json_t *ids_of(const json_t *listing, const char *policy)
{
	const json_t *backups = json_object_get(listing, "backups");
	json_t *ids = json_array();

	for (size_t i = json_array_size(backups); i-- > 0;) {
		const json_t *backup = json_array_get(backups, i), *policies = json_object_get(backup, "policies");

		for (size_t j = 0; j < json_array_size(policies); j++)
			if (strcmp(field_text(json_array_get(policies, j), "policy"), policy) == 0)
				json_array_append_new(ids, json_string(field_text(backup, "id")));
	}
	return ids;
}

static void add_target(
	struct session *session, const struct change *change, const struct backup_target *target, json_t *impact)
{
	const struct cluster_map *map = session->map;
	json_t *listing = NULL;
	bool asked = false;

	for (const struct policy *after = change->policies; after < change->policies + change->policy_count; after++) {
		const struct policy *before = map_policy_by_name(map, after->name);

		if (before == NULL || !backup_place_complies(map, before, &target->place) ||
			backup_place_complies(map, after, &target->place))
			continue;
		listing = asked ? listing : list_target(session, target);
		asked = true;
		json_t *ids = listing != NULL ? ids_of(listing, after->name) : json_null();

		if (listing != NULL && json_array_size(ids) == 0)
			json_decref(ids);
		else
			json_array_append_new(impact, json_pack("{ss ss ss so}", "policy", after->name, "target",
							      target->name, "place", target->place.text, "ids", ids));
	}
	json_decref(listing);
}

json_t *backup_impact_of(struct session *session, const struct change *change)
{
	json_t *impact = json_array();

	for (uint32_t i = 0; i < session->map->backup.target_count && change->policy_count > 0; i++)
		add_target(session, change, &session->map->backup.targets[i], impact);
	return impact;
}

void backup_impact_warn(const json_t *impact)
{
	for (size_t i = 0; i < json_array_size(impact); i++) {
		const json_t *item = json_array_get(impact, i), *ids = json_object_get(item, "ids");
		const char *policy = field_text(item, "policy"), *target = field_text(item, "target");

		fprintf(stderr,
			"%swarning:%s this change makes the backups of policy %s in target %s (%s) non-compliant.\n",
			paint(stderr, PAINT_WARN), paint(stderr, PAINT_OFF), policy, target, field_text(item, "place"));
		if (!json_is_array(ids)) {
			fprintf(stderr,
				"  The target cannot be listed now. Find them later with:\n"
				"    domctl backup list --target %s --policy %s\n",
				target, policy);
			continue;
		}
		fputs("  Back the policy up to a compliant target, then delete them, which also deletes their other "
		      "policies:\n",
			stderr);
		for (size_t j = 0; j < json_array_size(ids); j++)
			fprintf(stderr, "    domctl backup prune %s --target %s\n",
				json_string_value(json_array_get(ids, j)), target);
	}
}
