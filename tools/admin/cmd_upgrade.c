/* tools/cmd_upgrade.c: domctl cluster version and upgrade: which versions the nodes run, what stands in the way of the
 * next feature level (base/feature.h), and the step to it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "policy/map/outage.h"
#include "policy/upgrade/steps.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "tools/cli/wait.h"

enum { STATUS_TIMEOUT_MS = 3000, RECORD_TIMEOUT_MS = 30000, RECORD_POLL_MS = 250 };

struct upgrade {
	const struct cluster_map *map;
	uint8_t next; /* the newest level that some node speaks; the one in force: nothing is to be finalized */
	unsigned behind, silent;
	const struct map_node *unrecorded; /* A node that supports `next`, which the map does not show yet; or NULL. */
	char blockers[DOM_MESSAGE_SIZE];   /* "; PLACE REASON" for each node that is behind or silent. */
	json_t *nodes;
};

/* What a node runs now. The map's record of it lags by seconds after a restart, in either direction. */
struct running {
	bool seen;
	struct feature_range features; /* The map's record if the node was not seen. */
};

/* Whether the cluster's level is above this program's. Nodes then cap all levels in the map that they send it. */
static bool map_is_capped(const struct statuses *statuses)
{
	for (uint32_t i = 0; i < statuses->count; i++) {
		if (field_u64(statuses->at[i].json, "feature_level") > feature_range_own.newest)
			return true;
	}
	return false;
}

/* Pings the nodes that gave a status. Every release states its levels in HELLO, and the result of a ping has them. */
static void find_running(const struct session *session, const struct statuses *statuses, struct running running[])
{
	const struct cluster_map *map = session->map;
	const bool capped = map_is_capped(statuses);
	dom_call *pings[MAP_NODES_MAX] = { 0 };

	for (uint32_t i = 0; i < map->node_count; i++) {
		running[i] = (struct running){ statuses->at[i].json != NULL, map->nodes[i].features };
		if (running[i].seen && !capped &&
			(pings[i] = client_ping(session->client, map->nodes[i].id, STATUS_TIMEOUT_MS)) == NULL)
			abort();
	}
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (pings[i] == NULL)
			continue;
		running[i].seen = dom_call_wait(pings[i]) == DOM_OK;
		if (running[i].seen)
			memcpy(&running[i].features, dom_call_value(pings[i], 0).data, sizeof(running[i].features));
		dom_call_free(pings[i]);
	}
}

static void add_blocker(struct upgrade *upgrade, const struct map_node *node, const char *reason)
{
	struct text text = { upgrade->blockers, strlen(upgrade->blockers), sizeof(upgrade->blockers) };

	text_add(&text, "; ");
	text_add(&text, node->place.text);
	text_add(&text, reason);
}

static void add_node(
	struct upgrade *upgrade, const struct map_node *node, const struct node_status *said, struct running running)
{
	uint64_t clients = field_u64(said->json, "old_clients");
	json_t *item = json_object(), *commit = json_object_get(said->json, "commit");
	const char *in_the_way = NULL;

	if (!running.seen) {
		in_the_way = "does not answer";
		upgrade->silent++;
		add_blocker(upgrade, node, " does not answer");
	} else if (!feature_range_has(running.features, upgrade->next)) {
		in_the_way = "its version";
		upgrade->behind++;
		add_blocker(upgrade, node, " runs an older version");
	} else if (!feature_range_has(node->features, upgrade->next)) {
		upgrade->unrecorded = node;
	}
	set(item, "node", json_id(node->id));
	set(item, "place", json_string(node->place.text));
	set(item, "version", said->json == NULL ? json_null() : json_string(field_text(said->json, "version")));
	set(item, "commit", commit == NULL ? json_null() : json_incref(commit));
	set(item, "oldest_level", json_integer(running.features.oldest));
	set(item, "newest_level", json_integer(running.features.newest));
	set(item, "old_clients", said->json == NULL ? json_null() : json_integer((json_int_t)clients));
	set(item, "in_the_way", in_the_way == NULL ? json_null() : json_string(in_the_way));
	json_array_append_new(upgrade->nodes, item);
}

static void look(struct session *session, struct upgrade *upgrade)
{
	static struct statuses statuses;
	struct running running[MAP_NODES_MAX];
	const struct cluster_map *map = session->map;

	*upgrade = (struct upgrade){ .map = map, .next = map->feature_level, .nodes = json_array() };
	session_statuses(session, STATUS_TIMEOUT_MS, &statuses);
	find_running(session, &statuses, running);
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map->nodes[i].state != NODE_GONE && running[i].features.newest > upgrade->next)
			upgrade->next = running[i].features.newest;
	}
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map->nodes[i].state != NODE_GONE)
			add_node(upgrade, &map->nodes[i], &statuses.at[i], running[i]);
	}
	statuses_free(&statuses);
}

