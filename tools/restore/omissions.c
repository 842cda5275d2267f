/* See restore/omissions.h. */
#include "tools/restore/omissions.h"

#include <stdio.h>

#include "client/view/json.h"
#include "policy/backup/need.h"
#include "policy/map/subject_binding.h"

enum { PREFIXES_SHOWN = 8 };

static const struct {
	const char *kind, *cause, *reason, *remedy;
} causes[] = {
	[OMITTED_BY_SELECTION] = { "policy", "not_selected", "is not restored: it was not selected", NULL },
	[OMITTED_BY_TARGET] = { "policy", "not_in_target", "is not restored: it is not in that target", NULL },
	[OMITTED_BY_BACKUP] = { "policy", "not_in_backup", "is not restored: it is not in that backup", NULL },
	[OMITTED_NO_BACKUP] = { "policy", "no_backup", "is not restored: it is not in any backup",
		"add its target with `domctl backup target add`, or select the other policies with --policy" },
	[OMITTED_OLDER_STATE] = { "changes", "not_archived",
		"is restored as of another time than the other policies, because its archive ends there", NULL },
	[OMITTED_AFTER_BACKUP] = { "changes", "after_backup", "has newer archived changes, which are not restored",
		NULL },
	[OMITTED_TAIL] = { "changes", "incomplete_tail",
		"has some archived changes of the next seconds, which are not restored because other shards had not "
		"archived theirs",
		NULL },
	[OMITTED_AFTER_HOLE] = { "changes", "after_hole",
		"has newer archived changes, which cannot be restored because others of that time are missing",
		"`domctl backup verify` names lost objects; to accept the older state, name a time or a backup from "
		"`domctl backup list`" },
	[OMITTED_UNREAD_TARGET] = { "target", "unreadable",
		"cannot be read; the rules allow it none of the selected policies", NULL },
	[OMITTED_UNAVAILABLE] = { "policy", "unavailable",
		"is not restored: ", "run the restore again when that region is back" },
	[OMITTED_STRANDED_TARGET] = { "target", "unavailable",
		"may have newer backups of the selected policies, but cannot be read: ",
		"run the restore again when that region is back, or accept what another target has with `--target "
		"NAME --to latest`" },
	[OMITTED_ABSENT_TARGET] = { "target", "not_attached", "of the backup's cluster is not attached: ",
		"add it with `domctl backup target add`, so that erasures reach it" },
	[OMITTED_SUBSTITUTE_TARGET] = { "target", "detached",
		"is removed from this cluster, which created it where the backup's cluster had another target",
		"mount that one, and run `domctl backup target add` again" },
	[OMITTED_FEED_EVENTS] = { "feed", "lost", "comes back as lost, because its events are in no backup",
		"after the restore, delete it, create it again with the existing keys, and rebuild the consumer's "
		"copy" },
	[OMITTED_FEED] = { "feed", "not_restored",
		"is not restored: ", "rebuild its consumer's copy, which may have keys that are lost or erased" },
	[OMITTED_SETTING] = { "setting", "not_restored", "is not restored: ", NULL },
};

static bool is_of_policy(const char *kind)
{
	return strcmp(kind, "policy") == 0 || strcmp(kind, "changes") == 0;
}

/* Returns the number of keys that are bound to the policy one by one. */
static uint32_t add_prefixes(const struct cluster_map *rules, uint64_t policy, json_t *prefixes)
{
	char text[4 * BINDING_PREFIX_MAX + 1];
	uint32_t exact = 0;

	for (const struct map_binding *at = rules->bindings; at < rules->bindings + rules->binding_count; at++) {
		if (!binding_uses_policy(at, policy))
			continue;
		exact += at->exact;
		text_escape(text, sizeof(text), bytes_of(at->prefix, at->prefix_size));
		if (!at->exact)
			json_array_append_new(prefixes, json_string(text));
	}
	return exact;
}

static json_t *remedy_of(struct omission omission)
{
	const char *remedy = causes[omission.cause].remedy;

	if (omission.cause == OMITTED_AFTER_BACKUP)
		return json_sprintf("to get them, run the same command without a backup ID and with `--to latest`; "
				    "keys that exist by then also need `--overwrite --confirm %s`",
			omission.cluster);
	return remedy != NULL ? json_string(remedy) : json_null();
}

