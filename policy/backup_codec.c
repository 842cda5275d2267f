/* The encoding of the map's backup state. Without targets or results it is one byte. See backup.h. */
#include "policy/backup.h"

#include <string.h>

#include "base/hash.h"

static uint8_t unpack_range(struct unpacker *unpacker, uint8_t min, uint8_t max)
{
	const uint8_t value = unpack_u8(unpacker);

	unpacker->bad |= value < min || value > max;
	return unpacker->bad ? 0 : value;
}

void backup_target_encode(const struct backup_target *target, struct packer *packer)
{
	pack_u64(packer, target->id);
	pack_text(packer, target->name);
	pack_text(packer, target->url);
	pack_text(packer, target->place.text);
	pack_raw(packer, target->fingerprint, sizeof(target->fingerprint));
	pack_u8(packer, target->archive);
	pack_u64(packer, target->revision);
	pack_u32(packer, target->schedule.every_s);
	pack_u32(packer, target->schedule.full_every_s);
	pack_u32(packer, target->schedule.keep_s);
	pack_u64(packer, target->schedule.rate);
	pack_u64(packer, target->scheduled_us);
	pack_raw(packer, target->history, sizeof(target->history));
}

void backup_target_decode(struct unpacker *unpacker, struct backup_target *target)
{
	memset(target, 0, sizeof(*target));
	target->id = unpack_u64(unpacker);
	unpack_text(unpacker, target->name, sizeof(target->name));
	unpack_text(unpacker, target->url, sizeof(target->url));
	unpack_text(unpacker, target->place.text, sizeof(target->place.text));
	unpack_little(unpacker, target->fingerprint, sizeof(target->fingerprint));
	target->archive = unpack_range(unpacker, 0, 1);
	target->revision = unpack_u64(unpacker);
	target->schedule.every_s = unpack_u32(unpacker);
	target->schedule.full_every_s = unpack_u32(unpacker);
	target->schedule.keep_s = unpack_u32(unpacker);
	target->schedule.rate = unpack_u64(unpacker);
	target->scheduled_us = unpack_u64(unpacker);
	unpack_little(unpacker, target->history, sizeof(target->history));
}

static void stream_encode(const struct backup_stream *stream, struct packer *packer)
{
	pack_u64(packer, stream->policy);
	pack_u64(packer, stream->target);
	pack_u64(packer, stream->id);
	pack_u8(packer, stream->role);
	pack_u8(packer, stream->gap);
	pack_u64(packer, stream->base);
	pack_u64(packer, stream->base_cut);
	pack_u64(packer, stream->last);
	pack_u64(packer, stream->last_cut);
	pack_u32(packer, stream->failures);
	pack_u64(packer, stream->failed_us);
}

static void stream_decode(struct unpacker *unpacker, struct backup_stream *stream)
{
	stream->policy = unpack_u64(unpacker);
	stream->target = unpack_u64(unpacker);
	stream->id = unpack_u64(unpacker);
	stream->role = unpack_range(unpacker, BACKUP_ROLE_NONE, BACKUP_ROLE_FULL);
	stream->gap = unpack_range(unpacker, 0, 1);
	stream->base = unpack_u64(unpacker);
	stream->base_cut = unpack_u64(unpacker);
	stream->last = unpack_u64(unpacker);
	stream->last_cut = unpack_u64(unpacker);
	stream->failures = unpack_u32(unpacker);
	stream->failed_us = unpack_u64(unpacker);
}

static void run_encode(const struct backup_run *run, struct packer *packer)
{
	pack_u64(packer, run->id);
	if (run->id == 0)
		return;
	pack_u8(packer, run->stage);
	pack_u8(packer, run->trigger);
	pack_u8(packer, run->all);
	pack_u64(packer, run->target);
	pack_u8(packer, run->full);
	pack_u64(packer, run->rate);
	pack_u64(packer, run->started_us);
	pack_u64(packer, run->stage_epoch);
	pack_u64(packer, run->cut);
	pack_u32(packer, run->committed);
	pack_u64(packer, run->bytes);
}

static void run_decode(struct unpacker *unpacker, struct backup_run *run)
{
	run->id = unpack_u64(unpacker);
	if (run->id == 0)
		return;
	run->stage = unpack_range(unpacker, BACKUP_SCAN, BACKUP_COMMIT);
	run->trigger = unpack_range(unpacker, BACKUP_BY_OPERATOR, BACKUP_BY_GAP);
	run->all = unpack_range(unpacker, 0, 1);
	run->target = unpack_u64(unpacker);
	run->full = unpack_range(unpacker, 0, 1);
	run->rate = unpack_u64(unpacker);
	run->started_us = unpack_u64(unpacker);
	run->stage_epoch = unpack_u64(unpacker);
	run->cut = unpack_u64(unpacker);
	run->committed = unpack_u32(unpacker);
	run->bytes = unpack_u64(unpacker);
}

