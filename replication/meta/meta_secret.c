/* Lets a new cluster adopt the hash secret of a backup, whose subjects and exact bindings are known only by their keyed
 * hashes. Replicas keep the secret that they were created with, so this is possible only before the first policy. */
#include "replication/meta/meta_internal.h"

bool meta_hash_secret_supported(const struct cluster_map *map, struct meta_result *result)
{
	return map_feature(map, FEATURE_BACKUP) ||
	       meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("a restore needs feature level 2"),
		       TEXTS("run `domctl cluster upgrade finalize`"));
}

bool meta_apply_hash_secret(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	if (!meta_hash_secret_supported(map, result))
		return false;
	*changed = memcmp(map->hash_secret, change->hash_secret, sizeof(map->hash_secret)) != 0;
	if (*changed && (map->policy_count > 0 || map->shard_count > 0))
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("the hash secret cannot change once the cluster has a policy"),
			TEXTS("run the restore again"));
	if (!change->dry_run)
		memcpy(map->hash_secret, change->hash_secret, sizeof(map->hash_secret));
	return true;
}

/* The first proposal wins, because index rows cannot be found under another secret. */
bool meta_apply_alias_secret(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	if (!map_feature(map, FEATURE_ALIASES))
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("aliases need feature level 3"),
			TEXTS("run `domctl cluster upgrade finalize`"));
	*changed = !map->has_alias_secret;
	if (*changed && !change->dry_run) {
		map->has_alias_secret = true;
		memcpy(map->alias_secret, change->hash_secret, sizeof(map->alias_secret));
	}
	return true;
}
