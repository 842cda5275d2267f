/* tests/sim/story_outside.c: most nodes are no members of meta, and follow the map from outside. */
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "server/node/ledger/node_ledger.h"
#include "server/node/map_feed.h"
#include "server/node/outside.h"
#include "server/node/node_internal.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/found.h"
#include "tests/sim/story.h"

/* Nothing new has happened to replicas for a while: meta keeps the end of each ledger, and its node knows so. */
static void check_heads(struct world *world)
{
	uint64_t time_us;

	for (unsigned i = 0; i < world->node_count && world->failure[0] == '\0'; i++)
		if (node_ledger_kept(world->nodes[i].node, &time_us) != node_ledger_durable(world->nodes[i].node))
			world_fail(world, "node %u does not know that meta keeps the head of its ledger", i);
}

static void state(struct world *world, unsigned slot, uint8_t wanted)
{
	static struct change change;
	enum status status;

	memset(&change, 0, sizeof(change));
	change.kind = CHANGE_NODE_STATE;
	change.drain.node = world->nodes[slot].id;
	change.drain.state = wanted;
	status = found_change(world, &change, 20 * (uint64_t)WORLD_SECOND);
	if (status != STATUS_OK)
		world_fail(world, "node %u does not get state %u: %s", slot, wanted, status_name(status));
}

/* It starts where nobody hears it, and knows what it knew: it must not go back to older rules. */
static void start_alone(struct world *world, unsigned slot)
{
	uint64_t before = story_epoch_at(world, slot);

	for (unsigned i = 0; i < world->node_count; i++) {
		if (i == slot)
			continue;
		story_cut(world, i, slot);
		story_cut(world, slot, i);
	}
	story_kill(world, slot, true);
	story_start(world, slot);
	story_wait_ms(world, 1000);
	if (story_epoch_at(world, slot) < before)
		world_fail(world, "node %u had map %llu, and starts with %llu", slot, (unsigned long long)before,
			(unsigned long long)story_epoch_at(world, slot));
	story_whole_again(world);
}

/* Also no member of meta; the node itself: there is none. */
static const struct world_node *another_outside(const struct world *world, unsigned slot)
{
	unsigned other = slot;

	for (unsigned i = 0; i < world->node_count; i++)
		if (i != slot && story_is_outside(world, i))
			other = i;
	return &world->nodes[other];
}

/* What the node has, as if a thousand changes had come. The caller's. */
static struct cluster_map *later_map(const struct world_node *node)
{
	struct cluster_map *map =
		cluster_map_init(calloc(1, cluster_map_size(&map_limits_default)), &map_limits_default);

	if (!cluster_map_copy(node_map(node->node), map))
		abort();
	map->epoch += 1000;
	return map;
}

/* Somebody outside of meta says that it has a newer map, and sends one of its own making, as if it had been asked. */
static void forge(struct world *world, unsigned slot)
{
	const uint64_t before = story_epoch_at(world, slot);
	struct world_node *victim = &world->nodes[slot];
	const struct world_node *liar = another_outside(world, slot);
	struct message ping = { .kind = MESSAGE_PING }, reply = { .kind = MESSAGE_MAP_REPLY };
	struct cluster_map *map = later_map(victim);
	struct buffer *bytes;

	bytes = map_packed(map);
	ping.ping.map_epoch = reply.map_reply.epoch = map->epoch;
	reply.map_reply.map = buffer_bytes(bytes);
	node_received(victim->node, liar->id, &liar->who, &ping, node_now(victim));
	node_kick(victim);
	story_wait_ms(world, 500);
	reply.request = victim->node->outside->asked;
	node_received(victim->node, liar->id, &liar->who, &reply, node_now(victim));
	node_kick(victim);
	story_wait_ms(world, 500);
	for (unsigned i = 0; i < OUTSIDE_QUESTIONS; i++)
		if (victim->node->outside->whom[i] == liar->id)
			world_fail(world, "node %u asked node %u, who is no member of meta", slot, liar->slot);
	if (story_epoch_at(world, slot) > before + 500)
		world_fail(world, "node %u took a map from node %u, whom it had not asked", slot, liar->slot);
	buffer_unref(bytes);
	free(map);
}

