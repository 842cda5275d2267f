/* See tools/backup/inventory.h. */
#include "tools/backup/inventory.h"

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

static bool selects_policy(const struct invocation *invocation, const char *policy)
{
	for (int i = flag_next(invocation, "policy", -1); i >= 0; i = flag_next(invocation, "policy", i))
		if (strcmp(invocation->given[i].value, policy) == 0)
			return true;
	return !flag_given(invocation, "policy");
}

/* The node's windows, by "ID POLICY". */
static json_t *index_windows(const json_t *windows)
{
	json_t *index = json_object();

	for (size_t i = 0; i < json_array_size(windows); i++) {
		json_t *window = json_array_get(windows, i);
		json_t *key = json_sprintf("%s %s", field_text(window, "id"), field_text(window, "policy"));

		json_object_set(index, json_string_value(key), window);
		json_decref(key);
	}
	return index;
}

/* Returns whether the target has all changes up to the backup's cut. */
static bool add_window(json_t *policy, const char *id, const json_t *windows)
{
	json_t *key = json_sprintf("%s %s", id, field_text(policy, "policy"));
	const json_t *window = json_object_get(windows, json_string_value(key));
	json_t *except = json_object_get(window, "except");
	bool usable = strcmp(field_text(window, "from"), field_text(window, "to")) <= 0;

	json_decref(key);
	set(policy, "restorable_from", usable ? json_string(field_text(window, "from")) : json_null());
	set(policy, "restorable_to", usable ? json_string(field_text(window, "to")) : json_null());
	set(policy, "not_restorable", json_is_array(except) ? json_incref(except) : json_array());
	return json_is_true(json_object_get(window, "complete"));
}

static void summarize(const struct invocation *invocation, json_t *backup, const json_t *windows)
{
	json_t *policies = json_object_get(backup, "policies");
	uint64_t bytes = 0, restore_bytes = 0;
	size_t full = 0;
	bool complete = true;

	for (size_t i = json_array_size(policies); i-- > 0;) {
		json_t *policy = json_array_get(policies, i);

		if (!selects_policy(invocation, field_text(policy, "policy"))) {
			json_array_remove(policies, i);
			continue;
		}
		bytes += field_u64(policy, "bytes");
		restore_bytes += field_u64(policy, "restore_bytes");
		full += strcmp(field_text(policy, "type"), "full") == 0;
		complete &= add_window(policy, field_text(backup, "id"), windows);
	}
	set(backup, "type",
		json_string(full == json_array_size(policies) ? "full"
			    : full == 0			      ? "incremental"
							      : "mixed"));
	set(backup, "bytes", json_integer((json_int_t)bytes));
	set(backup, "restore_bytes", json_integer((json_int_t)restore_bytes));
	set(backup, "state", json_string(complete ? "complete" : "incomplete"));
	set(backup, "error", complete ? json_null() : json_string("archived changes that it needs are missing"));
}

static void insert_by_time(json_t *items, json_t *item, const char *target)
{
	size_t at = json_array_size(items);

	while (at > 0 && field_u64(json_array_get(items, at - 1), "version") > field_u64(item, "version"))
		at--;
	set(item, "target", json_string(target));
	json_array_insert(items, at, item);
}

static void add_answer(const struct invocation *invocation, json_t *items, const json_t *answer, const char *target)
{
	const json_t *backups = json_object_get(answer, "backups"), *damaged = json_object_get(answer, "damaged");
	json_t *windows = index_windows(json_object_get(answer, "windows"));

	for (size_t i = 0; i < json_array_size(backups); i++) {
		json_t *backup = json_array_get(backups, i);

		summarize(invocation, backup, windows);
		if (json_array_size(json_object_get(backup, "policies")) > 0 || !flag_given(invocation, "policy"))
			insert_by_time(items, backup, target);
	}
	for (size_t i = 0; i < json_array_size(damaged); i++) {
		json_t *item = json_pack("{sn sn sn sn sn sn sn s[] s[] ss}", "cluster", "time", "version",
			"duration_us", "type", "bytes", "restore_bytes", "policies", "elsewhere", "state", "damaged");

		json_object_update(item, json_array_get(damaged, i));
		insert_by_time(items, item, target);
		json_decref(item);
	}
	json_decref(windows);
}

bool inventory_try_target(
	struct session *session, const struct backup_target *target, json_t *items, struct task_call *call)
{
	struct backup_task task = { .kind = BACKUP_TASK_LIST };

	if (!task_try(session, target, &task, call))
		return false;
	add_answer(session->invocation, items, call->result, target->name);
	json_decref(call->result);
	call->result = NULL;
	return true;
}

int inventory_load(struct session *session, json_t **items)
{
	const struct backup_state *state = &session->map->backup;
	int code = inventory_check_targets(session);

	*items = json_array();
	for (uint32_t i = 0; i < state->target_count; i++) {
		const struct backup_target *target = &state->targets[i];
		struct task_call call;
		char what[128];

		if (!inventory_selects_target(session, target))
			continue;
		snprintf(what, sizeof(what), "cannot list the backups in target %s", target->name);
		if (!inventory_try_target(session, target, *items, &call))
			code = task_fail(&call, what);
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
