/* The scans that a transaction remembers, so that dom_txn_snapshot() can repeat them. Each is a part of kind
 * TXN_SCAN_REQUEST, which leads the scan's conditions in dom_call_condition() and is never sent. */
#ifndef DOMICILE_CLIENT_TXN_SCAN_H
#define DOMICILE_CLIENT_TXN_SCAN_H

#include "client/domicile.h"
#include "wire/txn_range.h"

enum { TXN_SCAN_REQUEST_MAX = 4 + TXN_RANGE_VALUE_MAX };

/* Takes the keys from `wanted`, and the limit and flags from `range`. The part borrows the prefix and `value`. */
struct txn_part txn_scan_request_part(
	const struct txn_range *wanted, const dom_range *range, uint8_t value[TXN_SCAN_REQUEST_MAX]);
/* The range borrows from the part. False: the part is no scan request. */
bool txn_scan_request_of(const struct txn_part *part, dom_range *range) MUST;
/* dom_txn_scan(), for a range from a JSON document. */
dom_call *client_txn_scan(const dom_txn *txn, const struct txn_range_query *query, const dom_options *options) MUST;

#endif
