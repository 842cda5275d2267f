/* server/traffic.h: what goes between this node and the others, by region: for metrics. Connections know their own;
 * what those that ended had is kept here. A region that has left the cluster keeps its numbers until the process ends,
 * for a counter never goes back. The loop's thread. */
#ifndef DOMICILE_SERVER_TRAFFIC_H
#define DOMICILE_SERVER_TRAFFIC_H

#include "policy/map/map.h"
#include "wire/connection.h"

struct region_traffic {
	struct place region;
	uint64_t sent, received, queued; /* bytes */
	uint32_t connected;		 /* nodes that this one has dialled */
};
struct traffic {
	uint32_t count;
	struct region_traffic at[MAP_REGIONS_MAX];
};
/* Of the region that the node is in; NULL: too many regions were seen. */
struct region_traffic *traffic_of(struct traffic *traffic, const struct place *node);
void traffic_add(struct traffic *traffic, const struct place *node, struct connection_traffic of);

#endif
