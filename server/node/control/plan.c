/* server/plan.c: what a change would do: MESSAGE_ADMIN `plan`, to meta's leader, with the body of a `change`. The
 * change is applied, by the code that would apply it, to a copy of the map, and the answer is that copy, as a
 * MAP_REPLY: the map as it would be, its epoch one above that of the map it was made from, or the same when nothing
 * would change. Refused: the reply of a refused change. Nothing enters the log, and nothing is kept.
 *
 * The copy is as large as a map may be, rare, and freed at once; untouched pages of it cost nothing. */
#include "server/node/core.h"
#include "server/node/verbs.h"

#include <stdlib.h>

#include "base/buffer.h"
#include "server/node/control/admin.h"
#include "server/node/autopilot/autopilot.h"

static bool answer_map(struct node *node, uint64_t connection, uint64_t request, const struct cluster_map *map)
{
	struct message reply = { .kind = MESSAGE_MAP_REPLY, .request = request };
	struct buffer *bytes = map_packed(map);

	if (bytes == NULL)
		return false;
	reply.map_reply.epoch = map->epoch;
	reply.map_reply.map = buffer_bytes(bytes);
	node_reply(node, connection, &reply);
	buffer_unref(bytes);
	return true;
}

/* False: no memory. */
static bool plan(struct node *node, uint64_t connection, uint64_t request, struct change *change)
{
	struct meta_result result;
	void *memory = calloc(1, cluster_map_size(&map_limits_default));
	struct cluster_map *map = memory == NULL ? NULL : cluster_map_init(memory, &map_limits_default);
	bool done = map != NULL && cluster_map_copy(node_meta_map(node), map);

	if (done) {
		change->dry_run = false;
		change->now_us = node_time(node).wall_us;
		if (change->kind !=
			CHANGE_APPLY) /* That has the client's list, as when it is applied with the plan's ID. */
			admin_name_away(node, change);
		if (meta_prepare(map, change, &result) && autopilot_check_room(node, change, &result))
			meta_apply(map, change, &result);
		if (result.status == STATUS_OK)
			done = answer_map(node, connection, request, map);
		else
			admin_answer_judged(node, connection, request, &result);
	}
	free(memory);
	return done;
}

void plan_requested(struct node *node, const struct verb_call *call)
{
	struct change change;
	void *memory = NULL;
	enum status status;

	if (node_meta(node) == NULL || !driver_leads(node_meta(node)->driver)) {
		admin_not_leader(node, call->connection, call->request);
		return;
	}
	status = admin_change_decode(call->body, &change, &memory);
	if (status != STATUS_OK)
		verb_reply(node, call, status,
			"cannot decode the change; check that domctl and the node have the same version");
	else if (!change_has_trait(change.kind, CHANGE_PLANNABLE))
		verb_reply(node, call, STATUS_DENIED, "only policy and placement changes can be planned");
	else if (!plan(node, call->connection, call->request, &change))
		verb_reply(node, call, STATUS_BUSY, "this node is out of memory");
	free(memory);
}
