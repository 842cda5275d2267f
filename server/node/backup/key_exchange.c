/* Keeps a node's backup keys in step with the map; see server/node/backup/targets.h. A peer's place is the one in the
 * map, which the daemon has matched with its certificate. Runs on the event loop. */
#include <stdio.h>

#include "base/log.h"
#include "base/time_units.h"
#include "policy/backup/users.h"
#include "server/node/backup/backup.h"
#include "server/node/backup/targets.h"
#include "server/node/core.h"
#include "server/node/verbs.h"

#define ASK_PAUSE_MIN_NS ((uint64_t)200 * 1000000)
#define ASK_PAUSE_MAX_NS (60 * SECOND_NS)

enum { PEERS_PER_ROUND = 4 }; /* From inside the target's place, and as many from outside. */

/* Secrets whose policy keys are being collected. */
struct draft {
	struct backup_secrets secrets;
	struct buffer *space;
	struct packer keys;
};

static bool draft_begin(struct draft *draft, const struct backup_secrets *from, size_t key_bytes)
{
	draft->space = buffer_new(key_bytes);
	if (!draft->space)
		return false;
	draft->secrets = *from;
	draft->secrets.policy_keys = bytes_of(NULL, 0);
	pack_init(&draft->keys, draft->space->data, key_bytes);
	return true;
}

static void draft_add(struct draft *draft, const struct backup_policy_key *key)
{
	backup_policy_key_encode(key, &draft->keys);
	assert(!draft->keys.overflow);
	draft->secrets.policy_keys = pack_result(&draft->keys);
}

static void draft_end(struct draft *draft)
{
	backup_wipe(draft->space->data, draft->space->size);
	buffer_unref(draft->space);
	backup_wipe(draft, sizeof(*draft));
}

static bool may_keep_key(const struct node *node, const struct policy *policy)
{
	return backup_may_hold_key(node_map_in_force(node), &node_options(node)->place, policy) &&
	       (!policy->encrypted || node_encrypts(node));
}

/* Adds the keys of existing policies that the draft lacks and this node may hold. */
static void draft_merge(struct draft *draft, const struct node *node, struct bytes keys)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct backup_policy_key key;
	struct unpacker unpacker;

	unpack_init(&unpacker, keys);
	while (backup_policy_key_next(&unpacker, &key)) {
		const struct policy *policy = map_policy_by_name(map, key.policy);

		if (policy && may_keep_key(node, policy) && !keyring_policy_key(&draft->secrets, key.policy, &key.key))
			draft_add(draft, &key);
	}
	backup_wipe(&key, sizeof(key));
}

/* Replaces the entry, which may be NULL, with the union of it and `other`, less what this node may not hold. */
static void update(struct node *node, const struct backup_target *target, const struct keyring_entry *entry,
	const struct backup_secrets *other)
{
	const struct backup_secrets *own = entry ? &entry->secrets : other;
	const struct backup_secrets *master = own->has_master ? own : other;
	struct backup_error error;
	struct draft draft;

	if (!draft_begin(&draft, other->revision > own->revision ? other : own,
		    own->policy_keys.size + other->policy_keys.size))
		return;
	draft.secrets.has_master =
		master->has_master && backup_may_hold_master(&node_options(node)->place, &target->place);
	draft.secrets.master = master->master;
	assert(backup_key_equal(&own->catalog, &other->catalog));
	keyring_pack_deleted_keys(own, other->policy_keys, node_map_in_force(node), &draft.keys);
	draft.secrets.policy_keys = pack_result(&draft.keys);
	draft_merge(&draft, node, own->policy_keys);
	draft_merge(&draft, node, other->policy_keys);
	bool changed = !entry || draft.secrets.revision != own->revision ||
		       draft.secrets.has_master != own->has_master ||
		       !bytes_equal(draft.secrets.policy_keys, own->policy_keys);

	if (changed && backup_access_install(node, &draft.secrets, &error) != STATUS_OK)
		log_warn("cannot update backup keys", LOG_S("target", target->name), LOG_S("error", error.text));
	draft_end(&draft);
}

