/* The placement controller ("autopilot"): the map, liveness and load go in, and decisions with their reasons come out.
 * Meta's leader runs one for each of its terms, so a new leader starts without evidence: it waits a full dead_after
 * before it declares a node dead, and a full cooldown before it touches a healthy shard.
 *
 * In order of priority it marks nodes dead or back, holds back during a mass failure, ends moves that lack room
 * (abandon.c), replaces dead replicas and votes (repair.c), splits and merges (resize.c), and balances (balance.c).
 * A tick is linear in the number of shards.
 *
 * Pure, in the caller's memory. Times are microseconds of one monotonic clock, except wall_us. */
#ifndef DOMICILE_POLICY_CONTROLLER_CONTROLLER_H
#define DOMICILE_POLICY_CONTROLLER_CONTROLLER_H

#include "policy/autopilot/load_report.h"
#include "policy/autopilot/settings.h"
#include "policy/map/map.h"

enum {
	CONTROLLER_BATCH_MAX = 16, /* Decisions per tick. */
	CONTROLLER_MOVES_MAX = 32, /* Shards moving at a time, in the whole cluster. Repairs count only repairs. */
	CONTROLLER_RESIZES_MAX = 4 /* Splits and merges at a time, in the whole cluster. */
};

struct decision_batch {
	unsigned count;
	struct decision at[CONTROLLER_BATCH_MAX];
};

struct controller;
size_t controller_size(uint32_t shard_max); /* Of which only what the map's shards need is touched. */
struct controller *controller_init(
	void *memory, uint32_t shard_max, const struct controller_settings *settings, uint64_t now_us);
uint64_t controller_tick_us(const struct controller *controller); /* The interval between ticks. */

/* Somebody has heard from the node. `direct`: meta's leader itself has. */
void controller_heard(struct controller *controller, uint64_t node, bool direct);
/* Whether nobody has heard the node for several polls. False for a new node, and while the controller itself is new. */
bool controller_is_silent(const struct controller *controller, uint64_t node);
void controller_disk_reported(struct controller *controller, uint64_t node, const struct disk_report *disk);
/* One replica's load. It is ignored unless the map has a replica of the shard on the node `from`. */
void controller_measured(
	struct controller *controller, const struct cluster_map *map, uint64_t from, const struct shard_load *load);

/* Bytes that the node can take beside its reserve and the `arriving_bytes` of running moves. UINT64_MAX: unknown. */
uint64_t controller_room(const struct controller *controller, uint64_t node, uint64_t arriving_bytes);
/* Bytes that a new copy of the shard would take. 0: unknown. */
uint64_t controller_footprint(const struct controller *controller, uint64_t shard);

/* The first half of a tick. True: it is time to ask every node for a load report. */
bool controller_observe(struct controller *controller, const struct cluster_map *map, uint64_t now_us);
/* The second half, on the same map, which must reflect every earlier decision that will ever be applied. */
void controller_decide(
	struct controller *controller, const struct cluster_map *map, uint64_t wall_us, struct decision_batch *batch);

bool controller_disk_is_failing(const struct controller *controller, uint64_t node);
/* After controller_decide(): a node with a failing disk that should be drained now, or 0. The same node is not chosen
 * again within the cooldown. */
uint64_t controller_choose_drain(struct controller *controller, const struct cluster_map *map);

#endif
