/* The binding changes that have moved keys between policies, and that the map no longer lists. Only the nodes' ledgers
 * still show them, without saying which keys were moved. */
#ifndef DOMICILE_TOOLS_AUDIT_FORGOTTEN_MOVES_H
#define DOMICILE_TOOLS_AUDIT_FORGOTTEN_MOVES_H

#include "policy/ledger_record.h"
#include "policy/map/map.h"

/* All zero is empty. */
struct forgotten_moves {
	struct forgotten_move {
		uint64_t source, target; /* Policy IDs, which differ. No pair occurs twice. */
		uint64_t until_us;	 /* Unix time by which the last such move had ended. */
	} * at;
	size_t count;
	struct shard_policy {
		uint64_t shard, policy;
	} * shards; /* Of the replicas whose creation has been seen. */
	size_t shard_count;
};

/* Takes each ledger's records in order. */
void forgotten_moves_add(
	struct forgotten_moves *moves, const struct cluster_map *map, const struct ledger_record *record);
void forgotten_moves_clear(struct forgotten_moves *moves);

#endif