static bool belongs_to(const struct backup_secrets *secrets, const struct backup_target *target)
{
	struct backup_key catalog = secrets->has_master ? backup_key_catalog(&secrets->master) : secrets->catalog;
	bool consistent = backup_key_equal(&catalog, &secrets->catalog) && !secrets->inherits;
	uint8_t fingerprint[BACKUP_FINGERPRINT_SIZE];

	backup_key_fingerprint(&catalog, fingerprint);
	backup_wipe(&catalog, sizeof(catalog));
	return consistent && secrets->revision <= target->revision && strcmp(target->url, secrets->url) == 0 &&
	       memcmp(target->fingerprint, fingerprint, sizeof(fingerprint)) == 0;
}

/* A policy's key cannot be checked, so it is taken only from a node that may know the real one. */
static void take_offer(struct node *node, const struct map_node *peer, const struct backup_target *target,
	const struct backup_secrets *offered)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct backup_policy_key key;
	struct unpacker unpacker;
	struct draft draft;

	if (!draft_begin(&draft, offered, offered->policy_keys.size))
		return;
	unpack_init(&unpacker, offered->policy_keys);
	while (backup_policy_key_next(&unpacker, &key)) {
		const struct policy *policy = map_policy_by_name(map, key.policy);

		if (policy && (backup_may_hold_master(&peer->place, &target->place) ||
				      backup_may_hold_key(map, &peer->place, policy)))
			draft_add(&draft, &key);
	}
	update(node, target, keyring_find(&backup_targets_state(node)->keyring, target), &draft.secrets);
	backup_wipe(&key, sizeof(key));
	draft_end(&draft);
}

void key_exchange_received(struct node *node, uint64_t from, struct bytes body)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_node *peer = map_node_find(map, from);
	struct backup_secrets secrets;

	if (peer && backup_node_is_trusted(map, peer) && backup_secrets_decode(body, &secrets)) {
		const struct backup_target *target = backup_target_by_name(&map->backup, secrets.target);
		const struct keyring_entry *entry =
			target ? keyring_find(&backup_targets_state(node)->keyring, target) : NULL;

		if (target && belongs_to(&secrets, target) &&
			(!entry || backup_key_equal(&entry->secrets.catalog, &secrets.catalog)))
			take_offer(node, peer, target, &secrets);
	}
	backup_wipe(&secrets, sizeof(secrets));
}

static void send_secrets(struct node *node, uint64_t to, const struct backup_secrets *secrets)
{
	struct packer packer;

	pack_init(&packer, NULL, 0);
	backup_secrets_encode(secrets, &packer);
	struct buffer *body = buffer_new(packer.size);

	if (!body)
		return;
	pack_init(&packer, body->data, body->size);
	backup_secrets_encode(secrets, &packer);
	verb_send(node, to, BACKUP_VERB_KEYS, buffer_bytes(body));
	backup_wipe(body->data, body->size);
	buffer_unref(body);
}

void key_exchange_wanted(struct node *node, uint64_t from, struct bytes body)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_node *peer = map_node_find(map, from);
	struct backup_policy_key key;
	struct unpacker unpacker;
	struct draft draft;

	unpack_init(&unpacker, body);
	const struct backup_target *target = backup_target_find(&map->backup, unpack_u64(&unpacker));
	const struct keyring_entry *entry = target ? keyring_find(&backup_targets_state(node)->keyring, target) : NULL;

	if (!peer || !entry || !backup_target_used_by(map, target, peer) ||
		!draft_begin(&draft, &entry->secrets, (size_t)map->policy_count * BACKUP_POLICY_KEY_SIZE_MAX))
		return;
	draft.secrets.has_master = entry->secrets.has_master && backup_may_hold_master(&peer->place, &target->place);
	for (uint32_t i = 0; i < map->policy_count && !draft.secrets.has_master; i++) {
		snprintf(key.policy, sizeof(key.policy), "%s", map->policies[i].name);
		if (backup_may_hold_key(map, &peer->place, &map->policies[i]) &&
			keyring_policy_key(&entry->secrets, key.policy, &key.key))
			draft_add(&draft, &key);
	}
	send_secrets(node, from, &draft.secrets);
	backup_wipe(&key, sizeof(key));
	draft_end(&draft);
}

