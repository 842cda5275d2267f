/* See replication/meta/meta_access.h. */
#include "replication/meta/meta_access.h"

#include "replication/meta/meta_internal.h"

bool meta_access_supported(const struct cluster_map *map, struct meta_result *result)
{
	if (map_feature(map, FEATURE_ACCESS))
		return true;
	return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("access control needs feature level 2"),
		TEXTS("upgrade all nodes, then run `domctl cluster upgrade finalize`"));
}

bool meta_apply_access(struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	uint8_t digest[SHA256_SIZE];
	const char *why;

	if (!meta_access_supported(map, result))
		return false;
	const enum status status = access_change_check(&map->access, &change->access, &why);
	if (status == STATUS_DENIED)
		return meta_refuse(result, STATUS_INVALID, 0, TEXTS(why), TEXTS("assign it to another one first"));
	if (status != STATUS_OK)
		return meta_refuse(result, status, 0, TEXTS(why),
			TEXTS(status == STATUS_TOO_LARGE ? "use fewer or shorter prefixes" : "run the command again"));
	access_change_digest(&map->access, &change->access, digest);
	*changed = memcmp(digest, map->access.digest, sizeof(digest)) != 0;
	if (*changed && !change->dry_run)
		access_change_apply(&map->access, &change->access, map->epoch + 1);
	return true;
}
