/* Chooses the backup and version from which each policy is restored. See restore_plan.h. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/units.h"
#include "policy/subject_binding.h"
#include "policy/backup_users.h"
#include "tools/backup/restore_plan.h"
#include "tools/cli/errors.h"
#include "tools/transfer/timestamp.h"

enum {
	VERSION_COUNTER_BITS = 12,
	RETRY_PAUSE_US = 100000,
	TARGET_TIMEOUT_MS = 120000, /* A node's own retries of an unreachable target end sooner. */
	FLUSH_WAIT_S = 30,
	WINDOWS_SHOWN = 6,
};

struct choice {
	struct restore_plan *plan;
	const struct invocation *invocation;
	const char *backup, *target, *to; /* As given; NULL if not. */
	struct restore_point *points;	  /* Of one cluster, once that is chosen. */
	size_t count;
	bool windows;	  /* They are listed with their windows even without --to. */
	uint64_t version; /* Of --to; 0 without it, and UINT64_MAX until `latest` is resolved. */
};

const char *restore_label(const struct restore_source *source, char out[RESTORE_LABEL_MAX])
{
	char cluster[16];

	hex_encode(cluster, sizeof(cluster), bytes_of(source->cluster, 4));
	snprintf(out, RESTORE_LABEL_MAX, "%.8s-%" PRIu64, cluster, source->backup);
	return out;
}

static const char *time_of(uint64_t version, bool round_up, char out[TIMESTAMP_TEXT_MAX])
{
	return timestamp_format((int64_t)((version >> VERSION_COUNTER_BITS) / 1000 + round_up), out);
}

static int parse_time(struct choice *choice)
{
	const char *text = choice->to;
	const size_t size = strlen(text);
	const bool ago = size > 4 && strcmp(text + size - 4, " ago") == 0;
	const uint64_t now_us = clock_wall_us();
	char duration[64];
	uint64_t us = 0;
	int64_t ms = 0;

	if (strcmp(text, "latest") == 0) {
		choice->version = UINT64_MAX;
		return EXIT_OK;
	}
	snprintf(duration, sizeof(duration), "%.*s", (int)(ago ? size - 4 : size), text + (text[0] == '-' && !ago));
	if ((ago || text[0] == '-') && parse_duration_us(duration, &us) && us < now_us)
		us = now_us - us;
	else if (timestamp_parse(text, &ms) && ms > 0)
		us = (uint64_t)ms * 1000;
	else
		return fail(choice->invocation, "DOM-U003", "--to is not a time",
			"pass a time with its zone (2026-03-01T14:30:00Z), a duration ('10m ago') or `latest`",
			"got '%s'", text);
	if (us > now_us)
		return fail(choice->invocation, "DOM-U003", "--to is in the future",
			"check the time zone, or pass `latest`", "got '%s'", text);
	choice->version = us << VERSION_COUNTER_BITS;
	return EXIT_OK;
}

/* --- reading targets ---------------------------------------------------------------------------------------- */

/* Returns the call, whose value starts with the status byte, or NULL with the node's failure in `why`. */
static dom_call *ask_node(struct choice *choice, uint64_t node, const char *verb, struct bytes body, char *why)
{
	for (unsigned tries = 0;; tries++) {
		dom_call *call =
			restore_must(client_admin(choice->plan->session.client, node, verb, body, TARGET_TIMEOUT_MS));
		const dom_bytes answer = dom_call_wait(call) == DOM_OK ? dom_call_value(call, 0) : (dom_bytes){ 0 };
		const enum status status = answer.size > 0 ? *(const uint8_t *)answer.data : STATUS_CANNOT_CONNECT;

		if (status == STATUS_OK)
			return call;
		if (answer.size > 0)
			snprintf(why, RESTORE_CAUSE_MAX, "%.*s", (int)answer.size - 1, (const char *)answer.data + 1);
		else
			snprintf(why, RESTORE_CAUSE_MAX, "%s", dom_call_message(call));
		dom_call_free(call);
		if (status != STATUS_BUSY || tries == 100)
			return NULL;
		usleep(RETRY_PAUSE_US);
	}
}

