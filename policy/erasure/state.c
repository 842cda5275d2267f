/* See state.h. */
#include "policy/erasure/state.h"

#include <string.h>

void erase_state_add_wait(struct erase_state *state, const struct erase_wait *wait)
{
	struct erase_wait *weakest = NULL;

	assert(wait->stage < ERASE_STAGES);
	for (struct erase_wait *at = state->waits; at < state->waits + state->wait_count; at++) {
		if (at->stage != wait->stage)
			continue;
		if (at->since_us <= wait->since_us && strcmp(at->text, wait->text) == 0)
			return;
		if (weakest == NULL || at->since_us >= weakest->since_us)
			weakest = at;
	}
	/* The last places are reserved for stages that have no wait yet. */
	if (weakest == NULL ? state->wait_count < ERASE_WAITS_MAX : state->wait_count < ERASE_WAITS_MAX - ERASE_STAGES)
		state->waits[state->wait_count++] = *wait;
	else if (weakest != NULL && wait->since_us < weakest->since_us)
		*weakest = *wait;
}

bool erase_state_has_reached(const struct erase_state *state, enum erase_stage stage)
{
	for (const struct erase_wait *at = state->waits; at < state->waits + state->wait_count; at++)
		if (at->stage == stage && erase_wait_applies(state, at))
			return false;
	return state->erased_us != 0;
}

void erase_state_add_target(struct erase_state *state, struct erase_target_state target)
{
	state->has_targets = true;
	for (struct erase_target_state *at = state->targets; at < state->targets + state->target_count; at++) {
		if (at->id == target.id) {
			at->is_clear &= target.is_clear;
			return;
		}
	}
	if (state->target_count < BACKUP_TARGETS_MAX)
		state->targets[state->target_count++] = target;
}

bool erase_state_target_is_clear(const struct erase_state *state, uint64_t id)
{
	for (const struct erase_target_state *at = state->targets; at < state->targets + state->target_count; at++)
		if (at->id == id)
			return at->is_clear && !state->has_gaps;
	return false;
}

static void state_codec(struct codec codec, struct erase_state *state)
{
	CODEC_FLAGS(codec, &state->is_final, &state->has_gaps, &state->has_targets);
	codec_u64(codec, &state->erased_us);
	codec_u64(codec, &state->recorded_us);
	CODEC_COUNT(codec, uint8_t, state->wait_count, ERASE_WAITS_MAX);
	for (struct erase_wait *at = state->waits; at < state->waits + state->wait_count; at++) {
		codec_enum(codec, &at->stage, ERASE_STAGE_DISKS, ERASE_STAGES - 1);
		codec_u64(codec, &at->since_us);
		CODEC_TEXT(codec, at->text);
	}
	if (!state->has_targets) {
		CODEC_SET(codec, state->target_count, 0);
		return;
	}
	CODEC_COUNT(codec, uint8_t, state->target_count, BACKUP_TARGETS_MAX);
	for (struct erase_target_state *at = state->targets; at < state->targets + state->target_count; at++) {
		codec_u64(codec, &at->id);
		codec_bool(codec, &at->is_clear);
	}
}
CODEC_ENCODER(erase_state_encode, state_codec, struct erase_state)

bool erase_state_decode(struct bytes bytes, struct erase_state *state)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	state_codec(codec_reader(&unpacker), state);
	return unpack_end(&unpacker);
}
