/* Keeps marks below the changes of a home that this node has not heard of. A new home takes writes as soon as its own
 * nodes have the map, and no older shard is involved. So the node asks meta's leader up to which version no newer map
 * can have been used. The answer stays true, however late it comes. See feed.h. */
#include "replication/group/hlc.h"
#include "server/node/outside.h"
#include "server/node/feed/internal.h"
#include "server/node/verbs.h"
#include "server/replica/backup/archive_log.h"

enum { ASK_MS = 900 }; /* Every second sweep. */

/* False unless this node leads meta and has a lease. */
static bool limit_at_meta(const struct node *node, struct mark_limit *limit)
{
	const struct driver *meta = node_meta(node) != NULL ? node_meta(node)->driver : NULL;
	struct node_time time = node_time(node);

	if (meta == NULL || !driver_leads(meta) || !driver_archive_is_current(meta) ||
		!driver_may_read(meta, time.now_ns))
		return false;
	/* Other nodes may already use an unapplied entry, but it was proposed after the last applied one. */
	const uint64_t applied_us = hlc_wall_us(driver_version_max(meta));

	if (group_last_position(driver_group(meta)).index != driver_applied(meta) && applied_us < time.wall_us)
		time.wall_us = applied_us;
	*limit = (struct mark_limit){ node_meta_map(node)->epoch, version_before_all_clocks(time.wall_us) };
	return true;
}

uint64_t feed_mark_limit(struct node *node)
{
	struct node_feeds *feeds = feeds_state(node);

	if (feeds->offered.epoch <= node_map_in_force(node)->epoch && feeds->offered.version > feeds->mark_limit)
		feeds->mark_limit = feeds->offered.version;
	return feeds->mark_limit;
}

/* An offer that waits for its map is kept, so that a map which keeps changing cannot stop the marks. */
static void offer(struct node *node, struct mark_limit limit)
{
	if (feeds_state(node)->offered.version <= feed_mark_limit(node))
		feeds_state(node)->offered = limit;
}

void feed_limit_asked(struct node *node, uint64_t from, struct bytes body)
{
	struct mark_limit limit;
	uint8_t encoded[sizeof(limit)];
	struct packer packer;

	if (body.size > 0 || !limit_at_meta(node, &limit))
		return;
	pack_init(&packer, encoded, sizeof(encoded));
	mark_limit_encode(&limit, &packer);
	verb_send(node, from, "feed.limit", pack_result(&packer));
}

void feed_limit_told(struct node *node, uint64_t from, struct bytes body)
{
	struct mark_limit limit;

	if (mark_limit_decode(body, &limit) && from == outside_meta_leader(node))
		offer(node, limit);
}

static bool has_feed_of_all_homes(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->feed_count; i++)
		if (map->feeds[i].home == 0)
			return true;
	return false;
}

void feed_limit_refresh(struct node *node)
{
	struct node_feeds *feeds = feeds_state(node);
	const uint64_t leader = outside_meta_leader(node);
	struct mark_limit limit;

	if (node_now_ns(node) < feeds->ask_ns || !has_feed_of_all_homes(node_map_in_force(node)))
		return;
	feeds->ask_ns = node_now_ns(node) + ASK_MS * MS_NS;
	if (limit_at_meta(node, &limit))
		offer(node, limit);
	else if (leader != 0 && leader != node_self(node))
		verb_send(node, leader, "feed.limit-wanted", bytes_of(NULL, 0));
}
