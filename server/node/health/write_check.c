/* Refuses clients' writes that would add data to a shard whose disks are full. Runs on the event loop. */
#include "base/text.h"
#include "policy/map/outage.h"
#include "server/node/gateway/write.h"
#include "server/node/health/disk_space.h"
#include "server/replica/disk_pressure.h"

/* Names this node if its disk is full, and otherwise another member whose disk is. */
static bool refuse(const struct node *node, const struct client_request *request)
{
	const struct membership *membership = group_membership(driver_group(request->hosted->driver));
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_node *full = map_node_find(map, node_self(node));
	char detail[256];
	struct text text;

	for (unsigned i = 0; disk_space_level(node) == DISK_HAS_SPACE && i < membership->count; i++)
		if (probes_disk_full(node, membership->at[i].node))
			full = map_node_find(map, membership->at[i].node);
	text_init(&text, detail, sizeof(detail));
	text_add(&text, status_text(STATUS_NO_SPACE));
	if (full != NULL) {
		text_add(&text, " on node ");
		text_add(&text, map_node_name(map, full->id));
		text_add(&text, " in region ");
		text_add(&text, map->regions[full->region].name);
	}
	text_add(&text, "; delete keys, free space or add a node");
	return request_busy(request, BUSY_GROUP, detail);
}

bool disk_check_write(struct node *node, struct client_write *write)
{
	if (write->ask->operation == OPERATION_SUBJECT_JOB || write->ask->operation == OPERATION_HOLD ||
		!driver_refuses_data(write->hosted->driver, &write->command, node_time(node)))
		return true;
	return refuse(node, write->request);
}