/* Rules change, and all hear of it; one starts alone; a voter of meta is drained, and changes places with another node:
 * its leader with one of its region, or a follower, whose region is drained, with one of a region that has a voter. */
static void play_outside(struct world *world)
{
	const unsigned out = story_first(world, true, false);
	unsigned voter = story_first(world, false, true), mate = world->node_count, in = 0;

	for (unsigned i = 0; i < world->node_count && world->seed % 2 == 1; i++)
		if (strncmp(world_places[world->nodes[i].region], "eu/", 3) != 0 && !story_is_outside(world, i) &&
			(int)i != story_leader_slot_of(world, META_GROUP)) {
			voter = i;
			mate = (i + world->knobs.regions) % world->node_count;
		}
	if (out == world->node_count || voter == world->node_count) {
		world_fail(world, "everybody is a member of meta, or nobody");
		return;
	}
	story_apply_world(world, true, 3);
	story_wait_ms(world, 15000);
	story_check_newest(world, "after a policy");
	forge(world, out);
	start_alone(world, out);
	story_wait_ms(world, 3000);
	if (mate != world->node_count)
		state(world, mate, NODE_DRAINING);
	state(world, voter, NODE_DRAINING);
	story_wait_ms(world, 15000);
	story_check_newest(world, "after a drain");
	for (unsigned i = 0; i < world->node_count; i++)
		in += !story_is_outside(world, i) && story_in_map(world, i)->meta_voting;
	if (!story_is_outside(world, voter) || story_in_map(world, voter)->meta_voting || in != 5)
		world_fail(world, "node %u should vote in meta no more, and five others: %u do", voter, in);
	state(world, voter, NODE_ACTIVE);
	if (mate != world->node_count)
		state(world, mate, NODE_ACTIVE);
	story_apply_world(world, false, 3);
	story_wait_ms(world, 15000);
	story_check_newest(world, "in the end");
	story_wait_ms(world, 15000);
	check_heads(world);
}

static uint64_t map_bytes_sent(const struct world *world, enum map_form form)
{
	uint64_t total = 0;

	for (unsigned i = 0; i < world->node_count; i++)
		total += world->nodes[i].node->map_feed->sent_bytes[form];
	return total;
}

/* One node's map is altered in memory, so no delta can produce the right map there. */
static void play_map_deltas(struct world *world)
{
	struct node *node = world->nodes[story_first(world, true, false)].node;
	const uint64_t before = map_bytes_sent(world, MAP_FORM_DELTA);

	story_apply_world(world, true, 3);
	story_wait_ms(world, 15000);
	story_check_newest(world, "after a policy");
	if (map_bytes_sent(world, MAP_FORM_DELTA) == before || !node->bootstrap)
		world_fail(world, "the nodes outside meta did not follow the map by deltas");
	const double latitude = node->bootstrap_map->regions[0].latitude = -89;
	story_apply_world(world, false, 3);
	story_wait_ms(world, 15000);
	story_check_newest(world, "after a delta that did not apply");
	if (node_map(node)->regions[0].latitude == latitude)
		world_fail(world, "a node kept its altered map instead of fetching the full one");
}

/* A node is down while all members of meta that it knows are decommissioned: it asks others that it knows. */
static void play_sources_gone(struct world *world)
{
	const unsigned away = story_first(world, true, false);
	uint64_t members[WORLD_NODES_MAX];
	unsigned count = 0;

	story_insist(world, CHANGE_NODE_STATE, world->nodes[away].id, NODE_DRAINING); /* so that nothing waits for it */
	story_wait_ms(world, 5000);
	story_kill(world, away, false);
	for (unsigned i = 0; i < world->node_count && world->failure[0] == '\0'; i++)
		if (story_in_map(world, i)->meta_voter)
			members[count++] = world->nodes[i].id;
	for (unsigned i = 0; i < count; i++)
		if (!story_insist(world, CHANGE_NODE_STATE, members[i], NODE_DRAINING) ||
			!story_insist(world, CHANGE_NODE_REMOVE, members[i], 0))
			return;
	story_wait_ms(world, 10000);
	story_start(world, away);
	story_wait_ms(world, 15000);
	story_check_newest(world, "after all members of meta went");
}

