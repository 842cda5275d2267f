/* See tools/backup/inventory.h. */
#include "tools/backup/inventory.h"

#include "client/view/backup_list.h"
#include "client/view/json.h"
#include "tools/backup/control.h"
#include "tools/cli/errors.h"

int inventory_check_targets(const struct session *session)
{
	const char *name = flag_text(session->invocation, "target");
	struct backup_target target;

	if (name)
		return backup_find_target(session, name, &target);
	if (session->map->backup.target_count > 0)
		return EXIT_OK;
	return fail(session->invocation, "DOM-M001", "the cluster has no backup target",
		"domctl backup target add NAME URL --place PLACE --key-file FILE",
		"backups are found through their target");
}

bool inventory_selects_target(const struct session *session, const struct backup_target *target)
{
	const char *name = flag_text(session->invocation, "target");

	return !name || strcmp(name, target->name) == 0;
}

bool inventory_is_irrelevant(const struct session *session, const struct backup_target *target)
{
	const struct invocation *invocation = session->invocation;
	const struct cluster_map *map = session->map;

	for (int at = -1; (at = flag_next(invocation, "policy", at)) >= 0;) {
		const struct policy *policy = map_policy_by_name(map, invocation->given[at].value);

		if (policy == NULL || backup_target_may_hold(map, policy->id, target->id) ||
			backup_place_complies(map, policy, &target->place))
			return false;
	}
	return flag_given(invocation, "policy");
}

static bool selects_policy(const void *arg, const char *policy)
{
	const struct invocation *invocation = arg;

	for (int i = flag_next(invocation, "policy", -1); i >= 0; i = flag_next(invocation, "policy", i))
		if (strcmp(invocation->given[i].value, policy) == 0)
			return true;
	return false;
}

bool inventory_selects_policy(const struct session *session, const char *policy)
{
	return !flag_given(session->invocation, "policy") || selects_policy(session->invocation, policy);
}

static const struct backup_task list_task = { .kind = BACKUP_TASK_LIST };

void inventory_list_stranded(struct session *session, const struct availability *availability, target_filter_fn *wanted,
	struct stranded_listings *stranded)
{
	const struct backup_state *state = &session->map->backup;

	for (uint32_t i = 0; i < BACKUP_TARGETS_MAX; i++)
		stranded->ready[i] = i < state->target_count && wanted(session, &state->targets[i]) &&
				     availability_strands(availability, &state->targets[i]) != NULL;
	task_try_each(session, availability, stranded->ready, &list_task, stranded->calls);
}

bool inventory_try_target(struct session *session, const struct availability *availability,
	struct stranded_listings *stranded, const struct backup_target *target, json_t *items, struct task_call *call)
{
	const struct backup_filter filter = { selects_policy, session->invocation };
	const ptrdiff_t position = target - session->map->backup.targets;

	if (stranded->ready[position])
		*call = stranded->calls[position];
	else
		task_try_with(session, availability, target, &list_task, call);
	stranded->ready[position] = false;
	if (call->status != STATUS_OK)
		return false;
	backup_list_add(items, call->result, target->name, flag_given(session->invocation, "policy") ? &filter : NULL);
	json_decref(call->result);
	call->result = NULL;
	return true;
}

int inventory_load_target(struct session *session, const struct availability *availability,
	struct stranded_listings *stranded, const struct backup_target *target, json_t *items)
{
	struct task_call call;
	char what[128];

	snprintf(what, sizeof(what), "cannot list the backups in target %s", target->name);
	return inventory_try_target(session, availability, stranded, target, items, &call) ? EXIT_OK
											   : task_fail(&call, what);
}

static bool is_loaded(const struct session *session, const struct backup_target *target)
{
	return inventory_selects_target(session, target) &&
	       (flag_given(session->invocation, "target") || !inventory_is_irrelevant(session, target));
}

int inventory_load(struct session *session, struct availability *availability, json_t **items)
{
	const struct backup_state *state = &session->map->backup;
	struct stranded_listings stranded;
	int code = inventory_check_targets(session);

	*items = json_array();
	availability_survey(session, availability);
	inventory_list_stranded(session, availability, is_loaded, &stranded);
	for (uint32_t i = 0; i < state->target_count; i++) {
		const struct backup_target *target = &state->targets[i];

		if (!is_loaded(session, target))
			continue;
		const int listed = inventory_load_target(session, availability, &stranded, target, *items);

		code = listed != EXIT_OK ? listed : code;
	}
	return code;
}

int inventory_select(const struct session *session, json_t *items, const char *id)
{
	const struct invocation *invocation = session->invocation;
	size_t count = json_array_size(items);
	char found[64] = "";

	if (!id && count == 0)
		return fail(invocation, "DOM-M001", "no backup was found", "take one with `domctl backup create`",
			"no selected target has a backup%s", flag_given(invocation, "policy") ? " of that policy" : "");
	for (size_t i = count; i-- > 0;) {
		const char *label = field_text(json_array_get(items, i), "id"), *number = strchr(label, '-');
		bool matches = id ? strcmp(id, label) == 0 || (number && strcmp(id, number + 1) == 0)
				  : i + 1 == count || strcmp(found, label) == 0;

		if (matches && found[0] != '\0' && strcmp(found, label) != 0)
			return fail(invocation, "DOM-U003", "the backup's ID is ambiguous", "give the whole ID",
				"'%s' matches %s and %s", id, label, found);
		if (matches)
			snprintf(found, sizeof(found), "%s", label);
		else
			json_array_remove(items, i);
	}
	if (found[0] == '\0')
		return fail(invocation, "DOM-M001", "no such backup", "`domctl backup list` shows the IDs",
			"no selected target has a backup '%s'%s", id,
			flag_given(invocation, "policy") ? " of that policy" : "");
	return EXIT_OK;
}
