/* `domctl cluster up`: forms the cluster in a topology file from its running nodes. It keeps no state: each step
 * compares the file with the cluster map and does what is missing, so an interrupted run can be repeated. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "client/view/json.h"
#include "tools/admin/bootstrap.h"
#include "tools/admin/deployment.h"
#include "tools/admin/policies.h"
#include "tools/cli/errors.h"
#include "tools/admin/subject_rules.h"

enum {
	DEFAULT_TIMEOUT_MS = 120000,
	REQUEST_TIMEOUT_MS = 10000,
	STATUS_TIMEOUT_MS = 3000,
	POLL_US = 200000,
	REASON_SIZE = 768
};

struct up {
	const struct deployment *deployment;
	const struct cluster_file *file;
	struct invocation admin; /* The user's flags, with the endpoint and certificates of the deployment. */
	struct session session;
	uint64_t deadline_ns;
	char waiting_for[REASON_SIZE]; /* The last reason printed. */
};

/* Sleeps before the next poll, or fails at the deadline. */
static int keep_waiting(struct up *up, const char *reason)
{
	if (clock_boot_ns() >= up->deadline_ns)
		return fail(&up->admin, "DOM-Q003", "the cluster is not up yet",
			"check that the nodes are running and read their logs, then run this command again", "%s",
			reason);
	if (strcmp(up->waiting_for, reason) != 0)
		deployment_progress(up->deployment, "waiting: %s", reason);
	snprintf(up->waiting_for, sizeof(up->waiting_for), "%s", reason);
	usleep(POLL_US);
	return EXIT_OK;
}

/* Opens the session to a member of the cluster, or to the first node if every node says that it has no cluster.
 * An unreachable node might be a member, and initializing without it could create a second cluster. */
static int find_cluster(struct up *up)
{
	for (;;) {
		char unreachable[REASON_SIZE] = "";

		for (uint32_t i = 0; i < up->file->node_count; i++) {
			const struct cluster_file_node *node = &up->file->nodes[i];

			up->admin.endpoint = node->address;
			int code = session_try_open(&up->session, &up->admin, AS_ADMIN);
			if (code == EXIT_OK && up->session.client == NULL) {
				snprintf(unreachable, sizeof(unreachable), "cannot reach node %s: %s",
					place_last(&node->place), dom_connect_message());
				if (clock_boot_ns() >= up->deadline_ns)
					break;
				continue;
			}
			if (code == EXIT_OK)
				code = session_fetch_map(&up->session);
			if (code != EXIT_OK || up->session.map->epoch > 0)
				return code;
			session_close(&up->session);
		}
		if (unreachable[0] == '\0')
			break;
		int code = keep_waiting(up, unreachable);
		if (code != EXIT_OK)
			return code;
	}
	up->admin.endpoint = up->file->nodes[0].address;
	deployment_progress(up->deployment, "initializing cluster %s on %s", up->file->name, up->admin.endpoint);
	return session_open(&up->session, &up->admin, AS_ADMIN);
}

static int check_members(const struct up *up)
{
	const struct cluster_map *map = up->session.map;

	if (map_node_by_place(map, up->file->nodes[0].place.text) == NULL)
		return fail(&up->admin, "DOM-P005",
			"the first node in the file is not a member of the existing cluster",
			"list a member first, run `domctl cluster prepare`, and reinstall the new node's configuration",
			"%s has no `join` setting, so it cannot join", up->file->nodes[0].place.text);
	for (uint32_t i = 0; i < map->node_count; i++) {
		bool listed = false;

		for (uint32_t j = 0; j < up->file->node_count; j++)
			listed |= place_equal(&map->nodes[i].place, &up->file->nodes[j].place);
		if (!listed)
			deployment_progress(up->deployment,
				"note: node %s is not in the file; it stays until you drain and decommission it",
				map->nodes[i].place.text);
	}
	return EXIT_OK;
}

static bool is_settled(struct up *up, char reason[REASON_SIZE])
{
	static struct statuses statuses;
	static struct health health;
	const struct cluster_map *map = up->session.map;
	bool current = true;

	for (uint32_t i = 0; i < up->file->node_count; i++) {
		if (map_node_by_place(map, up->file->nodes[i].place.text) == NULL) {
			snprintf(reason, REASON_SIZE, "node %s has not joined", up->file->nodes[i].place.text);
			return false;
		}
	}
	session_statuses(&up->session, STATUS_TIMEOUT_MS, &statuses);
	health_of(map, &statuses, &health);
	for (uint32_t i = 0; i < statuses.count; i++)
		current &= field_u64(statuses.at[i].json, "map_epoch") == map->epoch;
	statuses_free(&statuses);
	snprintf(reason, REASON_SIZE, "%s",
		health.verdict != VERDICT_WELL ? health.problem : "the cluster is applying changes");
	return health.verdict == VERDICT_WELL && current && health.operations == 0 && health.unreported == 0 &&
	       health.meta_voters >= health.meta_voters_wanted;
}

