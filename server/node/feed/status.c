/* Reports each feed's backlog in the node's status, from which client/view/feed.c builds FeedStatus. It counts the
 * shards that `domctl feed list` asks. See feed.h. */
#include "base/json_writer.h"
#include "server/node/feed/internal.h"

struct feed_sum {
	uint64_t shards, bytes, age_ms;
	double share;
	bool lost;
};

static void add_shard(
	const struct node *node, const struct hosted *hosted, const struct feed_definition *feed, struct feed_sum *sum)
{
	const struct feed_queue *queue = hosted != NULL ? driver_feed(hosted->driver, feed->id) : NULL;

	if (queue == NULL || queue->deleted || hosted->doomed || !driver_leads(hosted->driver))
		return;
	const struct feed_backlog backlog = feed_backlog_of(node, hosted, queue);
	const double share = feed_backlog_share(&backlog, feed->retain_bytes);

	sum->shards++;
	sum->bytes += backlog.bytes;
	sum->lost |= backlog.lost;
	if (backlog.age_ms > sum->age_ms)
		sum->age_ms = backlog.age_ms;
	if (share > sum->share)
		sum->share = share;
}

static struct feed_sum sum_of(const struct node *node, const struct feed_definition *feed)
{
	const struct cluster_map *map = node_map_in_force(node);
	uint64_t policies[MAP_POLICIES_MAX];
	const unsigned policy_count = map_feed_policies(map, feed, policies, MAP_POLICIES_MAX);
	struct feed_sum sum = { 0 };

	for (unsigned i = 0; i < policy_count; i++) {
		uint32_t count;
		const struct map_shard *shards = map_shards_of(map, policies[i], &count);

		for (uint32_t j = 0; j < count && !map_shard_empty(&shards[j]); j++)
			add_shard(node, node_hosted(node, shards[j].id), feed, &sum);
	}
	return sum;
}

void feeds_json(const struct node *node, struct json_writer *json)
{
	const struct cluster_map *map = node_map_in_force(node);

	json_begin_array(json, "feeds");
	for (uint32_t i = 0; i < map->feed_count; i++) {
		const struct feed_sum sum = sum_of(node, &map->feeds[i]);

		json_begin_object(json, NULL);
		json_write_id(json, "id", map->feeds[i].id);
		json_write_u64(json, "shards", sum.shards);
		json_write_u64(json, "lag_bytes", sum.bytes);
		json_write_u64(json, "lag_ms", sum.age_ms);
		json_write_u64(
			json, "retention_percent", sum.share < 1 && !sum.lost ? (uint64_t)(sum.share * 100) : 100);
		json_write_bool(json, "lost", sum.lost);
		json_end(json);
	}
	json_end(json);
}
