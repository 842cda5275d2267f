/* See unfilled.h. */
#include "policy/restore/unfilled.h"

#include <string.h>

#include "base/text.h"
#include "policy/backup/need.h"
#include "policy/map/awaited.h"
#include "policy/map/inventory.h"
#include "policy/map/reach.h"
#include "policy/map/restore_table.h"
#include "policy/map/subject.h"
#include "policy/subject/alias.h"

static bool is_only_directory(const struct cluster_map *map, const char *name)
{
	const struct policy *policy = map_policy_by_name(map, name);

	return policy != NULL && backup_need_of(map, policy->id) == BACKUP_NEED_DIRECTORY;
}

bool policy_is_unfilled(const struct cluster_map *map, const char *name)
{
	const struct inventory *inventory = map->inventory;

	if (!map_feature(map, FEATURE_UNFILLED))
		return false;
	for (uint32_t i = 0; i < inventory->policy_count; i++)
		if (inventory->policies[i].unfilled && strcmp(inventory->policies[i].name, name) == 0)
			return !is_only_directory(map, name);
	return map->restores->all_unfilled;
}

bool map_has_unfilled_policy(const struct cluster_map *map)
{
	const struct inventory *inventory = map->inventory;

	if (!map_feature(map, FEATURE_UNFILLED))
		return false;
	for (uint32_t i = 0; i < inventory->policy_count; i++)
		if (inventory->policies[i].unfilled && !is_only_directory(map, inventory->policies[i].name))
			return true;
	return map->restores->all_unfilled;
}

bool policy_is_given_up(const struct cluster_map *map, const char *name)
{
	const struct inherited_policy *policy = inventory_policy_by_name(map, name);

	return policy != NULL && policy->given_up;
}

bool policy_is_emptied(const struct cluster_map *map, const char *name)
{
	const struct inherited_policy *policy = inventory_policy_by_name(map, name);

	return policy != NULL && policy->emptied;
}

bool policy_is_lost(const struct cluster_map *map, const char *name)
{
	const struct inherited_policy *policy = inventory_policy_by_name(map, name);

	return policy != NULL && policy->unrestored && memcmp(policy->cluster, map->cluster, sizeof(map->cluster)) == 0;
}

bool map_has_lost_policy(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->inventory->policy_count; i++)
		if (policy_is_lost(map, map->inventory->policies[i].name))
			return true;
	return false;
}

uint64_t policy_lost_after_backup(const struct cluster_map *map, const char *name, uint64_t backup)
{
	const struct inherited_policy *policy = inventory_policy_by_name(map, name);

	return policy != NULL && policy->was_lost && backup <= policy->lost_backup ? policy->lost_version : 0;
}

static bool lacks_backed_up_keys(const struct cluster_map *map, const struct policy *policy)
{
	return policy_is_unfilled(map, policy->name) || policy_is_emptied(map, policy->name);
}

bool policy_may_hide_holds(const struct cluster_map *map, const struct policy *policy)
{
	return map->restores->has_holds && policy != NULL && lacks_backed_up_keys(map, policy);
}

static bool is_being_restored(const struct cluster_map *map, const struct policy *policy)
{
	for (uint32_t i = 0; i < map->restores->task_count; i++)
		if (!restore_has_ended(&map->restores->tasks[i].progress) &&
			strcmp(map->restores->tasks[i].source.policy, policy->name) == 0)
			return true;
	return false;
}

bool policy_may_hide_retained_keys(const struct cluster_map *map, const struct policy *policy)
{
	return policy != NULL && policy->retain_s != 0 &&
	       (lacks_backed_up_keys(map, policy) || policy_is_unplaced(map, policy->id) ||
		       is_being_restored(map, policy));
}

const struct policy *home_hiding_holds(const struct cluster_map *map, const struct map_binding *binding, uint64_t home)
{
	for (unsigned i = 0; binding != NULL && binding->subject != SUBJECT_NONE && i < binding->among_count; i++) {
		const struct policy *policy = map_policy_find(map, binding->among[i]);

		if ((binding->among[i] == home || !subject_may_live_in(binding, home)) &&
			policy_may_hide_holds(map, policy))
			return policy;
	}
	return NULL;
}

const char *unfilled_explain_holds(const struct cluster_map *map, const struct policy *home, char *out, size_t size)
{
	struct text text;

	text_init(&text, out, size);
	text_add(&text, "policy ");
	text_add(&text, home->name);
	text_add(&text, " is not restored yet, and its backups may have ");
	text_add(&text, home->retain_s != 0 ? "keys that it retains; " : "a legal hold; ");
	if (is_being_restored(map, home))
		text_add(&text, "repeat the erasure when its restore has ended");
	else if (policy_is_emptied(map, home->name) && !policy_is_unfilled(map, home->name))
		text_add(&text, EMPTIED_FIX);
	else
		text_add(&text, unfilled_fix(map));
	return out;
}

const char *unfilled_fix(const struct cluster_map *map)
{
	return map->restores->all_unfilled
		       ? "finish `domctl cluster restore`, or start without the old data with `domctl cluster up "
			 "--confirm`"
		       : "finish `domctl cluster restore`, or give the policy up with `domctl restore cancel --policy`";
}

struct bytes unfilled_explain_miss(
	const struct cluster_map *map, uint64_t policy, struct bytes key, char out[UNFILLED_TEXT_MAX])
{
	struct subject subject;

	if (!map_has_unfilled_policy(map) || subject_of_key(map, key, &subject) != SUBJECT_KEY_RESERVED)
		return bytes_of(NULL, 0);
	const struct map_binding *binding = subject.binding;
	const bool is_alias = alias_index_of_key(map, key, &subject);
	const char *home = NULL;

	if (is_alias)
		home = awaited_home_of_aliases(map);
	else if (subject_row_of(binding, key) == SUBJECT_ROW_ENTRY)
		home = home_hiding_subjects(map, binding);
	else if (policy_is_awaited(map, policy))
		home = awaited_home_of(map, binding);
	if (home == NULL)
		return bytes_of(NULL, 0);
	return bytes_text(awaited_home_explain(home, is_alias ? "alias" : "subject", out, UNFILLED_TEXT_MAX));
}
