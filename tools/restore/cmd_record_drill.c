/* domctl backup record-drill. It takes the report of another cluster's restore, so that a drill needs neither a
 * connection to this cluster nor the right to write to its targets. Meta checks the parts again (restore/drill.c). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "policy/restore/change.h"
#include "tools/restore/plan.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/transfer/timestamp.h"

static const char NOT_RECORDED[] = "the drill was not recorded";

static bool field_is(const json_t *item, const char *name, const char *text)
{
	return strcmp(field_text(item, name), text) == 0;
}

static bool is_this_cluster(const struct cluster_map *map, const char *id)
{
	uint8_t bytes[sizeof(map->cluster)];
	size_t size = 0;

	return hex_decode(bytes, sizeof(bytes), bytes_text(id), &size) && size == sizeof(bytes) &&
	       memcmp(bytes, map->cluster, size) == 0;
}

/* Fills in `task` from an item of RestoreList. Returns why the item is no drill of this cluster, or NULL. */
static const char *take_part(const struct cluster_map *map, const json_t *item, struct restore_task *task)
{
	const struct policy *policy = map_policy_by_name(map, field_text(item, "policy"));
	const struct backup_target *target = backup_target_by_name(&map->backup, field_text(item, "target"));
	const char *number = strchr(field_text(item, "backup"), '-');
	int64_t ended_ms = 0;

	/* The encoding needs a version, which a drill's record does not use. */
	*task = (struct restore_task){ .source.version = 1, .progress.state = RESTORE_COMPLETE };
	if (field_text(item, "into_cluster")[0] == '\0')
		return "the report was not made by domctl 0.3.0 or later";
	if (!is_this_cluster(map, field_text(item, "from_cluster")))
		return "the backup is of another cluster";
	if (is_this_cluster(map, field_text(item, "into_cluster")))
		return "it was restored into this cluster, not into a new one";
	if (!json_is_false(json_object_get(item, "dry_run")))
		return "the restore wrote nothing";
	if (!field_is(item, "scope", "all"))
		return "only a prefix or subject was restored";
	if (!field_is(item, "state", "complete"))
		return "the restore did not complete";
	if (field_u64(item, "refused") > 0)
		return "the restore refused some keys";
	if (policy == NULL || target == NULL)
		return policy == NULL ? "this cluster has no such policy" : "this cluster has no target of that name";
	if (number == NULL || !parse_u64(number + 1, &task->source.backup) ||
		!timestamp_parse(field_text(item, "ended"), &ended_ms) || ended_ms <= 0)
		return "its backup ID or end time is malformed";
	memcpy(task->source.cluster, map->cluster, sizeof(map->cluster));
	memcpy(task->source.policy, policy->name, sizeof(task->source.policy));
	memcpy(task->source.target, target->name, sizeof(task->source.target));
	task->progress.ended_us = (uint64_t)ended_ms * 1000;
	return NULL;
}

/* Packs the parts that count. `outcomes` gets, for each policy, true if one did, and otherwise why the last did not. */
static void pack_parts(const struct cluster_map *map, const json_t *items, struct packer *packer, json_t *outcomes)
{
	for (size_t i = 0; i < json_array_size(items); i++) {
		const json_t *item = json_array_get(items, i);
		const char *policy = field_text(item, "policy");
		struct restore_task task;
		const char *flaw = take_part(map, item, &task);

		if (flaw == NULL)
			restore_task_encode(&task, packer);
		if (!json_is_true(json_object_get(outcomes, policy)))
			set(outcomes, policy, flaw == NULL ? json_true() : json_string(flaw));
	}
}

static int submit(struct session *session, struct bytes tasks)
{
	const struct restore_change drill = { .action = RESTORE_RECORD_DRILL, .tasks = tasks };
	const size_t size = RESTORE_CHANGE_SIZE + tasks.size;
	struct change *change = restore_must(malloc(sizeof(*change)));
	struct change_answer answer = { 0 };
	struct packer packer;

	pack_init(&packer, restore_must(malloc(size)), size);
	restore_change_wrap(&drill, &packer, change);
	const int code = session_change(session, change, NOT_RECORDED, &answer);

	free(packer.data);
	free(change);
	return code == EXIT_OK ? session_report_change(session, "backup record-drill", &answer) : code;
}

static int report_omissions(const struct invocation *invocation, json_t *outcomes, bool recorded)
{
	const char *policy;
	json_t *outcome;
	int code = EXIT_OK;

	json_object_foreach(outcomes, policy, outcome)
	{
		if (!json_is_true(outcome))
			code = fail(invocation, recorded ? "DOM-B027" : "DOM-B026", NOT_RECORDED,
				"follow the drill in docs/operations/disaster.md", "policy %s: %s", policy,
				json_string_value(outcome));
	}
	return code;
}

static int record(struct session *session, const json_t *items)
{
	json_t *outcomes = json_object();
	struct packer packer;

	pack_init(&packer, NULL, 0);
	pack_parts(session->map, items, &packer, outcomes);
	const size_t size = packer.size;
	int code = EXIT_OK;

	if (size > 0) {
		pack_init(&packer, restore_must(malloc(size)), size);
		pack_parts(session->map, items, &packer, outcomes);
		code = submit(session, pack_result(&packer));
		free(packer.data);
	}
	if (code == EXIT_OK)
		code = report_omissions(session->invocation, outcomes, size > 0);
	json_decref(outcomes);
	return code;
}

int run_backup_record_drill(const struct invocation *invocation)
{
	const char *path = invocation->arguments[0];
	json_error_t error;
	json_t *report = strcmp(path, "-") == 0 ? json_loadf(stdin, 0, &error) : json_load_file(path, 0, &error);
	const json_t *items = json_object_get(report, "items");
	struct session session;
	int code;

	if (!field_is(report, "kind", "RestoreList") || json_array_size(items) == 0) {
		code = fail(invocation, "DOM-B026", NOT_RECORDED,
			"pass the output of `domctl restore status -o json` in the drill's cluster", "%s: %s", path,
			report == NULL ? error.text : "it lists no restore");
		json_decref(report);
		return code;
	}
	code = session_open_with_map(&session, invocation, AS_ADMIN);
	if (code == EXIT_OK && !map_feature(session.map, FEATURE_RESTORE_PLAN))
		code = fail(invocation, "DOM-P005", NOT_RECORDED,
			"upgrade every node, then run `domctl cluster upgrade finalize`",
			"recording a drill requires feature level 3");
	if (code == EXIT_OK)
		code = record(&session, items);
	session_close(&session);
	json_decref(report);
	return code;
}
