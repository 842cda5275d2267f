/* See server/node/access/erase_rights.h. */
#include "server/node/access/erase_rights.h"

#include "policy/map/subject.h"

static bool may_erase(const struct access_caller *caller, uint8_t right, struct bytes prefix)
{
	const uint8_t needed = right | access_erasure_right(caller->table);

	return (access_rights(caller, prefix) & needed) == needed;
}

/* Purging the former homes of a moved subject excludes nothing from backups, so it needs no right to erase. */
uint8_t erase_rights_missing(const struct access_caller *caller, const struct erase_request *request, struct bytes name)
{
	const uint8_t erase = request->kind == ERASE_OLD_HOME ? 0 : access_erasure_right(caller->table);

	if (name.size > 0)
		return (ACCESS_WRITE | erase) & (uint8_t)~access_rights(caller, name);
	if (!access_any_under(caller, ACCESS_WRITE | ACCESS_HOME, name))
		return ACCESS_WRITE;
	return erase == 0 || access_any_under(caller, erase, name) ? 0 : erase;
}

/* A node cannot tell which binding a hash belongs to, so the caller needs the right on all that use the policy. An
 * exact binding has no prefix, so it needs the right on every key. So does a policy without bindings, whose backups may
 * hold any key. */
static bool covers_policy(
	const struct cluster_map *map, const struct access_caller *caller, uint64_t policy, bool of_subject)
{
	const uint8_t right = of_subject ? ACCESS_HOME : ACCESS_WRITE;
	bool bound = false;

	for (const struct map_binding *at = map->bindings; at < map->bindings + map->binding_count; at++) {
		if (at->subject != SUBJECT_NONE ? !subject_may_live_in(at, policy) : of_subject || at->policy != policy)
			continue;
		if (!may_erase(caller, right, bytes_of(at->prefix, at->exact ? 0 : at->prefix_size)))
			return false;
		bound = true;
	}
	return bound || may_erase(caller, right, bytes_of(NULL, 0));
}

bool erase_rights_cover(const struct cluster_map *map, const struct access_caller *caller,
	const struct erase_request *request, struct bytes name, uint64_t policy)
{
	if (name.size == 0)
		return covers_policy(map, caller, policy, request->kind == ERASE_SUBJECT);
	return may_erase(caller, ACCESS_WRITE, name) &&
	       hash128_equal(hash_keyed(name, map->hash_secret), request->name_hash);
}