static void crowd(struct world_knobs *knobs)
{
	story_leaving(knobs);
	knobs->nodes_per_region = 8;
	knobs->outside = false;
}

/* All members of meta are down but for a majority of its voters: whoever is outside knows who leads meta all the time.
 * Then they are back, and a region is drained and decommissioned. */
static void play_crowd(struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);
	const unsigned emptied = world->seed % 2 == 0 ? 2 : 4; /* not of eu */
	unsigned down = 0, voters_down = 0;

	story_wait_ms(world, 10000);
	story_check_newest(world, "in the beginning");
	for (unsigned i = world->node_count; i > 0 && world->failure[0] == '\0'; i--) {
		const bool votes = map_node_find(map, world->nodes[i - 1].id)->meta_voting;

		if (story_is_outside(world, i - 1) || (votes && voters_down == 2))
			continue;
		voters_down += votes;
		down++;
		story_kill(world, i - 1, false);
	}
	if (down != 8)
		world_fail(world, "%u members of meta are down, not 8", down);
	for (unsigned ms = 0; ms < 30000; ms += 250) {
		story_wait_ms(world, 250);
		for (unsigned i = 0; i < world->node_count && world->failure[0] == '\0'; i++)
			if (story_is_outside(world, i) &&
				!node_service(world->nodes[i].node, node_now(&world->nodes[i]), NULL).meta)
				world_fail(world, "node %u has not heard for long who leads meta", i);
	}
	for (unsigned i = 0; i < world->node_count; i++)
		story_start(world, i);
	story_wait_ms(world, 5000);
	for (unsigned i = 0; i < world->node_count; i++)
		if (world->nodes[i].region == emptied)
			story_insist(world, CHANGE_NODE_STATE, world->nodes[i].id, NODE_DRAINING);
	story_wait_ms(world, 15000);
	story_check_newest(world, "after a region was drained");
	for (unsigned i = 0; i < world->node_count; i++)
		if (world->nodes[i].region == emptied)
			story_insist(world, CHANGE_NODE_REMOVE, world->nodes[i].id, 0);
	story_wait_ms(world, 20000);
	for (unsigned i = 0; i < world->node_count; i++)
		if (world->nodes[i].region == emptied)
			story_check_stopped(world, i);
}

static void pair(struct world_knobs *knobs)
{
	story_leaving(knobs);
	knobs->regions = 4;
}

static bool is_last_in_region(const struct world *world, uint64_t id)
{
	const struct cluster_map *map = world_newest_map(world);
	const struct map_node *node = map_node_find(map, id);

	for (const struct map_node *other = map->nodes; other < map->nodes + map->node_count; other++)
		if (other != node && other->region == node->region && other->state == NODE_ACTIVE)
			return false;
	return true;
}

/* The last two nodes of the map, outside of meta, are down while the third last and all members of meta are
 * decommissioned. Each finds the other, who knows nothing newer, and never the six that do. */
