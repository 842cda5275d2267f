/* The end of `cluster restore`: compares the cluster with what the backups list. See recovery.h. */
#include <stdio.h>
#include <string.h>

#include "client/view/names.h"
#include "client/view/restore.h"
#include "client/view/unfilled.h"
#include "policy/map/inventory.h"
#include "policy/map/reach.h"
#include "policy/map/restore_table.h"
#include "policy/map/subject_binding.h"
#include "policy/restore/unfilled.h"
#include "policy/restore/unread.h"
#include "tools/cli/advice.h"
#include "tools/cli/output.h"
#include "tools/topology/recovery.h"

#define PRESENT "present"
#define MISSING "missing"
#define CHANGED "changed" /* The cluster has its own version, or has removed it. */

struct report {
	const struct recovery *recovery;
	const struct cluster_map *map;
	const struct cluster_map *then; /* The backups' rules; NULL if they are unknown. */
	struct health health;
	json_t *items;
};

/* An empty `detail` is none. Returns the borrowed item. The first item with a kind and name counts. */
static json_t *add(struct report *report, const char *kind, const char *name, const char *state, const char *detail)
{
	for (size_t i = 0; i < json_array_size(report->items); i++) {
		json_t *item = json_array_get(report->items, i);
		/* NOLINTNEXTLINE(*.NonNullParamChecker): a policy's name is an array, never NULL. */
		if (strcmp(field_text(item, "name"), name) == 0 && strcmp(field_text(item, "kind"), kind) == 0)
			return item;
	}
	json_t *item = json_pack("{ss ss ss sn s[] ss?}", "kind", kind, "name", name, "state", state, "keys",
		"unread_targets", "detail", detail[0] != '\0' ? detail : NULL);

	json_array_append_new(report->items, item);
	return item;
}

/* Names may contain the dots that field_text() would follow. */
static const char *problem_of(const json_t *problems, const char *name, const char *otherwise)
{
	const char *problem = json_string_value(json_object_get(problems, name));

	return problem != NULL ? problem : otherwise;
}

/* These come first, since a region that is down explains most other rows. Unfilled policies have rows of their own. */
static void add_judgement(struct report *report)
{
	const struct health *health = &report->health;
	char detail[sizeof(health->problem) + 128];
	int size = 0;

	for (uint32_t i = 0; health->verdict != VERDICT_WELL && i < report->map->region_count; i++) {
		const struct region_health *region = &health->regions[i];

		if (region->is_down || region->awaited_by != NULL)
			add(report, "region", report->map->regions[i].name, MISSING,
				region->is_down ? "it is down" : "it has no node yet");
	}
	if (health->verdict_if_filled == VERDICT_WELL && health->unseen == 0 && unplaced_policy(report->map) == NULL)
		return;
	size = snprintf(detail, sizeof(detail), "%s: %s", verdict_text(health->verdict), health->problem);
	if (health->unseen > 0)
		snprintf(detail + size, sizeof(detail) - (size_t)size, "; %u of %u nodes sent no status",
			health->unseen, health->nodes);
	add(report, "cluster", report->map->name, PRESENT, detail);
}

static void compare_nodes(struct report *report)
{
	const struct recovery *recovery = report->recovery;
	const struct cluster_file *file = &recovery->up.deployment->file;

	for (unsigned i = 0; i < recovery->lost_nodes.count; i++) {
		const struct map_node *node = map_node_find(report->map, recovery->lost_nodes.ids[i]);

		if (node != NULL)
			add(report, "node", node->place.text, MISSING,
				problem_of(recovery->node_problems, map_node_name(report->map, node->id),
					"it is lost, and its replicas are not all replaced"));
	}
	for (uint32_t i = 0; i < file->node_count; i++)
		if (report->recovery->absent[i])
			add(report, "node", file->nodes[i].place.text, MISSING, "it does not answer");
}