/* Asks up to two nodes, preferring those that answered and those inside the target's place. */
static int ask_target(struct choice *choice, const char *verb, const struct restore_source *source, dom_call **call)
{
	const struct cluster_map *map = choice->plan->session.map;
	const struct backup_target *target = backup_target_by_name(&map->backup, source->target);
	char why[RESTORE_CAUSE_MAX] = "no node is reachable", what[128];
	uint8_t body[512];
	struct packer packer;
	unsigned asked = 0;

	pack_init(&packer, body, sizeof(body));
	restore_source_encode(source, &packer);
	if (strcmp(verb, RESTORE_VERB_POINTS) == 0)
		pack_u8(&packer, choice->to != NULL || choice->windows);
	if (strcmp(verb, RESTORE_VERB_RULES) == 0 && map_feature(map, FEATURE_LINEAGE))
		pack_u8(&packer, feature_range_own.newest);
	*call = NULL;
	for (uint32_t i = 0; target != NULL && *call == NULL && asked < 2 && i < 2 * map->node_count; i++) {
		const uint32_t at = i % map->node_count;

		if (!choice->plan->silent[at] && backup_target_used_by(map, target, &map->nodes[at]) &&
			place_within(&map->nodes[at].place, target->place.text) == (i == at)) {
			*call = ask_node(choice, map->nodes[at].id, verb, pack_result(&packer), why);
			asked++;
		}
	}
	if (*call != NULL)
		return EXIT_OK;
	snprintf(what, sizeof(what), "cannot read backup target %s", source->target);
	return fail(
		choice->invocation, "DOM-B020", what, "repair the target, or choose another with --target", "%s", why);
}

int restore_ask_target(
	struct restore_plan *plan, const char *verb, const struct restore_source *source, dom_call **call)
{
	return ask_target(&(struct choice){ .plan = plan, .invocation = plan->session.invocation }, verb, source, call);
}

struct bytes restore_answer_of(const dom_call *call)
{
	const dom_bytes answer = dom_call_value(call, 0);

	return bytes_of((const uint8_t *)answer.data + 1, answer.size - 1);
}

static int list_target(struct choice *choice, const char *target)
{
	struct restore_source source = { 0 };
	struct unpacker unpacker;
	dom_call *call;

	snprintf(source.target, sizeof(source.target), "%s", target);
	const int code = ask_target(choice, RESTORE_VERB_POINTS, &source, &call);
	if (code != EXIT_OK)
		return code;
	unpack_init(&unpacker, restore_answer_of(call));
	while (!unpacker.bad && unpacker.at < unpacker.size) {
		if (choice->count % 256 == 0 || choice->points == NULL)
			choice->points =
				restore_must(realloc(choice->points, (choice->count + 256) * sizeof(*choice->points)));
		restore_point_decode(&unpacker, &choice->points[choice->count++]);
	}
	dom_call_free(call);
	return unpacker.bad ? fail(choice->invocation, "DOM-X001", "cannot decode the list of backups",
				      "use a domctl of the cluster's version", NULL)
			    : EXIT_OK;
}

static bool is_named(const struct choice *choice, const struct restore_point *point)
{
	char label[RESTORE_LABEL_MAX];

	restore_label(&point->source, label);
	return choice->backup == NULL || strcmp(choice->backup, label) == 0 ||
	       strcmp(choice->backup, strchr(label, '-') + 1) == 0;
}

static bool is_of(const struct restore_point *point, const uint8_t cluster[16])
{
	return memcmp(point->source.cluster, cluster, sizeof(point->source.cluster)) == 0;
}

/* Keeps the named points of the cluster whose history the restore continues. */
static int keep_one_cluster(struct choice *choice)
{
	struct restore_plan *plan = choice->plan;
	const uint8_t *named = NULL;
	size_t kept = 0;

	for (size_t i = 0; choice->backup != NULL && i < choice->count; i++) {
		if (!is_named(choice, &choice->points[i]))
			continue;
		if (named != NULL && !is_of(&choice->points[i], named))
			return fail(choice->invocation, "DOM-B021", "several clusters have a backup with that ID",
				"pass the full name that `domctl backup list` shows", "got '%s'", choice->backup);
		named = choice->points[i].source.cluster;
	}
	if (!plan->history_chosen && choice->count > 0 && (choice->backup == NULL || named != NULL)) {
		const int code = restore_choose_history(plan, choice->points, choice->count, named);

		if (code != EXIT_OK)
			return code;
	}
	for (size_t i = 0; i < choice->count; i++) {
		if (is_named(choice, &choice->points[i]) && is_of(&choice->points[i], plan->source_cluster))
			choice->points[kept++] = choice->points[i];
	}
	choice->count = kept;
	if (kept > 0)
		return EXIT_OK;
	return fail(choice->invocation, "DOM-B021", choice->backup != NULL ? "no such backup" : "there is no backup",
		"see `domctl backup list`, and check the URLs in `domctl backup target list`", "%s",
		choice->backup != NULL ? choice->backup : "");
}

