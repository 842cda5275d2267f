/* See restore/bindings.h. */
#include "tools/restore/bindings.h"

#include <string.h>

#include "policy/map/subject_binding.h"

static struct bytes prefix_of(const struct map_binding *binding)
{
	return bytes_of(binding->prefix, binding->prefix_size);
}

const struct map_binding *binding_active_for(const struct cluster_map *map, struct bytes bytes)
{
	const struct map_binding *binding = map_binding_enclosing(map, bytes);

	while (binding != NULL && !map_binding_in_force(map, binding)) {
		binding = binding->prefix_size > 0
				  ? map_binding_enclosing(map, bytes_of(bytes.data, binding->prefix_size - 1U))
				  : NULL;
	}
	return binding;
}

static bool is_own(const struct binding_question *question)
{
	return memcmp(question->today->cluster, question->rules->cluster, sizeof(question->rules->cluster)) == 0;
}

/* For an exact binding, whether its key may have the prefix. */
static bool lies_under(const struct cluster_map *rules, const struct map_binding *binding, struct bytes prefix)
{
	if (!binding->exact)
		return bytes_starts_with(prefix_of(binding), prefix);
	const struct prefix_probe probe = prefix_probe_of(prefix, rules->hash_secret);

	return prefix_filter_matches(&binding->filter, &probe);
}

static bool is_restored(const struct binding_question *question, const struct map_binding *binding)
{
	const struct cluster_map *rules = question->rules;
	bool used = false;

	for (uint32_t i = 0; !used && i < rules->policy_count; i++)
		used = question->restored[i] && binding_uses_policy(binding, rules->policies[i].id);
	if (!used || !map_binding_in_force(rules, binding))
		return false;
	if (lies_under(rules, binding, question->name))
		return !binding->exact || question->scope != RESTORE_SUBJECT;
	const struct map_binding *today = binding_active_for(question->today, question->name);

	return binding == binding_active_for(rules, question->name) &&
	       (today == NULL || today->prefix_size <= binding->prefix_size);
}

static bool is_lacking(const struct binding_question *question, const struct map_binding *binding)
{
	if (binding->exact)
		return !is_own(question);
	return is_own(question) ? binding_active_for(question->today, prefix_of(binding)) == NULL
				: map_binding_by_prefix(question->today, prefix_of(binding)) == NULL;
}

/* A restore of whole policies into another cluster answers for their bindings even if those exist already. */
static bool needs_guard(const struct binding_question *question, const struct map_binding *binding)
{
	const struct cluster_map *rules = question->rules;
	const bool whole = question->scope == RESTORE_ALL && !is_own(question);

	for (const struct map_binding *wider = rules->bindings; wider < rules->bindings + rules->binding_count;
		wider++) {
		if (!wider->exact && lies_under(rules, binding, prefix_of(wider)) && is_restored(question, wider) &&
			(whole || is_lacking(question, wider)))
			return true;
	}
	return false;
}

enum binding_fate binding_fate_of(const struct binding_question *question, const struct map_binding *binding)
{
	if (!map_binding_in_force(question->rules, binding) || !is_lacking(question, binding))
		return BINDING_NOT_NEEDED;
	if (is_restored(question, binding))
		return BINDING_FOR_KEYS;
	if (needs_guard(question, binding))
		return BINDING_AS_GUARD;
	return !binding->exact && binding_active_for(question->today, prefix_of(binding)) != NULL
		       ? BINDING_LEFT_TO_CLUSTER
		       : BINDING_NOT_NEEDED;
}

bool binding_is_unclaimed(const struct binding_question *question, const struct map_binding *binding)
{
	if (!map_binding_in_force(question->rules, binding) || !is_lacking(question, binding))
		return false;
	return binding->exact ? question->today->binding_count == 0
			      : binding_active_for(question->today, prefix_of(binding)) == NULL;
}
