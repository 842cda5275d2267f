/* Lets a new cluster adopt the hash secret of a backup, whose subjects and exact bindings are known only by their keyed
 * hashes. Replicas keep the secret that they were created with, so this is possible only before the first policy. */
#include "replication/meta/meta_internal.h"

static bool apply_hash_secret(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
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
static bool apply_alias_secret(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	(void)result;
	*changed = !map->has_alias_secret;
	if (*changed && !change->dry_run) {
		map->has_alias_secret = true;
		memcpy(map->alias_secret, change->alias_secret, sizeof(map->alias_secret));
	}
	return true;
}

static const struct level_refusal no_restores = {
	.status = STATUS_CONFLICT,
	.reason = "a restore needs feature level 2",
	.fix = "run `domctl cluster upgrade finalize`",
};
static const struct level_refusal no_aliases = {
	.status = STATUS_CONFLICT,
	.reason = "aliases need feature level 3",
	.fix = "run `domctl cluster upgrade finalize`",
};

META_HANDLER(CHANGE_HASH_SECRET, apply_hash_secret, .below_level = &no_restores);
META_HANDLER(CHANGE_ALIAS_SECRET, apply_alias_secret, .below_level = &no_aliases);
