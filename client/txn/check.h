/* What dom_txn_check() and dom_txn_snapshot() share. `call` is their composite. Runs on the loop. */
#ifndef DOMICILE_CLIENT_TXN_CHECK_H
#define DOMICILE_CLIENT_TXN_CHECK_H

#include "client/client_internal.h"

dom_options txn_check_read_options(const struct dom_call *call); /* For a child that reads. They borrow from it. */
/* Frees the transaction, which has only conditions, and returns a child that commits it with read access. The child
 * has not been submitted. NULL: no memory. */
struct dom_call *txn_check_child(const struct dom_call *call, dom_txn *txn);
void txn_check_end_like(struct dom_call *call, const struct dom_call *child);

#endif
