/* See policy/backup/log_archive_rules.h. */
#include "policy/backup/log_archive_rules.h"

#include <string.h>

#include "policy/backup/secrets.h"

bool log_archive_takes_ledgers(const struct cluster_map *map, const struct backup_target *target)
{
	if (!map_feature(map, FEATURE_FULL_BACKUP) || target->read_only)
		return false;
	for (uint32_t i = 0; i < map->backup.stream_count; i++)
		if (map->backup.streams[i].target == target->id && map->backup.streams[i].id != 0)
			return true;
	return false;
}

/* LA1: key hashes and principals are the policy's data. Its access log therefore goes only to a writable target that
 * complies with it and has a stream of it. */
const struct backup_stream *log_archive_stream(
	const struct cluster_map *map, const struct place *place, uint64_t policy, const struct backup_target *target)
{
	const struct backup_stream *stream = backup_stream_find(&map->backup, policy, target->id);

	if (!map_feature(map, FEATURE_FULL_BACKUP) || stream == NULL || stream->id == 0)
		return NULL;
	if (!backup_target_complies(map, policy, target->id))
		return NULL;
	return backup_may_hold_key(map, place, map_policy_find(map, policy)) ? stream : NULL;
}

bool log_archive_may_read(const struct cluster_map *map, const struct place *place, const char *policy,
	const struct backup_target *target)
{
	const struct policy *rules = map_policy_by_name(map, policy);

	return rules != NULL ? backup_may_hold_key(map, place, rules) : backup_may_hold_master(place, &target->place);
}

void log_retention_init(struct log_retention *retention, const struct cluster_map *map, uint64_t now_us)
{
	assert(map->policy_count <= MAP_POLICIES_MAX);
	retention->now_us = now_us;
	memcpy(retention->cluster, map->cluster, sizeof(map->cluster));
	retention->lineage = map->lineage;
	retention->count = map->policy_count;
	for (uint32_t i = 0; i < map->policy_count; i++) {
		const struct policy *policy = &map->policies[i];
		uint32_t shortest_s = policy->access_log_keep_s > 0 ? policy->access_log_keep_s : UINT32_MAX;

		for (uint32_t j = 0; j < map->version_count; j++) {
			const struct policy *old = &map->versions[j].rules;

			if (old->id == policy->id && old->access_log_keep_s > 0 && old->access_log_keep_s < shortest_s)
				shortest_s = old->access_log_keep_s;
		}
		memcpy(retention->policies[i].policy, policy->name, POLICY_NAME_MAX);
		retention->policies[i].keep_s = policy->access_log_keep_s;
		retention->policies[i].shortest_s = shortest_s;
	}
}

static uint64_t ago_us(const struct log_retention *retention, uint32_t seconds)
{
	const uint64_t span_us = (uint64_t)seconds * 1000000;

	return retention->now_us > span_us ? retention->now_us - span_us : 0;
}

struct log_expiry log_retention_expiry(
	const struct log_retention *retention, const uint8_t cluster[16], const struct archived_log *log)
{
	const bool own = memcmp(cluster, retention->cluster, sizeof(retention->cluster)) == 0;
	uint32_t keep_s = log->keep_s, shortest_s = log->keep_s;

	for (uint32_t i = 0; i < retention->count; i++) {
		const uint32_t current_s = retention->policies[i].keep_s;

		if (strcmp(retention->policies[i].policy, log->policy) != 0)
			continue;
		if (current_s > keep_s || (own && current_s > 0))
			keep_s = current_s;
		if (own && retention->policies[i].shortest_s < shortest_s)
			shortest_s = retention->policies[i].shortest_s;
	}
	assert(shortest_s <= keep_s);
	return (struct log_expiry){ ago_us(retention, keep_s), ago_us(retention, shortest_s) };
}
