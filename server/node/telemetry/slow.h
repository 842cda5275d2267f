/* server/slow.h: the operations of clients that took this node much longer than they should have, and what they waited
 * for. Slow is what takes longer than a limit, and than a few times what the shard's copies, its leader and the round
 * trips let one expect (policy/placement/paths.h, as `key explain`): what is far away is not slow.
 *
 * Time counts from the request's arrival here to its answer. It is divided among the phases (phases.h) without a rest;
 * the way to the client is not seen from here, and is told beside it as nodes measure it. Never a key.
 *
 * The last SLOW_KEPT are kept, in memory. One that is not slow costs a comparison, and a
 * write a few stores. The node's thread. */
#ifndef DOMICILE_SERVER_SLOW_H
#define DOMICILE_SERVER_SLOW_H

#include "policy/map/map.h"
#include "server/node/phases.h"

enum { SLOW_KEPT = 2048, /* what one answer has room for */ SLOW_TOLD = 32 /* to who asks how the node is */ };

struct hosted;
struct node;
struct pending;
struct json_writer;

struct slow_operation {
	uint64_t wall_us; /* when it was answered */
	uint64_t shard, policy;
	char region[REGION_NAME_MAX];		       /* of the client; "": in none */
	uint32_t client_rtt_us, expected_us, floor_us; /* LATENCY_UNKNOWN */
	uint32_t us[PHASES];			       /* together all that it took */
	uint8_t operation, level, path;
	uint8_t status;
};
struct slow_log {
	uint64_t count;		   /* ever; those of the ring are the last ones */
	uint64_t said_ns, unsaid;  /* in the node's log: the last one, and how many since */
	struct slow_operation *at; /* SLOW_KEPT; NULL: there was none yet */
};

/* A client's request has its answer, after so long. hosted NULL: the replica has gone. */
void slow_judge(struct node *node, struct hosted *hosted, const struct pending *pending, uint64_t took_us);
/* "slow":[...], the newest first, at most `most` and what there is room for. */
void slow_json(const struct node *node, uint32_t most, struct json_writer *json);

#endif
