/* Closes a shard's log at a backup's cut. A leader whose clock reaches the cut first holds new writes until its peers'
 * clocks have reached it too. Otherwise a client could see a write above the cut, and then make one below it. */
#include "replication/cluster_clock.h"
#include "replication/group/hlc.h"
#include "server/node/backup/capture_internal.h"
#include "server/node/health/probes.h"

enum { HOLD_MAX_US = 2 * CLOCK_TOLERANCE_US };

static uint64_t backup_cut(const struct capture_context *context)
{
	uint32_t count;
	const struct backup_stream *streams = backup_streams_of(&context->map->backup, context->shard->policy, &count);

	for (uint32_t i = 0; i < count; i++)
		if (streams[i].role != BACKUP_ROLE_NONE)
			return context->map->backup.run.cut;
	return 0;
}

uint64_t capture_cut_wanted(const struct capture_context *context)
{
	const uint64_t cut = context->wanted->role != BACKUP_ROLE_NONE ? context->map->backup.run.cut : 0;

	return cut != 0 ? cut : context->all->flush_version;
}

void capture_cut_hold(const struct capture_context *context)
{
	struct shard_capture *capture = context->capture;
	struct node *node = context->node;
	const uint64_t cut = backup_cut(context);
	uint64_t held = 0;

	if (cut != 0 && cut != capture->passed_cut) {
		const uint64_t until_us = hlc_wall_us(cut) + 1 + probes_clock_skew(node).ahead_us;

		if (node_time(node).wall_us >= until_us) {
			capture->passed_cut = cut;
		} else {
			/* A cut far ahead of this clock comes from a version of a wrong clock. It blocks nobody. */
			held = until_us - node_time(node).wall_us <= 2 * (uint64_t)HOLD_MAX_US ? cut : 0;
			node_wake(node, SERVICE_ID(backup_capture),
				node_now_ns(node) + (until_us - node_time(node).wall_us) * 1000);
		}
	}
	if (driver_hold_at_cut(context->driver, held))
		node_touch(node, capture->hosted);
}

/* The seal's version is above the cut, and so are those of all later entries, under any leader. */
void capture_cut_seal(const struct capture_context *context)
{
	const uint64_t cut = capture_cut_wanted(context);
	const bool far = hlc_wall_us(cut) > node_time(context->node).wall_us + 4 * (uint64_t)HOLD_MAX_US;

	if (driver_version_max(context->driver) >= cut ||
		(cut == context->map->backup.run.cut && cut != context->capture->passed_cut && !far))
		return;
	driver_raise_versions(context->driver, cut);
	capture_propose(context, (struct archive_step){ .kind = ARCHIVE_SEAL });
}
