/* See damage.h. */
#include "server/node/health/damage.h"

#include "base/log.h"
#include "server/node/core.h"

enum { DAMAGE_RECORDS_MAX = 64 };

struct damage_records {
	struct damage at[DAMAGE_RECORDS_MAX];
	unsigned count;
};

void damage_found(struct node *node, const struct damage *damage)
{
	struct damage_records *records = damage_state(node);

	log_warn("found damage on the disk", LOG_H("group", damage->shard), LOG_S("detail", damage->detail));
	if (records->count < DAMAGE_RECORDS_MAX) {
		records->at[records->count] = *damage;
		records->at[records->count++].detail = NULL;
	}
}

void damage_repaired(struct node *node, enum damage_part part, uint64_t shard)
{
	struct damage_records *records = damage_state(node);

	for (unsigned i = 0; i < records->count; i++)
		records->at[i].repaired |= records->at[i].part == part && records->at[i].shard == shard;
}

bool damage_unacknowledged(const struct node *node, enum damage_cause cause, uint64_t shard)
{
	const struct damage_records *records = damage_state(node);

	for (unsigned i = 0; i < records->count; i++)
		if (records->at[i].cause == cause && records->at[i].shard == shard)
			return true;
	return false;
}

const struct service damage_service = { .stage = SERVICE_KEYS, .state_size = sizeof(struct damage_records) };
