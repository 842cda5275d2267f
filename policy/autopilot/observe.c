/* The placement controller's evidence: which nodes are heard, and the size and load of each shard. */
#include "policy/autopilot/internal.h"

#include <string.h>

/* A shard is warm from 1/20 of split_rate until it falls to half of that, and busy from 1/16. */
enum { WARM_SHARE = 20, BUSY_SHARE = 16 };
enum { BLOATED_COOLDOWNS = 12 }; /* A size that stays bloated for this long is taken as it is. */

/* --- nodes --- */

struct node_record *controller_node(const struct controller *controller, uint64_t id)
{
	uint32_t low = 0, high = controller->node_count;
	while (low < high) {
		const uint32_t middle = (low + high) / 2;
		if (controller->nodes[middle].id < id)
			low = middle + 1;
		else
			high = middle;
	}
	return low < controller->node_count && controller->nodes[low].id == id ? &controller->nodes[low] : NULL;
}

void controller_heard(struct controller *controller, uint64_t node, bool direct)
{
	struct node_record *record = controller_node(controller, node);
	if (!record)
		return;
	record->silent_us = 0;
	if (direct)
		record->missed_us = 0;
}

bool controller_is_silent(const struct controller *controller, uint64_t node)
{
	const struct node_record *record = controller_node(controller, node);
	return record != NULL && record->silent_us > STALE_POLLS * controller->poll_us;
}

bool controller_reachable(const struct controller *controller, uint16_t node)
{
	return controller->nodes[node].missed_us <= STALE_POLLS * controller->poll_us;
}

/* Both lists are sorted by id and new nodes have the highest ids, so a record only ever moves towards the front. */
static void arrange_nodes(struct controller *controller, const struct cluster_map *map)
{
	uint32_t old = 0;
	for (uint32_t i = 0; i < map->node_count; i++) {
		const uint64_t id = map->nodes[i].id;
		while (old < controller->node_count && controller->nodes[old].id < id)
			old++;
		if (old < controller->node_count && controller->nodes[old].id == id)
			controller->nodes[i] = controller->nodes[old++];
		else
			controller->nodes[i] = (struct node_record){ .id = id, .missed_us = UINT64_MAX };
	}
	controller->node_count = (uint16_t)map->node_count;
}

static void age_nodes(struct controller *controller, const struct cluster_map *map, uint64_t elapsed_us)
{
	for (uint16_t i = 0; i < controller->node_count; i++) {
		struct node_record *node = &controller->nodes[i];
		/* Nobody listens to a fenced region, so its silence proves nothing. */
		const bool fenced = map->regions[map->nodes[i].region].state == REGION_FENCED;
		node->silent_us = fenced ? 0 : node->silent_us + elapsed_us;
		if (node->missed_us != UINT64_MAX)
			node->missed_us += elapsed_us;
		node->steady_us = controller_reachable(controller, i) ? node->steady_us + elapsed_us : 0;
	}
}

/* --- shards --- */

struct shard_record *controller_shard(const struct controller *controller, uint64_t id)
{
	HASH_INDEX_EACH(at, &controller->by_id, hash_id(id))
	{
		if (controller->shards[at].id == id)
			return &controller->shards[at];
	}
	return NULL;
}

/* What was measured of another range says nothing about this one. */
static struct shard_record carry_over(const struct controller *controller, const struct map_shard *shard)
{
	const struct shard_record *old = controller_shard(controller, shard->id);
	const uint64_t now_us = controller->now_us;
	struct shard_record record = { .id = shard->id,
		.range_epoch = shard->range_epoch,
		.resized_us = now_us,
		.moved_us = now_us,
		.compact_us = now_us,
		.busy_us = now_us };
	if (old && old->range_epoch == shard->range_epoch)
		record = *old;
	if (record.wanted_epoch != shard->wanted_epoch)
		record.moved_us = now_us;
	record.wanted_epoch = shard->wanted_epoch;
	record.resizing = false;
	return record;
}

