/* See finalization.h. */
#include "policy/map/finalization.h"

void finalization_codec(struct codec codec, struct finalization *finalization)
{
	codec_enum(codec, &finalization->step, FINALIZATION_DONE, FINALIZATION_STEPS - 1);
	if (finalization->step != FINALIZATION_DONE)
		codec_u64(codec, &finalization->next);
}
