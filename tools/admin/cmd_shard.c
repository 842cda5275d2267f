/* tools/cmd_shard.c: domctl shard list, show, lead, place, split, merge. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "tools/admin/rule_checks.h"
#include "tools/cli/errors.h"
#include "tools/admin/shards.h"

enum { STATUS_TIMEOUT_MS = 3000 };

const struct column shard_columns[] = { { .title = "ID", .field = "id", .right = true },
	{ .title = "POLICY", .field = "policy" }, { .title = "HASHES", .field = "hash_first", .wide = true },
	{ .title = "COPIES", .field = "copies_live", .right = true },
	{ .title = "OF", .field = "copies_wanted", .right = true }, { .title = "LEADER", .field = "leader" },
	{ .title = "REGIONS", .field = "regions" }, { .title = "NODES", .field = "labels", .wide = true },
	{ .title = "OPERATION", .field = "operation" }, { .title = "PROBLEMS", .field = "problems" }, { 0 } };

static bool in_region(const struct session *session, const struct map_shard *shard, const struct map_region *region)
{
	for (unsigned i = 0; i < shard->replica_count; i++) {
		const struct map_node *node = map_node_find(session->map, shard->replicas[i].node);

		if (node != NULL && &session->map->regions[node->region] == region)
			return true;
	}
	return false;
}

int run_shard_list(const struct invocation *invocation)
{
	static struct statuses statuses;
	const char *policy_name = flag_text(invocation, "policy"), *region_name = flag_text(invocation, "region");
	const struct policy *policy = NULL;
	const struct map_region *region = NULL;
	struct session session;
	json_t *items;
	int code = session_open_with_map(&session, invocation, AS_READER);

	if (code == EXIT_OK && policy_name != NULL && (policy = session_policy(&session, policy_name)) == NULL)
		code = EXIT_NOT_FOUND;
	if (code == EXIT_OK && region_name != NULL && (region = map_region_find(session.map, region_name)) == NULL)
		code = fail(invocation, "DOM-M001", "no such region", "list the regions with `domctl region list`",
			"%s", region_name);
	if (code == EXIT_OK) {
		items = json_array();
		session_statuses(&session, STATUS_TIMEOUT_MS, &statuses);
		for (uint32_t i = 0; i < session.map->shard_count; i++) {
			const struct map_shard *shard = &session.map->shards[i];

			if ((policy == NULL || shard->policy == policy->id) &&
				(region == NULL || in_region(&session, shard, region)))
				json_array_append_new(items, shard_item(session.map, &statuses, shard));
		}
		code = output_items(invocation, "ShardList", session_cluster(&session), items, shard_columns, "id");
		statuses_free(&statuses);
	}
	session_close(&session);
	return code;
}

static void print_snapshots(const json_t *snapshots)
{
	for (size_t i = 0; i < json_array_size(snapshots); i++) {
		const json_t *item = json_array_get(snapshots, i);

		printf("snapshot to %s: %.1f of about %.1f MB sent\n", field_text(item, "label"),
			(double)field_u64(item, "sent_bytes") / 1e6, (double)field_u64(item, "total_bytes") / 1e6);
	}
}

int run_shard_show(const struct invocation *invocation)
{
	static const struct column columns[] = { { .title = "REPLICA", .field = "replica", .right = true },
		{ .title = "NODE", .field = "label" }, { .title = "ROLE", .field = "duty" },
		{ .title = "STATE", .field = "state" }, { .title = "TERM", .field = "term", .right = true },
		{ .title = "LAST", .field = "last", .right = true },
		{ .title = "COMMIT", .field = "commit", .right = true },
		{ .title = "APPLIED", .field = "applied", .right = true }, { .title = "HEALTH", .field = "health" },
		{ 0 } };
	static struct statuses statuses;
	const struct map_shard *shard;
	struct session session;
	json_t *items = json_array(), *item;
	int code = session_open_with_map(&session, invocation, AS_READER);

	if (code == EXIT_OK && (shard = session_shard(&session, invocation->arguments[0])) == NULL)
		code = EXIT_NOT_FOUND;
	if (code == EXIT_OK) {
		session_statuses(&session, STATUS_TIMEOUT_MS, &statuses);
		item = shard_item(session.map, &statuses, shard);
		set(item, "replicas", shard_replicas(session.map, &statuses, shard));
		json_array_append_new(items, item);
		if (!output_machine(invocation, "Shard", session_cluster(&session), items, "id")) {
			const char *no_leader = statuses_lack_leader(&statuses, shard) ? "none" : "unknown";
			char hashes[64] = "no hash range yet";

			if (!map_shard_empty(shard))
				snprintf(hashes, sizeof(hashes), "hashes %016llx to %016llx",
					(unsigned long long)shard->hash_first, (unsigned long long)shard->hash_last);
			printf("shard %s of policy %s, %s, %llu of %llu copies, leader %s\n", field_text(item, "id"),
				field_text(item, "policy"), hashes, (unsigned long long)field_u64(item, "copies_live"),
				(unsigned long long)field_u64(item, "copies_wanted"),
				json_is_null(json_object_get(item, "leader")) ? no_leader : field_text(item, "leader"));
			output_table(
				stdout, json_object_get(item, "replicas"), columns, invocation->output == OUTPUT_WIDE);
			print_snapshots(json_object_get(item, "snapshots"));
		}
		statuses_free(&statuses);
	}
	json_decref(items);
	session_close(&session);
	return code;
}

/* --- changes ---------------------------------------------------------------------------------------- */

