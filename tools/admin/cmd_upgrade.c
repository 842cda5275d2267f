/* tools/cmd_upgrade.c: domctl cluster version and upgrade: which versions the nodes run, what stands in the way of the
 * next feature level (base/feature.h), and the step to it. */
#include <stdio.h>
#include <string.h>

#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"

enum { STATUS_TIMEOUT_MS = 3000 };

struct upgrade {
	const struct cluster_map *map;
	uint8_t next; /* the newest level that some node speaks; the one in force: nothing is to be finalized */
	unsigned behind, silent;
	json_t *nodes;
};

static void add_node(struct upgrade *upgrade, const struct map_node *node, const struct node_status *said)
{
	bool behind = !feature_range_has(node->features, upgrade->next);
	uint64_t clients = field_u64(said->json, "old_clients");
	json_t *item = json_object(), *commit = json_object_get(said->json, "commit");

	set(item, "node", json_id(node->id));
	set(item, "place", json_string(node->place.text));
	set(item, "version", said->json == NULL ? json_null() : json_string(field_text(said->json, "version")));
	set(item, "commit", commit == NULL ? json_null() : json_incref(commit));
	set(item, "oldest_level", json_integer(node->features.oldest));
	set(item, "newest_level", json_integer(node->features.newest));
	set(item, "old_clients", said->json == NULL ? json_null() : json_integer((json_int_t)clients));
	set(item, "in_the_way",
		behind		     ? json_string("its version")
		: said->json == NULL ? json_string("does not answer")
				     : json_null());
	json_array_append_new(upgrade->nodes, item);
	upgrade->behind += behind;
	upgrade->silent += said->json == NULL;
}

static void look(struct session *session, struct upgrade *upgrade)
{
	static struct statuses statuses;
	const struct cluster_map *map = session->map;

	*upgrade = (struct upgrade){ .map = map, .next = map->feature_level, .nodes = json_array() };
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map->nodes[i].state != NODE_GONE && map->nodes[i].features.newest > upgrade->next)
			upgrade->next = map->nodes[i].features.newest;
	}
	session_statuses(session, STATUS_TIMEOUT_MS, &statuses);
	for (uint32_t i = 0; i < statuses.count; i++) {
		const struct map_node *node = map_node_find(map, statuses.at[i].node);

		if (node != NULL && node->state != NODE_GONE)
			add_node(upgrade, node, &statuses.at[i]);
	}
	statuses_free(&statuses);
}

static void show(const struct session *session, const struct upgrade *upgrade)
{
	static const struct column columns[] = { { .title = "NODE", .field = "node", .right = true },
		{ .title = "PLACE", .field = "place" }, { .title = "VERSION", .field = "version" },
		{ .title = "MIN LEVEL", .field = "oldest_level", .right = true },
		{ .title = "MAX LEVEL", .field = "newest_level", .right = true },
		{ .title = "OLD CLIENTS", .field = "old_clients", .right = true },
		{ .title = "BLOCKED BY", .field = "in_the_way" }, { .title = "COMMIT", .field = "commit" }, { 0 } };
	const struct cluster_map *map = upgrade->map;
	json_t *items = json_array(), *item = json_object();

	set(item, "feature_level", json_integer(map->feature_level));
	set(item, "next_level", upgrade->next == map->feature_level ? json_null() : json_integer(upgrade->next));
	set(item, "nodes", json_incref(upgrade->nodes));
	json_array_append_new(items, item);
	if (!output_machine(session->invocation, "ClusterVersion", session_cluster(session), items, "feature_level")) {
		printf("feature level %u", map->feature_level);
		if (upgrade->next != map->feature_level)
			printf(", and %u once the upgrade is finalized", upgrade->next);
		printf("\n\n");
		output_table(stdout, upgrade->nodes, columns, false);
	}
	json_decref(items);
}

/* The first thing to do, in the order in which it is done; NULL: nothing is in the way. */
static const char *obstacle(const struct upgrade *upgrade)
{
	if (upgrade->behind > 0)
		return "upgrade the remaining nodes, one at a time";
	if (upgrade->silent > 0)
		return "start the unreachable nodes, or drain and decommission them";
	if (!feature_range_has(feature_range_own, upgrade->next))
		return "this domctl is too old: finalize with the new version of domctl";
	return NULL;
}

static int finalize(struct session *session, const struct upgrade *upgrade)
{
	static struct change change;
	struct change_answer answer;
	int code;

	memset(&change, 0, sizeof(change));
	change.kind = CHANGE_FEATURE_LEVEL;
	change.feature_level = upgrade->next;
	code = session_change(session, &change, "the upgrade is not finalized", &answer);
	return code == EXIT_OK ? session_report_change(session, "upgrade finalize", &answer) : code;
}

static int upgrade_step(struct session *session, bool finalizing)
{
	const struct invocation *invocation = session->invocation;
	const char *confirm = invocation->confirm, *in_the_way;
	struct upgrade upgrade;
	int code = EXIT_OK;

	look(session, &upgrade);
	in_the_way = obstacle(&upgrade);
	if (!finalizing)
		show(session, &upgrade);
	if (confirm != NULL && strcmp(confirm, upgrade.map->name) != 0)
		code = fail(invocation, "DOM-A001", "--confirm does not match the cluster name",
			"omit --confirm, or pass the name shown by domctl cluster show", "%s", confirm);
	else if (upgrade.next == upgrade.map->feature_level)
		fprintf(stderr, "nothing to finalize: no node supports a feature level above %u\n", upgrade.next);
	else if (in_the_way != NULL)
		code = fail(invocation, "DOM-S008", "the upgrade cannot be finalized yet", in_the_way,
			"outdated nodes: %u, unreachable nodes: %u", upgrade.behind, upgrade.silent);
	else if (finalizing)
		code = finalize(session, &upgrade);
	else
		fprintf(stderr, "ready: run domctl cluster upgrade finalize; after that, nodes cannot be downgraded\n");
	json_decref(upgrade.nodes);
	return code;
}

int run_cluster_upgrade(const struct invocation *invocation)
{
	const char *step = invocation->arguments[0];
	bool finalizing = strcmp(step, "finalize") == 0;
	struct session session;
	int code;

	if (!finalizing && strcmp(step, "status") != 0)
		return fail(invocation, "DOM-U004", "unknown upgrade step", "use status or finalize", "%s", step);
	code = session_open_with_map(&session, invocation, AS_ADMIN);
	if (code == EXIT_OK)
		code = upgrade_step(&session, finalizing);
	session_close(&session);
	return code;
}

int run_cluster_version(const struct invocation *invocation)
{
	struct session session;
	struct upgrade upgrade;
	int code = session_open_with_map(&session, invocation, AS_READER);

	if (code == EXIT_OK) {
		look(&session, &upgrade);
		show(&session, &upgrade);
		json_decref(upgrade.nodes);
	}
	session_close(&session);
	return code;
}