static int list_points(struct choice *choice)
{
	const struct backup_state *state = &choice->plan->session.map->backup;
	int code = EXIT_OK;

	if (state->target_count == 0 ||
		(choice->target != NULL && backup_target_by_name(state, choice->target) == NULL))
		return fail(choice->invocation, "DOM-M001", "no such backup target",
			"register it with `domctl backup target add`", "%s",
			choice->target != NULL ? choice->target : "this cluster has no targets");
	choice->count = 0;
	for (uint32_t i = 0; code == EXIT_OK && i < state->target_count; i++) {
		if (choice->target == NULL || strcmp(choice->target, state->targets[i].name) == 0)
			code = list_target(choice, state->targets[i].name);
	}
	return code == EXIT_OK ? keep_one_cluster(choice) : code;
}

/* --- times -------------------------------------------------------------------------------------------------- */

static bool is_here(const struct restore_point *point, const char *policy)
{
	return point->kind == RESTORE_POINT_HERE && strcmp(point->source.policy, policy) == 0;
}

/* The last restorable version of the policy; 0 if it has none. */
static uint64_t archived_through(const struct choice *choice, const char *policy)
{
	uint64_t through = 0;

	for (size_t i = 0; i < choice->count; i++) {
		if (is_here(&choice->points[i], policy) && choice->points[i].through > through)
			through = choice->points[i].through;
	}
	return through;
}

static bool is_named_policy(const struct invocation *invocation, const char *policy)
{
	for (int at = -1; (at = flag_next(invocation, "policy", at)) >= 0;) {
		if (strcmp(invocation->given[at].value, policy) == 0)
			return true;
	}
	return false;
}

static bool is_wanted(const struct invocation *invocation, const char *policy)
{
	return !flag_given(invocation, "policy") || is_named_policy(invocation, policy);
}

/* Whether this cluster is archiving a wanted policy and has not reached the version yet. */
static bool archive_lags(const struct choice *choice, uint64_t version)
{
	const struct cluster_map *map = choice->plan->session.map;

	if (choice->points == NULL || !is_of(choice->points, map->cluster))
		return false;
	for (uint32_t i = 0; i < map->backup.stream_count; i++) {
		const struct backup_stream *stream = &map->backup.streams[i];
		const struct policy *policy = map_policy_find(map, stream->policy);
		const uint64_t through = policy != NULL ? archived_through(choice, policy->name) : 0;

		if (stream->id != 0 && !stream->gap && through != 0 && through < version &&
			is_wanted(choice->invocation, policy->name))
			return true;
	}
	return false;
}

static int flush_archive(struct choice *choice)
{
	struct session *session = &choice->plan->session;
	const uint64_t version =
		choice->version != UINT64_MAX ? choice->version : clock_wall_us() << VERSION_COUNTER_BITS;
	const uint64_t end_ns = clock_boot_ns() + UINT64_C(1000000000) * FLUSH_WAIT_S;
	int code = EXIT_OK;

	for (unsigned round = 0; code == EXIT_OK && archive_lags(choice, version) && clock_boot_ns() < end_ns;
		round++) {
		if (round == 20 && !choice->invocation->quiet)
			fputs("waiting for the latest changes to be archived\n", stderr);
		for (uint32_t i = 0; round % 10 == 0 && i < session->map->node_count; i++) {
			dom_call_free(restore_must(client_admin(
				session->client, session->map->nodes[i].id, "backup.flush", bytes_of(NULL, 0), 1000)));
		}
		usleep(RETRY_PAUSE_US);
		code = list_points(choice);
	}
	return code;
}

