/* See own_home.h. */
#include "policy/consent/own_home.h"

#include <assert.h>

#include "policy/map/reach.h"
#include "policy/map/resolve.h"

static bool is_within(region_set inner, region_set outer)
{
	return (inner & ~outer) == 0;
}

/* Empty if the place is in no registered region. */
static region_set region_of(const struct cluster_map *map, const struct place *place)
{
	struct site site;

	if (place->text[0] == '\0' || !map_resolve_site(map, place, &site))
		return 0;
	return (region_set)1 << (map_region_of(map, &site.place) - map->regions);
}

/* The regions that all homes with a copy in `region` have in common. */
static region_set shared_by_homes_in(
	const struct cluster_map *map, const struct map_binding *binding, region_set region)
{
	region_set shared = UINT64_MAX;

	for (unsigned i = 0; i < binding->among_count; i++) {
		const struct policy *home = map_policy_find(map, binding->among[i]);
		const region_set stores = home != NULL ? reach_regions(map, home, REACH_STORE) : 0;

		if ((stores & region) != 0)
			shared &= stores;
	}
	return shared;
}

/* SO5: a client skips a silent owned home only to use a home inside that home's regions, or the caller's own home. A
 * home is the caller's own if all of these hold:
 *
 * - It stores in the caller's region. For a front end, the caller is its user and not its node.
 * - It shares no region with the silent home. A home that stores everywhere is nobody's own.
 * - It lies inside every other home that stores in the caller's region, or inside the regions that may read the silent
 *   home. */
bool home_is_usable_without(const struct cluster_map *map, const struct map_binding *binding, const struct policy *home,
	const struct policy *silent, const struct place *caller)
{
	const region_set stores = reach_regions(map, home, REACH_STORE);
	const region_set guarded = reach_regions(map, silent, REACH_STORE);
	const region_set origin = region_of(map, caller);

	assert(home->id != silent->id);
	if (is_within(stores, guarded))
		return true;
	if ((stores & origin) == 0 || (stores & guarded) != 0)
		return false;
	return is_within(stores, shared_by_homes_in(map, binding, origin)) ||
	       is_within(stores, reach_regions(map, silent, REACH_READ));
}

bool home_is_local(const struct cluster_map *map, const struct policy *home, const struct place *caller)
{
	return (reach_regions(map, home, REACH_STORE) & region_of(map, caller)) != 0;
}
