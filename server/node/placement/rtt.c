/* server/rtt.c: see server/rtt.h. */
#include "server/node/placement/rtt.h"

#include <assert.h>
#include <string.h>

#include "base/hash.h"
#include "base/time_units.h"
#include "server/node/core.h"
#include "server/node/placement/leading.h"
#include "server/node/verbs.h"

enum { RTT_VERSION = 2, RTT_CHANGE_US = 1000, RTT_BODY_MAX = 11 + 6 * MAP_REGIONS_MAX };
enum { STEADY_CHANGE_US = 500, STEADY_CHANGE_PERCENT = 2 }; /* Well below the gain that moves a leader. */

static uint64_t digest_of(const struct cluster_map *map, uint32_t count)
{
	uint64_t digest = 0;

	for (uint32_t i = 0; i < count; i++)
		digest = hash64_seeded(bytes_text(map->regions[i].name), digest);
	return digest;
}

/* A region that came stands behind the others. When one went, positions mean others: what was by them is forgotten, and
 * comes again. */
static void regions_look(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct rtt_rows *rtt = rtt_state(node);
	uint64_t digest;

	if (map->epoch == rtt->map_epoch)
		return;
	rtt->map_epoch = map->epoch;
	digest = digest_of(map, map->region_count);
	if (digest == rtt->regions && map->region_count == rtt->region_count)
		return;
	if (map->region_count < rtt->region_count || digest_of(map, rtt->region_count) != rtt->regions) {
		memset(rtt->heard, 0, sizeof(rtt->heard));
		for (size_t i = 0; i < node_hosted_slots(node); i++) {
			if (node_hosted_at(node, i) != NULL)
				node_hosted_at(node, i)->leading->writers.count = 0; /* who writes, by region */
		}
	}
	rtt->regions = digest;
	rtt->region_count = map->region_count;
	rtt->told_ns = rtt->matrix_ns = 0;
	rtt_matrix_init(&rtt->steady, map->region_count);
	rtt->steady_version++;
}

static bool over(const struct node *node, uint64_t since_ns, uint64_t ms)
{
	return since_ns == 0 || node_now_ns(node) - since_ns >= ms * 1000000;
}

/* The least to any node there. */
void rtt_own_row(const struct node *node, uint32_t row_us[MAP_REGIONS_MAX])
{
	const struct cluster_map *map = node_map_in_force(node);

	memset(row_us, 0xff, MAP_REGIONS_MAX * sizeof(row_us[0]));
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct map_node *there = &map->nodes[i];
		uint32_t us = liveness_rtt_us(node_liveness(node), there->id);

		if (us != 0 && us < row_us[there->region] &&
			liveness_alive(node_liveness(node), there->id, node_now_ns(node)))
			row_us[there->region] = us;
	}
}

static bool differs(uint32_t a_us, uint32_t b_us)
{
	uint32_t smaller = a_us < b_us ? a_us : b_us, larger = a_us < b_us ? b_us : a_us;

	return larger - smaller > RTT_CHANGE_US && larger - smaller > smaller / 10;
}

static bool worth_telling(const struct node *node, const uint32_t row_us[MAP_REGIONS_MAX])
{
	if (over(node, rtt_state(node)->told_ns, RTT_REPEAT_MS))
		return true;
	if (!over(node, rtt_state(node)->told_ns, RTT_TELL_MS))
		return false;
	for (unsigned i = 0; i < MAP_REGIONS_MAX; i++) {
		if (row_us[i] != LATENCY_UNKNOWN && differs(row_us[i], rtt_state(node)->told_us[i]))
			return true;
	}
	return false;
}

void rtt_tick(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct message message = { .kind = MESSAGE_ADMIN };
	uint32_t row_us[MAP_REGIONS_MAX];
	uint8_t body[RTT_BODY_MAX];
	struct packer packer;
	uint16_t count = 0;

	regions_look(node);
	rtt_own_row(node, row_us);
	if (!worth_telling(node, row_us))
		return;
	for (unsigned i = 0; i < MAP_REGIONS_MAX; i++)
		count = (uint16_t)(count + (row_us[i] != LATENCY_UNKNOWN));
	if (count == 0)
		return;
	pack_init(&packer, body, sizeof(body));
	pack_u8(&packer, RTT_VERSION);
	pack_u64(&packer, rtt_state(node)->regions);
	pack_u16(&packer, count);
	for (uint16_t i = 0; i < MAP_REGIONS_MAX; i++) {
		if (row_us[i] == LATENCY_UNKNOWN)
			continue;
		pack_u16(&packer, i);
		pack_u32(&packer, row_us[i]);
	}
	assert(!packer.overflow);
	message.admin.verb = bytes_text("rtt");
	message.admin.body = pack_result(&packer);
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map->nodes[i].id != node_self(node))
			node_send(node, map->nodes[i].id, &message);
	}
	memcpy(rtt_state(node)->told_us, row_us, sizeof(row_us));
	rtt_state(node)->told_ns = node_now_ns(node);
}

/* A node speaks for its own region only. */
void rtt_received(struct node *node, uint64_t from, struct bytes body)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_node *sender = map_node_find(map, from);
	struct unpacker unpacker;
	uint16_t count;

	regions_look(node);
	unpack_init(&unpacker, body);
	if (sender == NULL || unpack_u8(&unpacker) != RTT_VERSION ||
		unpack_u64(&unpacker) != rtt_state(node)->regions) { /* or it speaks of another list */
		node_count_dropped(node);
		return;
	}
	count = unpack_u16(&unpacker);
	for (unsigned i = 0; i < count && i < MAP_REGIONS_MAX && !unpacker.bad; i++) {
		uint16_t region = unpack_u16(&unpacker);
		uint32_t us = unpack_u32(&unpacker);
		struct rtt_heard *heard;

		if (unpacker.bad || region >= map->region_count || us == 0 || us == LATENCY_UNKNOWN)
			break;
		heard = &rtt_state(node)->heard[sender->region][region];
		/* Of several nodes of a region the least counts, and each may take its own word back. */
		if (us <= heard->us || heard->from == from || over(node, heard->heard_ns, RTT_FRESH_MS / 2))
			*heard = (struct rtt_heard){ us, from, node_now_ns(node) };
	}
}