static void result_encode(const struct backup_result *result, struct packer *packer)
{
	pack_u64(packer, result->id);
	pack_u8(packer, result->outcome);
	pack_u8(packer, result->trigger);
	pack_u32(packer, result->policies);
	pack_u32(packer, result->full_policies);
	pack_u64(packer, result->started_us);
	pack_u64(packer, result->ended_us);
	pack_u64(packer, result->cut);
	pack_u64(packer, result->bytes);
	pack_text(packer, result->cause);
}

static void result_decode(struct unpacker *unpacker, struct backup_result *result)
{
	result->id = unpack_u64(unpacker);
	result->outcome = unpack_range(unpacker, BACKUP_COMPLETE, BACKUP_CANCELLED);
	result->trigger = unpack_range(unpacker, BACKUP_BY_OPERATOR, BACKUP_BY_GAP);
	result->policies = unpack_u32(unpacker);
	result->full_policies = unpack_u32(unpacker);
	result->started_us = unpack_u64(unpacker);
	result->ended_us = unpack_u64(unpacker);
	result->cut = unpack_u64(unpacker);
	result->bytes = unpack_u64(unpacker);
	unpack_text(unpacker, result->cause, sizeof(result->cause));
}

void backup_state_encode(const struct backup_state *state, struct packer *packer)
{
	const bool used = state->target_count > 0 || state->result_count > 0;

	pack_u8(packer, used);
	if (!used)
		return;
	pack_u8(packer, (uint8_t)state->target_count);
	for (uint32_t i = 0; i < state->target_count; i++)
		backup_target_encode(&state->targets[i], packer);
	pack_u32(packer, state->stream_count);
	for (uint32_t i = 0; i < state->stream_count; i++)
		stream_encode(&state->streams[i], packer);
	pack_u64(packer, state->rules_digest);
	pack_u64(packer, state->rules_epoch);
	pack_u64(packer, state->rules_us);
	run_encode(&state->run, packer);
	pack_u8(packer, (uint8_t)state->result_count);
	for (uint32_t i = 0; i < state->result_count; i++)
		result_encode(&state->results[i], packer);
}

void backup_read_only_encode(const struct backup_state *state, struct packer *packer)
{
	for (uint32_t i = 0; i < state->target_count; i++)
		pack_u8(packer, state->targets[i].read_only);
}

void backup_read_only_decode(struct unpacker *unpacker, struct backup_state *state)
{
	for (uint32_t i = 0; i < state->target_count; i++)
		state->targets[i].read_only = unpack_range(unpacker, 0, 1);
}

/* Folds what was packed into the digest, and empties the packer. */
static uint64_t fold(struct packer *packer, uint64_t digest)
{
	assert(!packer->overflow);
	digest = hash64_seeded(pack_result(packer), digest);
	packer->size = 0;
	return digest;
}

uint64_t backup_state_digest(const struct backup_state *state)
{
	uint8_t bytes[2 * sizeof(struct backup_target)];
	struct packer packer;
	uint64_t digest = state->rules_digest ^ state->rules_epoch ^ state->rules_us;

	pack_init(&packer, bytes, sizeof(bytes));
	for (uint32_t i = 0; i < state->target_count; i++) {
		backup_target_encode(&state->targets[i], &packer);
		digest = fold(&packer, digest) + state->targets[i].read_only;
	}
	for (uint32_t i = 0; i < state->stream_count; i++) {
		stream_encode(&state->streams[i], &packer);
		digest = fold(&packer, digest);
	}
	for (uint32_t i = 0; i < state->result_count; i++) {
		result_encode(&state->results[i], &packer);
		digest = fold(&packer, digest);
	}
	run_encode(&state->run, &packer);
	return fold(&packer, digest);
}

static bool streams_in_order(const struct backup_stream *before, const struct backup_stream *after)
{
	return before->policy != after->policy ? before->policy < after->policy : before->target < after->target;
}

static void streams_decode(struct unpacker *unpacker, struct backup_state *state)
{
	const uint32_t count = unpack_u32(unpacker);

	unpacker->bad |= count > state->stream_max;
	for (uint32_t i = 0; !unpacker->bad && i < count; i++) {
		struct backup_stream *stream = &state->streams[state->stream_count++];

		stream_decode(unpacker, stream);
		unpacker->bad |= backup_target_find(state, stream->target) == NULL;
		unpacker->bad |= i > 0 && !streams_in_order(stream - 1, stream);
	}
}

void backup_state_decode(struct unpacker *unpacker, struct backup_state *state)
{
	backup_state_clear(state);
	if (unpack_range(unpacker, 0, 1) == 0)
		return;
	state->target_count = unpack_range(unpacker, 0, BACKUP_TARGETS_MAX);
	for (uint32_t i = 0; i < state->target_count; i++)
		backup_target_decode(unpacker, &state->targets[i]);
	streams_decode(unpacker, state);
	state->rules_digest = unpack_u64(unpacker);
	state->rules_epoch = unpack_u64(unpacker);
	state->rules_us = unpack_u64(unpacker);
	run_decode(unpacker, &state->run);
	state->result_count = unpack_range(unpacker, 0, BACKUP_RESULTS_MAX);
	for (uint32_t i = 0; i < state->result_count; i++)
		result_decode(unpacker, &state->results[i]);
	unpacker->bad |= state->target_count == 0 && state->result_count == 0;
}
