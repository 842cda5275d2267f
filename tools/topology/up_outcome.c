/* Collects the failures of a run of `cluster up` that continues after them, and ends it with one error. See up.h. */
#include <stdio.h>
#include <string.h>

#include "tools/cli/errors.h"
#include "tools/topology/up.h"

static void note_failure(void *arg, const struct error_code *error, const char *what, const char *why, const char *fix)
{
	struct up *up = arg;
	struct kept_error *first = &up->failure;

	up->last_error = error;
	if (first->error != NULL) {
		if (!up->admin.quiet)
			fprintf(stderr, "warning: %s: %s; %s\n", what, why, fix[0] != '\0' ? fix : error->title);
		return;
	}
	errors_keep(first, error, what, why, fix);
}

void up_collect_failures(struct up *up)
{
	errors_divert(note_failure, up);
}

static bool last_error_is(const struct up *up, const char *code)
{
	return up->last_error != NULL && strcmp(up->last_error->code, code) == 0;
}

/* Any further signed change would outdate a proposal. */
bool up_continues_after_step(const struct up *up, int code)
{
	return code == EXIT_OK || (!up->installing && !up->awaits_owners);
}

bool up_continues_after_check(const struct up *up, int code)
{
	return code == EXIT_OK ||
	       (!up->installing && (up->faults[0] != '\0' || code == EXIT_TIMED_OUT || last_error_is(up, "DOM-B010")));
}

static bool has_fenced_node(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map_node_fenced(map, map->nodes[i].id))
			return true;
	}
	return false;
}

/* For a run in which no step has failed. */
static void fail_as_unfinished(struct up *up)
{
	const char *fix = "return the nodes to service, then run this command again; `domctl doctor` shows the cause";

	if (has_fenced_node(up->session.map))
		fix = "run `domctl region readmit`; for a region that is lost for good, run `domctl node decommission` "
		      "for each node and `domctl region remove`, and delete it from the file";
	if (up->unsettled[0] == '\0')
		fail(&up->admin, "DOM-P004", "the file was not fully applied", "see `domctl operation list`",
			"the cluster still differs from it");
	else if (up->difference_count == 0)
		fail(&up->admin, "DOM-Q003", "the cluster is not up yet", fix, "%s%s",
			up->meta_is_down ? "meta has no quorum" : "the file's rules are applied, but ",
			up->meta_is_down ? "" : up->unsettled);
	else
		fail(&up->admin, "DOM-Q003", "the file was not fully applied", fix, "%s",
			up->meta_is_down ? "meta has no quorum" : up->unsettled);
}

int up_report_outcome(struct up *up)
{
	const struct kept_error *failure = &up->failure;

	/* A failure of the comparison is collected like any other. */
	if (!last_error_is(up, "DOM-A001") && up_compare(up, "Not applied:") == EXIT_OK)
		up_policies_compare_shards(up);
	if (failure->error == NULL && (up->unsettled[0] != '\0' || up->difference_count > 0))
		fail_as_unfinished(up);
	errors_divert(NULL, NULL);
	if (failure->error == NULL)
		return EXIT_OK;
	const bool adds_faults = strstr(failure->why, up->faults) == NULL;
	const bool adds_list = !deployment_is_verbose(up->deployment) && up->difference_count > 0;

	return fail(&up->admin, failure->error->code, failure->what, failure->fix, "%s%s%s%s%s", failure->why,
		adds_faults ? "; " : "", adds_faults ? up->faults : "", adds_list ? "; not applied: " : "",
		adds_list ? up->differences : "");
}
