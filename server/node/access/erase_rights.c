/* See server/node/access/erase_rights.h. */
#include "server/node/access/erase_rights.h"

#include "policy/subject.h"

static bool may_write(const struct access_caller *caller, struct bytes prefix)
{
	return (access_rights(caller, prefix) & ACCESS_WRITE) != 0;
}

bool erase_rights_admit(const struct access_caller *caller, struct bytes name)
{
	return name.size > 0 ? may_write(caller, name) : access_any_under(caller, ACCESS_WRITE | ACCESS_HOME, name);
}

/* An exact binding has no prefix, so it needs the right on every key. So does a policy without bindings, whose backups
 * may hold any key. */
static bool writes_whole_policy(const struct cluster_map *map, const struct access_caller *caller, uint64_t policy)
{
	bool bound = false;

	for (const struct map_binding *at = map->bindings; at < map->bindings + map->binding_count; at++) {
		if (at->subject != SUBJECT_NONE ? !subject_may_live_in(at, policy) : at->policy != policy)
			continue;
		if (!may_write(caller, bytes_of(at->prefix, at->exact ? 0 : at->prefix_size)))
			return false;
		bound = true;
	}
	return bound || may_write(caller, bytes_of(NULL, 0));
}

bool erase_rights_cover(const struct cluster_map *map, const struct access_caller *caller,
	const struct erase_request *request, struct bytes name, uint64_t policy)
{
	if (name.size == 0)
		return writes_whole_policy(map, caller, policy);
	return may_write(caller, name) && hash128_equal(hash_keyed(name, map->hash_secret), request->name_hash);
}
