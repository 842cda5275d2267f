/* The payload of COMMAND_RETAIN, by which a shard learns its policy's `retain` and the time. Level 5. Pure.
 * See docs/internals/holds.md. */
#ifndef DOMICILE_WIRE_COMMAND_RETAIN_H
#define DOMICILE_WIRE_COMMAND_RETAIN_H

#include "base/pack.h"
#include "base/status.h"

enum { RETAIN_STEP_SIZE = 4 + 8 };

struct retain_step {
	uint32_t retain_s;     /* 0: the policy retains nothing. */
	uint64_t confirmed_us; /* Unix time that a majority of the nodes has confirmed; 0 if the leader has none. */
};

void retain_step_encode(const struct retain_step *step, struct packer *packer);
bool retain_step_decode(struct bytes payload, struct retain_step *step) MUST;

#endif
