/* Samples the commit index of the groups that this node leads. */
#include "server/node/telemetry/lag.h"

#include "server/node/node_internal.h"

void lag_tick(struct node *node)
{
	for (size_t i = 0; i < node->table_size; i++) {
		struct hosted *hosted = node->table[i];
		struct group_status status;

		if (hosted == NULL || !driver_leads(hosted->driver))
			continue;
		status = group_status(driver_group(hosted->driver), node->time.now_ns);
		hosted->lag.previous = hosted->lag.term == status.term ? hosted->lag.latest : 0;
		hosted->lag.latest = status.commit;
		hosted->lag.term = status.term;
	}
}

uint64_t lag_due_index(const struct node *node, const struct hosted *hosted)
{
	/* A new leader does not know its followers' positions until it has probed them. */
	uint64_t term = group_status(driver_group(hosted->driver), node->time.now_ns).term;

	return term == hosted->lag.term ? hosted->lag.previous : 0;
}

bool lag_is_behind(const struct node *node, const struct hosted *hosted, uint64_t replica)
{
	struct group_progress progress;

	return group_progress(driver_group(hosted->driver), replica, &progress) &&
	       progress.match < lag_due_index(node, hosted);
}
