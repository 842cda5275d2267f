/* Does the node's share of the running finalization step (policy/upgrade/steps.h), and reports each finished unit to
 * meta until the map has moved on. Runs on the event loop. */
#include "base/time_units.h"
#include "policy/upgrade/steps.h"
#include "server/node/backup/records.h"
#include "server/node/core.h"
#include "server/node/meta_change.h"

enum { POLL_MS = 250 };

/* Does what it can, and returns true once the unit is done. It is called again within POLL_MS, or at a time that it
 * gives to node_wake(). It must not rely on anything that it did before a restart. */
typedef bool finalization_work_fn(struct node *node, uint64_t unit);

static finalization_work_fn *const work[FINALIZATION_STEPS] = {
	[FINALIZATION_NODE_ERASURES] = record_convert_node,
	[FINALIZATION_TARGET_ERASURES] = record_convert_target,
};

struct finalization_reports {
	uint64_t send_ns; /* The earliest time of the next report. */
};

static void run(struct node *node)
{
	struct finalization_reports *reports = finalization_state(node);
	const struct cluster_map *map = node_map_in_force(node);
	const uint64_t awaited = finalization_awaited_unit(map);
	const uint8_t step = map->finalization.step;
	bool done = false;

	if (step == FINALIZATION_DONE)
		return;
	node_wake(node, SERVICE_ID(finalization), node_now_ns(node) + POLL_MS * MS_NS);
	for (uint64_t unit = awaited; node_running(node) && unit != 0; unit = finalization_unit_from(map, unit + 1))
		if (finalization_may_work(map, node_self(node), unit) && work[step](node, unit) && unit == awaited)
			done = true;
	if (!done || node_now_ns(node) < reports->send_ns)
		return;
	reports->send_ns = node_now_ns(node) + POLL_MS * MS_NS;
	meta_send_change(node,
		&(struct change){ .kind = CHANGE_UNIT_FINALIZED, .finalized = { node_self(node), step, awaited } });
}

static void map_changed(struct node *node)
{
	if (node_map_in_force(node)->finalization.step != FINALIZATION_DONE)
		node_wake(node, SERVICE_ID(finalization), 0);
}

const struct service finalization_service = {
	.stage = SERVICE_ENGINES_OPEN,
	.state_size = sizeof(struct finalization_reports),
	.woken = run,
	.map_changed = map_changed,
	.tick = map_changed, /* A node may start with such a map, and get no newer one. */
};