static void play_stale_pair(struct world *world)
{
	uint64_t gone[WORLD_NODES_MAX];
	unsigned away[2], count = 0;
	const struct cluster_map *map = world_newest_map(world);

	story_wait_ms(world, 5000);
	for (uint32_t n = 0; n < map->node_count; n++) {
		const unsigned slot = story_slot_of(world, map->nodes[n].id);

		if (n >= map->node_count - 2)
			away[n - (map->node_count - 2)] = slot;
		else if (n == map->node_count - 3 || !story_is_outside(world, slot))
			gone[count++] = map->nodes[n].id;
	}
	for (unsigned i = 0; i < 2; i++) {
		if (!story_is_outside(world, away[i]))
			world_fail(world, "node %u is a member of meta", away[i]);
		story_insist(world, CHANGE_NODE_STATE, world->nodes[away[i]].id, NODE_DRAINING);
	}
	story_wait_ms(world, 5000);
	for (unsigned i = 0; i < 2; i++)
		story_kill(world, away[i], false);
	for (unsigned i = 0; i < count; i++) {
		if (is_last_in_region(world, gone[i])) /* The policies need every region. */
			continue;
		if (!story_insist(world, CHANGE_NODE_STATE, gone[i], NODE_DRAINING) ||
			!story_insist(world, CHANGE_NODE_REMOVE, gone[i], 0))
			return;
	}
	story_wait_ms(world, 15000);
	for (unsigned i = 0; i < 2; i++)
		story_start(world, away[i]);
	story_wait_ms(world, 120000);
	story_check_newest(world, "two minutes after they are back");
}

/* A node was outside of meta, and votes in it now: the map that it once kept is of no use to anybody, and a bit of it
 * is flipped. */
static void play_old_map(struct world *world)
{
	unsigned voter = story_first(world, false, false), heir = world->node_count;

	story_apply_world(world, true, 3);
	story_wait_ms(world, 10000);
	story_insist(world, CHANGE_NODE_STATE, world->nodes[voter].id, NODE_DRAINING);
	story_wait_ms(world, 20000);
	for (unsigned i = 0; i < world->node_count; i++)
		if (!story_is_outside(world, i) && story_in_map(world, i)->meta_voting &&
			world->nodes[i].region == world->nodes[voter].region)
			heir = i;
	if (world->seed % 4 == 0) /* or still is outside */
		heir = story_first(world, true, false);
	story_kill(world, heir, false);
	for (unsigned i = 0; i < 16; i++) /* Enough to hit the file more than once, and its spare. */
		disk_model_flip(world->nodes[heir].dir, "MAP", &world->faults);
	story_start(world, heir);
	for (unsigned i = 0; i < 20; i++) {
		found_maps(world); /* As the daemon does: without any map, a node knows only its join addresses. */
		story_wait_ms(world, 500);
	}
	if (world->nodes[heir].node == NULL)
		world_fail(world, "node %u, who votes in meta, does not start", heir);
	story_check_newest(world, "after that");
}

/* A node outside of meta knocks at another under a number that nobody has, is asked for a newer map, and answers with
 * one in which it is all that meta consists of: that says whom to listen to, and is no reason to take rules from it. */
static void play_false_directory(struct world *world)
{
	unsigned slot = story_first(world, true, false);
	struct world_node *victim = &world->nodes[slot];
	const struct world_node *liar = another_outside(world, slot);
	struct message reply = { .kind = MESSAGE_MAP_REPLY };
	struct cluster_map *map = later_map(victim);
	const char *why = "";
	struct buffer *bytes;

	world->stats.faults++;
	for (uint32_t i = 0; i < map->node_count; i++)
		map->nodes[i].meta_voter = map->nodes[i].meta_voting = map->nodes[i].id == liar->id;
	bytes = map_packed(map);
	reply.map_reply.epoch = map->epoch;
	reply.map_reply.map = buffer_bytes(bytes);
	victim->node->stranger_ns = 1; /* as the listener does */
	if (node_mapped(victim->node, &reply, node_now(victim), &why) != STATUS_OK)
		world_fail(world, "%s", why);
	node_kick(victim);
	story_wait_ms(world, 3000);
	for (unsigned i = 0; i < OUTSIDE_QUESTIONS; i++)
		if (victim->node->outside->whom[i] == liar->id) {
			reply.request = victim->node->outside->asked;
			while (victim->node->outside->whom[reply.request % OUTSIDE_QUESTIONS] != liar->id)
				reply.request--;
			node_received(victim->node, liar->id, &liar->who, &reply, node_now(victim));
			node_kick(victim);
			story_wait_ms(world, 100);
			break;
		}
	if (story_epoch_at(world, slot) >= map->epoch)
		world_fail(world, "node %u acts by the rules of node %u, who is no member of meta", slot, liar->slot);
	buffer_unref(bytes);
	free(map);
}

