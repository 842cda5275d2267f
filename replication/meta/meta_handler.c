/* See meta_handler.h. */
#include "replication/meta/meta_handler.h"

#include <assert.h>

#include "replication/meta/meta_internal.h"

#define HANDLER_ROW(kind, ...) [kind] = &meta_handler_of_##kind,
static const struct meta_handler *const handlers[CHANGE_KIND_LAST + 1] = { CHANGE_KIND_LIST(HANDLER_ROW) };

const struct meta_handler *meta_handler(uint8_t kind)
{
	return change_kind_is_known(kind) ? handlers[kind] : NULL;
}

static bool refuse_level(const struct cluster_map *map, const struct level_refusal *refusal, struct meta_result *result)
{
	assert(refusal != NULL);
	if (!refusal->names_level)
		return meta_refuse(result, refusal->status, 0, TEXTS(refusal->reason), TEXTS(refusal->fix));
	return meta_refuse(result, refusal->status, 0,
		TEXTS(refusal->reason, ", and the cluster is at level ", meta_number(map->feature_level).text),
		TEXTS(refusal->fix));
}

bool meta_check_change(const struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	const struct meta_handler *handler = meta_handler(change->kind);

	if (handler == NULL)
		return meta_refuse(result, STATUS_INVALID, 0,
			TEXTS("this version does not support the requested change"), TEXTS("upgrade this node"));
	if (!map_feature(map, change_info(change->kind)->feature))
		return refuse_level(map, handler->below_level, result);
	return handler->check == NULL || handler->check(map, change, result);
}

bool meta_dispatch(struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	return meta_check_change(map, change, result) &&
	       meta_handler(change->kind)->apply(map, change, result, changed);
}
