/* Applies edits of the access table (policy/map/access_table.h). Pure. */
#include "replication/meta/meta_internal.h"

static bool apply_access(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	uint8_t digest[SHA256_SIZE];
	const char *why;

	if (!map_feature(map, FEATURE_ERASE_RIGHT) &&
		access_needs_level_5(&change->access.settings, change->access.records))
		return meta_refuse(result, STATUS_INVALID, 0, TEXTS(ACCESS_NEEDS_LEVEL_5),
			TEXTS("upgrade all nodes, then run `domctl cluster upgrade finalize`"));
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

static const struct level_refusal below_level = {
	.status = STATUS_CONFLICT,
	.reason = "access control needs feature level 2",
	.fix = "upgrade all nodes, then run `domctl cluster upgrade finalize`",
};

META_HANDLER(CHANGE_ACCESS, apply_access, .below_level = &below_level);