static void add_missing_target(struct report *report, const char *name, const char *url, const struct place *place)
{
	char advice[sizeof(struct shell_word) + PLACE_TEXT_MAX + 128];

	snprintf(advice, sizeof(advice), "add it with `domctl backup target add`%s, as %s in %s",
		report->recovery->up.drill ? " and --read-only" : "", shell_word(url).text, place->text);
	add(report, "target", name, MISSING, problem_of(report->recovery->target_problems, name, advice));
}

static void compare_targets(struct report *report)
{
	const struct file_targets *listed = &report->recovery->up.file->targets;
	const struct backup_state *state = &report->map->backup;
	const struct inventory *lacking = report->map->inventory;

	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++) {
		const char *problem = problem_of(report->recovery->target_problems, at->name, NULL);

		add(report, "target", at->name, problem != NULL ? MISSING : PRESENT,
			problem != NULL ? problem
			: at->read_only ? "read-only"
					: "");
	}
	for (const struct file_target *at = listed->at; !report->recovery->in_place && at < listed->at + listed->count;
		at++)
		add_missing_target(report, at->target.name, at->target.url, &at->target.place);
	for (const struct absent_target *at = lacking->targets; at < lacking->targets + lacking->target_count; at++)
		add_missing_target(report, at->name, at->url, &at->place);
}

/* Whether the cluster is new, and no restore has begun. */
static bool lacks_everything(const struct report *report)
{
	return !report->recovery->in_place && report->map->lineage.count == 0;
}

static bool lacks_policy(const struct report *report, const char *name)
{
	return lacks_everything(report) || inventory_policy_is_unrestored(report->map, name) ||
	       json_object_get(report->recovery->blocked, name) != NULL;
}

/* Of the latest restore of the whole policy from an ancestor, or by this run. NULL if the map has no record of one. */
static const struct restore_progress *latest_restore(const struct report *report, const char *policy)
{
	const struct cluster_map *map = report->map;
	const bool in_place = report->recovery->in_place;

	if (in_place && json_object_get(report->recovery->attempted, policy) == NULL)
		return NULL;
	for (uint32_t i = map->restores->count; i-- > 0;) {
		const struct restore_record *record = &map->restores->records[i];
		const struct restore_task *task = restore_task_find(map->restores, record, policy);

		if (task != NULL && record->request.mode == RESTORE_WRITE &&
			record->request.selection.scope == RESTORE_ALL &&
			(in_place || lineage_find(&map->lineage, task->source.cluster) != NULL))
			return &task->progress;
	}
	return NULL;
}

/* Manifests do not count keys, so `keys` has those that the restore wrote or found. */
static void add_outcome(json_t *item, const struct restore_progress *progress)
{
	const uint64_t *counts = progress->counts;
	const uint64_t keys = counts[RESTORE_WRITTEN] + counts[RESTORE_REPLACED] + counts[RESTORE_UNCHANGED] +
			      counts[RESTORE_DIFFERING];
	const char *unread = restore_unread_names(progress), *detail = field_text(item, "detail");

	set(item, "keys", json_integer((json_int_t)keys));
	set(item, "unread_targets", restore_unread_targets_json(progress));
	if (unread != NULL)
		set(item, "detail",
			json_sprintf("%s%sits restore could not read the erasures in target%s %s, so repeat those that "
				     "had no complete receipt",
				detail, detail[0] != '\0' ? "; " : "", strchr(unread, ' ') != NULL ? "s" : "", unread));
}

/* The map says that the policy is restored, but only a leader shows that its keys are there. */
static void add_unseen_shards(const struct report *report, const struct policy *policy, json_t *item)
{
	const char *detail = field_text(item, "detail");
	uint32_t shards;
	const uint32_t unseen = statuses_leaderless(&report->recovery->up.statuses, report->map, policy->id, &shards);

	if (unseen > 0)
		set(item, "detail",
			json_sprintf("%s%s%u of its %u shards have no reachable leader", detail,
				detail[0] != '\0' ? "; " : "", unseen, shards));
}