static void show_running_step(const struct cluster_map *map)
{
	const uint64_t unit = finalization_awaited_unit(map);
	const struct backup_target *target = backup_target_find(&map->backup, unit);

	if (unit != 0)
		fprintf(stderr, "finalization is %s, and waits for %s %s\n",
			finalization_rows[map->finalization.step].activity, target != NULL ? "target" : "node",
			target != NULL ? target->name : map_node_name(map, unit));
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
		show_running_step(map);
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

/* One node that runs no newer level proves it, whatever the unreachable ones run. */
static bool nothing_to_finalize(const struct upgrade *upgrade)
{
	return upgrade->next == upgrade->map->feature_level && upgrade->silent < json_array_size(upgrade->nodes);
}

/* A node that has just restarted serves an older map, whose record of another node may be from before a rollback. */
static bool meta_would_refuse(struct session *session, const struct upgrade *upgrade)
{
	static struct change change;

	if (nothing_to_finalize(upgrade))
		return false;
	change = (struct change){ .kind = CHANGE_FEATURE_LEVEL, .feature_level = upgrade->next, .dry_run = true };
	dom_call *call = client_change(session->client, &change, session->invocation->timeout_ms);
	const bool refuses = call != NULL && dom_call_wait(call) == DOM_CONFLICT;

	dom_call_free(call);
	return refuses;
}

/* Meta decides by its own record of the nodes' levels, so wait for that. Each round asks the nodes again. */
static int await_record(struct session *session, struct upgrade *upgrade)
{
	const struct invocation *invocation = session->invocation;
	struct wait wait = wait_begin(invocation, wait_timeout_ms(invocation, RECORD_TIMEOUT_MS), RECORD_POLL_MS);
	int code = EXIT_OK;

	while (obstacle(upgrade) == NULL && (upgrade->unrecorded != NULL || meta_would_refuse(session, upgrade)) &&
		wait_for(&wait, "meta to record the nodes' new version")) {
		if ((code = session_refresh(session)) != EXIT_OK)
			break;
		json_decref(upgrade->nodes);
		look(session, upgrade);
	}
	wait_end(&wait);
	return code;
}

static int finalize(struct session *session, const struct upgrade *upgrade)
{
	static struct change change;
	struct change_answer answer;
	int code;

	if (upgrade->unrecorded != NULL)
		return fail(session->invocation, "DOM-S008", "the upgrade cannot be finalized yet",
			"check with `domctl status` that meta has a quorum, then finalize again",
			"meta has not recorded that %s supports feature level %u", upgrade->unrecorded->place.text,
			upgrade->next);
	memset(&change, 0, sizeof(change));
	change.kind = CHANGE_FEATURE_LEVEL;
	change.feature_level = upgrade->next;
	code = session_change(session, &change, "the upgrade is not finalized", &answer);
	return code == EXIT_OK ? session_report_change(session, "upgrade finalize", &answer) : code;
}

static int conclude(struct session *session, const struct upgrade *upgrade, bool finalizing)
{
	const char *in_the_way = obstacle(upgrade);

	if (nothing_to_finalize(upgrade))
		fprintf(stderr, "nothing to finalize: no %snode supports a feature level above %u%s\n",
			upgrade->silent > 0 ? "reachable " : "", upgrade->next, upgrade->blockers);
	else if (in_the_way != NULL)
		return fail(session->invocation, "DOM-S008", "the upgrade cannot be finalized yet", in_the_way,
			"outdated nodes: %u, unreachable nodes: %u%s", upgrade->behind, upgrade->silent,
			upgrade->blockers);
	else if (finalizing)
		return finalize(session, upgrade);
	else
		fprintf(stderr, "ready: run domctl cluster upgrade finalize; after that, nodes cannot be downgraded\n");
	return EXIT_OK;
}

static int upgrade_step(struct session *session, bool finalizing)
{
	const struct invocation *invocation = session->invocation;
	const char *confirm = invocation->confirm;
	struct upgrade upgrade;
	int code = EXIT_OK;

	look(session, &upgrade);
	if (!finalizing)
		show(session, &upgrade);
	if (confirm != NULL && strcmp(confirm, upgrade.map->name) != 0)
		code = fail(invocation, "DOM-A001", "--confirm does not match the cluster name",
			"omit --confirm, or pass the name shown by domctl cluster show", "%s", confirm);
	else if (finalizing)
		code = await_record(session, &upgrade);
	if (code == EXIT_OK)
		code = conclude(session, &upgrade, finalizing);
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
