/* What the offline copy in rebind.c shares with the online copy. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_REBIND_H
#define DOMICILE_SERVER_NODE_PLACEMENT_REBIND_H

#include "server/node/node_internal.h"

/* Where the operation takes a key of `source`. MOVE_NOWHERE also if that would loosen the key's rules. */
enum map_move rebind_route(const struct cluster_map *map, const struct map_operation *operation,
	const struct map_shard *source, struct bytes key, const struct map_shard **to);
/* The node to send keys for `shard` to: the hint if it may hold them, else one voter per try. 0 if there is none. */
uint64_t rebind_choose_node(struct node *node, const struct map_shard *shard, uint64_t hint, uint32_t tries);
/* True once the ledger durably records that keys go to `shard` through `peer`, or come from there. */
bool rebind_in_ledger(struct node *node, struct hosted *hosted, uint64_t operation, const struct map_shard *shard,
	uint64_t peer, bool sent);
/* Sends an ADOPT or its reply to a node, which may be this one. */
void rebind_send(struct node *node, uint64_t to, const struct message *message);

#endif
