/* Limits the memory that intents, locks and transaction records take on a node, by refusing new pieces before they are
 * proposed. Applying an entry never asks, because replicas would answer differently. See
 * docs/internals/transactions.md.
 *
 * No clock or allocation. A zeroed struct is empty. */
#ifndef DOMICILE_SERVER_NODE_TXN_MEMORY_H
#define DOMICILE_SERVER_NODE_TXN_MEMORY_H

#include "wire/command_txn.h"

struct txn_memory {
	uint64_t held;		  /* Bytes in all replicas' tables. The drivers update it. */
	uint64_t proposed;	  /* Bytes of the pieces that this node has admitted and not answered. */
	uint64_t oldest_first_us; /* `first_us` of the oldest transaction that has sent a large piece lately. */
	uint64_t oldest_until_ns; /* From then on, there is no such transaction. */
	struct txn_id oldest_id;  /* Its latest attempt. */
};

/* `memory_size` is the node's `memory` setting. */
uint64_t txn_memory_limit(uint64_t memory_size);
/* What a node with this many bytes in use has room for. */
enum txn_room txn_memory_room(uint64_t used, uint64_t memory_size);
/* Whether a PREPARE or LOCK of `size` bytes fits. `room` is the least of any replica of its shard. */
bool txn_memory_admits(
	struct txn_memory *memory, const struct txn_step *step, size_t size, enum txn_room room, uint64_t now_ns);
/* For each COMMIT that arrives. */
void txn_memory_committed(struct txn_memory *memory, struct txn_id id);

#endif