static int wait_until_settled(struct up *up)
{
	char reason[REASON_SIZE];
	int code = session_refresh(&up->session);

	while (code == EXIT_OK && !is_settled(up, reason)) {
		code = keep_waiting(up, reason);
		if (code == EXIT_OK)
			code = session_refresh(&up->session);
	}
	return code;
}

/* Describes the first policy or binding of the file that is not active in the cluster. */
static bool find_difference(const struct cluster_map *map, const struct policy_file *file, char reason[REASON_SIZE])
{
	policy_file_resolve(file, map);
	for (uint32_t i = 0; i < file->policy_count; i++) {
		const struct policy *active = map_policy_by_name(map, file->policies[i].name);

		if (active == NULL || !policy_equal(active, &file->policies[i])) {
			snprintf(reason, REASON_SIZE, "policy %s is %s", file->policies[i].name,
				active == NULL ? "new" : "different");
			return true;
		}
	}
	for (uint32_t i = 0; i < file->binding_count; i++) {
		const struct binding_text *wanted = &file->bindings[i];
		const struct bytes key = bytes_of(wanted->bytes, wanted->size);
		const struct map_binding *active =
			wanted->exact ? map_binding_of(map, key) : map_binding_by_prefix(map, key);

		if (wanted->subject != SUBJECT_NONE
				? !subject_rules_active(map, wanted)
				: active == NULL || active->exact != wanted->exact ||
					  active->policy != map_policy_by_name(map, wanted->policy)->id) {
			snprintf(reason, REASON_SIZE, "the binding on line %u is not active", wanted->line);
			return true;
		}
	}
	return false;
}

static int apply_policies(struct up *up)
{
	const struct policy_file *policies = &up->file->policies;
	struct change_answer answer;
	char reason[REASON_SIZE];

	if (!find_difference(up->session.map, policies, reason))
		return EXIT_OK;
	/* An outdated file must not silently undo a later `policy apply`, which could move data between countries. */
	if (up->session.map->policy_count > 0 && !up->admin.yes)
		return fail(&up->admin, "DOM-A001", "the file's policies differ from the cluster's",
			"pass --yes to apply them, which may move data, or remove `policies` and `bindings` from the "
			"file",
			"%s", reason);
	deployment_progress(up->deployment, "applying policies and bindings");
	int code = policies_apply(&up->session, policies, &answer);
	if (code == EXIT_OK)
		code = wait_until_settled(up);
	if (code == EXIT_OK && find_difference(up->session.map, policies, reason))
		return fail(&up->admin, "DOM-P004", "the policies were not fully applied",
			"see `domctl operation list`", "%s", reason);
	return code;
}

static int bring_up(const struct deployment *deployment)
{
	const struct invocation *invocation = deployment->invocation;
	const struct cluster_file *file = &deployment->file;
	const uint64_t timeout_ms = flag_given(invocation, "timeout") ? invocation->timeout_ms : DEFAULT_TIMEOUT_MS;
	struct up up = { .deployment = deployment,
		.file = file,
		.admin = *invocation,
		.deadline_ns = clock_boot_ns() + timeout_ms * 1000000 };

	up.admin.certs = deployment->certs_dir;
	up.admin.timeout_ms = REQUEST_TIMEOUT_MS;
	if (access(up.admin.certs, F_OK) != 0)
		return fail(invocation, "DOM-U007", "the directory is not prepared",
			"run `domctl cluster prepare` first", "%s does not exist", up.admin.certs);
	int code = find_cluster(&up);
	if (code == EXIT_OK && up.session.map != NULL)
		code = check_members(&up);
	if (code == EXIT_OK)
		code = bootstrap_regions(
			&up.session, file->name, &file->topology, file->nodes[0].region, deployment->ca_dir);
	if (code == EXIT_OK)
		code = wait_until_settled(&up);
	if (code == EXIT_OK)
		code = apply_policies(&up);
	if (code == EXIT_OK && up.session.map->binding_count == 0)
		deployment_progress(deployment, "note: no key can be written until you add policies and bindings");
	session_close(&up.session);
	if (code != EXIT_OK)
		return code;
	deployment_progress(deployment, "The cluster is up. Set DOMCTL_ENDPOINT to %s and DOMCTL_CERTS to %s.",
		up.admin.endpoint, up.admin.certs);
	return run_cluster_show(&up.admin);
}

int run_cluster_up(const struct invocation *invocation)
{
	return deployment_run(invocation, bring_up);
}
