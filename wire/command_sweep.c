/* See command_sweep.h. Steps are stored in shard logs, and every replica must select the same rows by them. */
#include "wire/command_sweep.h"

#include "base/codec.h"

static void step_codec(struct codec codec, struct sweep_step *step)
{
	codec_u64(codec, &step->phase_epoch);
	codec_u32(codec, &step->budget);
	CODEC_CHECK(codec, step->phase_epoch != 0 && step->budget != 0 && step->budget <= SWEEP_BUDGET_MAX);
	codec_u64(codec, &step->hash_first);
	codec_u64(codec, &step->hash_last);
	CODEC_CHECK(codec, step->hash_first <= step->hash_last);
	codec_bytes(codec, &step->prefix, SWEEP_PREFIX_MAX);
	CODEC_COUNT(codec, uint8_t, step->kept_prefix_count, SWEEP_KEPT_MAX);
	CODEC_COUNT(codec, uint8_t, step->kept_key_count, SWEEP_KEPT_MAX);
	CODEC_COUNT(codec, uint8_t, step->subject_binding_count, SWEEP_SUBJECT_BINDINGS_MAX);
	for (unsigned i = 0; i < step->kept_prefix_count; i++)
		codec_bytes(codec, &step->kept_prefixes[i], SWEEP_PREFIX_MAX);
	for (unsigned i = 0; i < step->kept_key_count; i++) {
		codec_u64(codec, &step->kept_keys[i].high);
		codec_u64(codec, &step->kept_keys[i].low);
	}
	for (unsigned i = 0; i < step->subject_binding_count; i++) {
		codec_enum(codec, &step->subject_bindings[i].kind, 1, SWEEP_SUBJECT_KIND_MAX);
		codec_bytes(codec, &step->subject_bindings[i].prefix, SWEEP_PREFIX_MAX);
	}
}
CODEC_ENCODER(sweep_step_encode, step_codec, struct sweep_step)
CODEC_PARSER(sweep_step_decode, step_codec, struct sweep_step)

static bool keeps_prefix(const struct sweep_step *step, struct bytes prefix)
{
	for (unsigned i = 0; i < step->kept_prefix_count; i++)
		if (bytes_starts_with(prefix, step->kept_prefixes[i]))
			return true;
	return false;
}

bool sweep_step_keeps_key(const struct sweep_step *step, struct hash128 keyed_hash)
{
	for (unsigned i = 0; i < step->kept_key_count; i++)
		if (hash128_equal(keyed_hash, step->kept_keys[i]))
			return true;
	return false;
}

bool sweep_step_overlaps(const struct sweep_step *step, struct bytes prefix)
{
	return (bytes_starts_with(prefix, step->prefix) || bytes_starts_with(step->prefix, prefix)) &&
	       !keeps_prefix(step, prefix);
}

const struct sweep_subject_binding *sweep_step_subject_binding(const struct sweep_step *step, struct bytes key)
{
	for (unsigned i = 0; i < step->subject_binding_count; i++)
		if (bytes_starts_with(key, step->subject_bindings[i].prefix))
			return &step->subject_bindings[i];
	return NULL;
}
