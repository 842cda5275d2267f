/* The invariants of a shard's replicated state for backups. */
#include <assert.h>

#include "server/replica/backup/archive_log.h"
#include "server/replica/feature.h"

static void check_stream(const struct driver *driver, const struct archive_stream *stream)
{
	const struct archive_marks *marks = replica_archive(driver)->marks;

	assert(archive_stream_find(marks, stream->id) == stream);
	assert(stream->position.index <= driver_applied(driver));
	assert(stream->started <= stream->position.version && stream->position.version <= driver_version_max(driver));
	if (marks->open.index != 0) /* BA4: no stream starts at or passes an undecided handoff. */
		assert(stream->position.index <= marks->open.index && stream->position.version <= marks->open.version);
}

/* The resizes are in log order and lead to the shard's range, unless a later one was forgotten. */
static void check_handoffs(const struct driver *driver, const struct archive_marks *marks)
{
	const struct archive_handoff *last = NULL;

	for (uint32_t i = 0; i < marks->resize_count; i++) {
		assert(last == NULL || last->index < marks->resizes[i].index);
		last = &marks->resizes[i];
	}
	assert(marks->open.index <= driver_applied(driver));
	if (last == NULL)
		return;
	assert(last->index <= driver_applied(driver));
	assert(marks->open.index == 0 || last->index < marks->open.index);
	assert(hash_range_equal(last->range, marks->range) || last->index < marks->forgotten);
}

void archive_check(const struct driver *driver)
{
	const struct archive *archive = replica_archive(driver);
	const struct archive_marks *marks = archive->marks;

	assert(!archive->holding || archive->cut != 0);
	assert(!archive->effects.dirty); /* The effects were stored with their batch. */
	if (marks == NULL) {
		assert(archive->effects.count == 0);
		return;
	}
	assert(marks->group == driver_group_id(driver) && marks->stream_count > 0);
	assert(driver_next_change(driver, driver_applied(driver)) == UINT64_MAX);
	for (uint32_t i = 0; i < marks->stream_count; i++)
		check_stream(driver, &marks->streams[i]);
	check_handoffs(driver, marks);
}
