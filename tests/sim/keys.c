/* See keys.h. */
#include "tests/sim/keys.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "server/node/encryption/internal.h"
#include "server/node/node_internal.h"
#include "server/replica/group_driver_internal.h"
#include "storage/engine/engine_encryption.h"
#include "tests/sim/found.h"
#include "tests/sim/story.h"

enum { CLOSED_MAX = 64, RUNS_JUDGED = 10 };
static const uint64_t MS = 1000000;

/* A replica that was seen closed, and has been neither reopened nor removed since. */
struct seen_closed {
	uint64_t group, replica, promise_end_ns;
};

struct node_keys {
	enum key_access access[KEY_KINDS];
	bool configured, from_birth;
	struct prng random;
	uint64_t incarnation; /* Of the process that `closed` and `key_count` describe. */
	struct seen_closed closed[CLOSED_MAX];
	size_t closed_count, key_count;
};

bool keys_everywhere;
static struct node_keys nodes[WORLD_NODES_MAX];
static struct prng faults;
static uint64_t check_us;

static const char *const names[KEY_KINDS] = { [KEY_OF_NODE] = "node", [KEY_OF_EU] = "eu" };

/* --- the key service --- */

/* Wrapping is an XOR with the first letter of the key's name. */
static enum status apply_key(
	const struct node_keys *keys, const char *name, const uint8_t *in, uint8_t *out, struct key_error *error)
{
	const enum key_access access = keys->access[strcmp(name, names[KEY_OF_EU]) == 0 ? KEY_OF_EU : KEY_OF_NODE];

	if (access != KEY_GRANTED) {
		snprintf(error->text, sizeof(error->text), "%s", access == KEY_REVOKED ? "denied" : "no answer");
		return access == KEY_REVOKED ? STATUS_DENIED : STATUS_CANNOT_CONNECT;
	}
	for (size_t i = 0; i < CIPHER_SECRET_SIZE; i++)
		out[i] = in[i] ^ (uint8_t)name[0];
	return STATUS_OK;
}

static enum status wrap(void *arg, const char *name, const struct cipher_secret *secret, struct wrapped_secret *wrapped,
	struct key_error *error)
{
	wrapped->size = CIPHER_SECRET_SIZE;
	return apply_key(arg, name, secret->bytes, wrapped->bytes, error);
}

static enum status unwrap(void *arg, const char *name, const struct wrapped_secret *wrapped,
	struct cipher_secret *secret, struct key_error *error)
{
	return apply_key(arg, name, wrapped->bytes, secret->bytes, error);
}

static enum status draw(void *arg, void *out, size_t size)
{
	struct node_keys *keys = arg;

	for (size_t i = 0; i < size; i++)
		((uint8_t *)out)[i] = (uint8_t)prng_next(&keys->random);
	return STATUS_OK;
}

void keys_begin(const struct world *world)
{
	prng_seed(&faults, world->seed ^ UINT64_C(0x6b657973));
	check_us = 100000 + prng_below(&faults, 900000);
	const bool enabled_later = prng_below(&faults, 3) == 0;

	for (unsigned i = 0; i < WORLD_NODES_MAX; i++) {
		nodes[i] = (struct node_keys){ .random = prng_fork(&faults, i) };
		nodes[i].configured = nodes[i].from_birth = keys_everywhere && !enabled_later;
	}
}

void keys_configure(const struct world_node *node, struct encryption_settings *settings)
{
	static const struct policy_key own = { "eu-only", "eu" }, own_home = { "eu-home", "eu" };

	if (!nodes[node->slot].configured)
		return;
	*settings = (struct encryption_settings){ .key = names[KEY_OF_NODE],
		.policy_keys = node->world->knobs.everything ? &own_home : &own,
		.policy_key_count = 1,
		.check_us = check_us,
		.grace_us = 2000000,
		.rewrite_within_us = 20000000,
		.service = { .arg = &nodes[node->slot], .wrap = wrap, .unwrap = unwrap },
		.random = draw };
}

void keys_enable(struct world *world)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		nodes[i].configured = true;
		story_kill(world, i, false);
		story_start(world, i);
		story_wait_ms(world, 3000);
		if (!world_node_up(world, i) || !node_encrypts(world->nodes[i].node))
			world_fail(world, "node %u does not start to encrypt", i);
	}
}

/* --- faults --- */

void keys_set_access(struct world *world, unsigned slot, enum outer_key_kind kind, enum key_access access)
{
	static const char *const states[] = { "granted", "unreachable", "revoked" };

	nodes[slot].access[kind] = access;
	world_log(world, "node %u: key %s is %s", slot, names[kind], states[access]);
	world->stats.faults += access != KEY_GRANTED;
}

bool keys_withheld(const struct world_node *node)
{
	return nodes[node->slot].access[KEY_OF_NODE] != KEY_GRANTED;
}