/* The command does not restore it unasked, since it serves, and a restore undoes the deletions since the backup. */
static void add_emptied_policy(struct report *report, const char *name)
{
	struct restore_source source = { .backup = inventory_policy_by_name(report->map, name)->intact_backup };
	char label[RESTORE_LABEL_MAX], detail[2 * POLICY_NAME_MAX + 320];

	memcpy(source.cluster, report->map->cluster, sizeof(source.cluster));
	snprintf(detail, sizeof(detail),
		"shards of it were started empty; %s with `domctl backup restore %s --policy %s --wait`, which also "
		"brings back keys deleted since, or keep it as it is with `domctl restore cancel --policy %s`",
		source.backup != 0 ? "fill them" : "if you have an earlier backup, fill them",
		source.backup != 0 ? restore_label(&source, label) : "BACKUP", name, name);
	add(report, "policy", name, MISSING, detail);
}

/* A successor does not inherit the mark, and so cannot tell whether the operator has acted on it. */
static void note_emptied_in_predecessor(const struct report *report, const char *name, json_t *item)
{
	struct restore_source source = { .backup = inventory_policy_by_name(report->then, name)->intact_backup };
	char label[RESTORE_LABEL_MAX];

	memcpy(source.cluster, report->then->cluster, sizeof(source.cluster));
	set(item, "state", json_string(CHANGED));
	set(item, "detail",
		json_sprintf("the predecessor had started shards of it empty, and %s%s",
			source.backup != 0 ? "their keys are in no backup after " : "had no backup of their keys",
			source.backup != 0 ? restore_label(&source, label) : ""));
}

/* `then` is NULL if only an inventory has the policy. */
static void compare_policy(struct report *report, const char *name, const struct policy *then)
{
	const struct policy *now = map_policy_by_name(report->map, name);

	if (policy_is_emptied(report->map, name) && !lacks_policy(report, name)) {
		add_emptied_policy(report, name);
		return;
	}
	if (policy_is_given_up(report->map, name) && json_object_get(report->recovery->blocked, name) == NULL) {
		add(report, "policy", name, CHANGED,
			now != NULL && policy_is_unplaced(report->map, now->id)
				? "it was given up, and has no shards; " UNPLACED_FIX
				: "it was given up, so its keys are not restored");
		return;
	}
	const bool lacks = lacks_policy(report, name);
	const bool same = now != NULL && (then == NULL || policy_equal(now, then));
	json_t *item = add(report, "policy", name,
		lacks  ? MISSING
		: same ? PRESENT
		       : CHANGED,
		lacks	       ? problem_of(report->recovery->blocked, name,
					 problem_of(report->recovery->policy_problems, name,
						 "no restore of it is complete; see `domctl restore status`"))
		: now == NULL  ? "the cluster does not have it"
		: then == NULL ? "the predecessor lacked it, so it is not compared"
		: same	       ? ""
			       : "the cluster's policy differs from the backups'");
	const struct restore_progress *progress = latest_restore(report, name);

	if (progress != NULL && json_is_null(json_object_get(item, "keys")))
		add_outcome(item, progress);
	if (!lacks && then != NULL && policy_is_emptied(report->then, name))
		note_emptied_in_predecessor(report, name, item);
	if (!lacks && now != NULL)
		add_unseen_shards(report, now, item);
}

/* The predecessor may have been lost before it had created every policy of its own ancestors. */
static void compare_former_policies(struct report *report)
{
	const struct cluster_map *then = report->then;
	const struct inventory *lacked = then->inventory;

	for (const struct policy *at = then->policies; at < then->policies + then->policy_count; at++)
		compare_policy(report, at->name, at);
	for (const struct inherited_policy *at = lacked->policies; at < lacked->policies + lacked->policy_count; at++)
		if (at->unrestored && map_policy_by_name(then, at->name) == NULL)
			compare_policy(report, at->name, NULL);
}

