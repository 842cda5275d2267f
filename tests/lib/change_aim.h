/* For tests that build a change of every kind. */
#ifndef DOMICILE_TESTS_LIB_CHANGE_AIM_H
#define DOMICILE_TESTS_LIB_CHANGE_AIM_H

#include <stdio.h>
#include <string.h>

#include "policy/map/change.h"

/* Makes the change one about this node or shard, if its kind is about either. */
static inline void change_aim(struct change *change, uint64_t node, uint64_t shard)
{
	const struct change_info *info = change_info(change->kind);

	if (info->node_at != 0)
		memcpy((uint8_t *)change + info->node_at, &node, sizeof(node));
	if (info->shard_at != 0)
		memcpy((uint8_t *)change + info->shard_at, &shard, sizeof(shard));
}

/* The same for the kinds that name a region. */
static inline void change_aim_at_region(struct change *change, const char *name)
{
	if (change->kind == CHANGE_REGION_STATE || change->kind == CHANGE_REGION_REMOVE)
		(void)snprintf(change->drain.region, sizeof(change->drain.region), "%s", name);
	if (change->kind == CHANGE_AUTHORITY)
		(void)snprintf(change->rotation.region, sizeof(change->rotation.region), "%s", name);
}

#endif
