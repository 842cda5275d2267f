/* See state.h. */
#include "policy/controller/state.h"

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

void controller_forget_level3(struct controller_state *state)
{
	uint16_t kept = 0;
	for (unsigned i = 0; i < state->decision_count; i++) {
		if (state->decisions[i].kind != DECISION_ABANDON)
			state->decisions[kept++] = state->decisions[i];
	}
	state->decision_count = kept;
}

void decision_encode(const struct decision *decision, struct packer *packer)
{
	pack_u8(packer, decision->kind);
	pack_u64(packer, decision->epoch);
	pack_u64(packer, decision->time_us);
	pack_u64(packer, decision->operation);
	pack_u64(packer, decision->shard);
	pack_u64(packer, decision->other);
	pack_u64(packer, decision->from);
	pack_u64(packer, decision->to);
	pack_u64(packer, decision->value);
	pack_u64(packer, decision->limit);
}

void decision_decode(struct unpacker *unpacker, struct decision *decision)
{
	decision->kind = unpack_u8(unpacker);
	decision->epoch = unpack_u64(unpacker);
	decision->time_us = unpack_u64(unpacker);
	decision->operation = unpack_u64(unpacker);
	decision->shard = unpack_u64(unpacker);
	decision->other = unpack_u64(unpacker);
	decision->from = unpack_u64(unpacker);
	decision->to = unpack_u64(unpacker);
	decision->value = unpack_u64(unpacker);
	decision->limit = unpack_u64(unpacker);
}

void controller_state_encode(const struct controller_state *state, struct packer *packer)
{
	pack_u8(packer, state->paused);
	pack_u8(packer, state->holding);
	pack_u64(packer, state->pin_evicted_us);
	pack_u16(packer, state->dead_count);
	for (unsigned i = 0; i < state->dead_count; i++) {
		pack_u64(packer, state->dead[i].node);
		pack_u64(packer, state->dead[i].since_us);
	}
	pack_u16(packer, state->pin_count);
	for (unsigned i = 0; i < state->pin_count; i++) {
		pack_u64(packer, state->pins[i].id);
		pack_u64(packer, state->pins[i].since_us);
	}
	pack_u16(packer, state->decision_count);
	for (unsigned i = 0; i < state->decision_count; i++)
		decision_encode(&state->decisions[i], packer);
}

static bool unpack_flag(struct unpacker *unpacker)
{
	const uint8_t flag = unpack_u8(unpacker);
	unpacker->bad |= flag > 1;
	return flag == 1;
}

static uint16_t unpack_count(struct unpacker *unpacker, uint16_t max)
{
	const uint16_t count = unpack_u16(unpacker);
	unpacker->bad |= count > max;
	return unpacker->bad ? 0 : count;
}

void controller_state_decode(struct unpacker *unpacker, struct controller_state *state)
{
	memset(state, 0, sizeof(*state));
	state->paused = unpack_flag(unpacker);
	state->holding = unpack_flag(unpacker);
	state->pin_evicted_us = unpack_u64(unpacker);
	state->dead_count = unpack_count(unpacker, DEAD_NODES_MAX);
	for (unsigned i = 0; i < state->dead_count; i++) {
		state->dead[i].node = unpack_u64(unpacker);
		state->dead[i].since_us = unpack_u64(unpacker);
		unpacker->bad |= i > 0 && state->dead[i - 1].node >= state->dead[i].node;
	}
	state->pin_count = unpack_count(unpacker, PINS_MAX);
	for (unsigned i = 0; i < state->pin_count; i++) {
		state->pins[i].id = unpack_u64(unpacker);
		state->pins[i].since_us = unpack_u64(unpacker);
	}
	state->decision_count = unpack_count(unpacker, DECISIONS_MAX);
	for (unsigned i = 0; i < state->decision_count; i++) {
		decision_decode(unpacker, &state->decisions[i]);
		unpacker->bad |= state->decisions[i].kind == 0 || state->decisions[i].kind > DECISION_KIND_LAST;
	}
}

uint64_t controller_state_digest(const struct controller_state *state)
{
	uint8_t bytes[sizeof(*state) + 16];
	struct packer packer;
	pack_init(&packer, bytes, sizeof(bytes));
	controller_state_encode(state, &packer);
	assert(!packer.overflow);
	return hash64(pack_result(&packer));
}