void omissions_add(json_t *omissions, const struct cluster_map *rules, struct omission omission)
{
	const bool of_policy = is_of_policy(causes[omission.cause].kind);
	const struct policy *policy = of_policy ? map_policy_by_name(rules, omission.name) : NULL;
	const bool has_keys = !of_policy || (policy != NULL && !omission.directory &&
						    backup_need_of(rules, policy->id) != BACKUP_NEED_NONE);
	const bool missed = omission.cause == OMITTED_NO_BACKUP || omission.cause == OMITTED_AFTER_HOLE ||
			    omission.cause == OMITTED_UNAVAILABLE || omission.cause == OMITTED_STRANDED_TARGET;
	const bool rebuilt = omission.directory && omission.as_of_us == 0;
	json_t *item = json_object(), *prefixes = json_array();

	set(item, "kind", json_string(causes[omission.cause].kind));
	set(item, "name", json_string(omission.name));
	set(item, "cause", json_string(causes[omission.cause].cause));
	set(item, "exact_keys", json_integer(policy != NULL ? add_prefixes(rules, policy->id, prefixes) : 0));
	set(item, "prefixes", prefixes);
	set(item, "as_of", json_time_us(omission.as_of_us));
	set(item, "requested", json_boolean(missed && has_keys));
	set(item, "reason",
		json_sprintf("%s%s%s", causes[omission.cause].reason, omission.detail != NULL ? omission.detail : "",
			rebuilt ? "; it is a directory, which the restored homes rebuild except for subjects without "
				  "keys"
				: ""));
	set(item, "remedy", missed && !has_keys ? json_null() : remedy_of(omission));
	json_array_append_new(omissions, item);
}

static void print_keys(const json_t *item)
{
	const json_t *prefixes = json_object_get(item, "prefixes");
	const size_t count = json_array_size(prefixes);
	const unsigned long long exact = field_u64(item, "exact_keys");

	for (size_t i = 0; i < count && i < PREFIXES_SHOWN; i++)
		fprintf(stderr, "%s\"%s\"", i == 0 ? " (keys under " : ", ",
			json_string_value(json_array_get(prefixes, i)));
	if (count > PREFIXES_SHOWN)
		fprintf(stderr, " and %zu more", count - PREFIXES_SHOWN);
	if (exact > 0)
		fprintf(stderr, "%s%llu exact bindings", count > 0 ? "; " : " (", exact);
	fputs(count + exact > 0 ? ")" : "", stderr);
}

void omissions_print(const json_t *omissions, const struct invocation *invocation)
{
	for (size_t i = 0; i < json_array_size(omissions); i++) {
		const json_t *item = json_array_get(omissions, i), *remedy = json_object_get(item, "remedy");
		const bool selected = strcmp(field_text(item, "cause"), causes[OMITTED_BY_SELECTION].cause) != 0;

		if (!selected && (invocation->quiet || invocation->in_cluster_restore))
			continue;
		fprintf(stderr, "%s: %s %s", selected ? "warning" : "note",
			is_of_policy(field_text(item, "kind")) ? "policy" : field_text(item, "kind"),
			field_text(item, "name"));
		print_keys(item);
		fprintf(stderr, " %s", field_text(item, "reason"));
		if (json_is_string(json_object_get(item, "as_of")))
			fprintf(stderr, "; its state is that of %s", field_text(item, "as_of"));
		fputc('\n', stderr);
		/* The error that follows has the remedy, with the command that takes its flags. */
		if (invocation->in_cluster_restore && json_is_true(json_object_get(item, "requested")))
			continue;
		if (json_is_string(remedy) &&
			!json_equal(remedy, json_object_get(json_array_get(omissions, i + 1), "remedy")))
			fprintf(stderr, "  %s\n", json_string_value(remedy));
	}
}

bool omissions_waive(json_t *omissions, enum omission_cause cause, const char *name)
{
	bool waived = false;

	for (size_t i = 0; i < json_array_size(omissions); i++) {
		json_t *item = json_array_get(omissions, i);

		if (strcmp(field_text(item, "kind"), causes[cause].kind) != 0 ||
			strcmp(field_text(item, "cause"), causes[cause].cause) != 0 ||
			(name != NULL && strcmp(field_text(item, "name"), name) != 0))
			continue;
		waived |= json_is_true(json_object_get(item, "requested"));
		set(item, "requested", json_false());
		set(item, "remedy", json_null());
	}
	return waived;
}

const json_t *omissions_first_requested(const json_t *omissions)
{
	for (size_t i = 0; i < json_array_size(omissions); i++)
		if (json_is_true(json_object_get(json_array_get(omissions, i), "requested")))
			return json_array_get(omissions, i);
	return NULL;
}
