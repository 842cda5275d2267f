/* The row in which an engine stores a key's value. Pure. */
#ifndef DOMICILE_SERVER_REPLICA_ROWS_STORED_VALUE_H
#define DOMICILE_SERVER_REPLICA_ROWS_STORED_VALUE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/status.h"

enum { STORED_HEAD = 8 + 8 }; /* The version and the expiry time, which precede the value. */

/* Values in the engine: version and end (u64 LE each) before the bytes. */
struct stored_value {
	uint64_t version;
	uint64_t expires_us; /* since 1970; 0: never */
	struct bytes value;
	bool large; /* `value` is a manifest (wire/large.h), and must not be returned as the key's value. */
};
enum status stored_value_decode(struct bytes row, struct stored_value *value) MUST;

#endif