static void on_access_restored(struct world *world, void *arg, uint64_t slot, struct buffer *bytes)
{
	(void)arg;
	(void)bytes;
	for (unsigned kind = 0; kind < KEY_KINDS; kind++)
		keys_set_access(world, (unsigned)slot, kind, KEY_GRANTED);
}

/* From one node, or from all. Half of the outages are about as short as a lease. */
static void withhold(struct world *world, unsigned slot, bool everywhere)
{
	const enum outer_key_kind kind = prng_below(&faults, 3) == 0 ? KEY_OF_NODE : KEY_OF_EU;
	const enum key_access access = prng_below(&faults, 4) == 0 ? KEY_UNREACHABLE : KEY_REVOKED;
	const uint64_t for_ns = prng_below(&faults, prng_below(&faults, 2) == 0 ? 1000 : 6000) * MS;

	for (unsigned i = 0; i < world->node_count; i++) {
		if (i != slot && !everywhere)
			continue;
		keys_set_access(world, i, kind, access);
		world_at(world, world->now_ns + for_ns, on_access_restored, NULL, i, NULL);
	}
}

/* Nobody waits for the answer. */
static void rotate(struct world *world, unsigned slot, enum rotation_kind kind)
{
	struct message message = { .kind = MESSAGE_ADMIN, .request = UINT64_MAX };
	struct packer packer;
	uint8_t body[16];

	pack_init(&packer, body, sizeof(body));
	rotation_request_encode(&(struct rotation_request){ .kind = (uint8_t)kind }, &packer);
	message.admin = (struct message_admin){ bytes_text("encryption.rotate"), pack_result(&packer), 1000 };
	world_request(world, ADMIN_CLIENT, world->nodes[slot].region, &world->admin, slot, &message);
}

static void on_fault(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	const unsigned slot = (unsigned)prng_below(&faults, world->node_count);
	const uint64_t choice = prng_below(&faults, 12);

	(void)bytes;
	if (world->healing || world->ruined)
		return;
	if (!nodes[slot].configured) {
		nodes[slot].configured = true;
		if (world_node_up(world, slot)) {
			story_kill(world, slot, false);
			story_start(world, slot);
		}
	} else if (choice < 7) {
		withhold(world, slot, choice == 0);
	} else {
		rotate(world, slot, choice < 9 ? ROTATE_OUTER : ROTATE_DATA);
	}
	world_at(world, world->now_ns + (100 + prng_below(&faults, 3000)) * MS, on_fault, arg, value, NULL);
}

void keys_start_faults(struct world *world)
{
	if (keys_everywhere)
		world_at(world, world->now_ns + 700 * MS, on_fault, NULL, 0, NULL);
}

void keys_heal(void)
{
	for (unsigned i = 0; i < WORLD_NODES_MAX; i++)
		memset(nodes[i].access, 0, sizeof(nodes[i].access));
}

bool keys_missed(const struct world *world)
{
	for (const struct world_node *node = world->nodes; node < world->nodes + world->node_count; node++) {
		if (node->node == NULL)
			continue;
		const struct encryption *state = encryption_state(node->node);
		const uint64_t *locked;

		if (node_locked_policies(node->node, &locked) > 0)
			return true;
		for (size_t i = 0; i < state->root_count; i++)
			if (state->roots[i].state != ROOT_AVAILABLE || state->roots[i].refused)
				return true;
	}
	return false;
}

/* --- checks --- */

/* A missing key must never be taken for damage or loss. */
static void check_no_repair(struct world *world, const struct world_node *node, const struct hosted *hosted)
{
	const struct driver *driver = hosted->driver;

	if (node->flipped || node->lost_state)
		return;
	if (driver->missing_count > 0)
		world_fail(world, "node %u repairs the log of group %" PRIx64 ", which has no damage", node->slot,
			hosted->group);
	if (driver->reseed.running && world->stats.damages == 0)
		world_fail(world, "node %u reseeds group %" PRIx64 ", which has no damage", node->slot, hosted->group);
	if (group_integrity(driver->group) != GROUP_INTACT)
		world_fail(
			world, "node %u recovers group %" PRIx64 ", which has lost nothing", node->slot, hosted->group);
}

static void check_reopened(struct world *world, const struct world_node *node, const struct seen_closed *was)
{
	const struct hosted *hosted = node_hosted(node->node, was->group);
	const struct map_shard *shard = map_shard_find(node_map_in_force(node->node), was->group);
	const struct map_replica *own =
		shard == NULL ? NULL : map_replica_on(shard->replicas, shard->replica_count, node->id);

	if (hosted == NULL || driver_replica_id(hosted->driver) != was->replica) {
		if (own != NULL && own->replica == was->replica && !node->lost_state)
			world_fail(world, "node %u has dropped a closed replica that the map names", node->slot);
		return;
	}
	world->stats.replicas_reopened++;
	if (node_now_ns(node->node) < was->promise_end_ns)
		world_fail(world, "node %u reopens group %" PRIx64 " before its promises end", node->slot, was->group);
}

