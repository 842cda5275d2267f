/* See sharing.h. All the work is done for the requests of transfers. */
#include "server/node/large/sharing.h"

#include "server/node/node_internal.h"
#include "server/replica/upload_tracker.h"
#include "wire/large.h"

enum {
	PERIOD_NS = 100 * 1000 * 1000,
	OTHER_GAP_NS = 50 * 1000 * 1000, /* Requests that are rarer than this, such as pings, are not traffic. */
};

static bool is_of_transfer(const struct message_request *ask)
{
	return ask->operation == OPERATION_GET ? key_is_internal(ask->key)
					       : ask->operation == OPERATION_TXN && large_txn_has_chunk(ask->value);
}

bool sharing_note(struct node *node, struct hosted *hosted, const struct message_request *ask)
{
	struct sharing *sharing = &node->sharing;

	if (!is_of_transfer(ask))
		return false;
	struct upload_tracker *tracker = driver_upload_tracker(hosted->driver);
	const uint64_t elapsed_ns = node->time.now_ns - sharing->begin_ns;

	sharing->requests_before++;
	sharing->writes += tracker->key_writes;
	tracker->key_writes = 0;
	if (elapsed_ns >= PERIOD_NS) {
		const uint64_t others = node->requests - sharing->requests_before + sharing->writes;

		*sharing = (struct sharing){ .begin_ns = node->time.now_ns,
			.requests_before = node->requests,
			.shared = others > elapsed_ns / OTHER_GAP_NS };
	}
	return sharing->shared;
}
