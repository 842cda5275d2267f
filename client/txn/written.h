/* Lists the keys that a transaction has written, for the results of HTTP and `domctl key txn`. Any thread. */
#ifndef DOMICILE_CLIENT_TXN_WRITTEN_H
#define DOMICILE_CLIENT_TXN_WRITTEN_H

#include "client/domicile.h"
#include "wire/txn.h"

struct txn_writes {
	dom_call *const *scans; /* The finished scans whose rows were deleted first. */
	uint32_t scan_count;
	const struct txn_part *parts; /* Conditions among them are skipped. */
	uint32_t part_count;
};

/* Each key once, in the order of the last writes. The caller frees the array, which borrows the keys. NULL: no memory.
 */
struct bytes *txn_written_keys(const struct txn_writes *writes, size_t *count) MUST;

#endif
