/* See command_retain.h. */
#include "wire/command_retain.h"

#include "wire/message.h"

void retain_step_encode(const struct retain_step *step, struct packer *packer)
{
	pack_u32(packer, step->retain_s);
	pack_u64(packer, step->confirmed_us);
}

bool retain_step_decode(struct bytes payload, struct retain_step *step)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, payload);
	step->retain_s = unpack_u32(&unpacker);
	step->confirmed_us = unpack_u64(&unpacker);
	return unpack_end(&unpacker) && step->confirmed_us <= LIFE_US_MAX;
}
