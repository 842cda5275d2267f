/* Tells whether transfers, which are large values and restores, share this node with other traffic, to which they
 * should yield. It counts the node's other requests, and the writes in a transfer's shard from any origin. Runs on the
 * event loop. */
#include "server/node/gateway/write.h"
#include "server/replica/large/upload_tracker.h"
#include "wire/large.h"

struct sharing {
	uint64_t begin_ns;	  /* Of the current period. */
	uint64_t requests_before; /* node_request_count(node) at that time, plus the requests of transfers since. */
	uint64_t writes;	  /* Of applications' keys, since then. */
	bool shared;		  /* The result of the previous period. */
};

enum {
	PERIOD_NS = 100 * 1000 * 1000,
	OTHER_GAP_NS = 50 * 1000 * 1000, /* Requests that are rarer than this, such as pings, are not traffic. */
	NEAR_US = 5000,			 /* Round trip. */
};

static bool is_of_transfer(const struct message_request *ask)
{
	if (ask->restore_version != 0)
		return true;
	return ask->operation == OPERATION_GET ? key_is_internal(ask->key)
					       : ask->operation == OPERATION_TXN && large_txn_has_chunk(ask->value);
}

/* Whether the restore's node and most of the shard's members are near this one. Otherwise a batch mostly travels, so
 * pauses would cost much and gain little. A batch's latency cannot tell, because load raises it too. */
static bool restore_is_near(const struct node *node, const struct client_request *request)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_region *origin = map_region_of(map, &request->who->place);
	const struct membership *membership = group_membership(driver_group(request->hosted->driver));
	bool origin_is_near = false;
	unsigned near = 0;

	for (unsigned i = 0; i < membership->count; i++) {
		const struct map_node *member = map_node_find(map, membership->at[i].node);
		const uint32_t rtt_us = liveness_rtt_us(node_liveness(node), membership->at[i].node);

		if (member == NULL || (member->id != node_self(node) && (rtt_us == 0 || rtt_us >= NEAR_US)))
			continue;
		near++;
		origin_is_near = origin_is_near || map_region_of(map, &member->place) == origin;
	}
	return origin_is_near && 2 * near > membership->count;
}

/* For each request, after node_request_count() has counted it. True if it is part of a transfer that should yield. */
static bool sharing_note(struct node *node, const struct client_request *request)
{
	const struct message_request *ask = &request->message->ask;
	struct sharing *sharing = sharing_state(node);

	if (!is_of_transfer(ask))
		return false;
	struct upload_tracker *tracker = driver_upload_tracker(request->hosted->driver);
	const uint64_t elapsed_ns = node_now_ns(node) - sharing->begin_ns;

	sharing->requests_before++;
	/* A restore's own rows are key writes too. They go to the leader, which counts its own clients' requests. */
	sharing->writes += ask->restore_version != 0 ? tracker->forwarded_writes : tracker->key_writes;
	tracker->key_writes = tracker->forwarded_writes = 0;
	if (elapsed_ns >= PERIOD_NS) {
		const uint64_t others = node_request_count(node) - sharing->requests_before + sharing->writes;

		*sharing = (struct sharing){ .begin_ns = node_now_ns(node),
			.requests_before = node_request_count(node),
			.shared = others > elapsed_ns / OTHER_GAP_NS };
	}
	return sharing->shared && (ask->restore_version == 0 || restore_is_near(node, request));
}

void sharing_track_read(struct node *node, const struct client_request *request, struct pending *pending)
{
	if (pending->kind != PENDING_WRITE)
		pending->yields = sharing_note(node, request);
}

bool sharing_check_write(struct node *node, struct client_write *write)
{
	const struct message_request *ask = write->ask;

	write->yields = sharing_note(node, write->request); /* A refused chunk is not other traffic either. */
	if (ask->operation != OPERATION_TXN || driver_takes_chunks(write->hosted->driver) ||
		!large_txn_has_chunk(ask->value))
		return true;
	return request_busy(write->request, BUSY_MEMORY, "the disk cannot keep up with large values; retry shortly");
}

const struct service sharing_service = {
	.state_size = sizeof(struct sharing),
};
