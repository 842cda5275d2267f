/* See storage/backup/holders.h. Retention deletes a base once a newer one is as old as the retention period. */
#include "storage/backup/holders.h"

#include <string.h>

#include "storage/backup/archive.h"

enum { SECOND_US = 1000000, PRUNE_PERIOD_MAX_S = 3600, PRUNES_PER_PERIOD = 8 };

static bool is_earlier(const struct backup_manifest_policy *policy, uint64_t erased_us)
{
	for (uint32_t i = 0; i < policy->piece_count; i++)
		if (backup_version_us(policy->pieces[i].rect.after) < erased_us)
			return true;
	return false;
}

static const struct backup_manifest_policy *part_of(const struct backup_manifest *manifest, struct bytes name)
{
	for (uint32_t i = 0; i < manifest->policy_count; i++)
		if (bytes_equal(bytes_text(manifest->policies[i].stream.policy), name))
			return &manifest->policies[i];
	return NULL;
}

static bool is_own(const struct backup_manifest *manifest, const struct cluster_map *map)
{
	return memcmp(manifest->cluster, map->cluster, sizeof(map->cluster)) == 0;
}

/* When the policy got, or is scheduled to get, a base without the data; UINT64_MAX if nothing says so. */
static uint64_t clean_base_us(const struct backup_listing *listing, const struct cluster_map *map,
	const struct backup_target *target, const struct erase_policy *policy, uint64_t erased_us)
{
	const struct backup_schedule *schedule = &target->schedule;
	const struct backup_stream *stream = backup_stream_find(&map->backup, policy->id, target->id);

	for (size_t i = 0; i < listing->count; i++) {
		const struct backup_manifest_policy *part = part_of(&listing->manifests[i], policy->name);

		if (part != NULL && is_own(&listing->manifests[i], map) && !is_earlier(part, erased_us))
			return backup_version_us(part->base_cut);
	}
	if (schedule->every_s == 0 || (schedule->full_every_s == 0 && target->archive) ||
		!backup_target_complies(map, policy->id, target->id))
		return UINT64_MAX;
	const uint64_t base_us =
		stream == NULL || stream->role == BACKUP_ROLE_FULL ? erased_us : backup_cut_us(stream->base_cut);
	const uint64_t due_us = target->archive ? base_us + (uint64_t)schedule->full_every_s * SECOND_US : 0;

	return (due_us > erased_us ? due_us : erased_us) + (uint64_t)schedule->every_s * SECOND_US;
}

static void add(struct backup_holders *holders, const uint8_t cluster[BACKUP_CLUSTER_SIZE], uint64_t id)
{
	if (holders->count < ERASE_BACKUPS_NAMED_MAX)
		holders->labels[holders->count] = backup_label_of(cluster, id);
	holders->count++;
}

static bool is_running(const struct cluster_map *map, const struct backup_target *target, uint64_t policy)
{
	const struct backup_stream *stream = backup_stream_find(&map->backup, policy, target->id);

	return stream != NULL && stream->role != BACKUP_ROLE_NONE;
}

void backup_holders_find(const struct backup_listing *listing, const struct cluster_map *map,
	const struct backup_target *target, const struct erase_request *request, uint64_t erased_us,
	struct backup_holders *holders)
{
	const uint32_t keep_s = target->schedule.keep_s;
	bool held[ERASE_POLICIES_MAX] = { false }, running = false, finished = false;
	uint64_t clean_us = listing->damaged_count > 0 || keep_s == 0 ? UINT64_MAX : 0;

	*holders = (struct backup_holders){ 0 };
	for (const struct backup_manifest *at = listing->manifests; at < listing->manifests + listing->count; at++) {
		bool holds = false;

		for (uint32_t i = 0; i < request->policy_count; i++) {
			const struct backup_manifest_policy *part = part_of(at, request->policies[i].name);

			if (part != NULL && is_earlier(part, erased_us))
				holds = held[i] = true;
		}
		if (holds)
			add(holders, at->cluster, at->id);
		if (holds && !is_own(at, map)) /* Retention leaves other clusters' backups alone. */
			clean_us = UINT64_MAX;
		finished |= is_own(at, map) && at->id == map->backup.run.id;
	}
	for (size_t i = 0; i < listing->damaged_count; i++)
		add(holders, listing->damaged[i].cluster, listing->damaged[i].id);
	for (uint32_t i = 0; i < request->policy_count; i++) {
		if (!finished && is_running(map, target, request->policies[i].id))
			running = held[i] = true;
		const uint64_t at_us =
			held[i] ? clean_base_us(listing, map, target, &request->policies[i], erased_us) : 0;

		clean_us = at_us > clean_us ? at_us : clean_us;
	}
	if (running)
		add(holders, map->cluster, map->backup.run.id);
	const uint32_t lag_s =
		keep_s / PRUNES_PER_PERIOD < PRUNE_PERIOD_MAX_S ? keep_s / PRUNES_PER_PERIOD : PRUNE_PERIOD_MAX_S;

	if (holders->count > 0 && clean_us != UINT64_MAX)
		holders->until_us = clean_us + ((uint64_t)keep_s + lag_s) * SECOND_US;
}
