/* See progress.h. */
#include "storage/progress.h"

#include <assert.h>
#include <string.h>

const struct small_file progress_file = { "PROGRESS", "PROGRESS.new", "DOMPROG\n", 1 };

static void progress_codec(struct codec codec, struct progress *progress)
{
	codec_u64(codec, &progress->generation);
	codec_u64(codec, &progress->flushes);
	CODEC_COUNT(codec, uint32_t, progress->start_count, PROGRESS_STARTS_MAX);
	for (uint32_t i = 0; i < progress->start_count; i++) {
		codec_u64(codec, &progress->starts[i].boot);
		codec_u64(codec, &progress->starts[i].flushes);
	}
	CODEC_COUNT(codec, uint32_t, progress->peer_count, MAP_NODES_MAX);
	for (uint32_t i = 0; i < progress->peer_count; i++) {
		codec_u64(codec, &progress->peers[i].node);
		disk_mark_codec(codec, &progress->peers[i].mark);
	}
	CODEC_COUNT(codec, uint32_t, progress->suspects.all, 1); /* A bool in four bytes. */
	CODEC_COUNT(codec, uint32_t, progress->suspects.count, PROGRESS_SUSPECTS_MAX);
	codec_u64s(codec, progress->suspects.groups, progress->suspects.count);
}

struct buffer *progress_encode(const struct progress *progress)
{
	struct packer packer = { 0 };
	progress_codec(codec_writer(&packer), (struct progress *)progress); /* Without a buffer, this only measures. */
	struct buffer *bytes = buffer_new(packer.size);
	if (!bytes)
		return NULL;
	pack_init(&packer, bytes->data, bytes->size);
	progress_codec(codec_writer(&packer), (struct progress *)progress);
	assert(!packer.overflow);
	return bytes;
}

enum status progress_decode(struct bytes bytes, struct progress *progress)
{
	struct unpacker unpacker;
	unpack_init(&unpacker, bytes);
	progress_codec(codec_reader(&unpacker), progress);
	if (unpack_end(&unpacker))
		return STATUS_OK;
	memset(progress, 0, sizeof(*progress));
	return STATUS_CORRUPT;
}

void progress_add_start(struct progress *progress, uint64_t boot, uint64_t flushes)
{
	if (progress->start_count == PROGRESS_STARTS_MAX) {
		progress->start_count--;
		memmove(progress->starts, progress->starts + 1, progress->start_count * sizeof(progress->starts[0]));
	}
	progress->starts[progress->start_count++] = (struct progress_start){ boot, flushes };
	progress->flushes = flushes;
}

/* The flush number alone is not enough: after a rollback the journal counts through the same numbers again. So a mark
 * is compared with what the next process found of the process that made it. */
bool progress_covers(const struct progress *progress, struct disk_mark mark)
{
	if (mark.boot == 0)
		return true;
	if (mark.generation != progress->generation)
		return mark.generation < progress->generation;
	uint64_t reached = progress->flushes;
	for (uint32_t i = progress->start_count; i-- > 0;) {
		if (progress->starts[i].boot == mark.boot)
			return mark.flushes <= reached;
		reached = progress->starts[i].flushes;
	}
	/* An unknown process is innocent only if it can have dropped off the front of the list. */
	return progress->start_count == PROGRESS_STARTS_MAX && mark.flushes <= reached;
}

void progress_next_generation(struct progress *progress, uint64_t seen)
{
	assert(progress->start_count > 0);
	progress->generation = (seen > progress->generation ? seen : progress->generation) + 1;
	progress->starts[0] = progress->starts[progress->start_count - 1];
	progress->start_count = 1;
	progress->suspects.all = true;
	progress->suspects.count = 0;
}

void suspects_add(struct suspects *suspects, uint64_t group)
{
	if (suspects_contain(suspects, group))
		return;
	if (suspects->count == PROGRESS_SUSPECTS_MAX)
		suspects->all = true;
	else
		suspects->groups[suspects->count++] = group;
}

bool suspects_contain(const struct suspects *suspects, uint64_t group)
{
	bool found = suspects->all;
	for (uint32_t i = 0; i < suspects->count && !found; i++)
		found = suspects->groups[i] == group;
	return found;
}