static void expect_spare_repaired(struct world *world, unsigned slot)
{
	if (!story_is_outside(world, slot))
		world_fail(world, "node %u is a member of meta: the run does not count", slot);
	engine_model_damage_one(world->nodes[slot].dir, story_in_map(world, slot)->meta_replica);
	world->stats.damages++;
	for (unsigned starts = 0; starts < 2; starts++) {
		story_kill(world, slot, false);
		story_start(world, slot);
		story_wait_ms(world, 5000);
	}
	if (engine_model_damaged())
		world_fail(world, "the spare replica of meta on node %u stays damaged", slot);
}

/* One spare has never been a member, and the other has been a voter. */
static void play_damaged_spares(struct world *world)
{
	story_wait_ms(world, 10000);
	const unsigned voter = story_first(world, false, false);

	expect_spare_repaired(world, story_first(world, true, false));
	story_insist(world, CHANGE_NODE_STATE, world->nodes[voter].id, NODE_DRAINING);
	story_wait_ms(world, 20000);
	expect_spare_repaired(world, voter);
	story_apply_world(world, true, 3);
	story_wait_ms(world, 20000);
	story_check_newest(world, "after the repairs");
}

static void expect_epoch(struct world *world, unsigned slot, uint64_t epoch, const char *when)
{
	if (story_epoch_at(world, slot) < epoch)
		world_fail(world, "%s, node %u has map %llu instead of %llu", when, slot,
			(unsigned long long)story_epoch_at(world, slot), (unsigned long long)epoch);
}

/* Two of meta's five voters start again, so neither finds a leader. One of them has missed the last change. */
static void play_members_without_leader(struct world *world)
{
	story_wait_ms(world, 10000);
	const unsigned behind = story_first(world, false, false), current = story_first(world, false, true);
	const uint64_t before = story_epoch_at(world, behind);

	story_kill(world, behind, true);
	story_apply_world(world, true, 3);
	story_wait_ms(world, 1500);
	expect_epoch(world, current, before + 1, "after a change");
	const uint64_t epoch = story_epoch_at(world, current);

	story_wait_ms(world, 500);
	for (unsigned slot = 0; slot < world->node_count; slot++)
		if (slot != behind)
			story_kill(world, slot, true);
	story_start(world, current);
	story_wait_ms(world, 500);
	expect_epoch(world, current, epoch, "after a restart");
	story_start(world, behind);
	story_wait_ms(world, 5000);
	expect_epoch(world, behind, epoch, "beside a member with a newer map");
	for (unsigned slot = 0; slot < world->node_count; slot++)
		if (slot != behind && slot != current)
			story_start(world, slot);
	story_apply_world(world, false, 3);
	story_wait_ms(world, 20000);
	story_check_newest(world, "in the end");
}

static const struct scenario scenarios[] = {
	{ "members-without-leader",
		"members of meta restart while it has no quorum, and do not go back to an older map", story_outside,
		play_members_without_leader },
	{ "followers", "most nodes are no members of meta: they follow the map, report, and come in when a voter goes",
		story_outside, play_outside },
	{ "map-deltas", "nodes outside meta follow the map by deltas, and fetch the full map when one does not apply",
		story_outside, play_map_deltas },
	{ "sources-gone", "all members of meta that a node knows are decommissioned while it is down", story_leaving,
		play_sources_gone },
	{ "stale-pair", "the same for two nodes, which could ask each other for ever", pair, play_stale_pair },
	{ "old-map", "a voter of meta has a damaged map of when it was outside", story_outside, play_old_map },
	{ "damaged-spares", "the engine of meta is damaged on nodes that are not members", story_outside,
		play_damaged_spares },
	{ "false-directory", "who is outside of meta names itself as its only member", story_outside,
		play_false_directory },
	{ "crowd", "forty nodes: most members of meta are down, then a region goes", crowd, play_crowd },
};
const struct stories stories_outside = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
