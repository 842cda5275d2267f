/* Deletes the chunks of abandoned uploads and of replaced values, at each shard's leader. Runs on the event loop; reads
 * go to the block pool. A shard that has never had an upload costs one comparison per iteration.
 * See docs/internals/requests.md. */
#ifndef DOMICILE_SERVER_NODE_LARGE_COLLECTOR_H
#define DOMICILE_SERVER_NODE_LARGE_COLLECTOR_H

#include "base/list.h"
#include "base/status.h"
#include "server/node/large/inspect.h"

struct node;
struct hosted;
struct collector;
struct metrics;

struct collectors {
	struct list waiting;		     /* Collectors that may have work. */
	uint32_t reads;			     /* Jobs on the block pool. */
	uint64_t collected[COLLECT_REASONS]; /* Uploads whose collection this node began. */
};

void collectors_metrics(const struct collectors *collectors, struct metrics *metrics);

#endif