static int fail_time(const struct choice *choice, const char *policy)
{
	char what[160], windows[WINDOWS_SHOWN * 80] = "", from[TIMESTAMP_TEXT_MAX], to[TIMESTAMP_TEXT_MAX];
	struct text text;
	uint64_t before = UINT64_MAX;

	text_init(&text, windows, sizeof(windows));
	for (unsigned shown = 0; shown < WINDOWS_SHOWN; shown++) {
		uint64_t first = UINT64_MAX, last = 0;

		for (size_t i = 0; i < choice->count; i++) {
			const struct restore_point *point = &choice->points[i];

			if (is_here(point, policy) && point->through < before && point->through > last)
				last = point->through;
		}
		for (size_t i = 0; i < choice->count; i++) {
			const struct restore_point *point = &choice->points[i];

			if (is_here(point, policy) && point->through == last && point->source.version < first)
				first = point->source.version;
		}
		if (last == 0)
			break;
		text_add(&text, shown > 0 ? ", " : "");
		text_add(&text, time_of(first, true, from));
		text_add(&text, first == last ? " (only as a named backup)" : " to ");
		text_add(&text, first == last ? "" : time_of(last, false, to));
		before = last;
	}
	snprintf(what, sizeof(what), "policy %s cannot be restored to %s", policy, time_of(choice->version, false, to));
	return fail(choice->invocation, "DOM-B021", what,
		"pass a time in one of these windows, `--to latest`, or a backup from `domctl backup list`",
		"restorable, newest first: %s", windows);
}

/* --- policies ----------------------------------------------------------------------------------------------- */

/* The newest backup of the policy, or of any wanted one if that is NULL, whose cut is not after --to. */
static const struct restore_point *newest(const struct choice *choice, const char *policy, bool covering)
{
	const struct restore_point *best = NULL;

	for (size_t i = 0; i < choice->count; i++) {
		const struct restore_point *point = &choice->points[i];
		const char *name = point->source.policy;

		if (point->kind == RESTORE_POINT_DAMAGED || (policy == NULL && point->kind != RESTORE_POINT_HERE) ||
			(policy != NULL ? strcmp(name, policy) != 0 : !is_wanted(choice->invocation, name)) ||
			(choice->version != 0 && point->source.version > choice->version) ||
			(covering && point->through < choice->version))
			continue;
		if (best == NULL || point->source.version > best->source.version ||
			(point->source.version == best->source.version && point->kind == RESTORE_POINT_HERE))
			best = point;
	}
	return best;
}

/* Fails if a manifest that could have been chosen instead of this backup is unreadable. */
static int check_damage(const struct choice *choice, uint64_t backup)
{
	char label[RESTORE_LABEL_MAX];

	for (size_t i = 0; i < choice->count; i++) {
		const struct restore_point *point = &choice->points[i];

		if (point->kind == RESTORE_POINT_DAMAGED && point->source.backup >= backup)
			return fail(choice->invocation, "DOM-B020", "the backup is damaged; nothing was restored",
				"name an older backup from `domctl backup list`",
				"the manifest of %s in target %s is truncated or altered",
				restore_label(&point->source, label), point->source.target);
	}
	return EXIT_OK;
}

static int fail_elsewhere(const struct choice *choice, const struct restore_point *point)
{
	char what[200], label[RESTORE_LABEL_MAX];

	snprintf(what, sizeof(what), "the part of backup %s with policy %s is missing",
		restore_label(&point->source, label), point->source.policy);
	return fail(choice->invocation, "DOM-B021", what,
		"add that target with `domctl backup target add`, or leave the policy out with --policy or --target",
		"it was written to target %s", point->source.target);
}

static int fail_policy(const struct choice *choice, const char *policy)
{
	const struct restore_point *point = newest(choice, policy, false);

	if (choice->to != NULL && archived_through(choice, policy) != 0)
		return fail_time(choice, policy);
	if (point != NULL)
		return fail_elsewhere(choice, point);
	return fail(choice->invocation, "DOM-B021", "the backup does not have that policy",
		"`domctl backup show` lists a backup's policies", "%s", policy);
}

/* Replaces *rules, which is at the start of its own allocation. */
static int fetch_rules(struct choice *choice, const struct restore_source *source, struct cluster_map **rules)
{
	dom_call *call;
	int code = ask_target(choice, RESTORE_VERB_RULES, source, &call);

	if (code != EXIT_OK)
		return code;
	free(*rules);
	*rules = cluster_map_init(restore_must(calloc(1, cluster_map_size(&map_limits_default))), &map_limits_default);
	if (cluster_map_decode(restore_answer_of(call), *rules) != STATUS_OK)
		code = fail(choice->invocation, "DOM-X001", "cannot decode the backup's rules",
			"use a domctl at least as new as the cluster that made it", NULL);
	dom_call_free(call);
	return code;
}

