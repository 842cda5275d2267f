/* What the files of the placement controller share. Folder-internal. */
#ifndef DOMICILE_POLICY_CONTROLLER_INTERNAL_H
#define DOMICILE_POLICY_CONTROLLER_INTERNAL_H

#include "policy/controller/controller.h"
#include "policy/controller/replace.h"

enum { STALE_POLLS = 3 }; /* A node or a leader that is silent for this many polls counts as unreachable. */

struct node_record {
	uint64_t id;
	uint64_t silent_us; /* For how long the controller has run without anybody hearing the node. */
	uint64_t missed_us; /* The same for meta's leader alone; UINT64_MAX until it first hears the node. */
	uint64_t steady_us; /* For how long the node has been reachable without a break. */
	bool disk_full;	    /* By its latest report. */
};

/* What a node will carry once the running moves end. Recomputed by every controller_decide(). */
struct node_totals {
	uint64_t bytes;
	uint64_t rate; /* Requests per second of its warm shards. */
	uint32_t replicas;
	uint32_t arriving; /* Replicas on their way to it, in any operation. */
	uint32_t placing;  /* Those of them that move in an operation of their own, as the controller's do. */
	bool uncertain;	   /* The size of one of its shards is unknown. */
};

struct shard_record {
	uint64_t id, range_epoch, wanted_epoch;
	uint64_t resized_us; /* When the shard was first seen, or last seen in a split or merge. */
	uint64_t moved_us;   /* When it was first seen, or last seen moving. */
	uint64_t busy_us;    /* When it was last too large or too busy to merge. */
	uint64_t led_us;     /* When its leader last reported; 0: never. */
	uint64_t compact_us; /* When it was first seen, or last reported without being bloated. */
	uint64_t retry_us;   /* No decision about it before then. */
	uint64_t bytes;
	uint64_t rate;	     /* Requests per second at all replicas, smoothed. */
	uint64_t round_rate; /* The sum of the reports since the last poll. */
	uint32_t hot_polls;  /* Consecutive polls with a rate above split_rate. */
	bool measured;	     /* `bytes` is of its current range. */
	bool indivisible;    /* As in struct shard_load. */
	bool warm;	     /* Its rate counts for balancing. */
	bool resizing;	     /* A split or merge of it is running. */
};

struct controller {
	struct controller_settings settings; /* With the defaults filled in. */
	uint64_t poll_us, tick_us;
	uint64_t started_us, polled_us, now_us;
	uint64_t epoch; /* Of the map by whose positions nodes[] and shards[] are arranged. */
	uint16_t node_count;
	uint32_t shard_count, shard_max;
	struct node_record nodes[MAP_NODES_MAX];
	struct shard_record *shards, *spare_shards;
	uint32_t *index; /* Open addressing from shard id to position + 1; index_size is a power of two. */
	uint32_t index_size;
	uint32_t repair_cursor, balance_cursor; /* Where the bounded searches continue. */

	/* Valid during controller_decide(). */
	const struct cluster_map *map;
	uint64_t wall_us;
	struct decision_batch *batch;
	struct node_totals totals[MAP_NODES_MAX];
	uint32_t moves, resizes; /* Running, or decided in this tick. */
	struct replacer replacer;
};

/* observe.c */
struct shard_record *controller_shard(const struct controller *controller, uint64_t id); /* NULL: unknown. */
bool controller_reachable(const struct controller *controller, uint16_t node);
bool controller_has_leader(const struct controller *controller, const struct shard_record *record);

/* controller.c */
bool controller_batch_full(const struct controller *controller);
void controller_emit(struct controller *controller, struct decision decision);
/* Accounts for a move of shard->wanted[replica] to the node `to`, and emits the decision. */
void controller_emit_move(
	struct controller *controller, uint32_t shard, unsigned replica, uint16_t to, struct decision decision);
bool controller_may_receive(const struct controller *controller, uint16_t node); /* Steadily alive; disk not full. */
/* Measured, led, idle, on healthy nodes, not pinned, and not split or merged within the cooldown. */
bool controller_at_rest(const struct controller *controller, uint32_t shard);
bool controller_cooled(const struct controller *controller, uint64_t since_us);

void controller_repair(struct controller *controller);
void controller_resize(struct controller *controller);
bool controller_may_split(const struct controller *controller, uint32_t shard);
void controller_balance(struct controller *controller);

#endif
