/* See wire/subject.h. Each value starts with a format number. */
#include "wire/subject.h"

#include "base/codec.h"
#include "wire/message.h"

enum { FORMAT = 1 };

static enum status outcome_of(const struct unpacker *unpacker)
{
	if (unpack_end(unpacker))
		return STATUS_OK;
	return unpacker->size > 0 && unpacker->data[0] > FORMAT ? STATUS_UNSUPPORTED : STATUS_INVALID;
}

static void entry_codec(struct codec codec, struct subject_entry *entry)
{
	CODEC_CLEAR(codec, entry);
	codec_constant(codec, FORMAT);
	codec_bool(codec, &entry->pinned);
	codec_u64(codec, &entry->id);
	codec_u32(codec, &entry->generation);
	codec_u64(codec, &entry->home);
	CODEC_CHECK(codec, entry->generation != 0 && entry->home != 0);
}

struct bytes subject_entry_encode(const struct subject_entry *entry, uint8_t out[SUBJECT_ENTRY_SIZE])
{
	struct packer packer;

	pack_init(&packer, out, SUBJECT_ENTRY_SIZE);
	entry_codec(codec_writer(&packer), (struct subject_entry *)entry);
	return pack_result(&packer);
}

enum status subject_entry_decode(struct bytes value, uint64_t row_version, struct subject_entry *entry)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, value);
	entry_codec(codec_reader(&unpacker), entry);
	if (entry->id == 0 && !unpacker.bad)
		entry->id = row_version;
	return outcome_of(&unpacker);
}

static bool may_have_recoveries(uint8_t state)
{
	return state == SUBJECT_OPEN || state == SUBJECT_FROZEN || state == SUBJECT_INCOMING;
}

static void marker_codec(struct codec codec, struct subject_marker *marker)
{
	CODEC_CLEAR(codec, marker);
	codec_constant(codec, FORMAT);
	codec_u8(codec, &marker->state);
	codec_u64(codec, &marker->id);
	codec_u32(codec, &marker->generation);
	codec_u64(codec, &marker->peer);
	codec_u64(codec, &marker->keep_until_us);
	CODEC_CHECK(codec, marker->state >= SUBJECT_OPEN && marker->state <= SUBJECT_TOMBSTONE);
	CODEC_CHECK(codec, marker->id != 0 && marker->generation != 0);
	if (marker->state == SUBJECT_INCOMING)
		codec_u32(codec, &marker->round);
	if (marker->state == SUBJECT_LEFT)
		codec_tail_flag(codec, &marker->intact);
	if (may_have_recoveries(marker->state) && CODEC_TAIL(codec, marker->recoveries != 0)) {
		codec_u32(codec, &marker->recoveries);
		CODEC_CHECK(codec, marker->recoveries != 0);
	}
}

struct bytes subject_marker_encode(const struct subject_marker *marker, uint8_t out[SUBJECT_MARKER_SIZE])
{
	struct packer packer;

	pack_init(&packer, out, SUBJECT_MARKER_SIZE);
	marker_codec(codec_writer(&packer), (struct subject_marker *)marker);
	return pack_result(&packer);
}

enum status subject_marker_decode(struct bytes value, struct subject_marker *marker)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, value);
	marker_codec(codec_reader(&unpacker), marker);
	return outcome_of(&unpacker);
}

static void job_codec(struct codec codec, struct subject_job *job)
{
	CODEC_CLEAR(codec, job);
	codec_constant(codec, FORMAT);
	codec_u8(codec, &job->kind);
	codec_u64(codec, &job->destination);
	codec_bytes(codec, &job->name, KEY_SIZE_MAX);
	CODEC_CHECK(codec, job->kind == (job->destination != 0 ? SUBJECT_JOB_MOVE : SUBJECT_JOB_ERASE));
	CODEC_CHECK(codec, job->name.size > 0);
}

struct bytes subject_job_encode(const struct subject_job *job, uint8_t *out)
{
	struct packer packer;

	pack_init(&packer, out, SUBJECT_JOB_HEAD_SIZE + job->name.size);
	job_codec(codec_writer(&packer), (struct subject_job *)job);
	return pack_result(&packer);
}

enum status subject_job_decode(struct bytes value, struct subject_job *job)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, value);
	job_codec(codec_reader(&unpacker), job);
	return outcome_of(&unpacker);
}
