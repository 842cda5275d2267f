/* The placement controller's account of disk space: what each node has reported, what is on its way there, and whether
 * that can still arrive. A node that reports no sizes, as below FEATURE_CAPACITY, has room unless its disk is full. */
#include "policy/autopilot/room.h"

#include "policy/autopilot/internal.h"

#define MIB (UINT64_C(1) << 20)

enum {
	STALLED_POLLS = 12,	  /* A move that lacks room and makes no progress for this long is abandoned. */
	STALLED_MIN_US = 5000000, /* The same, for short poll intervals. */
	BALANCE_BACKOFF_COOLDOWNS = 12,
	EQUAL_DISKS_PERCENT = 2, /* Journals and compactions make equal disks differ a little. */
};

static uint64_t less(uint64_t amount, uint64_t taken)
{
	return amount > taken ? amount - taken : 0;
}

static uint64_t share(uint64_t capacity, unsigned divisor, uint64_t most)
{
	return capacity / divisor < most ? capacity / divisor : most;
}

/* What replicas use or could use. Other files on the same disk do not count. */
static uint64_t capacity_of(const struct disk_report *disk)
{
	return disk->data_bytes + disk->free_bytes;
}

struct weighed controller_weigh(const struct controller *controller, uint16_t first, uint64_t first_bytes,
	uint16_t second, uint64_t second_bytes)
{
	const struct disk_report *a = &controller->nodes[first].disk, *b = &controller->nodes[second].disk;
	const double mean = (double)(capacity_of(a) + capacity_of(b)) / 2;
	const uint64_t apart = less(capacity_of(a), capacity_of(b)) + less(capacity_of(b), capacity_of(a));
	if (!a->measured || !b->measured || (double)apart <= mean * EQUAL_DISKS_PERCENT / 100)
		return (struct weighed){ first_bytes, second_bytes };
	return (struct weighed){ (uint64_t)((double)first_bytes * ((double)capacity_of(b) / mean)),
		(uint64_t)((double)second_bytes * ((double)capacity_of(a) / mean)) };
}

/* What every move leaves free, for the journal and for errors in the sizes. */
static uint64_t reserve_for(uint64_t capacity)
{
	return 8 * MIB + share(capacity, 20, 2048 * MIB);
}

static uint64_t reserve_of(const struct disk_report *disk)
{
	return reserve_for(capacity_of(disk));
}

/* What an optional move leaves free on top of the reserve, for growth and for repairs. */
static uint64_t headroom_of(const struct disk_report *disk)
{
	return share(capacity_of(disk), 5, 16384 * MIB);
}

static uint64_t compaction_space(uint64_t largest_bytes)
{
	return largest_bytes < ROOM_COMPACTION_MAX ? largest_bytes : ROOM_COMPACTION_MAX;
}

uint64_t room_kept_bytes(uint64_t capacity, uint64_t largest_bytes)
{
	return reserve_for(capacity) + compaction_space(largest_bytes);
}

static void count_copy(struct node_record *node, uint64_t bytes)
{
	if (node->largest_bytes < bytes)
		node->largest_bytes = bytes;
}

static uint64_t compaction_growth(const struct node_record *node, uint64_t bytes)
{
	return less(compaction_space(bytes), compaction_space(node->largest_bytes));
}

uint64_t controller_compaction_growth(const struct controller *controller, uint64_t node, uint64_t bytes)
{
	const struct node_record *record = controller_node(controller, node);
	return record ? compaction_growth(record, bytes) : 0;
}

/* `arriving_bytes` is the full size of the copies on their way. The report already accounts for the learners' part. */
static uint64_t room_beside(const struct node_record *node, uint64_t arriving_bytes)
{
	const struct disk_report *disk = &node->disk;
	if (disk->full)
		return 0;
	if (!disk->measured)
		return UINT64_MAX;
	const uint64_t promised = arriving_bytes > node->promised_bytes ? arriving_bytes : node->promised_bytes;
	const uint64_t kept = reserve_of(disk) + compaction_space(node->largest_bytes);
	return less(disk->free_bytes, kept + less(promised, disk->learner_bytes));
}

void controller_disk_reported(struct controller *controller, uint64_t node, const struct disk_report *disk)
{
	struct node_record *record = controller_node(controller, node);
	if (!record)
		return;
	record->disk = *disk;
	record->promised_bytes = record->arriving_bytes;
}

uint64_t controller_room(const struct controller *controller, uint64_t node, uint64_t arriving_bytes)
{
	const struct node_record *record = controller_node(controller, node);
	return record ? room_beside(record, arriving_bytes) : UINT64_MAX;
}

