/* The invariants of what a leader has captured and is capturing; see capture_check.h. */
#include "server/node/backup/capture_check.h"

#include <assert.h>

#include "server/node/backup/capture_internal.h"
#include "server/replica/txn/intents.h"

/* A position up to which the stream is, or is about to be, declared complete. */
static void check_claim(
	const struct driver *driver, const struct stream_capture *stream, const struct archive_position *claim)
{
	const struct archive_handoff *open = &driver_archive(driver)->open;

	assert(claim->index <= driver_applied(driver));
	if (open->index != 0) /* BA4 */
		assert(claim->index <= open->index && claim->version <= open->version);
	/* BA10: no intent can commit in what is claimed. A stream that starts above one has claimed nothing yet. */
	assert(claim->version <= driver_settled_version(driver) || claim->version == stream->started);
}

static void check_changes(const struct driver *driver, const struct stream_capture *stream)
{
	const struct archive_position *logged = &archive_stream_find(driver_archive(driver), stream->id)->position;
	const struct capture_changes *changes = &stream->changes;

	/* BA2: replicas drop the log up to the logged position, so the target must have it. */
	assert(logged->index <= changes->stored.index && logged->version <= changes->stored.version);
	check_claim(driver, stream, &changes->stored);
	assert(changes->idle.through < driver_oldest_intent(driver)); /* BA10 */
	if (changes->upload == NULL)
		return;
	assert(!changes->upload->abandoned && !(changes->upload->running && changes->upload->done));
	assert(changes->stored.index <= changes->end.index && changes->stored.version <= changes->end.version);
	check_claim(driver, stream, &changes->end);
}

static void check_scan(const struct driver *driver, const struct capture_scan *scan)
{
	if (scan->after != NULL)
		assert(scan->stored.cursor != BACKUP_CURSOR_START && scan->stored.cursor != BACKUP_CURSOR_END);
	if (scan->chunk == NULL)
		return;
	assert(scan->stored.base != 0 && scan->stored.cursor != BACKUP_CURSOR_END);
	assert(scan->settle_version <= driver_settled_version(driver)); /* BA10 */
}

/* The state of a former term, or of a stream that has started again, is dropped at the next run. */
static void check_shard(const struct node *node, const struct shard_capture *capture)
{
	const struct driver *driver = capture->hosted->driver;

	assert(capture->hosted->capture == capture);
	if (!driver_leads(driver) || !driver_archive_is_current(driver) ||
		group_status(driver_group(driver), node_now_ns(node)).term != capture->term)
		return;
	for (unsigned i = 0; i < ARCHIVE_STREAMS_MAX; i++) {
		const struct stream_capture *stream = &capture->streams[i];
		const struct archive_stream *applied = archive_stream_find(driver_archive(driver), stream->id);

		if (applied == NULL || applied->started != stream->started)
			continue;
		check_changes(driver, stream);
		check_scan(driver, &stream->scan);
	}
}

static void check_writer(const struct stream_writer *writer)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < writer->queued; i++) {
		assert(writer->queue[i]->running && !writer->queue[i]->done);
		assert(writer->queue[i]->stream.number == writer->stream);
		bytes += writer->queue[i]->records_size;
	}
	assert(writer->queued_bytes == bytes);
	assert(!writer->gathering || !writer->sending); /* M1: a series is stored in order. */
}

static size_t sum_over_targets(const uint32_t counts[BACKUP_TARGETS_MAX])
{
	size_t sum = 0;

	for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++)
		sum += counts[i];
	return sum;
}

void capture_check(const struct node *node)
{
	const struct backup_capture *all = backup_capture_state(node);
	size_t queued = 0, watermarks = 0, merges = 0;
	bool sending = false;

	if (all == NULL)
		return;
	LIST_EACH_SAFE(at, &all->shards)
	{
		check_shard(node, LIST_ENTRY(at, struct shard_capture, link));
	}
	LIST_EACH_SAFE(at, &all->writers)
	{
		const struct stream_writer *writer = LIST_ENTRY(at, struct stream_writer, link);

		check_writer(writer);
		queued += writer->queued;
		watermarks += writer->watermarks;
		merges += writer->merging;
		sending = sending || writer->sending;
	}
	/* The counters limit uploads, so one that leaks would stop a target's backups. */
	assert(sum_over_targets(all->watermarks) == watermarks && sum_over_targets(all->merges) == merges);
	assert(sum_over_targets(all->bundled) >= queued + sending);
}
