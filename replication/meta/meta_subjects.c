/* See meta_subjects.h. */
#include "replication/meta/meta_subjects.h"

#include <assert.h>
#include <string.h>

#include "policy/map/reach.h"
#include "policy/map/subject.h"
#include "replication/meta/meta_internal.h"

struct quoted_prefix {
	char text[84];
};

static struct quoted_prefix quote(struct bytes prefix)
{
	struct quoted_prefix quoted;
	char escaped[80];

	text_escape(escaped, sizeof(escaped), prefix);
	meta_join(quoted.text, sizeof(quoted.text), TEXTS("\"", escaped, "\""));
	return quoted;
}

static struct bytes requested_prefix(const struct change_binding *from)
{
	return bytes_of(from->prefix, from->prefix_size);
}

static const char *policy_name(const struct cluster_map *map, uint64_t id)
{
	const struct policy *policy = map_policy_find(map, id);

	assert(policy);
	return policy->name;
}

static struct home_names homes_of(const struct change_binding *from)
{
	struct home_names homes;
	const bool valid = home_names_parse(from->among, &homes);

	assert(valid);
	return homes;
}

static bool is_listed(const struct home_names *homes, unsigned count, const char *name)
{
	for (unsigned i = 0; i < count; i++)
		if (strcmp(homes->at[i], name) == 0)
			return true;
	return false;
}

/* --- where rows may be --------------------------------------------------------------------------------- */

/* By name, because a change may name policies that have no ID yet. Holds one more than an operation can fence. */
struct sources {
	unsigned count;
	const char *names[OPERATION_POLICIES_MAX + 1];
};

static void add_source(struct sources *sources, const char *name)
{
	for (unsigned i = 0; i < sources->count; i++)
		if (strcmp(sources->names[i], name) == 0)
			return;
	if (sources->count <= OPERATION_POLICIES_MAX)
		sources->names[sources->count++] = name;
}

static struct sources sources_of_removal(const struct cluster_map *map, const struct map_binding *binding)
{
	struct sources sources = { 0 };

	add_source(&sources, policy_name(map, binding->directory));
	for (unsigned i = 0; i < binding->among_count; i++)
		add_source(&sources, policy_name(map, binding->among[i]));
	return sources;
}

/* The enclosing policy, and those of exact bindings whose keys may have the prefix. */
static struct sources sources_of_creation(
	const struct cluster_map *map, const struct change *change, struct bytes prefix)
{
	struct sources sources = { 0 };
	const struct map_binding *cover = meta_binding_around(map, prefix);

	while (cover && cover->policy == 0) /* Added by this change, so it holds no keys. */
		cover = meta_binding_around(map, bytes_of(cover->prefix, cover->prefix_size));
	if (cover)
		add_source(&sources, policy_name(map, cover->policy));
	const struct prefix_probe probe = prefix_probe_of(prefix, map->hash_secret);
	for (uint32_t i = 0; i < map->binding_count && map->bindings[i].exact; i++)
		if (map->bindings[i].policy != 0 && prefix_filter_matches(&map->bindings[i].filter, &probe))
			add_source(&sources, policy_name(map, map->bindings[i].policy));
	for (uint32_t i = 0; i < change->binding_count; i++)
		if (change->bindings[i].exact && prefix_filter_matches(&change->bindings[i].filter, &probe))
			add_source(&sources, change->bindings[i].policy);
	return sources;
}

unsigned meta_subject_sources(const struct cluster_map *map, const struct change *change,
	const struct map_binding *binding, uint64_t sources[OPERATION_POLICIES_MAX])
{
	struct sources found = { 0 };
	unsigned count = 0;

	if (change->kind == CHANGE_BINDING_UNSET)
		found = sources_of_removal(map, binding);
	else if (binding->among_count == 0)
		found = sources_of_creation(map, change, bytes_of(binding->prefix, binding->prefix_size));
	assert(found.count <= OPERATION_POLICIES_MAX);
	for (unsigned i = 0; i < found.count; i++) {
		const struct policy *policy = map_policy_by_name(map, found.names[i]);

		/* An unplaced policy has no keys that a new binding could hide. */
		if (!policy || change->kind == CHANGE_BINDING_UNSET || !policy_is_unplaced(map, policy->id))
			sources[count++] = policy ? policy->id : 0;
	}
	return count;
}

/* --- validation ---------------------------------------------------------------------------------------- */

