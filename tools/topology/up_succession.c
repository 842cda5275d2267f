/* What `cluster up` and `cluster restore` do about a predecessor: the cluster whose backups are in the targets. See
 * up.h. */
#include <stdio.h>
#include <string.h>

#include "policy/map/inventory.h"
#include "policy/map/restore_table.h"
#include "tools/admin/signatures.h"
#include "tools/backup/control.h"
#include "tools/topology/up.h"

bool up_forms_in_stages(const struct up *up)
{
	const struct cluster_map *map = up->session.map;

	return map_feature(map, FEATURE_CLUSTER_RESTORE) &&
	       (up->for_restore || map->restores->awaits_restore || map->lineage.count > 0);
}

/* The next step notices any other failure, since the node then does not join or initialize. */
static int send_join(const struct session *session, struct bytes body)
{
	const struct invocation *invocation = session->invocation;
	dom_call *call = client_admin(session->client, ADMIN_ANY_NODE, "cluster.join", body, invocation->timeout_ms);
	int code = EXIT_OK;

	if (call == NULL)
		return fail(invocation, "DOM-X001", "out of memory", NULL, NULL);
	if (dom_call_wait(call) == DOM_CONFLICT)
		code = fail(invocation, "DOM-P005", "the file's nodes belong to different clusters",
			"stop the nodes of the cluster that serves no applications, empty their data directories, "
			"start "
			"them, and run this command again",
			"the node at %s belongs to another cluster", invocation->endpoint);
	dom_call_free(call);
	return code;
}

int up_allow_init(struct up *up)
{
	return send_join(&up->session, bytes_of(NULL, 0));
}

int up_invite_nodes(struct up *up)
{
	int code = session_refresh(&up->session);

	if (code != EXIT_OK || !up_forms_in_stages(up))
		return code;
	const struct cluster_map *map = up->session.map;
	uint8_t body[sizeof(map->cluster) + ADDRESS_TEXT_MAX];
	struct invocation invocation = up->admin;
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_raw(&packer, map->cluster, sizeof(map->cluster));
	pack_raw(&packer, up->admin.endpoint, strlen(up->admin.endpoint));
	for (uint32_t i = 0; i < up->file->node_count && code == EXIT_OK; i++) {
		struct session session;

		if (map_node_by_place(map, up->file->nodes[i].place.text) != NULL)
			continue;
		invocation.endpoint = up->file->nodes[i].address;
		code = session_try_open(&session, &invocation, AS_ADMIN);
		if (code == EXIT_OK && session.client != NULL)
			code = send_join(&session, pack_result(&packer));
		session_close(&session);
	}
	return code;
}

int up_sign_for_joining_nodes(struct up *up)
{
	const uint64_t sequence = up->file->min_rules_sequence;

	if (!up->for_restore || sequence == 0)
		return EXIT_OK;
	const int code = session_refresh(&up->session);

	if (code != EXIT_OK || up->session.map->signed_rules.seal->statement.sequence >= sequence)
		return code;
	deployment_progress(up->deployment, "signing the rules, as min_rules_sequence requires");
	return rules_sign_new_cluster(&up->session, sequence);
}

/* Whether a policy that `cluster restore` has yet to fill could serve. */
static bool has_unmarked_policy(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->inventory->policy_count; i++)
		if (map->inventory->policies[i].unrestored && !map->inventory->policies[i].unfilled)
			return true;
	return map->lineage.count == 0 && !map->restores->all_unfilled;
}

int up_mark_unfilled(struct up *up)
{
	struct backup_change change = { .action = BACKUP_EXPECT_RESTORE, .expect_restore.marks_unfilled = true };
	struct change_answer answer;

	if (!map_feature(up->session.map, FEATURE_UNFILLED) || !has_unmarked_policy(up->session.map))
		return up_declare_restore(up);
	if (up->drill)
		change = (struct backup_change){ .action = BACKUP_BEGIN_DRILL, .begin_drill.marks_unfilled = true };
	const int code = backup_submit(&up->session, &change, "cannot record what the cluster is for", &answer);

	return code == EXIT_OK ? session_refresh_upto(&up->session, answer.epoch) : code;
}

int up_declare_restore(struct up *up)
{
	const struct cluster_map *map = up->session.map;

	if (map->lineage.count > 0 || (map->restores->awaits_restore && map->restores->is_drill == up->drill))
		return EXIT_OK;
	return backup_choose_succession(&up->session, up->drill ? BACKUP_BEGIN_DRILL : BACKUP_EXPECT_RESTORE);
}

int up_check_predecessor(struct up *up)
{
	const struct cluster_map *map = up->session.map;
	char fix[4 * PKI_PATH_MAX];

	if (up->for_restore || !map->restores->awaits_restore)
		return EXIT_OK;
	if (up->admin.confirm != NULL && strcmp(up->admin.confirm, map->name) == 0) {
		deployment_progress(up->deployment, "starting afresh, without the predecessor's data");
		up->changed = true;
		return backup_choose_succession(&up->session, BACKUP_START_AFRESH);
	}
	snprintf(fix, sizeof(fix),
		"restore it with `domctl cluster restore` and the same arguments; or pass --confirm %s to start afresh "
		"without its data",
		map->name);
	return fail(&up->admin, "DOM-B029", "this new cluster has a predecessor", fix, "%s",
		map->backup.target_count > 0
			? "its targets have another cluster's backups, which a first backup of its "
			  "own would hide"
			: "it was formed for a restore");
}
