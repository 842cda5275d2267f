/* See storage/backup/watermark.h. */
#include "storage/backup/watermark.h"

#include "base/array.h"

enum { WATERMARK_VERSION = 1 };

/* NULL if out of memory. */
static struct buffer *encode(const struct backup_watermark *watermark, uint64_t epoch)
{
	struct buffer *content =
		buffer_new(sizeof(uint32_t) + sizeof(epoch) + watermark->idle_count * BACKUP_RECT_SIZE);
	struct packer packer;

	if (content == NULL)
		return NULL;
	pack_init(&packer, content->data, content->size);
	pack_u32(&packer, WATERMARK_VERSION);
	pack_u64(&packer, epoch);
	for (size_t i = 0; i < watermark->idle_count; i++) {
		assert(backup_rect_valid(&watermark->idle[i]));
		backup_rect_encode(&watermark->idle[i], &packer);
	}
	return content;
}

enum status backup_watermark_decode(const char *name, struct bytes content, uint64_t *epoch, struct backup_rect **idle,
	size_t *idle_count, struct backup_error *error)
{
	struct unpacker unpacker;
	size_t count = *idle_count;

	unpack_init(&unpacker, content);
	if (unpack_u32(&unpacker) != WATERMARK_VERSION)
		unpacker.bad = true;
	*epoch = unpack_u64(&unpacker);
	while (!unpacker.bad && !unpack_end(&unpacker)) {
		const struct backup_rect rect = backup_rect_decode(&unpacker);

		if (!ARRAY_APPEND(*idle, count, rect))
			return backup_no_memory(error);
	}
	if (unpacker.bad)
		return backup_fail(error, STATUS_CORRUPT, "object %s is not a valid watermark", name);
	*idle_count = count;
	return STATUS_OK;
}

/* A damaged watermark is of no use to a restore either, so it may be overwritten. */
static enum status load(const struct backup_stream_access *access, const char *name, struct backup_watermark *watermark,
	struct backup_error *error)
{
	struct buffer *content;
	uint64_t epoch;
	enum status status = backup_blob_get_own(access->store, name, access->catalog, &content, error);

	if (status == STATUS_OK)
		status = backup_watermark_decode(
			name, buffer_bytes(content), &epoch, &watermark->idle, &watermark->idle_count, error);
	buffer_unref(content);
	watermark->loaded = status == STATUS_OK || status == STATUS_NOT_FOUND || status == STATUS_CORRUPT;
	return watermark->loaded ? STATUS_OK : status;
}

static bool replaces(const struct backup_claim *claim, const struct backup_rect *earlier)
{
	const bool same_hashes = claim->idle.first == earlier->first && claim->idle.last == earlier->last;
	const bool gap_between = earlier->after < claim->idle.after && earlier->through <= claim->started;

	return same_hashes && !gap_between && earlier->through <= claim->idle.through;
}

static bool is_needed(const struct backup_rect *earlier, const struct backup_watermark_update *update)
{
	for (size_t i = 0; i < update->count; i++)
		if (replaces(&update->claims[i], earlier))
			return false;
	return earlier->through <= update->now;
}

static bool add_claims(struct backup_watermark *watermark, const struct backup_watermark_update *update)
{
	struct backup_rect *idle = calloc(update->count + watermark->idle_count, sizeof(*idle));
	size_t count = 0;

	if (idle == NULL)
		return false;
	for (size_t i = 0; i < update->count; i++)
		idle[count++] = update->claims[i].idle;
	for (size_t i = 0; i < watermark->idle_count && count < update->count + BACKUP_WATERMARK_KEPT_MAX; i++)
		if (is_needed(&watermark->idle[i], update))
			idle[count++] = watermark->idle[i];
	free(watermark->idle);
	watermark->idle = idle;
	watermark->idle_count = count;
	return true;
}

enum status backup_watermark_put(const struct backup_stream_access *access, const struct backup_salt *salt,
	struct backup_watermark *watermark, const struct backup_watermark_update *update, struct backup_error *error)
{
	const struct backup_name name = backup_name_watermark(access->stream, watermark->node);
	enum status status = watermark->loaded ? STATUS_OK : load(access, name.text, watermark, error);

	assert(update->count > 0);
	if (status != STATUS_OK)
		return status;
	struct buffer *content = add_claims(watermark, update) ? encode(watermark, update->epoch) : NULL;

	if (content == NULL)
		return backup_no_memory(error);
	status = backup_blob_put(access->store, name.text, access->catalog, salt, buffer_bytes(content), error);
	buffer_unref(content);
	return status;
}
