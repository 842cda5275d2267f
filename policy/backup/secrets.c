/* See policy/backup/secrets.h. */
#include "policy/backup/secrets.h"

#include "policy/backup/url.h"

bool backup_secrets_are_extended(const struct backup_secrets *secrets)
{
	return secrets->credentials.from_node || secrets->inherits || secrets->catalog.other_count > 0;
}

static void extension_codec(struct codec codec, struct backup_secrets *secrets)
{
	CODEC_FLAGS(codec, &secrets->credentials.from_node, &secrets->inherits);
	CODEC_COUNT(codec, uint8_t, secrets->catalog.other_count, BACKUP_ROTATIONS_MAX);
	CODEC_CHECK(codec, backup_secrets_are_extended(secrets));
	const uint32_t count = secrets->catalog.other_count;

	codec_raw(codec, secrets->catalog.others, (size_t)count * BACKUP_KEY_SIZE);
	if (secrets->has_master) {
		CODEC_SET(codec, secrets->master.other_count, count);
		assert(secrets->master.other_count == count);
		codec_raw(codec, secrets->master.others, (size_t)count * BACKUP_KEY_SIZE);
	}
}

/* Credentials end up in HTTP headers. */
static void credential_codec(struct codec codec, struct bytes *text)
{
	codec_bytes(codec, text, BACKUP_CREDENTIAL_MAX);
	for (size_t i = 0; i < text->size; i++)
		CODEC_CHECK(codec, ((const uint8_t *)text->data)[i] > ' ');
}

static void secrets_codec(struct codec codec, struct backup_secrets *secrets)
{
	struct backup_credentials *credentials = &secrets->credentials;

	CODEC_CLEAR(codec, secrets);
	CODEC_TEXT(codec, secrets->target);
	CODEC_TEXT(codec, secrets->url);
	codec_u64(codec, &secrets->revision);
	codec_u64(codec, &secrets->epoch);
	CODEC_RAW(codec, secrets->identity);
	credential_codec(codec, &credentials->access_key);
	credential_codec(codec, &credentials->secret_key);
	credential_codec(codec, &credentials->session_token);
	credential_codec(codec, &credentials->region);
	CODEC_CHECK(codec, credentials->region.size == 0 || backup_region_valid(credentials->region));
	codec_bytes(codec, &credentials->ca_bundle, BACKUP_CA_BUNDLE_MAX);
	CODEC_RAW(codec, secrets->catalog.bytes);
	codec_lenient_bool(codec, &secrets->has_master);
	if (secrets->has_master)
		CODEC_RAW(codec, secrets->master.bytes);
	codec_bytes(codec, &secrets->policy_keys, UINT32_MAX);
	if (CODEC_TAIL(codec, backup_secrets_are_extended(secrets)))
		extension_codec(codec, secrets);
}
CODEC_ENCODER(backup_secrets_encode, secrets_codec, struct backup_secrets)

bool backup_secrets_decode(struct bytes bytes, struct backup_secrets *secrets)
{
	struct backup_policy_key key;
	struct unpacker unpacker, keys;

	unpack_init(&unpacker, bytes);
	secrets_codec(codec_reader(&unpacker), secrets);
	unpack_init(&keys, secrets->policy_keys);
	while (backup_policy_key_next(&keys, &key))
		unpacker.bad |= key.key.other_count != secrets->catalog.other_count;
	memset(&key, 0, sizeof(key));
	__asm__ volatile("" : : "r"(&key) : "memory"); /* Keeps the wipe, which pure code cannot ask OpenSSL for. */
	return unpack_end(&unpacker) && unpack_end(&keys);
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
	const struct map_node *listed = policy->encrypted ? map_node_by_place(map, node->text) : NULL;
	struct site site;

	return map_site(map, node, &site) && policy_may_store_on(policy, &site, listed != NULL && listed->encrypts);
}

unsigned backup_nearness(const struct place *node, const struct place *target)
{
	unsigned depth = place_depth(target);

	while (depth > 0 && !place_within(node, place_prefix(target, depth).text))
		depth--;
	return depth;
}
