/* What meta does with each kind of change. Every row of policy/map/change_kind.h needs a META_HANDLER() in the file of
 * its feature, or the program does not link. Internal to meta. Pure. */
#ifndef DOMICILE_REPLICATION_META_META_HANDLER_H
#define DOMICILE_REPLICATION_META_META_HANDLER_H

#include "replication/meta/meta.h"

#define META_FINALIZE_UPGRADE "upgrade every node, then run `domctl cluster upgrade finalize`"

/* The answer to a change whose feature level the cluster has not reached. */
struct level_refusal {
	enum status status;
	const char *reason, *fix;
	bool names_level; /* The cluster's level is appended to the reason. */
};

/* Each function returns false if it refuses the change. It has then filled `result` and left the map as it was. */
struct meta_handler {
	const struct level_refusal *below_level; /* Required if the kind's row has a feature. */
	/* Optional. Runs before the leader proposes an administrator's change, and again before `apply`. */
	bool (*check)(const struct cluster_map *map, const struct change *change, struct meta_result *result);
	/* Optional. Runs only before the leader proposes, and may edit the change. Unlike the other two, it may differ
	 * between versions. */
	bool (*prepare)(const struct cluster_map *map, struct change *change, struct meta_result *result);
	/* Changes nothing in a dry run. Clears *changed if the map is already as the change asks; the epoch then stays.
	 */
	bool (*apply)(struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed);
};

/* Takes the kind, its `apply`, and any other fields by name. */
#define META_HANDLER(kind, function, ...)                                                                              \
	const struct meta_handler meta_handler_of_##kind = { .apply = (function), __VA_ARGS__ }
#define META_HANDLER_DECLARE(kind, ...) extern const struct meta_handler meta_handler_of_##kind;
CHANGE_KIND_LIST(META_HANDLER_DECLARE)

const struct meta_handler *meta_handler(uint8_t kind); /* NULL for an unknown kind. */

/* Checks the kind's feature level, and calls its `check`. */
bool meta_check_change(const struct cluster_map *map, const struct change *change, struct meta_result *result);
/* The same, and then its `apply`. This is the middle of meta_apply(), for one change that consists of another. */
bool meta_dispatch(struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed);

#endif
