/* See state.h. */
#include "policy/map/autopilot_state.h"

#include <string.h>

#include "base/hash.h"

/* Where the node is, or belongs, in state->dead. */
static unsigned dead_position(const struct controller_state *state, uint64_t node)
{
	unsigned at = 0;
	while (at < state->dead_count && state->dead[at].node < node)
		at++;
	return at;
}

const struct dead_node *controller_dead(const struct controller_state *state, uint64_t node)
{
	const unsigned at = dead_position(state, node);
	return at < state->dead_count && state->dead[at].node == node ? &state->dead[at] : NULL;
}

void controller_mark_dead(struct controller_state *state, uint64_t node, uint64_t now_us)
{
	const unsigned at = dead_position(state, node);
	assert(!controller_dead(state, node));
	assert(state->dead_count < DEAD_NODES_MAX);
	memmove(state->dead + at + 1, state->dead + at, (state->dead_count - at) * sizeof(state->dead[0]));
	state->dead[at] = (struct dead_node){ node, now_us };
	state->dead_count++;
}

void controller_unmark_dead(struct controller_state *state, uint64_t node)
{
	const unsigned at = dead_position(state, node);
	assert(controller_dead(state, node));
	state->dead_count--;
	memmove(state->dead + at, state->dead + at + 1, (state->dead_count - at) * sizeof(state->dead[0]));
}

/* A pin from the future, after the wall clock stepped back, still holds. */
static bool pin_holds(uint64_t since_us, uint64_t now_us)
{
	return now_us < since_us || now_us - since_us < PIN_US;
}

void controller_pin(struct controller_state *state, uint64_t id, uint64_t now_us)
{
	uint16_t kept = 0;
	for (unsigned i = 0; i < state->pin_count; i++) {
		if (state->pins[i].id != id && pin_holds(state->pins[i].since_us, now_us))
			state->pins[kept++] = state->pins[i];
	}
	if (kept == PINS_MAX) {
		state->pin_evicted_us = state->pins[0].since_us;
		kept--;
		memmove(state->pins, state->pins + 1, kept * sizeof(state->pins[0]));
	}
	state->pins[kept++] = (struct pin){ id, now_us };
	state->pin_count = kept;
}

bool controller_pinned(const struct controller_state *state, uint64_t id, uint64_t now_us)
{
	for (unsigned i = 0; i < state->pin_count; i++) {
		if (state->pins[i].id == id && pin_holds(state->pins[i].since_us, now_us))
			return true;
	}
	return state->pin_evicted_us != 0 && pin_holds(state->pin_evicted_us, now_us);
}

void controller_record(struct controller_state *state, const struct decision *decision)
{
	if (state->decision_count == DECISIONS_MAX) {
		state->decision_count--;
		memmove(state->decisions, state->decisions + 1, state->decision_count * sizeof(*decision));
	}
	state->decisions[state->decision_count++] = *decision;
}

void controller_forget_after(struct controller_state *state, enum decision_kind last)
{
	uint16_t kept = 0;
	for (unsigned i = 0; i < state->decision_count; i++) {
		if (state->decisions[i].kind <= last)
			state->decisions[kept++] = state->decisions[i];
	}
	state->decision_count = kept;
}

void decision_codec(struct codec codec, struct decision *decision)
{
	codec_u8(codec, &decision->kind);
	codec_u64(codec, &decision->epoch);
	codec_u64(codec, &decision->time_us);
	codec_u64(codec, &decision->operation);
	codec_u64(codec, &decision->shard);
	codec_u64(codec, &decision->other);
	codec_u64(codec, &decision->from);
	codec_u64(codec, &decision->to);
	codec_u64(codec, &decision->value);
	codec_u64(codec, &decision->limit);
}

void controller_state_codec(struct codec codec, struct controller_state *state)
{
	CODEC_CLEAR(codec, state);
	codec_bool(codec, &state->paused);
	codec_bool(codec, &state->holding);
	codec_u64(codec, &state->pin_evicted_us);
	CODEC_COUNT(codec, uint16_t, state->dead_count, DEAD_NODES_MAX);
	for (unsigned i = 0; i < state->dead_count; i++) {
		codec_u64(codec, &state->dead[i].node);
		codec_u64(codec, &state->dead[i].since_us);
		CODEC_CHECK(codec, i == 0 || state->dead[i - 1].node < state->dead[i].node);
	}
	CODEC_COUNT(codec, uint16_t, state->pin_count, PINS_MAX);
	for (unsigned i = 0; i < state->pin_count; i++) {
		codec_u64(codec, &state->pins[i].id);
		codec_u64(codec, &state->pins[i].since_us);
	}
	CODEC_COUNT(codec, uint16_t, state->decision_count, DECISIONS_MAX);
	for (unsigned i = 0; i < state->decision_count; i++) {
		decision_codec(codec, &state->decisions[i]);
		CODEC_CHECK(codec, state->decisions[i].kind != 0 && state->decisions[i].kind <= DECISION_KIND_LAST);
	}
}

uint64_t controller_state_digest(const struct controller_state *state)
{
	uint8_t bytes[sizeof(*state) + 16];
	struct packer packer;
	pack_init(&packer, bytes, sizeof(bytes));
	controller_state_codec(codec_writer(&packer), (struct controller_state *)state);
	assert(!packer.overflow);
	return hash64(pack_result(&packer));
}
