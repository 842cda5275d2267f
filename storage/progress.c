/* See progress.h. */
#include "storage/progress.h"

#include <assert.h>
#include <string.h>

const struct small_file progress_file = { "PROGRESS", "PROGRESS.new", "DOMPROG\n", 1 };

static void pack_progress(struct packer *packer, const struct progress *progress)
{
	pack_u64(packer, progress->generation);
	pack_u64(packer, progress->flushes);
	pack_u32(packer, progress->start_count);
	for (uint32_t i = 0; i < progress->start_count; i++) {
		pack_u64(packer, progress->starts[i].boot);
		pack_u64(packer, progress->starts[i].flushes);
	}
	pack_u32(packer, progress->peer_count);
	for (uint32_t i = 0; i < progress->peer_count; i++) {
		pack_u64(packer, progress->peers[i].node);
		disk_mark_codec(codec_writer(packer), (struct disk_mark *)&progress->peers[i].mark);
	}
	pack_u32(packer, progress->suspects.all);
	pack_u32(packer, progress->suspects.count);
	for (uint32_t i = 0; i < progress->suspects.count; i++)
		pack_u64(packer, progress->suspects.groups[i]);
}

struct buffer *progress_encode(const struct progress *progress)
{
	struct packer packer = { 0 };
	pack_progress(&packer, progress); /* Without a buffer, this only measures. */
	struct buffer *bytes = buffer_new(packer.size);
	if (!bytes)
		return NULL;
	pack_init(&packer, bytes->data, bytes->size);
	pack_progress(&packer, progress);
	assert(!packer.overflow);
	return bytes;
}

static uint32_t unpack_at_most(struct unpacker *unpacker, uint32_t limit)
{
	uint32_t value = unpack_u32(unpacker);
	if (value > limit)
		unpacker->bad = true;
	return unpacker->bad ? 0 : value;
}

enum status progress_decode(struct bytes bytes, struct progress *progress)
{
	struct unpacker unpacker;
	unpack_init(&unpacker, bytes);
	progress->generation = unpack_u64(&unpacker);
	progress->flushes = unpack_u64(&unpacker);
	progress->start_count = unpack_at_most(&unpacker, PROGRESS_STARTS_MAX);
	for (uint32_t i = 0; i < progress->start_count; i++) {
		progress->starts[i].boot = unpack_u64(&unpacker);
		progress->starts[i].flushes = unpack_u64(&unpacker);
	}
	progress->peer_count = unpack_at_most(&unpacker, MAP_NODES_MAX);
	for (uint32_t i = 0; i < progress->peer_count; i++) {
		progress->peers[i].node = unpack_u64(&unpacker);
		disk_mark_codec(codec_reader(&unpacker), &progress->peers[i].mark);
	}
	progress->suspects.all = unpack_at_most(&unpacker, 1);
	progress->suspects.count = unpack_at_most(&unpacker, PROGRESS_SUSPECTS_MAX);
	for (uint32_t i = 0; i < progress->suspects.count; i++)
		progress->suspects.groups[i] = unpack_u64(&unpacker);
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
