/* See sharing.h. All the work is done for the requests of transfers. */
#include "server/node/large/sharing.h"

#include "server/node/core.h"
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
	return ask->operation == OPERATION_GET ? key_is_internal(ask->key)
					       : ask->operation == OPERATION_TXN && large_txn_has_chunk(ask->value);
}

bool sharing_note(struct node *node, struct hosted *hosted, const struct message_request *ask)
{
	struct sharing *sharing = sharing_state(node);

	if (!is_of_transfer(ask))
		return false;
	struct upload_tracker *tracker = driver_upload_tracker(hosted->driver);
	const uint64_t elapsed_ns = node_now_ns(node) - sharing->begin_ns;

	sharing->requests_before++;
	sharing->writes += tracker->key_writes;
	tracker->key_writes = 0;
	if (elapsed_ns >= PERIOD_NS) {
		const uint64_t others = node_request_count(node) - sharing->requests_before + sharing->writes;

		*sharing = (struct sharing){ .begin_ns = node_now_ns(node),
			.requests_before = node_request_count(node),
			.shared = others > elapsed_ns / OTHER_GAP_NS };
	}
	return sharing->shared;
}

const struct service sharing_service = {
	.state_size = sizeof(struct sharing),
};
