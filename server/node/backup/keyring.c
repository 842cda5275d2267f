/* See server/node/backup/keyring.h. The file changes only when a target or a policy does, so it is written on the event
 * loop. */
#include "server/node/backup/keyring.h"

#include "base/log.h"
#include "base/time_units.h"
#include "server/node/backup/link.h"
#include "storage/encryption/private_file.h"

#define GRACE_NS (600 * SECOND_NS)

static const struct small_file format = { "BACKUP_KEYS", "BACKUP_KEYS.new", "DOMBKEYS", 1 };

static void release(struct buffer *secret)
{
	if (secret)
		backup_wipe(secret->data, secret->size);
	buffer_unref(secret);
}

static void entry_clear(struct keyring_entry *entry)
{
	backup_link_unref(entry->link);
	release(entry->encoded);
	backup_wipe(entry, sizeof(*entry));
}

/* Takes over `encoded`. */
static enum status entry_init(struct keyring_entry *entry, struct buffer *encoded, uint64_t now_ns)
{
	*entry = (struct keyring_entry){ .encoded = encoded, .grace_ns = now_ns + GRACE_NS };
	if (!encoded)
		return STATUS_NO_MEMORY;
	if (!backup_secrets_decode(buffer_bytes(encoded), &entry->secrets)) {
		entry_clear(entry);
		return STATUS_CORRUPT;
	}
	backup_key_fingerprint(&entry->secrets.catalog, entry->fingerprint);
	return STATUS_OK;
}

enum status keyring_load(struct keyring *keyring, const char *directory, struct data_keys *keys, uint64_t now_ns)
{
	struct buffer *content;
	struct unpacker unpacker;
	enum status status = private_file_load(&format, directory, keys, &content);

	keyring->directory = directory;
	keyring->data_keys = keys;
	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	unpack_init(&unpacker, buffer_bytes(content));
	while (status == STATUS_OK && !unpack_end(&unpacker) && keyring->count < KEYRING_ENTRIES_MAX) {
		struct buffer *encoded = buffer_copy(unpack_bytes(&unpacker, content->size));

		status = entry_init(&keyring->entries[keyring->count], encoded, now_ns);
		keyring->count += status == STATUS_OK;
	}
	release(content);
	return status;
}

void keyring_clear(struct keyring *keyring)
{
	while (keyring->count > 0)
		entry_clear(&keyring->entries[--keyring->count]);
}

static enum status save(const struct keyring *keyring)
{
	struct packer packer;
	size_t size = 0;

	for (uint32_t i = 0; i < keyring->count; i++)
		size += 4 + keyring->entries[i].encoded->size;
	struct buffer *content = buffer_new(size);

	if (!content)
		return STATUS_NO_MEMORY;
	pack_init(&packer, content->data, content->size);
	for (uint32_t i = 0; i < keyring->count; i++)
		pack_bytes(&packer, buffer_bytes(keyring->entries[i].encoded));
	enum status status = private_file_store(&format, keyring->directory, keyring->data_keys, buffer_bytes(content));

	release(content);
	return status;
}

static bool entry_is(const struct keyring_entry *entry, const char *name, const char *url, const uint8_t *fingerprint)
{
	return strcmp(entry->secrets.target, name) == 0 && strcmp(entry->secrets.url, url) == 0 &&
	       memcmp(entry->fingerprint, fingerprint, BACKUP_FINGERPRINT_SIZE) == 0;
}

static struct keyring_entry *find(
	struct keyring *keyring, const char *name, const char *url, const uint8_t *fingerprint)
{
	for (uint32_t i = 0; i < keyring->count; i++)
		if (entry_is(&keyring->entries[i], name, url, fingerprint))
			return &keyring->entries[i];
	return NULL;
}

struct keyring_entry *keyring_find(struct keyring *keyring, const struct backup_target *target)
{
	return find(keyring, target->name, target->url, target->fingerprint);
}

static struct buffer *encode(const struct backup_secrets *secrets)
{
	struct packer packer;

	pack_init(&packer, NULL, 0);
	backup_secrets_encode(secrets, &packer);
	struct buffer *encoded = buffer_new(packer.size);

	if (encoded) {
		pack_init(&packer, encoded->data, encoded->size);
		backup_secrets_encode(secrets, &packer);
	}
	return encoded;
}

static bool same_store(const struct backup_secrets *a, const struct backup_secrets *b)
{
	const struct backup_credentials *x = &a->credentials, *y = &b->credentials;

	return memcmp(a->identity, b->identity, sizeof(a->identity)) == 0 && x->from_node == y->from_node &&
	       bytes_equal(x->access_key, y->access_key) && bytes_equal(x->secret_key, y->secret_key) &&
	       bytes_equal(x->session_token, y->session_token) && bytes_equal(x->region, y->region) &&
	       bytes_equal(x->ca_bundle, y->ca_bundle);
}

enum status keyring_put(struct keyring *keyring, const struct backup_secrets *secrets, uint64_t now_ns)
{
	struct keyring_entry fresh;
	enum status status = entry_init(&fresh, encode(secrets), now_ns);

