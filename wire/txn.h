/* wire/txn.h: the parts of a transaction, packed one after the other. A client's request carries them as its value, and
 * the log's entry (COMMAND_TXN) as it came. Pure; what is unpacked borrows from the bytes.
 *
 * All keys are of one shard, which is not said here: whoever has a map judges each of them. Expectations are about the
 * state before the transaction, wherever they stand among the parts; of two writes of one key the later one counts. */
#ifndef DOMICILE_WIRE_TXN_H
#define DOMICILE_WIRE_TXN_H

#include "base/bytes.h"
#include "base/pack.h"
#include "base/status.h"
#include "wire/message.h"
#include "wire/row.h"

enum txn_part_kind {
	TXN_EXPECT = 1, /* the key has this version, or is absent; see also `is_range` */
	TXN_PUT = 2,
	TXN_DELETE = 3, /* also of a key that is not there */
	/* Level 5. `value` is a struct addition (wire/command_add.h). The keys that a list with additions writes must
	 * ascend strictly, so that an addition is the only write of its key. */
	TXN_ADD = 4,
};
enum {
	TXN_KEYS_MAX = 256,			       /* keys expected; and as many written */
	TXN_RANGES_MAX = 16,			       /* Among the expected keys. */
	TXN_BYTES_MAX = VALUE_SIZE_MAX + KEY_SIZE_MAX, /* keys and values together: as much as one put may have */
	TXN_PART_HEAD_MAX = 2 + 8 + 4 + 4,	       /* of a part, beside its key and value */
	TXN_SIZE_MAX = TXN_BYTES_MAX + 2 * TXN_KEYS_MAX * TXN_PART_HEAD_MAX, /* packed */
};

/* As a put's `expires_us` inside a client: the key keeps its expiry time. The commit replaces it with that time. */
#define TXN_KEEP_TTL LIFE_US_MAX

struct txn_part {
	uint8_t kind;	  /* enum txn_part_kind */
	uint64_t version; /* EXPECT; 0: absent. PUT of a copied row: the version that it keeps; otherwise 0. */
	bool ends; /* PUT: the value has an end of its own; else that which the transaction gives to all of its */
	uint64_t expires_us; /* then: when, us since 1970; 0: never */
	struct bytes key, value;
	bool large; /* PUT, level 2: the value is a manifest (wire/large.h). */
	/* EXPECT, level 5: `key` is a prefix, `value` has bounds, and `version` is a digest (wire/txn_range.h). */
	bool is_range;
};
/* What a list of parts adds up to. */
struct txn_sum {
	uint32_t expected, written; /* keys; one that stands twice counts twice */
	uint32_t ranges;
	size_t bytes; /* of keys and values */
};

extern const char txn_needs_level_5[]; /* The message for an addition or a range below that level. */

void txn_part_pack(const struct txn_part *part, struct packer *packer);
/* False: no more, or malformed (the unpacker says which). */
bool txn_part_next(struct unpacker *parts, struct txn_part *part);
/* Whether that key is put, deleted or added to. */
bool txn_writes(struct bytes parts, struct bytes key);
uint32_t txn_write_count(struct bytes parts); /* puts, deletes and additions */
bool txn_adds(struct bytes parts);	      /* Whether there is an addition. */
/* Whether a request writes, and its reply may show a value. The caller must then be allowed to read too. */
static inline bool request_reads_and_writes(unsigned operation, struct bytes value)
{
	return operation_reads_and_writes(operation) || (operation == OPERATION_TXN && txn_adds(value));
}
/* The part at a position, from 0. False: there is none. */
bool txn_part_at(struct bytes parts, uint32_t at, struct txn_part *part);
/* False: that is more than a transaction may have; the sum is as it was. */
bool txn_sum_add(struct txn_sum *sum, const struct txn_part *part);
/* INVALID: malformed, or no part at all. TOO_LARGE: above a bound. */
enum status txn_check(struct bytes parts) MUST;
/* Also accepts puts that keep their version, which only a subject's move may write (level 2). */
enum status txn_check_copy(struct bytes parts) MUST;
/* Like txn_check(), but also accepts manifests and internal rows (wire/large.h), as txn_check_copy() does. */
enum status txn_check_large(struct bytes parts) MUST;

#endif
