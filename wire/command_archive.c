/* See wire/command_archive.h. */
#include "wire/command_archive.h"

#include "base/codec.h"

static void step_codec(struct codec codec, struct archive_step *step)
{
	codec_enum(codec, &step->kind, ARCHIVE_START, ARCHIVE_SEAL);
	codec_bool(codec, &step->gap);
	codec_u64(codec, &step->stream);
	codec_u64(codec, &step->started);
	codec_u64(codec, &step->index);
	codec_u64(codec, &step->version);
	codec_u64(codec, &step->range.first);
	codec_u64(codec, &step->range.last);
	CODEC_CHECK(codec, step->range.first <= step->range.last);
	codec_u64(codec, &step->base);
	codec_u64(codec, &step->cursor);
	codec_u64(codec, &step->bytes);
}
CODEC_ENCODER(archive_step_encode, step_codec, struct archive_step)
CODEC_PARSER(archive_step_decode, step_codec, struct archive_step)