const struct rtt_matrix *rtt_matrix_now(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct rtt_rows *rtt = rtt_state(node);
	const struct map_node *own = map_node_find(map, node_self(node));
	uint32_t row_us[MAP_REGIONS_MAX];

	regions_look(node);
	if (!over(node, rtt->matrix_ns, RTT_MATRIX_MS) && rtt->matrix.count == map->region_count)
		return &rtt->matrix;
	rtt->matrix_ns = node_now_ns(node);
	rtt_matrix_init(&rtt->matrix, map->region_count);
	for (uint32_t i = 0; i < map->region_count; i++) {
		for (uint32_t j = 0; j < map->region_count; j++) {
			if (rtt->heard[i][j].from != 0 && !over(node, rtt->heard[i][j].heard_ns, RTT_FRESH_MS))
				rtt_matrix_add(&rtt->matrix, i, j, rtt->heard[i][j].us);
		}
	}
	rtt_own_row(node, row_us);
	for (uint32_t i = 0; own != NULL && i < map->region_count; i++)
		rtt_matrix_add(&rtt->matrix, own->region, i, row_us[i]);
	return &rtt->matrix;
}

const struct rtt_matrix *rtt_steady(struct node *node, uint64_t *version)
{
	regions_look(node);
	*version = rtt_state(node)->steady_version;
	return &rtt_state(node)->steady;
}

bool rtt_steady_update(struct node *node)
{
	const struct rtt_matrix *now = rtt_matrix_now(node);
	struct rtt_rows *rtt = rtt_state(node);
	bool changed = false;

	for (uint32_t i = 0; now->count > 1 && i < now->count; i++) {
		for (uint32_t j = 0; j <= i; j++) {
			const uint64_t a_us = now->us[i][j], b_us = rtt->steady.us[i][j];
			const uint64_t change_us = a_us > b_us ? a_us - b_us : b_us - a_us;

			if (change_us > STEADY_CHANGE_US && change_us * 100 > a_us * STEADY_CHANGE_PERCENT)
				changed = true;
		}
	}
	if (changed) {
		rtt->steady = *now;
		rtt->steady_version++;
	}
	return changed;
}

/* Round trips are per region, so they do not show that one pair of nodes is cut off. Reports on every tick while any
 * link is lost, and once more afterwards. */
static void report_lost_links(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct liveness *liveness = node_liveness(node);
	uint8_t body[(LOST_LINKS_MAX + 1) * sizeof(uint64_t)];
	struct packer packer;

	if (!map_feature(map, FEATURE_LOST_LINKS))
		return;
	pack_init(&packer, body, sizeof(body));
	for (uint32_t i = 0; i < map->node_count && packer.size < sizeof(body); i++) {
		const uint64_t id = map->nodes[i].id;

		if (liveness_watches(liveness, id) && !liveness_alive(liveness, id, node_now_ns(node)))
			pack_u64(&packer, id);
	}
	for (uint32_t i = 0; i < map->node_count && (packer.size > 0 || rtt_state(node)->told_lost); i++) {
		const uint64_t id = map->nodes[i].id;

		if (liveness_watches(liveness, id) && liveness_alive(liveness, id, node_now_ns(node)))
			verb_send(node, id, "links.lost", pack_result(&packer));
	}
	rtt_state(node)->told_lost = packer.size > 0;
}

void rtt_lost_links_received(struct node *node, uint64_t from, struct bytes body)
{
	struct rtt_rows *rtt = rtt_state(node);
	struct lost_links report = { .node = from, .until_ns = node_now_ns(node) + UINT64_C(3) * TICK_MS * MS_NS };
	struct unpacker unpacker;
	uint32_t kept = 0;

	if (body.size % sizeof(uint64_t) != 0) {
		node_count_dropped(node);
		return;
	}
	report.count = (uint32_t)(body.size / sizeof(uint64_t));
	unpack_init(&unpacker, body);
	for (uint32_t i = 0; i < report.count && i < LOST_LINKS_MAX; i++)
		report.peers[i] = unpack_u64(&unpacker);
	for (uint32_t i = 0; i < rtt->lost_count; i++)
		if (rtt->lost[i].node != from && rtt->lost[i].until_ns > node_now_ns(node))
			rtt->lost[kept++] = rtt->lost[i];
	if (report.count > 0 && kept < MAP_NODES_MAX)
		rtt->lost[kept++] = report;
	rtt->lost_count = kept;
}

bool rtt_link_lost(struct node *node, uint64_t from, uint64_t to)
{
	const struct rtt_rows *rtt = rtt_state(node);

	for (const struct lost_links *report = rtt->lost; report < rtt->lost + rtt->lost_count; report++) {
		if (report->node != from || report->until_ns <= node_now_ns(node))
			continue;
		for (uint32_t i = 0; i < report->count; i++)
			if (i == LOST_LINKS_MAX || report->peers[i] == to)
				return true;
	}
	return false;
}

static void tick(struct node *node)
{
	rtt_tick(node);
	report_lost_links(node);
}

const struct service rtt_service = {
	.state_size = sizeof(struct rtt_rows),
	.tick = tick,
};