bool controller_disk_is_full(const struct controller *controller, uint64_t node)
{
	const struct node_record *record = controller_node(controller, node);
	return record && record->disk.full;
}

uint64_t controller_footprint(const struct controller *controller, uint64_t shard)
{
	const struct shard_record *record = controller_shard(controller, shard);
	return record ? record->footprint : 0;
}

bool controller_has_room(const struct controller *controller, uint16_t node, uint64_t bytes, enum move_need need)
{
	const struct node_record *record = &controller->nodes[node];
	const bool optional = need == MOVE_OPTIONAL;
	/* Its reports have been wrong once, for example under a quota that the file system does not show. */
	const uint64_t backoff_us = controller->settings.cooldown_us * (optional ? BALANCE_BACKOFF_COOLDOWNS : 1);
	if (record->abandoned_us != 0 && controller->now_us - record->abandoned_us < backoff_us)
		return false;
	if (optional && record->disk.failing)
		return false;
	const uint64_t needed = bytes + compaction_growth(record, bytes);
	return room_beside(record, 0) > needed + (optional ? headroom_of(&record->disk) : 0);
}

void controller_promise(struct controller *controller, uint16_t node, uint64_t bytes)
{
	controller->nodes[node].arriving_bytes += bytes;
	controller->nodes[node].promised_bytes += bytes;
	count_copy(&controller->nodes[node], bytes);
}

static bool is_exhausted(const struct disk_report *disk)
{
	return disk->full || (disk->measured && disk->free_bytes < reserve_of(disk) / 2);
}

static bool lacks_room(const struct node_record *node)
{
	const struct disk_report *disk = &node->disk;
	return is_exhausted(disk) || (disk->measured && less(node->arriving_bytes, disk->learner_bytes) >
								less(disk->free_bytes, reserve_of(disk) / 2));
}

/* A snapshot in transit takes space before its learner reports it, so a shortage alone proves nothing. While a transfer
 * advances, free space reaches new lows. One that fails and starts over does not. */
static void watch_shortage(struct node_record *node, bool receives, uint64_t now_us)
{
	if (!receives || !lacks_room(node)) {
		node->short_us = 0;
	} else if (node->short_us == 0 || (!is_exhausted(&node->disk) && node->disk.free_bytes < node->least_free)) {
		node->short_us = now_us;
		node->least_free = node->disk.free_bytes;
	}
}

static void count_copies(
	struct controller *controller, const struct map_replica *replicas, unsigned count, uint64_t bytes)
{
	for (unsigned i = 0; i < count; i++) {
		struct node_record *node = controller_node(controller, replicas[i].node);
		if (node && replicas[i].role != ROLE_WITNESS)
			count_copy(node, bytes);
	}
}

void controller_count_room(struct controller *controller)
{
	const struct cluster_map *map = controller->map;
	bool receives[MAP_NODES_MAX] = { false };
	for (uint16_t i = 0; i < controller->node_count; i++)
		controller->nodes[i].arriving_bytes = controller->nodes[i].largest_bytes = 0;
	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_shard *shard = &map->shards[i];
		count_copies(controller, shard->wanted, shard->wanted_count, controller->shards[i].footprint);
		if (shard->operation != 0)
			count_copies(
				controller, shard->replicas, shard->replica_count, controller->shards[i].footprint);
		for (unsigned j = 0; shard->operation != 0 && j < shard->wanted_count; j++) {
			if (!shard_copy_arrives(shard, &shard->wanted[j]))
				continue;
			const uint16_t node = node_position(map, shard->wanted[j].node);
			controller->nodes[node].arriving_bytes += controller->shards[i].footprint;
			receives[node] = true;
		}
	}
	for (uint16_t i = 0; i < controller->node_count; i++) {
		struct node_record *node = &controller->nodes[i];
		if (node->promised_bytes < node->arriving_bytes)
			node->promised_bytes = node->arriving_bytes;
		watch_shortage(node, receives[i] && controller_reachable(controller, i), controller->now_us);
	}
}

bool controller_out_of_room(const struct controller *controller, uint16_t node)
{
	const struct node_record *record = &controller->nodes[node];
	const uint64_t short_for_us = controller->now_us - record->short_us;
	if (record->short_us == 0 || !lacks_room(record))
		return false;
	if (is_exhausted(&record->disk))
		return short_for_us >= STALE_POLLS * controller->poll_us;
	return short_for_us >= STALLED_POLLS * controller->poll_us && short_for_us >= STALLED_MIN_US;
}
