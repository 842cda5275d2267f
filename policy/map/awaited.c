/* See awaited.h. */
#include "policy/map/awaited.h"

#include <string.h>

#include "base/text.h"
#include "policy/map/inventory.h"

bool policy_is_awaited(const struct cluster_map *map, uint64_t policy)
{
	const struct policy *found = map->inventory->policy_count > 0 ? map_policy_find(map, policy) : NULL;
	const struct inherited_policy *inherited = found != NULL ? inventory_policy_by_name(map, found->name) : NULL;

	return inherited != NULL && inherited->unrestored && inherited->awaited;
}

const struct policy *awaited_home_of(const struct cluster_map *map, const struct map_binding *binding)
{
	if (binding == NULL || binding->subject == SUBJECT_NONE)
		return NULL;
	for (unsigned i = 0; i < binding->among_count; i++)
		if (policy_is_awaited(map, binding->among[i]))
			return map_policy_find(map, binding->among[i]);
	return NULL;
}

const struct policy *awaited_home_of_aliases(const struct cluster_map *map)
{
	const struct policy *home = NULL;

	for (uint32_t i = 0; map->inventory->policy_count > 0 && home == NULL && i < map->binding_count; i++)
		home = awaited_home_of(map, &map->bindings[i]);
	return home;
}

const char *awaited_home_explain(const struct policy *home, const char *thing, char *out, size_t size)
{
	struct text text;

	text_init(&text, out, size);
	text_add(&text, "policy ");
	text_add(&text, home->name);
	text_add(&text, AWAITED_HOME_TEXT);
	text_add(&text, thing);
	text_add(&text,
		"; finish `domctl cluster restore`, or give the policy up with `domctl restore cancel --policy`");
	return out;
}

bool awaited_home_is_cause(const char *error)
{
	return strstr(error, AWAITED_HOME_TEXT) != NULL;
}
