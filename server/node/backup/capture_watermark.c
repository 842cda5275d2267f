/* Tells each target which of the shards led here are idle, in one object per stream, so that they need neither segments
 * nor log entries. The claim ends far enough in the past that no later leader's clock can be behind it. */
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "replication/group/hlc.h"
#include "server/node/backup/capture_internal.h"
#include "server/node/backup/rules_archive.h"
#include "server/replica/intents.h"
#include "storage/backup/archive.h"
#include "storage/backup/array.h"

enum { WATERMARK_PERIOD_MS = 5000, MARGIN_US = 2 * CLOCK_TOLERANCE_US };

struct watermark {
	uint32_t *uploads;
	uint64_t node_id, rules_epoch;
	struct backup_access *access;
	struct backup_stream_id stream;
	struct backup_salt salt;
	struct backup_rect *idle;
	size_t count;
};

static void watermark_free(struct watermark *watermark)
{
	backup_access_close(watermark->access);
	free(watermark->idle);
	free(watermark);
}

/* A failure only leaves the restorable time behind, until the next period. */
static void put(void *arg)
{
	const struct watermark *watermark = arg;
	struct backup_error error;
	const enum status status = backup_watermark_put(watermark->access->store, &watermark->access->catalog,
		&watermark->salt, &watermark->stream, watermark->node_id, watermark->rules_epoch, watermark->idle,
		watermark->count, &error);

	if (status != STATUS_OK)
		log_debug("cannot store a backup watermark", LOG_S("cause", error.text));
}

static void put_done(void *arg)
{
	struct watermark *watermark = arg;

	--*watermark->uploads;
	watermark_free(watermark);
}

/* The lease shows that no other leader has written since. */
static void extend_idle(struct node *node, struct driver *driver, struct capture_changes *changes)
{
	const struct archive_marks *marks = driver_archive(driver);
	const struct archive_position *stored = &changes->stored;
	const uint64_t through = (node->time.wall_us - MARGIN_US) << HLC_COUNTER_BITS;

	if (marks == NULL || marks->open.index != 0 || stored->index < marks->forgotten || through <= stored->version ||
		(marks->resize_count > 0 && marks->resizes[marks->resize_count - 1].index > stored->index) ||
		!hash_range_equal(stored->range, marks->range))
		return;
	if (driver_next_change(driver, stored->index) != UINT64_MAX || driver_oldest_intent(driver) <= through ||
		!driver_rows_whole(driver) ||
		group_last_position(driver_group(driver)).index != driver_applied(driver) ||
		!driver_may_read(driver, node->time.now_ns))
		return;
	driver_raise_versions(driver, through);
	changes->idle = (struct backup_rect){ stored->range.first, stored->range.last, stored->version, through };
}

static bool collect(struct node *node, const struct backup_stream *stream, struct watermark *watermark)
{
	uint32_t count;
	const struct map_shard *shards = map_shards_of(node_map_in_force(node), stream->policy, &count);

	for (uint32_t i = 0; i < count; i++) {
		const struct hosted *hosted = node_hosted(node, shards[i].id);

		for (unsigned j = 0; hosted != NULL && hosted->capture != NULL && j < ARCHIVE_STREAMS_MAX; j++) {
			struct stream_capture *own = &hosted->capture->streams[j];

			if (own->id != stream->id)
				continue;
			extend_idle(node, hosted->driver, &own->changes);
			if (own->changes.idle.through != 0 &&
				!BACKUP_APPEND(watermark->idle, watermark->count, own->changes.idle))
				return false;
		}
	}
	return watermark->count > 0;
}

void capture_watermarks_run(struct node *node)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;
	struct backup_capture *all = node->backup->capture;
	uint32_t unfinished[BACKUP_TARGETS_MAX];
	struct backup_error error;

	if (node->time.now_ns < all->watermark_ns)
		return;
	memcpy(unfinished, all->watermarks, sizeof(unfinished));
	all->watermark_ns = node->time.now_ns + WATERMARK_PERIOD_MS * CAPTURE_MS_NS;
	for (const struct backup_stream *stream = state->streams; stream < state->streams + state->stream_count;
		stream++) {
		const unsigned slot = capture_slot_of(all, stream->target);
		struct watermark *watermark =
			stream->id != 0 && unfinished[slot] == 0 ? calloc(1, sizeof(*watermark)) : NULL;

		if (watermark == NULL)
			continue;
		if (!collect(node, stream, watermark) || capture_target_open(node, stream, &watermark->access,
								 &watermark->stream, &error) != STATUS_OK) {
			watermark_free(watermark);
			continue;
		}
		watermark->uploads = &all->watermarks[slot];
		watermark->node_id = node->identity.node;
		watermark->rules_epoch = backup_rules_epoch(node, stream->target);
		watermark->salt = backup_access_salt(node);
		++*watermark->uploads;
		backup_access_run(watermark->access, put, put_done, watermark);
	}
}
