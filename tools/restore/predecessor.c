/* See restore/predecessor.h. */
#include "tools/restore/predecessor.h"

#include <stdio.h>
#include <stdlib.h>

#include "policy/backup/change.h"
#include "policy/backup/inheritance.h"
#include "policy/consent/approval.h"
#include "policy/map/inventory.h"
#include "policy/map/restore_table.h"
#include "replication/meta/meta.h"
#include "tools/cli/errors.h"
#include "tools/restore/choice.h"
#include "tools/restore/omissions.h"
#include "tools/restore/settings.h"
#include "tools/restore/survey.h"

/* Its newest map that the restore has read, whatever time the data is restored to. NULL if there is none. */
static const struct cluster_map *predecessor_of(const struct restore_plan *plan)
{
	const struct cluster_map *newest = plan->settings->map != NULL ? plan->settings->map : plan->rules;

	return memcmp(newest->cluster, plan->session.map->cluster, sizeof(newest->cluster)) != 0 ? newest : NULL;
}

struct owned_bytes restore_encode_inheritance(
	const struct restore_plan *plan, const struct cluster_map *predecessor, bool awaited)
{
	struct restore_table restores = *predecessor->restores;
	struct cluster_map inherited = *predecessor;
	struct packer packer;

	restores.has_holds &= map_feature(plan->session.map, FEATURE_HOLDS); /* A released node cannot decode it. */
	inherited.restores = &restores;
	pack_init(&packer, NULL, 0);
	inheritance_encode(&inherited, awaited, &packer);
	const struct owned_bytes encoded = { .data = restore_must(malloc(packer.size)), .size = packer.size };

	pack_init(&packer, encoded.data, encoded.size);
	inheritance_encode(&inherited, awaited, &packer);
	return encoded;
}

struct owned_bytes restore_inheritance_of(const struct restore_plan *plan)
{
	const struct cluster_map *predecessor = predecessor_of(plan);

	return predecessor != NULL && map_feature(plan->session.map, FEATURE_INVENTORY)
		       ? restore_encode_inheritance(plan, predecessor, plan->session.invocation->in_cluster_restore)
		       : (struct owned_bytes){ 0 };
}

/* The map as it will be once the predecessor is adopted, or as it would be with an inventory. The caller frees it. */
static struct cluster_map *map_after_adoption(const struct restore_plan *plan, const struct cluster_map *predecessor)
{
	struct cluster_map *map =
		cluster_map_init(restore_must(calloc(1, cluster_map_size(&map_limits_default))), &map_limits_default);
	struct owned_bytes inheritance = restore_encode_inheritance(plan, predecessor, false);
	struct backup_change adoption = { .action = BACKUP_ADD_ANCESTORS,
		.add_ancestors = { .ancestors.count = 1, .inheritance = owned(&inheritance) } };
	void *storage = restore_must(malloc(backup_change_storage_size(&adoption)));
	const bool copied = cluster_map_copy(plan->session.map, map);
	struct meta_result result;
	struct change change;

	assert(copied);
	map->feature_level = map_feature(map, FEATURE_INVENTORY) ? map->feature_level : FEATURE_INVENTORY;
	memcpy(adoption.add_ancestors.ancestors.at[0].cluster, predecessor->cluster, LINEAGE_ID_SIZE);
	backup_change_wrap_large(&adoption, storage, &change);
	meta_apply(map, &change, &result); /* The real change reports a refusal. */
	free(storage);
	free(inheritance.data);
	return map;
}

static void omit(const struct restore_plan *plan, json_t *omissions, enum omission_cause cause, const char *name,
	const char *detail)
{
	omissions_add(omissions, plan->rules, (struct omission){ .cause = cause, .name = name, .detail = detail });
}

static void omit_targets(const struct restore_plan *plan, const struct cluster_map *after, json_t *omissions)
{
	const struct backup_state *before = &plan->session.map->backup;
	char detail[BACKUP_TARGET_URL_MAX + PLACE_TEXT_MAX + 8];

	for (uint32_t i = 0; i < after->inventory->target_count; i++) {
		const struct absent_target *target = &after->inventory->targets[i];

		snprintf(detail, sizeof(detail), "%s in %s", target->url, target->place.text);
		omit(plan, omissions, OMITTED_ABSENT_TARGET, target->name, detail);
	}
	for (uint32_t i = 0; map_feature(plan->session.map, FEATURE_INVENTORY) && i < before->target_count; i++)
		if (backup_target_find(&after->backup, before->targets[i].id) == NULL)
			omit(plan, omissions, OMITTED_SUBSTITUTE_TARGET, before->targets[i].name, NULL);
}

