/* The operands of an addition to a counter: the value of an OPERATION_ADD, of its COMMAND_ADD and of a TXN_ADD.
 * Pure. See docs/internals/requests.md. */
#ifndef DOMICILE_WIRE_COMMAND_ADD_H
#define DOMICILE_WIRE_COMMAND_ADD_H

#include "base/bytes.h"
#include "base/status.h"

enum { ADDITION_SIZE = 4 * 8 };

struct addition {
	int64_t amount;
	int64_t min, max; /* Inclusive bounds of the sum; min <= max. */
	/* Random. A result is stored and sent as its XOR with this, which reveals nothing once the log entry is gone.
	 */
	uint64_t pad;
};

extern const char addition_not_integer[], addition_out_of_bounds[]; /* The messages of the two refusals. */

struct bytes addition_encode(const struct addition *addition, uint8_t out[ADDITION_SIZE]);
bool addition_decode(struct bytes encoded, struct addition *addition) MUST;
/* False: the sum would overflow or pass a bound, and *counter is unchanged. */
bool addition_apply(const struct addition *addition, int64_t *counter) MUST;

/* Makes `first` do the work of both. False: no counter could take the two in this order. */
bool addition_combine(struct addition *first, const struct addition *second) MUST;

static inline bool addition_is_bounded(const struct addition *addition)
{
	return addition->min != INT64_MIN || addition->max != INT64_MAX;
}

static inline uint64_t addition_mask(const struct addition *addition, int64_t counter)
{
	return (uint64_t)counter ^ addition->pad;
}

static inline int64_t addition_unmask(const struct addition *addition, uint64_t masked)
{
	return (int64_t)(masked ^ addition->pad);
}

#endif
