/* Samples the commit index of the groups that this node leads. */
#include "server/node/telemetry/lag.h"

#include "server/node/core.h"

struct lag_samples {
	uint64_t term;	   /* Term in which this replica took the samples as leader. */
	uint64_t latest;   /* Commit index at the last tick. */
	uint64_t previous; /* Commit index at the tick before; 0 if that was in another term. */
	uint64_t pending;  /* The first uncommitted index at the last tick; 0 if there was none. */
	bool stalled;	   /* The tick before had the same. */
};

static void lag_tick(struct node *node)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);
		struct group_status status;

		if (hosted == NULL || !driver_leads(hosted->driver))
			continue;
		status = group_status(driver_group(hosted->driver), node_now_ns(node));
		const uint64_t pending = status.last > status.commit ? status.commit + 1 : 0;

		hosted->lag->stalled =
			pending != 0 && pending == hosted->lag->pending && hosted->lag->term == status.term;
		hosted->lag->pending = pending;
		hosted->lag->previous = hosted->lag->term == status.term ? hosted->lag->latest : 0;
		hosted->lag->latest = status.commit;
		hosted->lag->term = status.term;
	}
}

uint64_t lag_due_index(const struct node *node, const struct hosted *hosted)
{
	/* A new leader does not know its followers' positions until it has probed them. */
	uint64_t term = group_status(driver_group(hosted->driver), node_now_ns(node)).term;

	return term == hosted->lag->term ? hosted->lag->previous : 0;
}

bool lag_is_stalled(const struct node *node, const struct hosted *hosted)
{
	const struct group_status status = group_status(driver_group(hosted->driver), node_now_ns(node));

	return hosted->lag->stalled && status.term == hosted->lag->term && status.commit < hosted->lag->pending;
}

bool lag_is_behind(const struct node *node, const struct hosted *hosted, uint64_t replica)
{
	struct group_progress progress;

	return group_progress(driver_group(hosted->driver), replica, &progress) &&
	       progress.match < lag_due_index(node, hosted);
}

const struct service lag_service = {
	.replica_size = sizeof(struct lag_samples),
	.tick = lag_tick,
};