static void compare_policies(struct report *report)
{
	const struct inventory *lacking = report->map->inventory;

	if (report->then != NULL)
		compare_former_policies(report);
	for (uint32_t i = 0; i < lacking->policy_count; i++)
		if (inherited_policy_lacks_keys(&lacking->policies[i]))
			compare_policy(report, lacking->policies[i].name, NULL);
	if (report->then != NULL || report->recovery->in_place)
		return;
	for (const struct policy *at = report->map->policies; at < report->map->policies + report->map->policy_count;
		at++)
		if (!lacks_policy(report, at->name) && !policy_is_given_up(report->map, at->name) &&
			!policy_is_emptied(report->map, at->name))
			add_unseen_shards(report, at,
				add(report, "policy", at->name, PRESENT, "no backup could be read to compare it with"));
}

/* Sets *awaited to a policy of the binding that is not restored, if it has one. */
static const char *binding_state(const struct report *report, const struct map_binding *then, const char **awaited)
{
	const struct map_binding *now =
		then->exact ? map_binding_by_hash(report->map, then->hash)
			    : map_binding_by_prefix(report->map, bytes_of(then->prefix, then->prefix_size));
	unsigned count, count_now = 0;
	const uint64_t *homes = binding_homes(then, &count);
	bool same = now != NULL && now->subject == then->subject;

	if (same)
		(void)binding_homes(now, &count_now);
	for (unsigned i = 0; i < count; i++) {
		const char *name = policy_name_of(report->then, homes[i]);
		const struct policy *policy = map_policy_by_name(report->map, name);

		same = same && count_now == count && policy != NULL && binding_uses_policy(now, policy->id);
		if (lacks_policy(report, name))
			*awaited = name;
	}
	return same ? PRESENT : now == NULL && *awaited != NULL ? MISSING : CHANGED;
}

/* The key of an exact binding is personal data, so those share one item, which has the worst state. */
static void compare_bindings(struct report *report)
{
	const struct cluster_map *then = report->then;
	char name[4 * BINDING_PREFIX_MAX + 3], prefix[4 * BINDING_PREFIX_MAX + 1];
	char detail[POLICY_NAME_MAX + 32], exact_detail[sizeof(detail)] = "";
	const char *exact_state = PRESENT;
	uint32_t exact = 0, exact_present = 0;

	for (const struct map_binding *at = then->bindings; at < then->bindings + then->binding_count; at++) {
		if (!map_binding_in_force(then, at))
			continue;
		const char *awaited = NULL, *state = binding_state(report, at, &awaited);
		const bool present = strcmp(state, PRESENT) == 0;

		detail[0] = '\0';
		if (strcmp(state, MISSING) == 0)
			snprintf(detail, sizeof(detail), "it waits for policy %s", awaited);
		exact += at->exact;
		exact_present += at->exact && present;
		if (at->exact && !present && strcmp(exact_state, MISSING) != 0) {
			exact_state = state;
			memcpy(exact_detail, detail, sizeof(detail));
		}
		text_escape(prefix, sizeof(prefix), bytes_of(at->prefix, at->prefix_size));
		snprintf(name, sizeof(name), "\"%s\"", prefix);
		if (!at->exact)
			add(report, "binding", name, state, detail);
	}
	snprintf(name, sizeof(name), "the cluster has %u of %u%s%s", exact_present, exact,
		exact_detail[0] != '\0' ? "; " : "", exact_detail);
	if (exact > 0)
		add(report, "binding", "exact keys", exact_state, name);
}

static void compare_feed(struct report *report, const char *name)
{
	const struct feed_definition *now = map_feed_by_name(report->map, name);

	if (now != NULL)
		add(report, "feed", name, PRESENT, now->lost ? "it is lost, so its consumer must start again" : "");
	else if (lacks_everything(report))
		add(report, "feed", name, MISSING, "it waits for its binding");
	else
		add(report, "feed", name, CHANGED, "");
}

static void compare_feeds(struct report *report)
{
	const struct inventory *lacking = report->map->inventory;
	const struct cluster_map *then = report->then;

	for (uint32_t i = 0; i < lacking->feed_count; i++)
		add(report, "feed", lacking->feeds[i].definition.name, MISSING, "it waits for its binding");
	for (uint32_t i = 0; then != NULL && i < then->feed_count; i++)
		compare_feed(report, then->feeds[i].name);
	for (uint32_t i = 0; then != NULL && i < then->inventory->feed_count; i++)
		compare_feed(report, then->inventory->feeds[i].definition.name);
}

