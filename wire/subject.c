/* See wire/subject.h. Each value starts with a format number. */
#include "wire/subject.h"

#include "wire/message.h"

enum { FORMAT = 1 };

static enum status open_value(struct unpacker *unpacker, struct bytes value)
{
	unpack_init(unpacker, value);
	const uint8_t format = unpack_u8(unpacker);

	return format == FORMAT ? STATUS_OK : format == 0 ? STATUS_INVALID : STATUS_UNSUPPORTED;
}

struct bytes subject_entry_encode(const struct subject_entry *entry, uint8_t out[SUBJECT_ENTRY_SIZE])
{
	struct packer packer;

	pack_init(&packer, out, SUBJECT_ENTRY_SIZE);
	pack_u8(&packer, FORMAT);
	pack_u8(&packer, entry->pinned);
	pack_u64(&packer, entry->id);
	pack_u32(&packer, entry->generation);
	pack_u64(&packer, entry->home);
	return pack_result(&packer);
}

enum status subject_entry_decode(struct bytes value, uint64_t row_version, struct subject_entry *entry)
{
	struct unpacker unpacker;
	const enum status status = open_value(&unpacker, value);

	*entry = (struct subject_entry){ 0 };
	if (status != STATUS_OK)
		return status;
	const uint8_t pinned = unpack_u8(&unpacker);
	const uint64_t id = unpack_u64(&unpacker);
	entry->pinned = pinned == 1;
	entry->id = id != 0 ? id : row_version;
	entry->generation = unpack_u32(&unpacker);
	entry->home = unpack_u64(&unpacker);
	return unpack_end(&unpacker) && pinned <= 1 && entry->generation != 0 && entry->home != 0 ? STATUS_OK
												  : STATUS_INVALID;
}

static bool may_have_recoveries(uint8_t state)
{
	return state == SUBJECT_OPEN || state == SUBJECT_FROZEN || state == SUBJECT_INCOMING;
}

struct bytes subject_marker_encode(const struct subject_marker *marker, uint8_t out[SUBJECT_MARKER_SIZE])
{
	struct packer packer;

	pack_init(&packer, out, SUBJECT_MARKER_SIZE);
	pack_u8(&packer, FORMAT);
	pack_u8(&packer, marker->state);
	pack_u64(&packer, marker->id);
	pack_u32(&packer, marker->generation);
	pack_u64(&packer, marker->peer);
	pack_u64(&packer, marker->keep_until_us);
	if (marker->state == SUBJECT_INCOMING)
		pack_u32(&packer, marker->round);
	if (marker->state == SUBJECT_LEFT && marker->intact)
		pack_u8(&packer, 1);
	if (may_have_recoveries(marker->state) && marker->recoveries != 0)
		pack_u32(&packer, marker->recoveries);
	return pack_result(&packer);
}

enum status subject_marker_decode(struct bytes value, struct subject_marker *marker)
{
	struct unpacker unpacker;
	const enum status status = open_value(&unpacker, value);

	*marker = (struct subject_marker){ 0 };
	if (status != STATUS_OK)
		return status;
	marker->state = unpack_u8(&unpacker);
	marker->id = unpack_u64(&unpacker);
	marker->generation = unpack_u32(&unpacker);
	marker->peer = unpack_u64(&unpacker);
	marker->keep_until_us = unpack_u64(&unpacker);
	if (marker->state == SUBJECT_INCOMING)
		marker->round = unpack_u32(&unpacker);
	marker->intact = marker->state == SUBJECT_LEFT && unpacker.at < unpacker.size;
	if (marker->intact && unpack_u8(&unpacker) != 1)
		return STATUS_INVALID;
	if (may_have_recoveries(marker->state) && unpacker.at < unpacker.size) {
		marker->recoveries = unpack_u32(&unpacker);
		if (marker->recoveries == 0)
			return STATUS_INVALID;
	}
	const bool known = marker->state >= SUBJECT_OPEN && marker->state <= SUBJECT_TOMBSTONE;
	return unpack_end(&unpacker) && known && marker->id != 0 && marker->generation != 0 ? STATUS_OK
											    : STATUS_INVALID;
}

struct bytes subject_job_encode(const struct subject_job *job, uint8_t *out)
{
	struct packer packer;

	pack_init(&packer, out, SUBJECT_JOB_HEAD_SIZE + job->name.size);
	pack_u8(&packer, FORMAT);
	pack_u8(&packer, job->kind);
	pack_u64(&packer, job->destination);
	pack_bytes(&packer, job->name);
	return pack_result(&packer);
}

enum status subject_job_decode(struct bytes value, struct subject_job *job)
{
	struct unpacker unpacker;
	const enum status status = open_value(&unpacker, value);

	*job = (struct subject_job){ 0 };
	if (status != STATUS_OK)
		return status;
	job->kind = unpack_u8(&unpacker);
	job->destination = unpack_u64(&unpacker);
	job->name = unpack_bytes(&unpacker, KEY_SIZE_MAX);
	const bool consistent = job->kind == (job->destination != 0 ? SUBJECT_JOB_MOVE : SUBJECT_JOB_ERASE);
	return unpack_end(&unpacker) && consistent && job->name.size > 0 ? STATUS_OK : STATUS_INVALID;
}
