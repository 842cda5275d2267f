/* See policy/backup_secrets.h. */
#include "policy/backup_secrets.h"

#include "policy/backup_url.h"

enum { FLAG_FROM_NODE = 1, FLAG_INHERITS = 2 };

bool backup_secrets_are_extended(const struct backup_secrets *secrets)
{
	return secrets->credentials.from_node || secrets->inherits || secrets->catalog.other_count > 0;
}

static void extension_encode(const struct backup_secrets *secrets, struct packer *packer)
{
	const uint32_t count = secrets->catalog.other_count;

	assert(count <= BACKUP_ROTATIONS_MAX && (!secrets->has_master || secrets->master.other_count == count));
	pack_u8(packer, (uint8_t)((secrets->credentials.from_node ? FLAG_FROM_NODE : 0) |
				  (secrets->inherits ? FLAG_INHERITS : 0)));
	pack_u8(packer, (uint8_t)count);
	pack_raw(packer, secrets->catalog.others, (size_t)count * BACKUP_KEY_SIZE);
	if (secrets->has_master)
		pack_raw(packer, secrets->master.others, (size_t)count * BACKUP_KEY_SIZE);
}

static void unpack_generations(struct unpacker *unpacker, uint32_t count, struct backup_key *key)
{
	for (; key->other_count < count; key->other_count++)
		unpack_little(unpacker, key->others[key->other_count], BACKUP_KEY_SIZE);
}

static void extension_decode(struct unpacker *unpacker, struct backup_secrets *secrets)
{
	const uint8_t flags = unpack_u8(unpacker), count = unpack_u8(unpacker);

	unpacker->bad |=
		flags > (FLAG_FROM_NODE | FLAG_INHERITS) || count > BACKUP_ROTATIONS_MAX || (flags | count) == 0;
	if (unpacker->bad)
		return;
	secrets->credentials.from_node = (flags & FLAG_FROM_NODE) != 0;
	secrets->inherits = (flags & FLAG_INHERITS) != 0;
	unpack_generations(unpacker, count, &secrets->catalog);
	if (secrets->has_master)
		unpack_generations(unpacker, count, &secrets->master);
}

void backup_secrets_encode(const struct backup_secrets *secrets, struct packer *packer)
{
	pack_text(packer, secrets->target);
	pack_text(packer, secrets->url);
	pack_u64(packer, secrets->revision);
	pack_u64(packer, secrets->epoch);
	pack_raw(packer, secrets->identity, sizeof(secrets->identity));
	pack_bytes(packer, secrets->credentials.access_key);
	pack_bytes(packer, secrets->credentials.secret_key);
	pack_bytes(packer, secrets->credentials.session_token);
	pack_bytes(packer, secrets->credentials.region);
	pack_bytes(packer, secrets->credentials.ca_bundle);
	pack_raw(packer, secrets->catalog.bytes, BACKUP_KEY_SIZE);
	pack_u8(packer, secrets->has_master);
	if (secrets->has_master)
		pack_raw(packer, secrets->master.bytes, BACKUP_KEY_SIZE);
	pack_bytes(packer, secrets->policy_keys);
	if (backup_secrets_are_extended(secrets))
		extension_encode(secrets, packer);
}

/* Credentials end up in HTTP headers. */
static struct bytes unpack_credential(struct unpacker *unpacker)
{
	struct bytes text = unpack_bytes(unpacker, BACKUP_CREDENTIAL_MAX);

	for (size_t i = 0; i < text.size; i++)
		if (((const uint8_t *)text.data)[i] <= ' ')
			unpacker->bad = true;
	return text;
}

bool backup_secrets_decode(struct bytes bytes, struct backup_secrets *secrets)
{
	struct backup_credentials *credentials = &secrets->credentials;
	struct backup_policy_key key;
	struct unpacker unpacker, keys;

	memset(secrets, 0, sizeof(*secrets));
	unpack_init(&unpacker, bytes);
	unpack_text(&unpacker, secrets->target, sizeof(secrets->target));
	unpack_text(&unpacker, secrets->url, sizeof(secrets->url));
	secrets->revision = unpack_u64(&unpacker);
	secrets->epoch = unpack_u64(&unpacker);
	unpack_little(&unpacker, secrets->identity, sizeof(secrets->identity));
	credentials->access_key = unpack_credential(&unpacker);
	credentials->secret_key = unpack_credential(&unpacker);
	credentials->session_token = unpack_credential(&unpacker);
	credentials->region = unpack_credential(&unpacker);
	credentials->ca_bundle = unpack_bytes(&unpacker, BACKUP_CA_BUNDLE_MAX);
	unpack_little(&unpacker, secrets->catalog.bytes, BACKUP_KEY_SIZE);
	secrets->has_master = unpack_u8(&unpacker) != 0;
	if (secrets->has_master)
		unpack_little(&unpacker, secrets->master.bytes, BACKUP_KEY_SIZE);
	secrets->policy_keys = unpack_bytes(&unpacker, bytes.size);
	if (!unpack_end(&unpacker))
		extension_decode(&unpacker, secrets);
	unpack_init(&keys, secrets->policy_keys);
	while (backup_policy_key_next(&keys, &key))
		unpacker.bad |= key.key.other_count != secrets->catalog.other_count;
	memset(&key, 0, sizeof(key));
	__asm__ volatile("" : : "r"(&key) : "memory"); /* Keeps the wipe, which pure code cannot ask OpenSSL for. */
	return unpack_end(&unpacker) && unpack_end(&keys) &&
	       (credentials->region.size == 0 || backup_region_valid(credentials->region));
}

/* Each earlier generation follows as a key with an empty name. */
void backup_policy_key_encode(const struct backup_policy_key *key, struct packer *packer)
{
	pack_text(packer, key->policy);
	pack_raw(packer, key->key.bytes, BACKUP_KEY_SIZE);
	for (uint32_t i = 0; i < key->key.other_count; i++) {
		pack_text(packer, "");
		pack_raw(packer, key->key.others[i], BACKUP_KEY_SIZE);
	}
}

static bool skip_empty_name(struct unpacker *unpacker)
{
	struct unpacker ahead = *unpacker;

	if (unpack_u32(&ahead) != 0 || ahead.bad)
		return false;
	*unpacker = ahead;
	return true;
}

bool backup_policy_key_next(struct unpacker *unpacker, struct backup_policy_key *key)
{
	if (unpack_end(unpacker))
		return false;
	unpack_text(unpacker, key->policy, sizeof(key->policy));
	unpack_little(unpacker, key->key.bytes, BACKUP_KEY_SIZE);
	for (key->key.other_count = 0; key->key.other_count < BACKUP_ROTATIONS_MAX && skip_empty_name(unpacker);)
		unpack_little(unpacker, key->key.others[key->key.other_count++], BACKUP_KEY_SIZE);
	unpacker->bad |= key->policy[0] == '\0';
	return !unpacker->bad;
}

bool backup_may_hold_master(const struct place *node, const struct place *target)
{
	return place_within(node, target->text);
}

bool backup_may_hold_key(const struct cluster_map *map, const struct place *node, const struct policy *policy)
{
	struct site site;

	return map_site(map, node, &site) && policy_may_store(policy, &site);
}

unsigned backup_nearness(const struct place *node, const struct place *target)
{
	unsigned depth = place_depth(target);

	while (depth > 0 && !place_within(node, place_prefix(target, depth).text))
		depth--;
	return depth;
}
