/* See removed.h. */
#include "policy/map/removed.h"

#include <string.h>

#include "policy/map/codec.h"

const struct removed_target *removed_target_find(
	const struct removed_targets *removed, const uint8_t *fingerprint, const uint8_t *identity)
{
	for (const struct removed_target *at = removed->at; at < removed->at + removed->count; at++)
		if (memcmp(at->fingerprint, fingerprint, sizeof(at->fingerprint)) == 0 ||
			(backup_identity_is_known(identity) &&
				memcmp(at->identity, identity, sizeof(at->identity)) == 0))
			return at;
	return NULL;
}

bool removed_targets_need_records(const struct removed_targets *removed)
{
	for (uint32_t i = 0; i < removed->count; i++)
		if (removed->at[i].removed_us != 0)
			return true;
	return false;
}

bool removed_target_lost_erasures(
	const struct removed_targets *removed, const struct backup_target *target, uint64_t base_cut)
{
	const struct removed_target *entry = removed_target_find(removed, target->fingerprint, target->identity);
	const uint64_t began_us = backup_cut_us(base_cut);

	return began_us < removed->lost_us || (entry != NULL && began_us < entry->lost_us);
}

void removed_targets_codec(struct codec codec, struct removed_targets *removed, struct map_cutter *cutter)
{
	codec_u64(codec, &removed->lost_us);
	CODEC_COUNT(codec, uint8_t, removed->count, REMOVED_TARGETS_MAX);
	for (struct removed_target *at = removed->at; at < removed->at + removed->count; at++) {
		CODEC_CLEAR(codec, at);
		CODEC_TEXT(codec, at->name);
		CODEC_RAW(codec, at->fingerprint);
		CODEC_RAW(codec, at->identity);
		CODEC_RAW(codec, at->history);
		codec_u64(codec, &at->removed_us);
		codec_u64(codec, &at->lost_us);
		codec_u64(codec, &at->lost_after_epoch);
		codec_bool(codec, &at->incomplete);
		map_end_piece(codec, cutter);
	}
}
