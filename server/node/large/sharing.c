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
};

static bool is_of_transfer(const struct message_request *ask)
{
	if (ask->restore_version != 0)
		return true;
	return ask->operation == OPERATION_GET ? key_is_internal(ask->key)
					       : ask->operation == OPERATION_TXN && large_txn_has_chunk(ask->value);
}

/* For each request, after node_request_count() has counted it. True if it is part of a transfer that should yield. */
static bool sharing_note(struct node *node, struct hosted *hosted, const struct message_request *ask)
{
	struct sharing *sharing = sharing_state(node);

	if (!is_of_transfer(ask))
		return false;
	struct upload_tracker *tracker = driver_upload_tracker(hosted->driver);
	const uint64_t elapsed_ns = node_now_ns(node) - sharing->begin_ns;

	sharing->requests_before++;
	/* A restore's own rows are key writes too. It sends them to the leader, which counts its other clients itself.
	 */
	sharing->writes += ask->restore_version != 0 ? tracker->forwarded_writes : tracker->key_writes;
	tracker->key_writes = tracker->forwarded_writes = 0;
	if (elapsed_ns >= PERIOD_NS) {
		const uint64_t others = node_request_count(node) - sharing->requests_before + sharing->writes;

		*sharing = (struct sharing){ .begin_ns = node_now_ns(node),
			.requests_before = node_request_count(node),
			.shared = others > elapsed_ns / OTHER_GAP_NS };
	}
	return sharing->shared;
}

void sharing_track_read(struct node *node, const struct client_request *request, struct pending *pending)
{
	if (pending->kind != PENDING_WRITE)
		pending->yields = sharing_note(node, request->hosted, &request->message->ask);
}

bool sharing_check_write(struct node *node, struct client_write *write)
{
	const struct message_request *ask = write->ask;

	write->yields = sharing_note(node, write->hosted, ask); /* A refused chunk is not other traffic either. */
	if (ask->operation != OPERATION_TXN || driver_takes_chunks(write->hosted->driver) ||
		!large_txn_has_chunk(ask->value))
		return true;
	return request_busy(write->request, BUSY_MEMORY, "the disk cannot keep up with large values; retry shortly");
}

const struct service sharing_service = {
	.state_size = sizeof(struct sharing),
};
