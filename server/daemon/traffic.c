/* server/traffic.c: see server/traffic.h. */
#include "server/daemon/traffic.h"

struct region_traffic *traffic_of(struct traffic *traffic, const struct place *node)
{
	if (place_depth(node) < 3)
		return NULL;
	struct place region = place_prefix(node, place_depth(node) - 2);
	for (uint32_t i = 0; i < traffic->count; i++) {
		if (place_equal(&traffic->at[i].region, &region))
			return &traffic->at[i];
	}
	if (traffic->count == MAP_REGIONS_MAX)
		return NULL;
	traffic->at[traffic->count] = (struct region_traffic){ .region = region };
	return &traffic->at[traffic->count++];
}

void traffic_add(struct traffic *traffic, const struct place *node, struct connection_traffic of)
{
	struct region_traffic *region = traffic_of(traffic, node);
	if (!region)
		return;
	region->sent += of.sent;
	region->received += of.received;
}