/* auto, a node that holds the shard, or a region in which one does. */
static int lead_target(const struct session *session, const struct map_shard *shard, const char *in, uint64_t *node)
{
	const struct map_region *region = map_region_find(session->map, in);
	const struct map_node *named;

	*node = 0;
	if (strcmp(in, "auto") == 0)
		return EXIT_OK;
	for (unsigned i = 0; i < shard->replica_count && region != NULL; i++) {
		const struct map_node *holder = map_node_find(session->map, shard->replicas[i].node);

		if (holder != NULL && &session->map->regions[holder->region] == region &&
			shard->replicas[i].role == ROLE_VOTER) {
			*node = holder->id;
			return EXIT_OK;
		}
	}
	if (region != NULL)
		return fail(session->invocation, "DOM-P002", "the shard has no voter in that region",
			"list its replicas with `domctl shard show SHARD`", "%s", in);
	named = session_node(session, in);
	if (named == NULL)
		return EXIT_NOT_FOUND;
	*node = named->id;
	return EXIT_OK;
}

int run_shard_lead(const struct invocation *invocation)
{
	const char *in = flag_text(invocation, "in");
	struct change change = { .kind = CHANGE_SHARD_LEAD };
	struct change_answer answer;
	const struct map_shard *shard;
	struct session session;
	int code;

	if (in == NULL)
		return fail(
			invocation, "DOM-U003", "--in is required", "pass --in NODE, --in REGION or --in auto", NULL);
	code = session_open_with_map(&session, invocation, AS_ADMIN);
	if (code == EXIT_OK && (shard = session_shard(&session, invocation->arguments[0])) == NULL)
		code = EXIT_NOT_FOUND;
	if (code == EXIT_OK && (code = lead_target(&session, shard, in, &change.shard.leader)) == EXIT_OK) {
		change.shard.id = shard->id;
		code = session_change(&session, &change, "cannot change the shard's leader", &answer);
		if (code == EXIT_OK)
			code = session_report_change(&session, "shard lead", &answer);
	}
	session_close(&session);
	return code;
}

static int wanted_nodes(const struct session *session, const char *list, struct change *change)
{
	char text[1024], *rest = text;

	snprintf(text, sizeof(text), "%s", list);
	for (char *word = strtok_r(text, ",", &rest); word != NULL; word = strtok_r(NULL, ",", &rest)) {
		const struct map_node *node = session_node(session, word);

		if (node == NULL)
			return EXIT_NOT_FOUND;
		if (change->shard.replica_count == REPLICAS_MAX)
			return fail(session->invocation, "DOM-U003", "too many nodes",
				"a shard has at most 16 replicas", NULL);
		change->shard.replicas[change->shard.replica_count++] =
			(struct map_replica){ .node = node->id, .role = ROLE_VOTER };
	}
	return EXIT_OK;
}

int run_shard_place(const struct invocation *invocation)
{
	static struct change change;
	const char *nodes = flag_text(invocation, "nodes");
	struct change_answer answer;
	const struct map_shard *shard;
	struct session session;
	int code;

	if (nodes == NULL)
		return fail(invocation, "DOM-U003", "--nodes is required", "pass --nodes NODE,NODE,...", NULL);
	change.kind = CHANGE_SHARD_PLACE;
	code = session_open_with_map(&session, invocation, AS_ADMIN);
	if (code == EXIT_OK && (shard = session_shard(&session, invocation->arguments[0])) == NULL)
		code = EXIT_NOT_FOUND;
	if (code == EXIT_OK && (code = wanted_nodes(&session, nodes, &change)) == EXIT_OK) {
		change.shard.id = shard->id;
		change.shard.generation = shard->generation;
		code = session_change(&session, &change, "cannot place the shard", &answer);
		if (code == EXIT_OK)
			code = session_report_change(&session, "shard place", &answer);
	}
	session_close(&session);
	return code;
}

/* Of the shards that are named. */
static int change_shards(const struct invocation *invocation, uint8_t kind, const char *what, const char *verb)
{
	static struct change change;
	struct change_answer answer;
	const struct map_shard *shards[2] = { NULL, NULL };
	struct session session;
	int code = session_open_with_map(&session, invocation, AS_ADMIN);

	for (uint32_t i = 0; code == EXIT_OK && i < invocation->argument_count; i++) {
		shards[i] = session_shard(&session, invocation->arguments[i]);
		if (shards[i] == NULL)
			code = EXIT_NOT_FOUND;
	}
	if (code == EXIT_OK) {
		memset(&change, 0, sizeof(change));
		change.kind = kind;
		change.range.shard = shards[0]->id;
		change.range.merged = shards[1] == NULL ? 0 : shards[1]->id;
		code = session_change(&session, &change, what, &answer);
		if (code == EXIT_OK && kind == CHANGE_SHARD_SPLIT)
			rules_warn_growth(session.map, 1);
		if (code == EXIT_OK)
			code = session_report_change(&session, verb, &answer);
	}
	session_close(&session);
	return code;
}

int run_shard_split(const struct invocation *invocation)
{
	return change_shards(invocation, CHANGE_SHARD_SPLIT, "cannot split the shard", "shard split");
}

int run_shard_merge(const struct invocation *invocation)
{
	return change_shards(invocation, CHANGE_SHARD_MERGE, "cannot merge the shards", "shard merge");
}
