/* See storage/backup/archive.h. */
#include "storage/backup/archive.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "storage/backup/array.h"
#include "storage/backup/object_format.h"

enum { WATERMARK_VERSION = 1 };

enum status backup_watermark_put(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *salt, const struct backup_stream_id *stream, uint64_t node, uint64_t epoch,
	const struct backup_rect *idle, size_t count, struct backup_error *error)
{
	struct backup_name name = backup_name_watermark(stream, node);
	struct buffer *content = buffer_new(sizeof(uint32_t) + sizeof(epoch) + count * BACKUP_RECT_SIZE);
	struct packer packer;

	if (!content)
		return backup_no_memory(error);
	pack_init(&packer, content->data, content->size);
	pack_u32(&packer, WATERMARK_VERSION);
	pack_u64(&packer, epoch);
	for (size_t i = 0; i < count; i++) {
		assert(backup_rect_valid(&idle[i]));
		backup_rect_encode(&idle[i], &packer);
	}
	enum status status = backup_blob_put(store, name.text, catalog, salt, buffer_bytes(content), error);

	buffer_unref(content);
	return status;
}

static enum status decode_watermark(
	struct backup_archive *archive, const char *name, struct bytes content, struct backup_error *error)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, content);
	if (unpack_u32(&unpacker) != WATERMARK_VERSION)
		unpacker.bad = true;
	const uint64_t epoch = unpack_u64(&unpacker);

	if (!unpacker.bad && !BACKUP_APPEND(archive->idle_epochs, archive->idle_epoch_count, epoch))
		return backup_no_memory(error);
	while (!unpacker.bad && !unpack_end(&unpacker)) {
		struct backup_rect rect = backup_rect_decode(&unpacker);

		if (!unpacker.bad && !BACKUP_APPEND(archive->idle, archive->idle_count, rect))
			return backup_no_memory(error);
	}
	return unpacker.bad ? backup_fail(error, STATUS_CORRUPT, "object %s is not a valid watermark", name)
			    : STATUS_OK;
}

/* Without a watermark, less can be restored, but nothing wrongly. So a damaged one is only noted. */
static enum status load_watermark(struct backup_store *store, const struct backup_key *catalog, uint64_t node,
	struct backup_archive *archive, struct backup_error *error)
{
	struct backup_name name = backup_name_watermark(&archive->id, node);
	struct buffer *content;
	enum status status = backup_blob_get(store, name.text, catalog, &content, error);

	if (status == STATUS_OK)
		status = decode_watermark(archive, name.text, buffer_bytes(content), error);
	buffer_unref(content);
	if (status != STATUS_CORRUPT && status != STATUS_DENIED)
		return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	archive->damage = *error;
	return STATUS_OK;
}

struct loading {
	struct backup_archive *archive;
	uint64_t *nodes; /* Those with a watermark. */
	size_t node_count;
};

static enum status add_entry(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	struct loading *loading = arg;
	struct backup_archive *archive = loading->archive;
	struct backup_parsed_name name;
	bool added = true;

	backup_name_parse(entry->name, &name);
	struct backup_segment segment = { name.segment, entry->size, name.epoch, entry->modified_us };

	if (name.kind == BACKUP_OBJECT_SEGMENT)
		added = BACKUP_APPEND(archive->segments, archive->segment_count, segment);
	else if (name.kind == BACKUP_OBJECT_WATERMARK)
		added = BACKUP_APPEND(loading->nodes, loading->node_count, name.node);
	else if (name.kind == BACKUP_OBJECT_CLOCK_MARK)
		added = BACKUP_APPEND(archive->marks, archive->mark_count, name.doubt);
	return added ? STATUS_OK : backup_no_memory(error);
}

static int compare_segments(const void *a, const void *b)
{
	const struct backup_rect *x = &((const struct backup_segment *)a)->rect;
	const struct backup_rect *y = &((const struct backup_segment *)b)->rect;

	if (x->after != y->after)
		return BACKUP_ORDER(x->after, y->after);
	if (x->through != y->through)
		return BACKUP_ORDER(x->through, y->through);
	return x->first != y->first ? BACKUP_ORDER(x->first, y->first) : BACKUP_ORDER(x->last, y->last);
}

enum status backup_archive_load(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_stream_id *id, struct backup_archive *archive, struct backup_error *error)
{
	struct backup_name watermarks = backup_prefix_watermarks(id), segments = backup_prefix_changes(id);
	struct loading loading = { .archive = archive };

	*archive = (struct backup_archive){ .id = *id };
	enum status status = backup_store_list(store, watermarks.text, add_entry, &loading, error);