bool meta_subjects_supported(const struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	for (uint32_t i = 0; !map_feature(map, FEATURE_SUBJECTS) && i < change->binding_count; i++)
		if (change->bindings[i].subject != SUBJECT_NONE)
			return meta_refuse(result, STATUS_UNSUPPORTED, change->bindings[i].line,
				TEXTS("subject bindings need feature level 2; the cluster is at level ",
					meta_number(map->feature_level).text),
				TEXTS("upgrade all nodes, then run `domctl cluster upgrade finalize`"));
	return true;
}

static bool policy_exists(const struct cluster_map *map, const struct change *change, const char *name)
{
	return meta_policy_after(map, change, name) != NULL;
}

static bool validate_form(const struct cluster_map *map, const struct change *change, const struct change_binding *from,
	struct meta_result *result)
{
	const struct quoted_prefix prefix = quote(requested_prefix(from));
	struct home_names homes;

	if (from->exact || from->subject > SUBJECT_BY_KEY || !home_names_parse(from->among, &homes) ||
		from->default_home > homes.count)
		return meta_refuse(result, STATUS_INVALID, from->line,
			TEXTS("subject binding ", prefix.text, " is malformed"),
			TEXTS("list 1 to 32 policies in among, and take the default from that list"));
	for (unsigned i = 0; i < homes.count; i++) {
		if (is_listed(&homes, i, homes.at[i]))
			return meta_refuse(result, STATUS_INVALID, from->line,
				TEXTS("subject binding ", prefix.text, " lists policy ", homes.at[i], " twice"),
				TEXTS("remove one"));
		if (!policy_exists(map, change, homes.at[i]))
			return meta_refuse(result, STATUS_NOT_FOUND, from->line,
				TEXTS("among of ", prefix.text, " lists unknown policy ", homes.at[i]),
				TEXTS("correct the name, or define that policy"));
	}
	return true;
}

static bool refuse_nesting(struct meta_result *result, uint32_t line, struct bytes inner, struct bytes outer)
{
	return meta_refuse(result, STATUS_CONFLICT, line,
		TEXTS("binding ", quote(inner).text, " would lie inside subject binding ", quote(outer).text,
			", whose keys are placed by their subjects"),
		TEXTS("use prefixes that do not overlap; `domctl subject move` changes one subject's policy"));
}

static bool lies_inside(struct bytes inner, struct bytes outer)
{
	return inner.size > outer.size && bytes_starts_with(inner, outer);
}

static bool validate_creation(const struct cluster_map *map, const struct change *change,
	const struct change_binding *from, struct meta_result *result)
{
	const struct bytes prefix = requested_prefix(from);

	for (uint32_t i = 0; i < map->binding_count; i++) {
		const struct bytes other = bytes_of(map->bindings[i].prefix, map->bindings[i].prefix_size);

		if (!map->bindings[i].exact && lies_inside(other, prefix))
			return refuse_nesting(result, from->line, other, prefix);
	}
	for (uint32_t i = 0; i < change->binding_count; i++) {
		const struct change_binding *other = &change->bindings[i];

		if (!other->exact && lies_inside(requested_prefix(other), prefix))
			return refuse_nesting(result, other->line, requested_prefix(other), prefix);
	}
	if (sources_of_creation(map, change, prefix).count > OPERATION_POLICIES_MAX)
		return meta_refuse(result, STATUS_CONFLICT, from->line,
			TEXTS("cannot check that ", quote(prefix).text,
				" holds no keys: through exact bindings, more than 8 policies could hold some"),
			TEXTS("remove the exact bindings under it, and set again those that were made at feature level "
			      "1"));
	return true;
}

