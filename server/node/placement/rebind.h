/* What the offline copy in rebind.c shares with the online copy. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_REBIND_H
#define DOMICILE_SERVER_NODE_PLACEMENT_REBIND_H

#include "server/node/node_internal.h"

/* Where the operation takes a key of `source`. MOVE_NOWHERE also if that would loosen the key's rules. */
enum map_move rebind_route(const struct cluster_map *map, const struct map_operation *operation,
	const struct map_shard *source, struct bytes key, const struct map_shard **to);

#endif
