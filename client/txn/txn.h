/* Builds a dom_txn from parts, for the tools and the front ends. Not exported from the shared library. */
#ifndef DOMICILE_CLIENT_TXN_H
#define DOMICILE_CLIENT_TXN_H

#include "client/domicile.h"
#include "wire/txn.h"

void client_txn_add(dom_txn *txn, const struct txn_part *part);
uint64_t client_txn_shard(dom_client *client, struct bytes key); /* client_embed_shard(), for any thread. */

#endif