	if (status != STATUS_OK)
		return status;
	struct keyring_entry *entry = find(keyring, secrets->target, secrets->url, fresh.fingerprint);

	if (!entry && keyring->count == KEYRING_ENTRIES_MAX) {
		entry_clear(&fresh);
		return STATUS_TOO_LARGE;
	}
	if (!entry) {
		entry = &keyring->entries[keyring->count++];
	} else {
		if (same_store(&entry->secrets, &fresh.secrets)) {
			fresh.link = entry->link;
			entry->link = NULL;
		}
		entry_clear(entry);
	}
	*entry = fresh;
	backup_wipe(&fresh, sizeof(fresh));
	return save(keyring);
}

static bool has_other_key(const struct keyring_entry *entry, const struct backup_target *target)
{
	return entry_is(entry, target->name, target->url, entry->fingerprint) &&
	       !entry_is(entry, target->name, target->url, target->fingerprint);
}

bool keyring_is_successor(const struct keyring_entry *entry, const struct backup_target *target)
{
	return has_other_key(entry, target) && entry->secrets.revision > target->revision &&
	       backup_key_find(&entry->secrets.catalog, target->fingerprint, NULL);
}

bool keyring_is_replaced(
	const struct keyring_entry *entry, const struct cluster_map *map, const struct backup_target *target)
{
	return has_other_key(entry, target) && map_feature(map, FEATURE_TARGET_SECRETS) &&
	       map->epoch >= entry->secrets.epoch && target->revision >= entry->secrets.revision;
}

/* A successor may wait for the owners' consent, and a replaced key waits for the ledger. */
static bool is_awaited(
	const struct keyring_entry *entry, const struct cluster_map *map, const struct backup_target *target)
{
	return keyring_is_successor(entry, target) || (keyring_is_replaced(entry, map, target) && !entry->retired);
}

uint64_t keyring_forget_removed(struct keyring *keyring, const struct cluster_map *map, uint64_t now_ns)
{
	uint64_t next_ns = UINT64_MAX;
	uint32_t count = keyring->count;

	for (uint32_t i = count; i-- > 0;) {
		struct keyring_entry *entry = &keyring->entries[i];
		const struct backup_target *target = backup_target_by_name(&map->backup, entry->secrets.target);

		if (map->epoch < entry->secrets.epoch || (target && is_awaited(entry, map, target)))
			continue;
		if (target && entry_is(entry, target->name, target->url, target->fingerprint)) {
			if (target->revision >= entry->secrets.revision)
				entry->grace_ns = 0;
		} else if (now_ns >= entry->grace_ns || entry->retired) {
			entry_clear(entry);
			*entry = keyring->entries[--keyring->count];
			backup_wipe(&keyring->entries[keyring->count], sizeof(*entry));
		} else if (entry->grace_ns < next_ns) {
			next_ns = entry->grace_ns;
		}
	}
	enum status status = keyring->count < count ? save(keyring) : STATUS_OK;

	if (status != STATUS_OK)
		log_warn("cannot delete the keys of a removed backup target", LOG_S("status", status_text(status)));
	return next_ns;
}

bool keyring_policy_key(const struct backup_secrets *secrets, const char *policy, struct backup_key *key)
{
	struct backup_policy_key held;
	struct unpacker unpacker;
	bool found = false;

	if (secrets->has_master) {
		*key = backup_key_policy(&secrets->master, policy);
		return true;
	}
	unpack_init(&unpacker, secrets->policy_keys);
	while (!found && backup_policy_key_next(&unpacker, &held))
		found = strcmp(held.policy, policy) == 0;
	if (found)
		*key = held.key;
	backup_wipe(&held, sizeof(held));
	return found;
}

static unsigned count_new_keys(const struct backup_secrets *own, struct bytes offered)
{
	struct backup_policy_key key;
	struct unpacker unpacker;
	unsigned count = 0;

	unpack_init(&unpacker, offered);
	while (backup_policy_key_next(&unpacker, &key))
		count += !keyring_policy_key(own, key.policy, &key.key);
	backup_wipe(&key, sizeof(key));
	return count;
}

static void pack_deleted_keys(struct bytes keys, const struct cluster_map *map, unsigned skipped, struct packer *packer)
{
	struct backup_policy_key key;
	struct unpacker unpacker;
	unsigned seen = 0;

	unpack_init(&unpacker, keys);
	while (backup_policy_key_next(&unpacker, &key))
		if (map_policy_by_name(map, key.policy) == NULL && seen++ >= skipped)
			backup_policy_key_encode(&key, packer);
	backup_wipe(&key, sizeof(key));
}

void keyring_pack_deleted_keys(
	const struct backup_secrets *own, struct bytes offered, const struct cluster_map *map, struct packer *kept)
{
	struct packer all;

	pack_init(&all, NULL, 0);
	pack_deleted_keys(own->policy_keys, map, 0, &all);
	const unsigned displaced = all.size > KEYRING_DELETED_BYTES ? count_new_keys(own, offered) : 0;

	pack_deleted_keys(own->policy_keys, map, displaced, kept);
}