static void announce_success(const struct report *report)
{
	const struct inventory *inventory = report->map->inventory;
	const struct up *up = &report->recovery->up;
	char exceptions[MESSAGE_SIZE];
	struct text text;

	text_init(&text, exceptions, sizeof(exceptions));
	for (uint32_t i = 0; i < inventory->policy_count; i++) {
		if (!inventory->policies[i].given_up)
			continue;
		text_add(&text, text.size > 0 ? ", policy " : ", except for what was given up: policy ");
		text_add(&text, inventory->policies[i].name);
	}
	deployment_progress(up->deployment, "The %s is restored%s. Set DOMCTL_ENDPOINT to %s and DOMCTL_CERTS to %s.",
		up->drill ? "drill's cluster" : "cluster", exceptions, shell_word(up->admin.endpoint).text,
		shell_word(up->admin.certs).text);
}

static int judge(const struct report *report)
{
	const struct recovery *recovery = report->recovery;
	const struct kept_error *failure = &recovery->failure;
	const struct up *up = &recovery->up;
	char names[MESSAGE_SIZE];
	struct text missing;

	text_init(&missing, names, sizeof(names));
	for (size_t i = 0; i < json_array_size(report->items); i++) {
		const json_t *item = json_array_get(report->items, i);

		if (strcmp(field_text(item, "state"), MISSING) != 0)
			continue;
		text_add(&missing, missing.size > 0 ? ", " : "");
		text_add(&missing, field_text(item, "kind"));
		text_add(&missing, " ");
		text_add(&missing, field_text(item, "name"));
	}
	if (failure->error != NULL)
		return fail(&up->admin, failure->error->code, failure->what, failure->fix, "%s%s%s", failure->why,
			missing.size > 0 ? "; still missing: " : "", names);
	if (missing.size > 0)
		return fail(&up->admin, "DOM-B028", "the cluster is not fully restored",
			"remove the causes that the output lists, then run this command again", "still missing: %s",
			names);
	if (lacks_everything(report))
		return fail(&up->admin, "DOM-B028", "the cluster is formed, but has no backup target",
			up->drill ? "add each with `domctl backup target add --read-only`, then run this command again"
				  : "add each with `domctl backup target add`, then run this command again",
			"%s lists none; the cluster is at %s", up->deployment->path, up->admin.endpoint);
	if (up->unsettled[0] != '\0')
		return fail(&up->admin, "DOM-B028", "the data is restored, but the cluster is not healthy",
			"see `domctl doctor`, then run this command again", "%s",
			report->health.verdict != VERDICT_WELL ? report->health.problem : up->unsettled);
	announce_success(report);
	return EXIT_OK;
}

int recovery_report(const struct recovery *recovery)
{
	static const struct column columns[] = { { .title = "KIND", .field = "kind" },
		{ .title = "NAME", .field = "name" }, { .title = "STATE", .field = "state" },
		{ .title = "KEYS", .field = "keys", .right = true }, { .title = "DETAIL", .field = "detail" }, { 0 } };
	static struct report report;
	const struct cluster_map *map = recovery->up.session.map;

	report = (struct report){ .recovery = recovery,
		.map = map,
		.then = recovery->in_place ? map : recovery->survey.rules,
		.items = json_array() };
	health_of(map, &recovery->up.statuses, &report.health);
	add_judgement(&report);
	compare_nodes(&report);
	compare_targets(&report);
	compare_policies(&report);
	if (report.then != NULL)
		compare_bindings(&report);
	compare_feeds(&report);
	output_items(&recovery->up.admin, "ClusterRestoreList", report.map->name, json_incref(report.items), columns,
		"name");
	const int code = judge(&report);

	json_decref(report.items);
	return code;
}
