/* See server/node/access/erase_rights.h. */
#include "server/node/access/erase_rights.h"

#include "policy/map/subject.h"

static bool may_write(const struct access_caller *caller, struct bytes prefix)
{
	return (access_rights(caller, prefix) & ACCESS_WRITE) != 0;
}

bool erase_rights_admit(const struct access_caller *caller, struct bytes name)
{
	return name.size > 0 ? may_write(caller, name) : access_any_under(caller, ACCESS_WRITE | ACCESS_HOME, name);
}

/* A node cannot tell which binding a hash belongs to, so the caller needs the right on all that use the policy. An
 * exact binding has no prefix, so it needs the right on every key. So does a policy without bindings, whose backups may
 * hold any key. */
static bool covers_policy(
	const struct cluster_map *map, const struct access_caller *caller, uint64_t policy, bool of_subject)
{
	const unsigned right = of_subject ? ACCESS_HOME : ACCESS_WRITE;
	bool bound = false;

	for (const struct map_binding *at = map->bindings; at < map->bindings + map->binding_count; at++) {
		if (at->subject != SUBJECT_NONE ? !subject_may_live_in(at, policy) : of_subject || at->policy != policy)
			continue;
		if ((access_rights(caller, bytes_of(at->prefix, at->exact ? 0 : at->prefix_size)) & right) == 0)
			return false;
		bound = true;
	}
	return bound || (access_rights(caller, bytes_of(NULL, 0)) & right) != 0;
}

bool erase_rights_cover(const struct cluster_map *map, const struct access_caller *caller,
	const struct erase_request *request, struct bytes name, uint64_t policy)
{
	if (name.size == 0)
		return covers_policy(map, caller, policy, request->kind == ERASE_SUBJECT);
	return may_write(caller, name) && hash128_equal(hash_keyed(name, map->hash_secret), request->name_hash);
}
