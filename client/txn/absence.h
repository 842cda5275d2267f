/* Reads and transactions that depend on a key having been absent throughout, as WATCH does. Feature level 2. Not
 * exported from the shared library. */
#ifndef DOMICILE_CLIENT_ABSENCE_H
#define DOMICILE_CLIENT_ABSENCE_H

#include "base/bytes.h"
#include "client/domicile.h"
#include "client/routing/txn/absence.h"

/* One strong read of each key, without values and not as of one instant. NULL: no memory. */
DOM_MUST dom_call *client_read_absences(
	dom_client *client, const dom_bytes *keys, size_t count, const dom_options *options);
/* For keys[row], after DOM_OK. Valid until the call is freed. */
const struct key_absence *client_call_absence(const dom_call *call, size_t row);
/* The commit fails with DOM_CONFLICT unless the key has been absent ever since that read. These precede all other
 * parts, of which there must be one. They cost the commit a further write and a read. */
void client_txn_expect_absence(dom_txn *txn, struct bytes key, const struct key_absence *since);

#endif
