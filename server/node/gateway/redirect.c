/* Sends clients away from a follower that is falling behind, since a request that waits for its log or its map may wait
 * for hours. Clients try another replica after NOT_LEADER, while they would repeat a write that got BUSY. This comes
 * before any other check, and reveals only the shard's leader. Runs on the event loop. */
#include "server/node/gateway/request.h"
#include "server/node/conditions.h"

static bool should_redirect(const struct node *node, const struct hosted *hosted, const struct message_request *ask)
{
	const bool bad_disk =
		node_condition_active(node, CONDITION_DISK_FULL) || node_condition_active(node, CONDITION_DISK_SLOW);

	if (!bad_disk && ask->map_epoch <= node_map_in_force(node)->epoch)
		return false;
	if (driver_leads(hosted->driver) || ask->listing.snapshot != 0) /* Only this node has an export's snapshot. */
		return false;
	if (node_leader_heard(node, hosted))
		return bad_disk && !liveness_impaired(node_liveness(node), driver_leader_node(hosted->driver));
	/* The node may be cut off with its clients, who then depend on its isolated reads. */
	return operation_is_write(ask->operation) || operation_has_trait(ask->operation, REQUEST_LONG_POLL);
}

bool gateway_check_progress(const struct node *node, struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;

	if (request->loop == NULL) /* A reactor answers only what needs no waiting. */
		return true;
	if (!operation_is_known(ask->operation) || operation_scope(ask->operation) == REQUEST_ON_NODE)
		return true;
	const struct hosted *hosted = node_hosted(node, ask->shard);

	return hosted == NULL || !should_redirect(node, hosted, ask) || request_not_leader(request, hosted);
}
