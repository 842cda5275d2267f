/* Approves a proposal of `cluster up` for each owner whose operator key is in DIR/operators, and otherwise says who
 * must run what. An owner's key is used only with --yes. See up.h. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/view/json.h"
#include "tools/admin/approvals.h"
#include "tools/cli/advice.h"
#include "tools/cli/errors.h"
#include "tools/topology/up.h"

enum { COMMAND_TEXT_MAX = 2 * REGION_NAME_MAX + ADDRESS_TEXT_MAX + 128 };

/* The node that answers may hear of the proposal later than meta's leader. */
static int await_proposal(
	struct up *up, struct session *session, const struct proposal_id *id, struct consent_record *record)
{
	int code = session_refresh(session);

	while (code == EXIT_OK && !consent_find_proposal(&session->map->consent, id, record)) {
		code = up_keep_waiting(up, "the proposal has not reached the node");
		if (code == EXIT_OK)
			code = session_refresh(session);
	}
	return code;
}

static bool has_key(const struct up *up, const char *region)
{
	char dir[PKI_PATH_MAX], key[PKI_PATH_MAX + 16];

	snprintf(key, sizeof(key), "%s/operator.key", deployment_subdir(up->deployment, "operators", region, dir));
	return access(key, R_OK) == 0;
}

/* An approval needs a node of the owner's region to confirm the rules. */
static bool is_down(const struct up *up, const char *region)
{
	const struct cluster_map *map = up->session.map;
	bool has_nodes = false;

	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++) {
		if (strcmp(map->regions[node->region].name, region) != 0)
			continue;
		if (up_node_is_reachable(up, node))
			return false;
		has_nodes = true;
	}
	return has_nodes;
}

static int approve_as(struct up *up, const char *region, const struct proposal_id *id, struct change_answer *answer)
{
	static struct invocation invocation;
	static char dir[PKI_PATH_MAX];
	struct consent_record record;
	struct session session;

	invocation = up->admin;
	invocation.certs = deployment_subdir(up->deployment, "operators", region, dir);
	invocation.endpoint = up_endpoint(up, region);
	int code = session_open(&session, &invocation, AS_OPERATOR);

	if (code == EXIT_OK)
		code = await_proposal(up, &session, id, &record);
	if (code == EXIT_OK)
		code = approvals_give(&session, id, answer);
	if (code == EXIT_OK)
		deployment_progress(up->deployment, "approved for %s with the key in %s", region, dir);
	session_close(&session);
	return code;
}

static int leave_proposal(struct up *up, const char *id, const char *what, const json_t *item)
{
	static char commands[TOPOLOGY_REGIONS_MAX * COMMAND_TEXT_MAX];
	const json_t *owners = json_object_get(item, "waiting_for");
	char names[TOPOLOGY_REGIONS_MAX * (REGION_NAME_MAX + 2)], command[sizeof(struct shell_word) + COMMAND_TEXT_MAX];
	struct text fix, waiting;

	if (json_array_size(owners) == 0)
		return fail(&up->admin, "DOM-P005", what, "see `domctl policy proposals`, then run this command again",
			"proposal %s is %s: %s", id, field_text(item, "state"), field_text(item, "detail"));
	up->awaits_owners = true;
	text_init(&fix, commands, sizeof(commands));
	text_init(&waiting, names, sizeof(names));
	for (size_t i = 0; i < json_array_size(owners); i++) {
		const char *region = json_string_value(json_array_get(owners, i));

		up->awaits_owners &= !is_down(up, region);
		text_add(&waiting, i > 0 ? ", " : "");
		text_add(&waiting, region);
		snprintf(command, sizeof(command),
			"the operator of %s runs `domctl --endpoint %s --certs operators/%s policy approve %s`; ",
			region, shell_word(up_endpoint(up, region)).text, region, id);
		text_add(&fix, command);
	}
	text_add(&fix, "each in their prepared directory; then run this command again");
	if (!up->admin.yes)
		text_add(&fix, ". With --yes, it approves with the operator keys in its own directory");
	return fail(
		&up->admin, "DOM-O001", what, commands, "it is waiting for approval by %s as proposal %s", names, id);
}

int up_collect_approvals(void *arg, const char *id_text, const char *what, struct change_answer *answer)
{
	struct up *up = arg;
	struct consent_record record;
	struct proposal_id id;
	size_t size;

	if (!hex_decode(id.bytes, sizeof(id.bytes), bytes_text(id_text), &size) || size != sizeof(id.bytes))
		return fail(
			&up->admin, "DOM-O001", what, "see `domctl policy proposals`", "it is waiting for its owners");
	int code = await_proposal(up, &up->session, &id, &record);

	if (code != EXIT_OK)
		return code;
	json_t *item = approvals_describe(up->session.map, &record);
	const json_t *owners = json_object_get(item, "waiting_for");

	for (size_t i = 0; i < json_array_size(owners) && up->admin.yes && code == EXIT_OK; i++) {
		const char *region = json_string_value(json_array_get(owners, i));

		if (has_key(up, region) && !is_down(up, region))
			code = approve_as(up, region, &id, answer);
	}
	json_decref(item);
	if (code == EXIT_OK)
		code = session_refresh_upto(&up->session, answer->epoch > 0 ? answer->epoch : up->session.map->epoch);
	if (code != EXIT_OK || !consent_find_proposal(&up->session.map->consent, &id, &record))
		return code;
	item = approvals_describe(up->session.map, &record);
	code = leave_proposal(up, id_text, what, item);
	json_decref(item);
	return code;
}