static void arrange_shards(struct controller *controller, const struct cluster_map *map)
{
	struct shard_record *next = controller->spare_shards;
	assert(map->shard_count <= controller->shard_max);
	for (uint32_t i = 0; i < map->shard_count; i++)
		next[i] = carry_over(controller, &map->shards[i]);
	controller->spare_shards = controller->shards;
	controller->shards = next;
	controller->shard_count = map->shard_count;
	hash_index_reset(&controller->by_id, map->shard_count);
	for (uint32_t i = 0; i < map->shard_count; i++)
		hash_index_add(&controller->by_id, hash_id(next[i].id), i);
	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];
		if (operation->state != OPERATION_RUNNING || !operation_of_range(operation->kind))
			continue;
		struct shard_record *from = controller_shard(controller, operation->shard_from);
		struct shard_record *to = controller_shard(controller, operation->shard_to);
		if (from)
			from->resizing = true;
		if (to)
			to->resizing = true;
	}
}

static void arrange(struct controller *controller, const struct cluster_map *map)
{
	arrange_nodes(controller, map);
	arrange_shards(controller, map);
	controller->epoch = map->epoch;
}

/* False if shards were added or removed before it since the last tick. */
static bool in_place(
	const struct controller *controller, const struct cluster_map *map, const struct shard_record *record)
{
	const size_t at = (size_t)(record - controller->shards);
	return at < map->shard_count && map->shards[at].id == record->id;
}

/* Both halves of a split have the parent's size on disk until they have purged and compacted the other's rows.
 * Believing that would split them again. */
static void take_size(const struct controller *controller, struct shard_record *record, const struct shard_load *load)
{
	if (!load->bloated)
		record->compact_us = controller->now_us;
	const bool overdue =
		controller->now_us - record->compact_us >= BLOATED_COOLDOWNS * controller->settings.cooldown_us;
	if (record->resizing || (load->bloated && !overdue))
		return;
	record->bytes = (uint64_t)load->size_kib << 10;
	record->indivisible = load->indivisible;
	record->measured = true;
}

void controller_measured(
	struct controller *controller, const struct cluster_map *map, uint64_t from, const struct shard_load *load)
{
	struct shard_record *record = controller_shard(controller, load->shard);
	if (record && !in_place(controller, map, record)) {
		arrange(controller, map);
		record = controller_shard(controller, load->shard);
	}
	if (!record)
		return;
	const struct map_shard *shard = &map->shards[record - controller->shards];
	if (!map_replica_on(shard->replicas, shard->replica_count, from) &&
		!map_replica_on(shard->wanted, shard->wanted_count, from))
		return;
	record->round_rate += load->rate;
	if (load->leader) {
		record->led_us = controller->now_us;
		record->footprint = (uint64_t)load->size_kib << 10;
		take_size(controller, record, load);
	}
}

bool controller_has_leader(const struct controller *controller, const struct shard_record *record)
{
	return record->led_us != 0 && controller->now_us - record->led_us <= STALE_POLLS * controller->poll_us;
}

static void end_round(const struct controller *controller, struct shard_record *record)
{
	const struct controller_settings *settings = &controller->settings;
	record->hot_polls = record->round_rate > settings->split_rate ? record->hot_polls + 1 : 0;
	record->rate = (record->rate + record->round_rate) / 2;
	record->round_rate = 0;
	record->warm = record->rate * WARM_SHARE * (record->warm ? 2 : 1) >= settings->split_rate;
	if (!record->measured || record->bytes >= settings->merge_size ||
		record->rate * BUSY_SHARE >= settings->split_rate)
		record->busy_us = controller->now_us;
}

bool controller_observe(struct controller *controller, const struct cluster_map *map, uint64_t now_us)
{
	/* While this process was stalled it could not have heard anybody, so that time is no evidence. */
	const uint64_t gap_us = now_us - controller->now_us;
	const uint64_t elapsed_us = gap_us < 2 * controller->tick_us ? gap_us : 2 * controller->tick_us;
	const bool poll = controller->epoch == 0 || now_us - controller->polled_us >= controller->poll_us;
	assert(now_us >= controller->now_us);
	controller->now_us = now_us;
	if (map->epoch != controller->epoch)
		arrange(controller, map);
	age_nodes(controller, map, elapsed_us);
	for (uint32_t i = 0; i < controller->shard_count; i++) {
		struct shard_record *record = &controller->shards[i];
		if (map->shards[i].operation != 0)
			record->moved_us = now_us;
		if (record->resizing)
			record->resized_us = now_us;
		if (poll)
			end_round(controller, record);
	}
	if (poll)
		controller->polled_us = now_us;
	return poll;
}
