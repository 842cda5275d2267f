/* What the files of the placement controller share. Folder-internal. */
#ifndef DOMICILE_POLICY_CONTROLLER_INTERNAL_H
#define DOMICILE_POLICY_CONTROLLER_INTERNAL_H

#include "base/hash_index.h"
#include "policy/autopilot/controller.h"
#include "policy/autopilot/replace.h"

enum { STALE_POLLS = 3 }; /* A node or a leader that is silent for this many polls counts as unreachable. */

struct node_record {
	uint64_t id;
	uint64_t silent_us; /* For how long the controller has run without anybody hearing the node. */
	uint64_t missed_us; /* The same for meta's leader alone; UINT64_MAX until it first hears the node. */
	uint64_t steady_us; /* For how long the node has been reachable without a break. */

	struct disk_report disk; /* Its latest report. */
	uint64_t arriving_bytes; /* The full size of the copies on their way to it. */
	uint64_t promised_bytes; /* The same, plus copies that have arrived since its latest report. */
	uint64_t largest_bytes;	 /* The largest copy that it holds or is about to receive. */
	uint64_t short_us;	 /* Since when arriving copies lack room and make no progress; 0: they do not. */
	uint64_t least_free;	 /* The lowest free_bytes reported during that shortage. */
	uint64_t abandoned_us;	 /* When a move to it was last abandoned; 0: never. */
	uint64_t drain_tried_us; /* When it was last chosen to be drained for a failing disk; 0: never. */
};

/* What a node will carry once the running moves end. Recomputed by every controller_decide(). */
struct node_totals {
	uint64_t bytes;
	uint64_t rate; /* Requests per second of its warm shards. */
	uint32_t replicas;
	uint32_t arriving;  /* Replicas on their way to it, in any operation. */
	uint32_t repairing; /* Those of them that replace a dead replica, in an operation of their own. */
	bool uncertain;	    /* The size of one of its shards is unknown. */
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
	uint64_t footprint;  /* Bytes at its leader as last reported, even if bloated. */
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
	struct node_record *nodes; /* MAP_NODES_MAX of them. */
	struct shard_record *shards, *spare_shards;
	struct hash_index by_id;			       /* Of `shards`. */
	uint32_t repair_cursor, spread_cursor, balance_cursor; /* Where the bounded searches continue. */

	/* Valid during controller_decide(). */
	const struct cluster_map *map;
	uint64_t wall_us;
	struct decision_batch *batch;
	struct node_totals totals[MAP_NODES_MAX];
	uint32_t moves, repairs, resizes; /* Running, or decided in this tick. Repairs are moves too. */
	struct replacer replacer;
	union {
		struct map_node nodes[MAP_NODES_MAX];
		struct map_region regions[MAP_REGIONS_MAX];
	} scratch; /* For abandon.c. Last, because controller_init() does not clear it. */
};

/* observe.c */
struct node_record *controller_node(const struct controller *controller, uint64_t id);	 /* NULL: unknown. */
struct shard_record *controller_shard(const struct controller *controller, uint64_t id); /* NULL: unknown. */
bool controller_reachable(const struct controller *controller, uint16_t node);
bool controller_has_leader(const struct controller *controller, const struct shard_record *record);

/* controller.c */
bool controller_batch_full(const struct controller *controller);
void controller_emit(struct controller *controller, struct decision decision);
/* Accounts for a move of shard->wanted[replica] to the node `to`, and emits the decision. */
void controller_emit_move(
	struct controller *controller, uint32_t shard, unsigned replica, uint16_t to, struct decision decision);
bool controller_healthy(const struct controller *controller, uint16_t node); /* Takes replicas; steadily alive. */
/* Measured, led, idle, on healthy nodes, not pinned, and not split or merged within the cooldown. */
bool controller_at_rest(const struct controller *controller, uint32_t shard);
bool controller_cooled(const struct controller *controller, uint64_t since_us);

/* room.c */
enum move_need { MOVE_REQUIRED, MOVE_OPTIONAL };	   /* An optional move must leave more space free. */
void controller_count_room(struct controller *controller); /* Once per controller_decide(). */
/* Amounts of data on two nodes, scaled so that equal shares of their disks compare as equal. Moving x bytes from the
 * first node to the second narrows the difference by 2x. For equal or unknown disks the amounts are unchanged. */
struct weighed {
	uint64_t first, second;
};
struct weighed controller_weigh(const struct controller *controller, uint16_t first, uint64_t first_bytes,
	uint16_t second, uint64_t second_bytes);
bool controller_has_room(const struct controller *controller, uint16_t node, uint64_t bytes, enum move_need need);
void controller_promise(struct controller *controller, uint16_t node, uint64_t bytes); /* A move to it starts. */
bool controller_out_of_room(const struct controller *controller, uint16_t node);       /* Moves to it cannot finish. */

/* repair.c: the best node with room for wanted[replica] of the selected shard, if it receives fewer than `slots`
 * repairs; else NODE_NONE. */
uint16_t controller_choose_node(struct controller *controller, unsigned replica, uint32_t slots);

void controller_abandon(struct controller *controller);
void controller_repair(struct controller *controller);
void controller_spread(struct controller *controller);
void controller_resize(struct controller *controller);
bool controller_may_split(const struct controller *controller, uint32_t shard);
void controller_balance(struct controller *controller);

#endif
