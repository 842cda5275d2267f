/* A transaction's condition on a range of keys: that it has exactly the keys and versions that a scan returned. The
 * condition is a TXN_EXPECT part with `is_range`. Level 5. Pure. See docs/internals/transactions.md. */
#ifndef DOMICILE_WIRE_TXN_RANGE_H
#define DOMICILE_WIRE_TXN_RANGE_H

#include "wire/txn.h"

enum {
	TXN_RANGE_BOUND_MAX = KEY_SIZE_MAX + 1, /* A key followed by a NUL is the bound just after that key. */
	TXN_RANGE_VALUE_MAX = 4 + 2 * (4 + TXN_RANGE_BOUND_MAX),
	/* Of keys and values. No page of a scan has more, so a larger range has changed. */
	TXN_RANGE_BYTES_MAX = SCAN_BYTES_MAX + KEY_SIZE_MAX + VALUE_SIZE_MAX,
};

/* One page of a scan. It borrows its keys. */
struct txn_range {
	struct bytes prefix;	 /* Within one subject or hash tag, which only a map can tell. */
	struct bytes start, end; /* start <= key < end. Each begins with the prefix, or is empty for no bound. */
	uint32_t rows;		 /* At most SCAN_ROWS_MAX. */
	uint64_t digest;	 /* Of the rows' keys and versions; 0 exactly if there are none. */
};

/* What a scan asks for. It borrows its keys. */
struct txn_range_query {
	struct bytes prefix, start, end; /* An empty bound restricts nothing. */
	uint32_t limit;			 /* Rows; 0: all. */
	bool reverse, keys_only;
};

/* The kind of the part that leads a scan's conditions in a client, and is never sent (client/txn/scan.h). Any kind that
 * has a value and is no condition would do. */
enum { TXN_SCAN_REQUEST = TXN_PUT };

extern const char txn_range_too_wide[]; /* The message if a prefix is in no single subject or hash tag. */

/* Counts a row. The order of rows does not matter. */
void txn_range_add_row(struct txn_range *range, struct bytes key, uint64_t version);
/* Internal rows, such as the chunks of a large value, are in no range. */
bool txn_range_has(const struct txn_range *range, struct bytes key);
/* The part borrows `value`. */
struct txn_part txn_range_part(const struct txn_range *range, uint8_t value[TXN_RANGE_VALUE_MAX]);
bool txn_range_of(const struct txn_part *part, struct txn_range *range) MUST; /* False: malformed. */

#endif
