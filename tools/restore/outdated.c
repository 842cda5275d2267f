/* See outdated.h. */
#include "tools/restore/outdated.h"

#include <stdio.h>
#include <string.h>

#include "policy/map/inventory.h"
#include "tools/transfer/timestamp.h"

/* The backups' cluster may have survived, and then knows best. */
static const struct cluster_map *newest_map(const struct choice *choice, const struct cluster_map *rules)
{
	const struct cluster_map *map = choice->plan->session.map;

	return memcmp(map->cluster, choice->plan->source_cluster, sizeof(map->cluster)) == 0 ? map : rules;
}

const struct backup_target *choice_attached_target(
	const struct choice *choice, const struct cluster_map *rules, const char *name)
{
	const struct backup_state *state = &choice->plan->session.map->backup;
	const struct backup_target *then = backup_target_by_name(&newest_map(choice, rules)->backup, name);

	if (then == NULL)
		return NULL;
	const struct absent_target wanted = absent_target_of(then);

	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++)
		if (absent_target_is(&wanted, at))
			return at;
	return NULL;
}

/* An absent or unreadable target is reported as such, and one that was given up is not missed. */
static void keep_newer(const struct choice *choice, const struct cluster_map *rules, const char *target,
	uint64_t backup, uint64_t cut, struct restore_source *newest)
{
	const struct backup_target *attached = choice_attached_target(choice, rules, target);

	if (attached == NULL || backup <= newest->backup ||
		choice->unread[attached - choice->plan->session.map->backup.targets][0] != '\0')
		return;
	memcpy(newest->target, attached->name, sizeof(newest->target));
	newest->backup = backup;
	newest->version = cut;
}

/* A manifest lists the other targets before they have written theirs. A stream's `last` is no evidence by itself, since
 * a rebuilt meta forgets backups. */
static bool has_failed(const struct choice *choice, const struct cluster_map *map, const struct restore_source *source)
{
	const struct backup_result *result = backup_result_find(&map->backup, source->backup);
	const struct backup_target *target = backup_target_by_name(&map->backup, source->target);
	const struct policy *policy = map_policy_by_name(map, source->policy);

	if (result == NULL || result->outcome == BACKUP_COMPLETE || target == NULL || policy == NULL ||
		memcmp(map->cluster, choice->plan->source_cluster, sizeof(map->cluster)) != 0)
		return false;
	const struct backup_stream *stream = backup_stream_find(&map->backup, policy->id, target->id);

	return stream != NULL && stream->last < source->backup;
}

/* By the map and by the manifests in other targets. Its `backup` is 0 if they know of none. */
static struct restore_source newest_known(
	const struct choice *choice, const struct cluster_map *rules, const char *name)
{
	const struct cluster_map *map = newest_map(choice, rules);
	const struct policy *policy = map_policy_by_name(map, name);
	struct restore_source newest = { 0 };
	uint32_t count = 0;
	const struct backup_stream *streams =
		policy != NULL ? backup_streams_of(&map->backup, policy->id, &count) : NULL;

	memcpy(newest.cluster, choice->plan->source_cluster, sizeof(newest.cluster));
	if (memcmp(map->cluster, newest.cluster, sizeof(newest.cluster)) != 0)
		count = 0; /* A successor's settings have its own backups. */
	for (uint32_t i = 0; i < count; i++)
		keep_newer(choice, rules, backup_target_find(&map->backup, streams[i].target)->name, streams[i].last,
			streams[i].last_cut, &newest);
	for (const struct restore_point *at = choice->points; at < choice->points + choice->count; at++)
		if (at->kind == RESTORE_POINT_ELSEWHERE && strcmp(at->source.policy, name) == 0 &&
			!has_failed(choice, map, &at->source))
			keep_newer(choice, rules, at->source.target, at->source.backup, at->source.version, &newest);
	return newest;
}

bool choice_is_outdated(
	const struct choice *choice, const struct cluster_map *rules, const char *policy, char why[OUTDATED_TEXT_MAX])
{
	const struct restore_source known = newest_known(choice, rules, policy);
	char label[RESTORE_LABEL_MAX], time[TIMESTAMP_TEXT_MAX];
	uint64_t end = 0;

	if (known.backup == 0)
		return false;
	for (const struct restore_point *at = choice->points; at < choice->points + choice->count; at++) {
		if (!timeline_is_here(at, policy))
			continue;
		/* An archive that reaches the cut has everything that the backup had. */
		if (at->source.backup >= known.backup || at->through >= known.version)
			return false;
		end = at->through > end ? at->through : end;
	}
	snprintf(why, OUTDATED_TEXT_MAX,
		"target %s may be an old copy: it lacks backup %s, unless that failed there or was pruned, and %s%s",
		known.target, restore_label(&known, label),
		end != 0 ? "the last readable state is of " : "no other can be read",
		end != 0 ? timestamp_format((int64_t)(backup_cut_us(end) / 1000), time) : "");
	return true;
}