/* Nodes inside the target's place have every key, so each round asks some of them. */
static void ask_peers(struct node *node, const struct backup_target *target)
{
	const struct cluster_map *map = node_map_in_force(node);
	uint32_t start = backup_targets_state(node)->ask_round * PEERS_PER_ROUND, asked[2] = { 0, 0 };
	uint8_t body[8];
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, target->id);
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct map_node *peer = &map->nodes[(start + i) % map->node_count];
		uint32_t *count = &asked[backup_may_hold_master(&peer->place, &target->place)];

		if (peer->id != node_id(node) && backup_node_is_trusted(map, peer) && (*count)++ < PEERS_PER_ROUND)
			verb_send(node, peer->id, BACKUP_VERB_KEYS_WANTED, pack_result(&packer));
	}
}

bool key_exchange_is_complete(const struct node *node, const struct backup_target *target)
{
	const struct keyring_entry *entry = keyring_find(&backup_targets_state(node)->keyring, target);
	const struct cluster_map *map = node_map_in_force(node);
	const struct place *place = &node_options(node)->place;
	struct backup_key key;
	bool complete = entry && entry->secrets.revision >= target->revision;

	if (!complete || entry->secrets.has_master)
		return complete;
	complete = !backup_may_hold_master(place, &target->place);
	for (uint32_t i = 0; i < map->policy_count && complete; i++)
		complete = !backup_may_hold_key(map, place, &map->policies[i]) ||
			   keyring_policy_key(&entry->secrets, map->policies[i].name, &key);
	backup_wipe(&key, sizeof(key));
	return complete;
}

/* Changes whenever a target, a policy or this node's need of a target does. Never 0. */
static uint64_t rules_digest(const struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_node *own = map_node_find(map, node_id(node));
	uint64_t digest = own != NULL && own->encrypts;

	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		const uint64_t fields[] = { map->backup.targets[i].id, map->backup.targets[i].revision,
			backup_access_needed(node, &map->backup.targets[i]) };

		digest = hash64_seeded(bytes_of(fields, sizeof(fields)), digest);
	}
	for (uint32_t i = 0; i < map->policy_count; i++)
		digest = hash64_seeded(bytes_of(&map->policies[i].epoch, sizeof(uint64_t)), digest);
	return digest | 1;
}

void key_exchange_ask_soon(struct node *node)
{
	struct backup_targets *targets = backup_targets_state(node);

	targets->ask_pause_ns = ASK_PAUSE_MIN_NS;
	node_wake(node, SERVICE_ID(backup_targets), targets->asked_ns + ASK_PAUSE_MIN_NS);
}

/* Returns whether any key is missing. */
static bool check_targets(struct node *node, bool may_ask)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct keyring *keyring = &backup_targets_state(node)->keyring;
	bool missing = false;

	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		const struct backup_target *target = &map->backup.targets[i];
		const struct keyring_entry *entry = keyring_find(keyring, target);

		/* An older map must not take away what newer rules allow. */
		if (entry && target->revision >= entry->secrets.revision && map->epoch >= entry->secrets.epoch)
			update(node, target, entry, &entry->secrets);
		for (entry = keyring->entries; entry < keyring->entries + keyring->count; entry++)
			if (keyring_is_successor(entry, target) && map->epoch >= entry->secrets.epoch)
				update(node, target, entry, &entry->secrets);
		if (!backup_access_needed(node, target) || key_exchange_is_complete(node, target))
			continue;
		missing = true;
		if (may_ask)
			ask_peers(node, target);
	}
	return missing;
}

void key_exchange_run(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct backup_targets *targets = backup_targets_state(node);
	uint64_t now_ns = node_now_ns(node), digest = rules_digest(node);
	bool due = now_ns >= targets->asked_ns + targets->ask_pause_ns;

	node_wake(node, SERVICE_ID(backup_targets), keyring_forget_removed(&targets->keyring, map, now_ns));
	if (digest == targets->checked_rules)
		return;
	if (!check_targets(node, due)) {
		targets->checked_rules = digest;
		targets->ask_pause_ns = 0;
		return;
	}
	if (due) {
		uint64_t pause_ns = targets->ask_pause_ns == 0 ? ASK_PAUSE_MIN_NS : 2 * targets->ask_pause_ns;

		targets->ask_round++;
		targets->asked_ns = now_ns;
		targets->ask_pause_ns = pause_ns < ASK_PAUSE_MAX_NS ? pause_ns : ASK_PAUSE_MAX_NS;
	}
	node_wake(node, SERVICE_ID(backup_targets), targets->asked_ns + targets->ask_pause_ns);
}