static void omit_feed(const struct restore_plan *plan, const char *name, json_t *omissions)
{
	const struct cluster_map *map = plan->session.map;

	if (map_feed_by_name(map, name) != NULL)
		omit(plan, omissions, OMITTED_FEED, name, "this cluster has its own feed of that name");
	else if (!map_feature(map, FEATURE_INVENTORY))
		omit(plan, omissions, OMITTED_FEED, name, "that requires feature level 4");
	else
		omit(plan, omissions, OMITTED_FEED_EVENTS, name, NULL);
}

/* Whatever has an ID below `first_id` was named by an earlier restore. */
static void omit_feeds(
	const struct restore_plan *plan, const struct cluster_map *predecessor, uint64_t first_id, json_t *omissions)
{
	for (uint32_t i = 0; i < predecessor->feed_count; i++)
		if (predecessor->feeds[i].id >= first_id)
			omit_feed(plan, predecessor->feeds[i].name, omissions);
	for (uint32_t i = 0; first_id == 0 && i < predecessor->inventory->feed_count; i++)
		omit_feed(plan, predecessor->inventory->feeds[i].definition.name, omissions);
}

/* The check that the source's job will make once the map is `after`. */
static int check_no_erasure_lost(
	const struct restore_plan *plan, const struct cluster_map *after, const struct restore_source *source)
{
	const struct backup_target *target = backup_target_by_name(&after->backup, source->target);
	const struct removed_targets *removed = &after->inventory->removed;
	const uint8_t detail = RESTORE_DETAIL_BASE;
	char why[RESTORE_CAUSE_MAX];
	struct unpacker answer;

	if (target == NULL || !removed_target_lost_erasures(removed, target, 0)) /* Then no backup of any age has. */
		return EXIT_OK;
	dom_call *call = restore_try_target(plan, RESTORE_VERB_POINTS, source, bytes_of(&detail, sizeof(detail)), why);

	if (call == NULL)
		return restore_fail_target(plan, target->name, why);
	unpack_init(&answer, restore_answer_of(call));
	const uint64_t base_cut = unpack_u64(&answer);
	const bool intact = unpack_end(&answer) && !removed_target_lost_erasures(removed, target, base_cut);

	dom_call_free(call);
	if (intact)
		return EXIT_OK;
	return fail(plan->session.invocation, "DOM-B020", RESTORE_REMOVED_TARGET_REFUSAL,
		"restore from another target, or see `--ignore-lost-erasures` of `domctl backup restore`",
		LOST_ERASURES_FORMAT, target->name);
}

int restore_check_removed_targets(const struct restore_plan *plan)
{
	const struct cluster_map *predecessor = predecessor_of(plan);

	if (predecessor == NULL || plan->request.skips_lost_exclusions ||
		!map_feature(plan->session.map, FEATURE_INVENTORY))
		return EXIT_OK;
	struct cluster_map *after = map_after_adoption(plan, predecessor);
	int code = EXIT_OK;

	for (uint32_t i = 0; code == EXIT_OK && i < plan->part_count; i++)
		code = check_no_erasure_lost(plan, after, &plan->parts[i].source);
	free(after);
	return code;
}

void restore_omit_predecessor(struct restore_plan *plan)
{
	const struct cluster_map *predecessor = predecessor_of(plan);

	if (predecessor == NULL)
		return;
	const struct ancestor *known = lineage_find(&plan->session.map->lineage, predecessor->cluster);
	struct cluster_map *after = map_after_adoption(plan, predecessor);
	json_t *omissions = json_array();

	omit_targets(plan, after, omissions);
	omit_feeds(plan, predecessor, known != NULL ? known->inventoried : 0, omissions);
	if (known == NULL && predecessor->controller.paused && !after->controller.paused)
		omit(plan, omissions, OMITTED_SETTING, "autopilot", "it was paused, and runs in this cluster");
	if (known == NULL && proposals_waiting(predecessor).count > 0)
		omit(plan, omissions, OMITTED_SETTING, "proposals",
			"those that waited for approval must be made again");
	omissions_print(omissions, plan->session.invocation);
	json_array_extend(plan->omissions, omissions);
	json_decref(omissions);
	free(after);
}