static int load_rules(struct choice *choice)
{
	const struct restore_point *point = newest(choice, NULL, false);
	const char *policy = flag_text(choice->invocation, "policy");
	const int code = choice->to == NULL || point == NULL
				 ? check_damage(choice, point != NULL ? point->source.backup : 0)
				 : EXIT_OK;

	if (code != EXIT_OK)
		return code;
	if (point == NULL)
		return fail_policy(choice, policy != NULL ? policy : choice->points[0].source.policy);
	struct restore_source source = point->source;
	if (choice->to != NULL)
		source.version = choice->version != UINT64_MAX ? choice->version : point->through;
	return fetch_rules(choice, &source, &choice->plan->rules);
}

static int select_keys(const struct choice *choice)
{
	struct restore_plan *plan = choice->plan;
	struct restore_selection *selection = &plan->request.selection;
	struct subject subject;

	if (selection->scope == RESTORE_PREFIX) {
		selection->size = (uint32_t)plan->name.size;
		selection->hash = hash_keyed(owned(&plan->name), plan->rules->hash_secret);
	} else if (selection->scope == RESTORE_SUBJECT) {
		if (subject_of_key(plan->rules, owned(&plan->name), &subject) != SUBJECT_KEY_USER)
			return fail(choice->invocation, "DOM-U003", "--subject names no subject of the backup",
				"pass a name under a subject binding, such as cust/42, or use --prefix", "got '%s'",
				flag_text(choice->invocation, "subject"));
		selection->hash = subject.hash;
	}
	return EXIT_OK;
}

static bool holds_selection(const struct restore_plan *plan, const struct policy *policy)
{
	const struct cluster_map *rules = plan->rules;
	const struct bytes name = owned(&plan->name);
	uint64_t policies[MAP_POLICIES_MAX];

	if (plan->request.selection.scope == RESTORE_ALL)
		return true;
	if (plan->request.selection.scope == RESTORE_SUBJECT)
		return binding_uses_policy(map_binding_of(rules, name), policy->id);
	for (unsigned i = map_policies_under(rules, name, policies, MAP_POLICIES_MAX); i-- > 0;) {
		if (policies[i] == policy->id)
			return true;
	}
	for (uint32_t i = 0; i < rules->binding_count; i++) {
		const struct map_binding *binding = &rules->bindings[i];

		if (binding->subject != SUBJECT_NONE && binding->directory == policy->id &&
			bytes_starts_with(bytes_of(binding->prefix, binding->prefix_size), name))
			return true;
	}
	return false;
}

static bool is_selected(const struct choice *choice, const struct policy *policy)
{
	return is_wanted(choice->invocation, policy->name) && holds_selection(choice->plan, policy);
}

/* The last version to which every selected policy that has a backup can be restored. */
static uint64_t latest_version(const struct choice *choice)
{
	const struct cluster_map *rules = choice->plan->rules;
	uint64_t latest = UINT64_MAX;

	for (uint32_t i = 0; i < rules->policy_count; i++) {
		const uint64_t through = archived_through(choice, rules->policies[i].name);

		if (through != 0 && through < latest && is_selected(choice, &rules->policies[i]))
			latest = through;
	}
	return latest;
}

static int choose_policy(const struct choice *choice, const char *policy)
{
	struct restore_plan *plan = choice->plan;
	const struct restore_point *point = newest(choice, policy, choice->to != NULL);

	if (point != NULL && point->kind == RESTORE_POINT_HERE) {
		struct restore_part *part = &plan->parts[plan->part_count++];

		part->source = point->source;
		part->source.version = choice->to != NULL ? choice->version : point->source.version;
		return choice->to != NULL ? EXIT_OK : check_damage(choice, point->source.backup);
	}
	if (is_named_policy(choice->invocation, policy) ||
		(choice->to != NULL && archived_through(choice, policy) != 0) ||
		(choice->target == NULL && newest(choice, policy, false) != NULL))
		return fail_policy(choice, policy);
	fprintf(stderr, "warning: policy %s is not restored: it is not in %s\n", policy,
		choice->backup != NULL	 ? "that backup"
		: choice->target != NULL ? "that target"
					 : "any backup");
	return EXIT_OK;
}

