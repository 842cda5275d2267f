/* See restore/timeline.h. */
#include "policy/restore/timeline.h"

static void reach_codec(struct codec codec, struct restore_reach *reach)
{
	codec_constant(codec, RESTORE_RECORD_REACH);
	restore_source_codec(codec, &reach->source);
	codec_u64(codec, &reach->taken_us);
	codec_u64(codec, &reach->changed);
	codec_u64(codec, &reach->changed_us);
	CODEC_FLAGS(codec, &reach->newer, &reach->uneven, &reach->damaged);
}
CODEC_ENCODER(restore_reach_encode, reach_codec, struct restore_reach)
CODEC_DECODER(restore_reach_decode, reach_codec, struct restore_reach)

static void doubt_codec(struct codec codec, struct restore_doubt *doubt)
{
	CODEC_CLEAR(codec, doubt);
	codec_constant(codec, RESTORE_RECORD_DOUBT);
	CODEC_RAW(codec, doubt->cluster);
	CODEC_TEXT(codec, doubt->policy);
	codec_u64(codec, &doubt->period.from_us);
	codec_u64(codec, &doubt->period.through_us);
	CODEC_CHECK(codec, doubt->period.from_us <= doubt->period.through_us);
}
CODEC_ENCODER(restore_doubt_encode, doubt_codec, struct restore_doubt)
CODEC_DECODER(restore_doubt_decode, doubt_codec, struct restore_doubt)
