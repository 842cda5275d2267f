/* See restore/roster.h. */
#include "policy/restore/roster.h"

static void roster_codec(struct codec codec, struct restore_roster *roster)
{
	codec_u64(codec, &roster->id);
	CODEC_COUNT(codec, uint32_t, roster->count, MAP_POLICIES_MAX);
	for (uint32_t i = 0; i < roster->count; i++) {
		CODEC_TEXT(codec, roster->parts[i].policy);
		codec_u64(codec, &roster->parts[i].version);
		codec_u64(codec, &roster->parts[i].node);
	}
}
CODEC_ENCODER(restore_roster_encode, roster_codec, struct restore_roster)
CODEC_DECODER(restore_roster_decode, roster_codec, struct restore_roster)