static int choose_parts(const struct choice *choice)
{
	const struct invocation *invocation = choice->invocation;
	struct restore_plan *plan = choice->plan;
	int code = EXIT_OK;

	for (int at = -1; (at = flag_next(invocation, "policy", at)) >= 0;) {
		if (map_policy_by_name(plan->rules, invocation->given[at].value) == NULL)
			return fail_policy(choice, invocation->given[at].value);
	}
	plan->parts = restore_must(calloc(plan->rules->policy_count + 1, sizeof(*plan->parts)));
	for (uint32_t i = 0; code == EXIT_OK && i < plan->rules->policy_count; i++) {
		if (is_selected(choice, &plan->rules->policies[i]))
			code = choose_policy(choice, plan->rules->policies[i].name);
	}
	if (code == EXIT_OK && plan->part_count == 0)
		return fail(invocation, "DOM-B021", "no policy of the backup can hold the selected keys",
			"check --prefix, --subject and --policy against `domctl backup show`", NULL);
	return code;
}

/* Whether `b` has each of the active bindings of `a`, with the same policy. */
static bool has_bindings_of(const struct cluster_map *a, const struct cluster_map *b)
{
	for (uint32_t i = 0; i < a->binding_count; i++) {
		const struct map_binding *one = &a->bindings[i];
		const struct map_binding *other =
			one->exact ? map_binding_by_hash(b, one->hash)
				   : map_binding_by_prefix(b, bytes_of(one->prefix, one->prefix_size));

		if (map_binding_in_force(a, one) &&
			(other == NULL || !map_binding_in_force(b, other) || other->policy != one->policy))
			return false;
	}
	return true;
}

/* A part that stays behind the others is safe only if no key has changed its policy since. */
static int check_older_part(struct choice *choice, const struct restore_source *source)
{
	const struct cluster_map *rules = choice->plan->rules;
	struct cluster_map *older = NULL;
	char label[RESTORE_LABEL_MAX], time[TIMESTAMP_TEXT_MAX];
	int code = fetch_rules(choice, source, &older);

	restore_label(source, label);
	if (code == EXIT_OK && !(has_bindings_of(older, rules) && has_bindings_of(rules, older)))
		code = fail(choice->invocation, "DOM-B021", "the newest backups of these policies do not fit together",
			"name a backup that has all of them, or restore them one by one with --policy",
			"bindings changed after backup %s, the newest with policy %s", label, source->policy);
	else if (code == EXIT_OK)
		fprintf(stderr, "warning: policy %s is restored as of %s, before the other policies%s\n",
			source->policy, time_of(source->version, false, time),
			map_stores_subjects_in(rules, map_policy_by_name(rules, source->policy)->id)
				? "; subjects that moved into it since are missing"
				: "");
	free(older);
	return code;
}

/* Policies whose newest backups are older than the newest of all are brought up to its cut from their archives. */
static int align_parts(struct choice *choice)
{
	struct restore_plan *plan = choice->plan;
	const uint64_t cut = newest(choice, NULL, false)->source.version;
	int code = EXIT_OK;

	for (uint32_t i = 0; code == EXIT_OK && i < plan->part_count; i++) {
		struct restore_source *source = &plan->parts[i].source;

		if (source->version != cut && !choice->windows) {
			choice->windows = true;
			code = list_points(choice);
		}
		for (size_t j = 0; code == EXIT_OK && j < choice->count; j++) {
			const struct restore_point *point = &choice->points[j];

			if (is_here(point, source->policy) && point->source.backup == source->backup &&
				point->through >= cut)
				source->version = cut;
		}
		if (code == EXIT_OK && source->version != cut)
			code = check_older_part(choice, source);
	}
	return code;
}

int restore_choose_points(struct restore_plan *plan)
{
	const struct invocation *invocation = plan->session.invocation;
	struct choice choice = { .plan = plan,
		.invocation = invocation,
		.backup = invocation->argument_count > 0 ? invocation->arguments[0] : NULL,
		.target = flag_text(invocation, "target"),
		.to = flag_text(invocation, "to") };
	int code = choice.to != NULL ? parse_time(&choice) : EXIT_OK;

	if (code == EXIT_OK)
		code = list_points(&choice);
	if (code == EXIT_OK && choice.to != NULL && choice.backup == NULL)
		code = flush_archive(&choice);
	if (code == EXIT_OK)
		code = load_rules(&choice);
	if (code == EXIT_OK)
		code = select_keys(&choice);
	if (code == EXIT_OK && choice.version == UINT64_MAX) {
		choice.version = latest_version(&choice);
		code = load_rules(&choice);
		if (code == EXIT_OK)
			code = select_keys(&choice);
	}
	if (code == EXIT_OK)
		code = choose_parts(&choice);
	if (code == EXIT_OK && choice.to == NULL)
		code = align_parts(&choice);
	free(choice.points);
	return code;
}
