/* domctl cluster check: connects check.h to a cluster. */
#include <string.h>

#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/recovery/check_view.h"
#include "tools/recovery/cluster_io.h"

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

static int report(const struct invocation *invocation, struct session *session, const struct check *check)
{
	static const char incomplete[] = "the check is incomplete";
	char outage[DOM_MESSAGE_SIZE] = "";
	json_t *view = check_view_new(check), *items = json_array();

	json_array_append_new(items, view);
	if (!output_machine(invocation, "ClusterCheck", check->map->name, items, "consistent"))
		check_view_print(view);
	json_decref(items);
	fflush(stdout);
	if (!check_is_complete(check))
		session_find_outage(session, NULL, 0, outage);
	if (!check_is_consistent(check))
		return fail(invocation, "DOM-S020", "the shards are inconsistent",
			"run the command that each finding names", "%s", outage);
	if (check_is_complete(check))
		return EXIT_OK;
	const int code = check_fail_if_early(invocation, check, incomplete);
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
	cluster_start_clock(cluster, invocation);
	const bool checked = check_run(check);

	wait_end(&cluster->wait);
	if (checked)
		return report(invocation, &cluster->session, check);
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
