/* domctl cluster check: compares the copies of each shard, and connects check.h to a cluster. */
#include <stdlib.h>
#include <string.h>

#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/recovery/check_view.h"
#include "tools/recovery/cluster_io.h"
#include "tools/recovery/copy_view.h"
#include "wire/message.h"

static const char WHAT[] = "cannot check the cluster";

static int parse_choice(const struct invocation *invocation, const char *flag, uint32_t *kinds)
{
	for (int at = flag_next(invocation, flag, -1); at >= 0; at = flag_next(invocation, flag, at)) {
		const char *name = invocation->given[at].value;
		const enum finding_kind kind = finding_kind_named(bytes_text(name));

		if (kind >= FINDING_TRANSACTIONS_STUCK)
			return fail(invocation, "DOM-U003", WHAT,
				"`domctl cluster check` names the choices for each finding", "--%s does not take '%s'",
				flag, name);
		*kinds |= 1U << kind;
	}
	return EXIT_OK;
}

static int parse_choices(const struct invocation *invocation, struct check *check)
{
	int code = parse_choice(invocation, "keep", &check->keeps);

	if (code == EXIT_OK)
		code = parse_choice(invocation, "erase", &check->erases);
	if (code == EXIT_OK && (check->keeps & check->erases) != 0)
		return fail(invocation, "DOM-U003", WHAT, "choose one", "--keep and --erase name the same finding");
	if (code == EXIT_OK && (check->keeps | check->erases) != 0 && !flag_given(invocation, "repair"))
		return fail(invocation, "DOM-U003", WHAT, "add --repair", "--keep and --erase need --repair");
	return code;
}

/* Returns the member `copies` of ClusterCheck. A dry run compares nothing, since a comparison can replace a copy. */
static json_t *compare_copies(const struct session *session)
{
	const struct cluster_map *map = session->map;
	size_t count = 0;

	if (!map_feature(map, FEATURE_COPY_CHECK) || session->invocation->dry_run)
		return json_null();
	struct copy_task *tasks = calloc(map->shard_count + (size_t)1, sizeof(*tasks));

	if (tasks == NULL)
		abort();
	tasks[count++].group = META_GROUP;
	for (const struct map_shard *shard = map->shards; shard < map->shards + map->shard_count; shard++)
		if (!map_shard_empty(shard))
			tasks[count++].group = shard->id;
	copy_tasks_run(session, tasks, count);
	json_t *summary = copy_summary_new(map, tasks, count);

	free(tasks);
	return summary;
}

static int report(
	const struct invocation *invocation, struct session *session, const struct check *check, json_t *copies)
{
	static const char incomplete[] = "the check is incomplete";
	char outage[DOM_MESSAGE_SIZE] = "";
	json_t *view = check_view_new(check), *items = json_array();
	const bool copies_differ = json_array_size(json_object_get(copies, "findings")) > 0;

	set(view, "copies", json_incref(copies));
	if (copies_differ)
		set(view, "consistent", json_false());
	json_array_append_new(items, view);
	if (!output_machine(invocation, "ClusterCheck", check->map->name, items, "consistent")) {
		if (json_is_object(copies))
			copy_summary_print(copies);
		check_view_print(view);
	}
	json_decref(items);
	fflush(stdout);
	if (!check_is_complete(check))
		session_find_outage(session, NULL, 0, outage);
	if (!check_is_consistent(check))
		return fail(invocation, "DOM-S020", "the shards are inconsistent",
			"run the command that each finding names", "%s", outage);
	if (copies_differ)
		return fail(invocation, "DOM-S025", "a copy differs or is damaged",
			"do what the result says for each shard", "%s", outage);
	if (check_is_complete(check))
		return EXIT_OK;
	const int code = check_fail_if_early(invocation, check, incomplete, NULL);
	if (code != EXIT_OK)
		return code;
	return fail(invocation, "DOM-S021", incomplete,
		"remove the cause that the result names, and run the command again", "%s", outage);
}

static int run(const struct invocation *invocation, struct cluster *cluster, struct check *check)
{
	const char *name = cluster->session.map->name;

	if (check->repairs && check->erases != 0 &&
		(invocation->confirm == NULL || strcmp(invocation->confirm, name) != 0))
		return fail(invocation, "DOM-A001", "--erase deletes data that may have no other copy", NULL,
			"nothing was changed: pass --confirm %s", name);
	/* First, so that a leader that differs from the majority is gone before its rows guide a repair. */
	json_t *copies = compare_copies(&cluster->session);

	cluster_start_clock(cluster, invocation);
	const bool checked = check_run(check);

	wait_end(&cluster->wait);
	const int code = checked ? report(invocation, &cluster->session, check, copies) : EXIT_OK;

	json_decref(copies);
	if (checked)
		return code;
	if (check->status == STATUS_UNSUPPORTED)
		return fail(invocation, "DOM-P005", WHAT,
			"upgrade all nodes, and run `domctl cluster upgrade finalize`", "%s", check->why);
	return fail(invocation, check->status == STATUS_DENIED ? "DOM-G001" : "DOM-P005", WHAT, NULL, "%s", check->why);
}

int run_cluster_check(const struct invocation *invocation)
{
	struct cluster cluster;
	struct check check = cluster_check_new(&cluster);
	int code = parse_choices(invocation, &check);

	check.repairs = flag_given(invocation, "repair") && !invocation->dry_run;
	if (code == EXIT_OK)
		code = session_open_with_map(&cluster.session, invocation, AS_ADMIN);
	if (code != EXIT_OK)
		return code;
	code = run(invocation, &cluster, &check);
	check_free(&check);
	session_close(&cluster.session);
	return code;
}