/* A home is never removed. meta_rules.c also refuses to add one while one of its shards splits. */
static bool validate_update(const struct cluster_map *map, const struct change_binding *from,
	const struct map_binding *binding, struct meta_result *result)
{
	static const char start_over[] = "keep it, or erase all subjects, run `domctl binding unset` and apply again";
	const struct quoted_prefix prefix = quote(requested_prefix(from));

	if (binding->subject == SUBJECT_NONE)
		return meta_refuse(result, STATUS_CONFLICT, from->line,
			TEXTS(prefix.text, " is bound to policy ", policy_name(map, binding->policy),
				" and cannot become a subject binding"),
			TEXTS("use a new prefix, or delete its keys and run `domctl binding unset` first"));
	if (from->subject != binding->subject)
		return meta_refuse(result, STATUS_CONFLICT, from->line,
			TEXTS(prefix.text, " is a subject binding with subject: ", subject_kind_name(binding->subject),
				", which cannot change"),
			TEXTS(start_over));
	if (strcmp(from->policy, policy_name(map, binding->directory)) != 0)
		return meta_refuse(result, STATUS_CONFLICT, from->line,
			TEXTS("the directory of ", prefix.text, " is policy ", policy_name(map, binding->directory),
				" and cannot change to ", from->policy),
			TEXTS("to move the directory, change the rules of policy ",
				policy_name(map, binding->directory)));
	const struct home_names homes = homes_of(from);
	for (unsigned i = 0; i < binding->among_count; i++)
		if (!is_listed(&homes, homes.count, policy_name(map, binding->among[i])))
			return meta_refuse(result, STATUS_CONFLICT, from->line,
				TEXTS("policy ", policy_name(map, binding->among[i]),
					" cannot be removed from among of ", prefix.text,
					", because it may be the home of a subject"),
				TEXTS(start_over));
	return true;
}

static bool validate_removal(const struct cluster_map *map, const struct change_binding *from,
	const struct map_binding *binding, struct meta_result *result)
{
	if (!binding || binding->subject == SUBJECT_NONE ||
		sources_of_removal(map, binding).count <= OPERATION_POLICIES_MAX)
		return true;
	return meta_refuse(result, STATUS_CONFLICT, from->line,
		TEXTS("cannot check that subject binding ", quote(requested_prefix(from)).text,
			" is empty, because it uses more than 8 policies"),
		TEXTS("leave the binding in place"));
}

static bool validate_binding(const struct cluster_map *map, const struct change *change,
	const struct change_binding *from, struct meta_result *result)
{
	const struct bytes prefix = requested_prefix(from);
	const bool subject = from->subject != SUBJECT_NONE;

	if (subject && !validate_form(map, change, from, result))
		return false;
	if (from->exact)
		return true;
	const struct map_binding *binding = map_binding_by_prefix(map, prefix);
	if (change->kind == CHANGE_BINDING_UNSET)
		return validate_removal(map, from, binding, result);
	if (binding)
		return (!subject && binding->subject == SUBJECT_NONE) || validate_update(map, from, binding, result);
	const struct map_binding *outer = meta_binding_around(map, prefix);
	if (outer && outer->subject != SUBJECT_NONE)
		return refuse_nesting(result, from->line, prefix, bytes_of(outer->prefix, outer->prefix_size));
	return !subject || validate_creation(map, change, from, result);
}

bool meta_subjects_validate(const struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	if (!meta_subjects_supported(map, change, result))
		return false;
	for (uint32_t i = 0; i < change->binding_count; i++)
		if (change->bindings[i].prefix_size > BINDING_PREFIX_MAX)
			return true; /* The caller refuses it. */
	for (uint32_t i = 0; i < change->binding_count; i++)
		if (!validate_binding(map, change, &change->bindings[i], result))
			return false;
	return true;
}

/* --- applying ------------------------------------------------------------------------------------------ */

bool meta_subject_unchanged(
	const struct cluster_map *map, const struct change_binding *from, const struct map_binding *binding)
{
	const struct home_names homes = homes_of(from);

	if (homes.count != binding->among_count)
		return false;
	if (from->default_home == 0 || binding->default_home == 0)
		return from->default_home == 0 && binding->default_home == 0;
	return strcmp(homes.at[from->default_home - 1], policy_name(map, binding->default_home)) == 0;
}

void meta_subject_assign(const struct cluster_map *map, const struct change_binding *from, struct map_binding *binding)
{
	const struct home_names homes = homes_of(from);

	binding->directory = map_policy_by_name(map, from->policy)->id;
	binding->among_count = (uint8_t)homes.count;
	for (unsigned i = 0; i < homes.count; i++)
		binding->among[i] = map_policy_by_name(map, homes.at[i])->id;
	binding->default_home = from->default_home == 0 ? 0 : binding->among[from->default_home - 1];
}

void meta_subject_check(const struct cluster_map *map, const struct map_binding *binding)
{
	assert(map_feature(map, FEATURE_SUBJECTS));
	assert(binding->policy == 0 && !binding->exact && binding->among_count > 0);
	assert(map_policy_find(map, binding->directory));
	assert(binding->default_home == 0 || subject_may_live_in(binding, binding->default_home));
	for (unsigned i = 0; i < binding->among_count; i++)
		assert(map_policy_find(map, binding->among[i]));
}
