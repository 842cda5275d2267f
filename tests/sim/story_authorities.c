/* tests/sim/story_authorities.c: scenarios (tests/sim/scenarios.h): authorities are replaced, key and all. A node's
 * certificate is here the key that signed it; nodes hear each other as long as both keys count by both maps. */
#include "tests/sim/story.h"

#include <stdio.h>
#include <string.h>

#include "policy/map/change.h"
#include "server/node/node_internal.h"
#include "tests/sim/found.h"

static void rotated(struct world_knobs *knobs)
{
	story_lossy(knobs);
	knobs->regions = 5;
	knobs->nodes_per_region = 2;
	knobs->drains = true;
	knobs->bit_flips = knobs->damages = knobs->disk_full = false;
}

/* The key of a region's authority after so many rotations; found_region gives the first. */
static uint8_t key_of(unsigned region, unsigned generation)
{
	return (uint8_t)(region + 1 + 16 * generation);
}

/* Asked until it is answered as wanted: a node's word of its certificate may still be on its way to meta. */
static bool step(struct world *world, unsigned region, uint8_t state, uint8_t key, bool forced, enum status wanted)
{
	static struct change change;
	enum status status = STATUS_OK;

	for (unsigned i = 0; i < 60 && world->failure[0] == '\0'; i++) {
		memset(&change, 0, sizeof(change));
		change.kind = CHANGE_AUTHORITY;
		change.rotation.step = state;
		change.rotation.forced = forced;
		change.rotation.authority.ca_size = state == AUTHORITY_START ? 1 : 0;
		change.rotation.authority.ca_der[0] = key;
		memset(change.rotation.authority.spki_sha256, key, sizeof(change.rotation.authority.spki_sha256));
		snprintf(change.rotation.region, sizeof(change.rotation.region), "%s", world_region_names[region]);
		status = found_change(world, &change, 10 * (uint64_t)WORLD_SECOND);
		if (status == wanted)
			return true;
		found_maps(world); /* As the daemon does, on a node that missed the CA which meta's leader now uses. */
		story_wait_ms(world, 1000);
	}
	world_fail(world, "authority of %s, step %u: %s, wanted %s: %s", world_region_names[region], state,
		status_name(status), status_name(wanted), found_detail());
	return false;
}

/* As an operator's SIGHUP; a node that is down begins with it. */
static void renew(struct world *world, unsigned slot, uint8_t key)
{
	struct world_node *node = &world->nodes[slot];

	memset(node->who.issuer_spki_sha256, key, sizeof(node->who.issuer_spki_sha256));
	if (node->node == NULL)
		return;
	node_set_certificate(node->node, node->who.issuer_spki_sha256, 0,
		bytes_of(node->who.issuer_spki_sha256, sizeof(node->who.issuer_spki_sha256)));
	node_kick(node);
}

/* Whoever has heard of it lets nobody in who shows a certificate of the old one. */
static void check_out(struct world *world, unsigned region, uint8_t key)
{
	const uint64_t newest = world_newest_map(world)->epoch;
	struct peer_identity thief = { .role = PEER_NODE };
	const char *why;

	memset(thief.issuer_spki_sha256, key, sizeof(thief.issuer_spki_sha256));
	for (unsigned i = 0; i < world->node_count; i++)
		if (world->nodes[i].region == region)
			thief.place = world->nodes[i].who.place;
	for (unsigned i = 0; i < world->node_count; i++) {
		const struct node *node = world->nodes[i].node;

		if (node != NULL && node_map(node)->epoch == newest && node_admits(node, &thief, &why) == STATUS_OK)
			world_fail(world, "node %u lets in who shows an authority that went", i);
	}
}

/* All nodes of a region, one after the other, while something goes wrong each time. */
static void rotate(struct world *world, unsigned region, unsigned generation)
{
	const uint8_t old = key_of(region, generation), new = key_of(region, generation + 1);

	if (!step(world, region, AUTHORITY_START, new, false, STATUS_OK))
		return;
	for (unsigned i = 0; i < world->node_count && world->failure[0] == '\0'; i++) {
		if (world->nodes[i].region != region)
			continue;
		step(world, region, AUTHORITY_FINISH, new, false, STATUS_CONFLICT);
		renew(world, i, new);
		story_disturb(world, i, (i + 1) % world->node_count);
	}
	if (step(world, region, AUTHORITY_FINISH, new, false, STATUS_OK))
		check_out(world, region, old);
}

/* Two regions' keys are replaced while a node elsewhere is down, which finds back; then a third one's, which was
 * stolen: its nodes are out at once, and back with new certificates. */
static void play_rotated(struct world *world)
{
	const unsigned regions = world->knobs.regions, first = (unsigned)(world->seed % regions);
	const unsigned stolen = (first + 2) % regions;
	unsigned away = 0;

	while (world->nodes[away].region != (first + 3) % regions)
		away++;
	story_wait_ms(world, 3000);
	story_kill(world, away, false);
	rotate(world, first, 0);
	rotate(world, (first + 1) % regions, 0);
	story_start(world, away);
	for (unsigned i = 0; i < 20 && world->failure[0] == '\0'; i++) { /* as each node does of itself */
		story_wait_ms(world, 1000);
		found_maps(world);
	}
	if (!step(world, stolen, AUTHORITY_START, key_of(stolen, 1), false, STATUS_OK) ||
		!step(world, stolen, AUTHORITY_FINISH, key_of(stolen, 1), true, STATUS_OK))
		return;
	story_wait_ms(world, 10000);
	check_out(world, stolen, key_of(stolen, 0));
	for (unsigned i = 0; i < world->node_count && world->failure[0] == '\0'; i++) {
		struct world_node *node = &world->nodes[i];

		for (unsigned j = 0; j < world->node_count && node->region != stolen && node->node != NULL; j++)
			if (world->nodes[j].region == stolen &&
				liveness_alive(node->node->liveness, world->nodes[j].id, node_now(node).now_ns))
				world_fail(world, "node %u counts on node %u, whose authority went", i, j);
	}
	for (unsigned i = 0; i < world->node_count; i++)
		if (world->nodes[i].region == stolen)
			renew(world, i, key_of(stolen, 1));
	for (unsigned i = 0; i < 20 && world->failure[0] == '\0'; i++) {
		story_wait_ms(world, 1000);
		found_maps(world);
	}
}

static const struct scenario scenarios[] = {
	{ "rotated", "authorities are replaced, key and all, in the midst of faults; one of them was stolen", rotated,
		play_rotated },
};
const struct stories stories_authorities = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
