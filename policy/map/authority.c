/* policy/map/authority.c: whose signatures count, by the cluster map (policy/map/map.h has the states). */
#include <string.h>

#include "policy/map/map.h"

static bool is(const struct map_authority *authority, const uint8_t spki_sha256[32])
{
	return memcmp(authority->spki_sha256, spki_sha256, sizeof(authority->spki_sha256)) == 0;
}

bool map_authority_counts(const struct cluster_map *map, const struct map_region *region, const uint8_t spki_sha256[32])
{
	const struct map_successor *successor = region ? &region->successor : &map->admin_successor;
	const uint8_t *in_force = region ? region->spki_sha256 : map->admin.spki_sha256;
	if (memcmp(in_force, spki_sha256, sizeof(region->spki_sha256)) == 0)
		return true;
	return successor->since_epoch != 0 && is(&successor->authority, spki_sha256);
}
