/* See backup_summary.h. */
#include "policy/backup_summary.h"

static void add_stream(struct backup_summary *summary, const struct backup_stream *stream)
{
	if (stream->last != 0 && (summary->latest == NULL || stream->last > summary->latest->last)) {
		summary->latest = stream;
		summary->since_us = backup_cut_us(stream->last_cut);
	}
	if (stream->failures > summary->failures)
		summary->failures = stream->failures;
	summary->gap |= stream->id != 0 && stream->gap;
}

struct backup_summary backup_summary_of(const struct cluster_map *map, const struct policy *policy)
{
	struct backup_summary summary = { .since_us = policy->changed_us };

	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		const struct backup_target *target = &map->backup.targets[i];
		const struct backup_stream *stream = backup_stream_find(&map->backup, policy->id, target->id);
		const uint32_t every_s = target->schedule.every_s;

		if (!backup_place_complies(map, policy, &target->place))
			continue;
		summary.has_target = true;
		if (every_s != 0 && (summary.every_s == 0 || every_s < summary.every_s))
			summary.every_s = every_s;
		if (stream != NULL)
			add_stream(&summary, stream);
	}
	return summary;
}