static void watch_closed(struct world *world, const struct world_node *node, struct node_keys *keys)
{
	size_t kept = 0;

	for (size_t i = 0; i < keys->closed_count; i++) {
		if (node_closed(node->node, keys->closed[i].group) != NULL)
			kept++;
		else
			check_reopened(world, node, &keys->closed[i]);
	}
	for (keys->closed_count = 0;
		keys->closed_count < node_closed_count(node->node) && keys->closed_count < CLOSED_MAX;) {
		const struct closed_replica *closed = node_closed_at(node->node, keys->closed_count);

		keys->closed[keys->closed_count++] =
			(struct seen_closed){ closed->group, closed->replica, closed->promise_end_ns };
	}
	world->stats.replicas_locked += keys->closed_count - kept;
}

struct use_check {
	const struct retiring *retiring;
	bool found;
};

static void check_use(void *arg, uint32_t key, uint64_t bytes)
{
	struct use_check *check = arg;

	(void)bytes;
	for (size_t i = 0; i < check->retiring->count; i++)
		check->found = check->found || check->retiring->ids[i] == key;
}

/* The search of the data directory does not see the modelled engines, and no run deletes a policy. */
static void check_retiring(struct world *world, const struct world_node *node)
{
	struct use_check check = { .retiring = &encryption_state(node->node)->retiring };

	if (check.retiring->count == 0 || check.retiring->search == NULL)
		return;
	for (size_t i = 0; i < node->node->table_size; i++) {
		const struct hosted *hosted = node->node->table[i];

		if (hosted != NULL && engine_key_usage(node->node->engines, driver_replica_id(hosted->driver),
					      check_use, &check) != STATUS_OK)
			world_fail(world, "the keys of an engine of node %u cannot be read", node->slot);
	}
	if (check.found)
		world_fail(world, "node %u is about to retire a key that an engine needs", node->slot);
	for (size_t i = 0; i < check.retiring->count; i++) {
		const struct data_key *key = known_key(node->node, check.retiring->ids[i]);

		if (key != NULL && key->active)
			world_fail(world, "node %u is about to retire the active key of a policy", node->slot);
	}
}

void keys_observe(struct world *world, const struct world_node *node)
{
	struct node_keys *keys = &nodes[node->slot];

	if (!keys->configured)
		return;
	if (keys->incarnation != node->incarnation)
		keys->closed_count = keys->key_count = 0;
	keys->incarnation = node->incarnation;
	if (encryption_state(node->node)->key_count < keys->key_count)
		world->stats.keys_retired += keys->key_count - encryption_state(node->node)->key_count;
	keys->key_count = encryption_state(node->node)->key_count;
	watch_closed(world, node, keys);
	check_retiring(world, node);
	for (size_t i = 0; i < node->node->table_size; i++)
		if (node->node->table[i] != NULL)
			check_no_repair(world, node, node->node->table[i]);
}

bool keys_always_encrypted(const struct world_node *node)
{
	return nodes[node->slot].from_birth && node->node != NULL &&
	       node_identity(node->node)->feature_level >= FEATURE_ENCRYPTION;
}

const char *keys_unsettled(const struct world *world)
{
	for (const struct world_node *node = world->nodes; node < world->nodes + world->node_count; node++) {
		if (node->node == NULL || !node_encrypts(node->node))
			continue;
		const struct encryption *state = encryption_state(node->node);

		if (node_closed_count(node->node) > 0)
			return "a replica stays locked";
		if (state->usage.deadline_us != 0)
			return "bytes stay plain or under an older key";
		for (size_t i = 0; i < state->key_count; i++)
			if (!state->keys[i].active)
				return "an older key is never retired";
	}
	return NULL;
}

void keys_describe(struct world *world)
{
	for (const struct world_node *node = world->nodes; node < world->nodes + world->node_count; node++) {
		if (node->node == NULL || !node_encrypts(node->node))
			continue;
		const struct usage *usage = &encryption_state(node->node)->usage;

		for (const struct key_use *use = usage->uses; use < usage->uses + usage->use_count; use++)
			if (use->due)
				world_log(world,
					"node %u must rewrite %" PRIu64 " bytes under key %" PRIu32
					" in store %d, group %" PRIx64,
					node->slot, use->bytes, use->key, (int)use->store,
					use->store == STORE_ENGINE ? usage->replicas[use->replica].group : 0);
	}
}

bool keys_report(const struct world_stats *stats, uint64_t runs)
{
	printf("replicas locked %" PRIu64 ", reopened %" PRIu64 "; data keys retired %" PRIu64 "\n",
		stats->replicas_locked, stats->replicas_reopened, stats->keys_retired);
	return runs < RUNS_JUDGED || (stats->replicas_reopened >= runs && stats->keys_retired >= runs);
}
