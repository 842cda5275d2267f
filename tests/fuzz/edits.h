/* Random bytes rarely pass a decoder's first checks, so some fuzzers read their input as edits of valid bytes. */
#ifndef DOMICILE_TESTS_FUZZ_EDITS_H
#define DOMICILE_TESTS_FUZZ_EDITS_H

#include "base/pack.h"

/* Overwrites up to three bytes, as the script says. Returns whether it did. */
static inline bool apply_edits(struct unpacker *script, uint8_t *data, size_t size)
{
	const unsigned count = size > 0 ? unpack_u8(script) % 4 : 0;

	for (unsigned i = 0; i < count; i++) {
		const size_t at = unpack_u16(script) % size;

		data[at] = unpack_u8(script);
	}
	return count > 0;
}

#endif
