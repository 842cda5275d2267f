/* A node's part in the rotation of a master key; see server/node/backup/targets.h. The steps are in
 * docs/internals/backup.md. Runs on the event loop. */
#include "policy/ledger/key.h"
#include "server/node/backup/backup.h"
#include "server/node/backup/link.h"
#include "server/node/backup/targets.h"
#include "server/node/ledger/node_ledger.h"
#include "server/node/core.h"

#define LEDGER_POLL_NS ((uint64_t)100 * 1000000)

/* A node accepts a new key only if it has every generation of the node's present key. */
static bool keeps_generations(const struct backup_key *fresh, const struct backup_key *held)
{
	return memcmp(fresh->bytes, held->bytes, sizeof(held->bytes)) == 0 ? backup_key_equal(fresh, held)
									   : backup_key_includes(fresh, held);
}

static enum status inherit(struct node *node, bool whole, struct backup_secrets *secrets, struct backup_error *error)
{
	const struct backup_target *target = backup_target_by_name(&node_map_in_force(node)->backup, secrets->target);
	const struct keyring_entry *held = target ? keyring_find(&backup_targets_state(node)->keyring, target) : NULL;

	/* Credentials that have since been replaced must not get the new revision. */
	if (!held || strcmp(target->url, secrets->url) != 0 || held->secrets.revision < target->revision ||
		secrets->revision > held->secrets.revision + 1)
		return backup_fail(error, STATUS_STALE_MAP,
			"it lacks the current keys of target %s; if that lasts, repeat `domctl backup target add`",
			secrets->target);
	if (whole && !keeps_generations(&secrets->catalog, &held->secrets.catalog))
		return backup_fail(error, STATUS_CONFLICT,
			"these key files do not open everything that the target's current key opens; if `domctl backup "
			"verify` reports missing keys, first repeat the previous rotation");
	secrets->credentials = held->secrets.credentials;
	memcpy(secrets->identity, held->secrets.identity, sizeof(secrets->identity));
	return STATUS_OK;
}

enum status key_rotation_accept(
	struct node *node, struct bytes encoded, bool whole, struct backup_secrets *secrets, struct backup_error *error)
{
	if (!backup_secrets_decode(encoded, secrets))
		return backup_fail(
			error, STATUS_INVALID, "cannot decode the keys; use the same version of domctl and domiciled");
	if (backup_secrets_are_extended(secrets) && !map_feature(node_map_in_force(node), FEATURE_TARGET_SECRETS))
		return backup_fail(error, STATUS_STALE_MAP, "rotated keys and node credentials need feature level 3");
	return secrets->inherits ? inherit(node, whole, secrets, error) : STATUS_OK;
}

/* An old entry goes only once the ledger has durably recorded the switch. A key that was derived from the target's
 * belongs to a rotation that never happened. */
static void retire(struct node *node, struct keyring_entry *entry, const struct backup_target *target)
{
	if (target->revision == 1 || backup_key_find(&entry->secrets.catalog, target->fingerprint, NULL)) {
		entry->retired = true;
		return;
	}
	if (entry->ledger_sequence == 0) {
		uint8_t body[sizeof(struct site) + SHA256_SIZE];
		struct packer packer;

		pack_init(&packer, body, sizeof(body));
		struct ledger_record record = ledger_key_record(target, &packer);

		if (node_ledger_append(node, NULL, &record) == STATUS_OK)
			entry->ledger_sequence = record.sequence;
	}
	entry->retired = entry->ledger_sequence != 0 && entry->ledger_sequence <= node_ledger_durable(node);
	if (!entry->retired)
		node_wake(node, SERVICE_ID(backup_targets), node_now_ns(node) + LEDGER_POLL_NS);
}

void key_rotation_run(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct keyring *keyring = &backup_targets_state(node)->keyring;

	for (struct keyring_entry *entry = keyring->entries; entry < keyring->entries + keyring->count; entry++) {
		const struct backup_target *target = backup_target_by_name(&map->backup, entry->secrets.target);

		if (target && keyring_is_replaced(entry, map, target))
			retire(node, entry, target);
	}
}

/* A node confirms once it has all of its new keys, and nothing with the old one is left. Every access and every job
 * holds a reference to the link of the key that it writes with. */
const char *key_rotation_obstacle(struct node *node, struct bytes body)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct backup_targets *targets = backup_targets_state(node);
	uint8_t fingerprint[BACKUP_FINGERPRINT_SIZE];
	struct unpacker unpacker;

	unpack_init(&unpacker, body);
	const struct backup_target *target = backup_target_find(&map->backup, unpack_u64(&unpacker));

	unpack_little(&unpacker, fingerprint, sizeof(fingerprint));
	if (!unpack_end(&unpacker) || !target || memcmp(target->fingerprint, fingerprint, sizeof(fingerprint)) != 0)
		return "its cluster map does not have the new key";
	for (uint32_t i = 0; i < targets->keyring.count; i++)
		if (keyring_is_replaced(&targets->keyring.entries[i], map, target))
			return "its ledger has not recorded the rotation";
	for (const struct list *at = targets->links.next; at != &targets->links; at = at->next) {
		const struct backup_link *link = LIST_ENTRY(at, struct backup_link, link);

		if (strcmp(link->target, target->name) == 0 &&
			memcmp(link->fingerprint, fingerprint, sizeof(fingerprint)) != 0)
			return "a transfer that began with the old key is still running";
	}
	if (backup_access_needed(node, target) && !key_exchange_is_complete(node, target))
		return "it has not received all of its new keys";
	return NULL;
}
