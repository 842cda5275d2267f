/* What a node counts while it works, for its metrics. It has no clock: times come with the
 * events, or from node_io.now. Fixed size, no allocation. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_COUNTS_H
#define DOMICILE_SERVER_NODE_COUNTS_H

#include "base/status.h"
#include "server/metrics/latency_history.h"
#include "server/metrics/metrics.h"
#include "wire/message.h"

struct node;
struct pending;

enum { COUNTS_OPS = OPERATION_LAST, COUNTS_LEVELS = READ_NEAREST + 1, SAMPLES_MAX = 512 };

enum count_path { PATH_LOCAL = 0, PATH_HELD, PATH_ORIGIN, PATH_READINDEX, COUNTS_PATHS };
enum count_result {
	RESULT_OK = 0,
	RESULT_REFUSED,
	RESULT_FAILED,
	COUNTS_RESULTS
};	    /* refused: by a rule about places */
enum busy { /* why a request is to come again */
	BUSY_REQUESTS = 0,
	BUSY_MEMORY,
	BUSY_BEHIND,
	BUSY_MOVING,
	BUSY_GROUP,
	BUSY_CONTENTION,
	BUSY_OVERLOAD,
	COUNTS_BUSY,
};
/* The last answers, for who watches live: exact, where the histogram has bounds. */
struct samples {
	uint64_t count; /* ever; those of the ring are the last ones */
	uint32_t us[SAMPLES_MAX];
};
struct node_counts {
	struct histogram ops[COUNTS_OPS][COUNTS_LEVELS][COUNTS_PATHS][COUNTS_RESULTS]; /* level 0: a write */
	struct histogram ratios[COUNTS_OPS], hold;
	struct {
		uint64_t policy; /* 0: free; of the last one: all others */
		struct histogram histogram;
	} staleness[METRICS_POLICIES_MAX];
	uint64_t staleness_epoch; /* Of the map by which the slots of deleted policies were last freed. */
	struct samples samples[COUNTS_OPS];
	struct latency_history history[COUNTS_OPS];
	uint64_t failed; /* answers that were neither OK nor a rule's refusal */
	uint64_t busy[COUNTS_BUSY];
	uint64_t lock_timeouts; /* Requests that gave up waiting for a lock. */
};

const char *counts_op_name(unsigned op);       /* "get"; NULL if it is not counted */
const char *counts_level_name(unsigned level); /* "strong"; of a write "" */
const char *counts_path_name(enum count_path path);
const char *counts_busy_name(unsigned reason);
void counts_stale(struct node *node, const struct pending *pending, uint32_t staleness_ms);
void counts_held(struct node *node, struct pending *pending); /* a strong read that was held goes on */

struct storage_counts { /* What keeps files open. */
	uint64_t replicas, journal_segments;
	uint64_t postponed; /* Further replicas that wait for file descriptors. */
};
struct storage_counts node_storage_counts(const struct node *node);

#endif
