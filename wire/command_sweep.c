/* See command_sweep.h. Steps are stored in shard logs, and every replica must select the same rows by them. */
#include "wire/command_sweep.h"

#include <assert.h>

void sweep_step_encode(const struct sweep_step *step, struct packer *packer)
{
	assert(step->kept_prefix_count <= SWEEP_KEPT_MAX);
	assert(step->kept_key_count <= SWEEP_KEPT_MAX);
	assert(step->subject_binding_count <= SWEEP_SUBJECT_BINDINGS_MAX);
	pack_u64(packer, step->phase_epoch);
	pack_u32(packer, step->budget);
	pack_u64(packer, step->hash_first);
	pack_u64(packer, step->hash_last);
	pack_bytes(packer, step->prefix);
	pack_u8(packer, step->kept_prefix_count);
	pack_u8(packer, step->kept_key_count);
	pack_u8(packer, step->subject_binding_count);
	for (unsigned i = 0; i < step->kept_prefix_count; i++)
		pack_bytes(packer, step->kept_prefixes[i]);
	for (unsigned i = 0; i < step->kept_key_count; i++) {
		pack_u64(packer, step->kept_keys[i].high);
		pack_u64(packer, step->kept_keys[i].low);
	}
	for (unsigned i = 0; i < step->subject_binding_count; i++) {
		pack_u8(packer, step->subject_bindings[i].kind);
		pack_bytes(packer, step->subject_bindings[i].prefix);
	}
}

bool sweep_step_decode(struct bytes bytes, struct sweep_step *step)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	step->phase_epoch = unpack_u64(&unpacker);
	step->budget = unpack_u32(&unpacker);
	step->hash_first = unpack_u64(&unpacker);
	step->hash_last = unpack_u64(&unpacker);
	step->prefix = unpack_bytes(&unpacker, SWEEP_PREFIX_MAX);
	step->kept_prefix_count = unpack_u8(&unpacker);
	step->kept_key_count = unpack_u8(&unpacker);
	step->subject_binding_count = unpack_u8(&unpacker);
	if (step->subject_binding_count > SWEEP_SUBJECT_BINDINGS_MAX || step->kept_prefix_count > SWEEP_KEPT_MAX ||
		step->kept_key_count > SWEEP_KEPT_MAX)
		return false;
	for (unsigned i = 0; i < step->kept_prefix_count; i++)
		step->kept_prefixes[i] = unpack_bytes(&unpacker, SWEEP_PREFIX_MAX);
	for (unsigned i = 0; i < step->kept_key_count; i++) {
		step->kept_keys[i].high = unpack_u64(&unpacker);
		step->kept_keys[i].low = unpack_u64(&unpacker);
	}
	for (unsigned i = 0; i < step->subject_binding_count; i++) {
		struct sweep_subject_binding *binding = &step->subject_bindings[i];

		binding->kind = unpack_u8(&unpacker);
		binding->prefix = unpack_bytes(&unpacker, SWEEP_PREFIX_MAX);
		if (binding->kind == 0 || binding->kind > SWEEP_SUBJECT_KIND_MAX)
			return false;
	}
	return unpack_end(&unpacker) && step->phase_epoch != 0 && step->budget != 0 &&
	       step->budget <= SWEEP_BUDGET_MAX && step->hash_first <= step->hash_last;
}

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