	for (size_t i = 0; i < loading.node_count && status == STATUS_OK; i++)
		status = load_watermark(store, catalog, loading.nodes[i], archive, error);
	/* A segment is stored before the watermark that it supersedes is replaced, so this order misses neither. */
	if (status == STATUS_OK)
		status = backup_store_list(store, segments.text, add_entry, &loading, error);
	free(loading.nodes);
	if (status != STATUS_OK)
		backup_archive_clear(archive);
	else
		backup_sort(archive->segments, archive->segment_count, sizeof(*archive->segments), compare_segments);
	return status;
}

void backup_archive_clear(struct backup_archive *archive)
{
	free(archive->segments);
	free(archive->idle);
	free(archive->idle_epochs);
	free(archive->marks);
	*archive = (struct backup_archive){ 0 };
}

static enum status find_hole(const struct backup_archive *archive, const struct backup_manifest_policy *policy,
	bool inner, struct backup_rect *hole)
{
	size_t have_count = archive->segment_count + archive->idle_count + policy->idle_count;
	struct backup_rect *rects = calloc(have_count + policy->piece_count, sizeof(*rects)), *next = rects;

	if (!rects)
		return STATUS_NO_MEMORY;
	for (size_t i = 0; i < archive->segment_count; i++)
		*next++ = archive->segments[i].rect;
	for (size_t i = 0; i < archive->idle_count; i++)
		*next++ = archive->idle[i];
	for (size_t i = 0; i < policy->idle_count; i++)
		*next++ = policy->idle[i];
	for (size_t i = 0; i < policy->piece_count; i++)
		*next++ = policy->pieces[i].rect;
	enum status status = (inner ? backup_coverage_inner_hole : backup_coverage_hole)(
		rects, have_count, rects + have_count, policy->piece_count, hole);

	free(rects);
	return status;
}

enum status backup_archive_hole(
	const struct backup_archive *archive, const struct backup_manifest_policy *policy, struct backup_rect *hole)
{
	return find_hole(archive, policy, false, hole);
}

enum status backup_archive_is_unbroken(
	const struct backup_archive *archive, const struct backup_manifest_policy *policy, bool *unbroken)
{
	struct backup_rect hole = { 0 };
	const enum status status = find_hole(archive, policy, true, &hole);

	*unbroken = hole.through == UINT64_MAX;
	return status;
}

bool backup_segment_has_changes(const struct backup_segment *segment)
{
	return segment->size > OBJECT_HEADER_SIZE;
}

struct backup_time backup_time_of(uint64_t version)
{
	struct backup_time time = { "" };
	uint64_t us = backup_version_us(version);
	time_t seconds = (time_t)(us / 1000000);
	struct tm utc;
	size_t size = gmtime_r(&seconds, &utc) ? strftime(time.text, sizeof(time.text), "%Y-%m-%dT%H:%M:%S", &utc) : 0;

	snprintf(time.text + size, sizeof(time.text) - size, ".%06" PRIu64 "Z", us % 1000000);
	return time;
}

enum status backup_archive_check(const struct backup_archive *archive, const struct backup_manifest_policy *policy,
	uint64_t version, struct backup_error *error)
{
	struct backup_rect hole;

	if (version < policy->base_cut)
		return backup_fail(error, STATUS_NOT_FOUND, "policy %s: %s is before its full backup of %s",
			policy->stream.policy, backup_time_of(version).text, backup_time_of(policy->base_cut).text);
	if (backup_archive_hole(archive, policy, &hole) != STATUS_OK)
		return backup_no_memory(error);
	if (version <= hole.after)
		return STATUS_OK;
	return backup_fail(error, STATUS_NOT_FOUND,
		"policy %s: the changes from %s to %s are missing for hashes %016" PRIx64 "-%016" PRIx64
		" (no segment continues from version %016" PRIx64 ")",
		policy->stream.policy, backup_time_of(hole.after).text,
		backup_time_of(hole.through < version ? hole.through : version).text, hole.first, hole.last,
		hole.after);
}

bool backup_segment_needed(
	const struct backup_rect *segment, const struct backup_manifest_policy *policy, uint64_t version)
{
	const struct backup_piece *pieces = policy->pieces;
	uint32_t low = 0, high = policy->piece_count;

	if (segment->after >= version)
		return false;
	while (low < high) {
		uint32_t middle = low + (high - low) / 2;

		if (pieces[middle].rect.last < segment->first)
			low = middle + 1;
		else
			high = middle;
	}
	for (; low < policy->piece_count && pieces[low].rect.first <= segment->last; low++)
		if (segment->through > pieces[low].rect.after)
			return true;
	return false;
}
