/* See journal_keys.h.
 *
 * An ENCRYPTED record's stored body is one envelope (storage/encryption/envelope.h) of the u64 key hash and the body,
 * which is compressed first. These rules hold:
 *
 * - No header has the key hash.
 * - Every attempt to write a batch draws a random nonce for each key, and counts up from it.
 * - The first encrypted entry begins a segment of version 2. If the disk is too full for that, the entry waits.
 * - A journal that has such a segment accepts no plain entry, even if DATA_KEYS is missing.
 * - A locked key takes no new entry. A group with an entry whose key is unavailable is reported as locked, and never as
 *   corrupt; journal_replay() hands it out later.
 * - A record that is copied forward gets the active key and a new nonce. If it has that key already, or either key is
 *   locked, its body is copied unchanged. journal_erase() therefore re-encrypts the whole journal.
 * - A plain value that looks like an envelope cannot name an unknown key.
 * - The largest plain entry still fits when it is encrypted, because its copy may use the block of the ACKED record.
 * - A file counts for a key, or as plain text, until it is unlinked, because recycling leaves old bytes between
 *   batches. To find the keys of torn batches and recycled files, an open reads every segment of version 2 once more.
 *   Plain text cannot be recognized in that way, so a file without `no_plain_text` counts as plain in full. */
#include "storage/journal/journal_keys.h"

#include <string.h>

#include "base/pack.h"

struct group_policy {
	struct hash_link link;
	uint64_t policy;
};

/* A bijection, so equal hashes mean equal IDs. It spreads IDs that differ only in their high bits. */
static uint64_t hash_of_id(uint64_t id)
{
	const uint64_t mixed = id * 0x9e3779b97f4a7c15u;

	return mixed ^ (mixed >> 32);
}

/* --- policies ------------------------------------------------------------------------------------------------- */

static struct group_policy *policy_find(const struct journal_keys *keys, uint64_t group)
{
	struct hash_link *link = hash_table_find(&keys->policies, hash_of_id(group));

	return link ? LIST_ENTRY(link, struct group_policy, link) : NULL;
}

enum status journal_keys_declare(struct journal_keys *keys, uint64_t group, uint64_t policy)
{
	struct group_policy *declared = policy_find(keys, group);

	if (declared == NULL) {
		declared = hash_table_reserve(&keys->policies, 1) ? malloc(sizeof(*declared)) : NULL;
		if (declared == NULL)
			return STATUS_NO_MEMORY;
		hash_table_add(&keys->policies, &declared->link, hash_of_id(group));
	}
	declared->policy = policy;
	return STATUS_OK;
}

void journal_keys_forget(struct journal_keys *keys, uint64_t group)
{
	struct group_policy *declared = policy_find(keys, group);

	if (declared != NULL)
		hash_table_remove(&keys->policies, &declared->link);
	free(declared);
}

/* The node's key tells nothing: it also stands in for a policy that has no key yet. */
enum status journal_keys_infer(struct journal_keys *keys, uint64_t group, uint32_t key)
{
	struct data_key found;

	if (key == DATA_KEY_NONE || policy_find(keys, group) != NULL)
		return STATUS_OK;
	if (!data_keys_find(keys->data_keys, key, &found) || found.policy == NODE_POLICY)
		return STATUS_OK;
	return journal_keys_declare(keys, group, found.policy);
}

void journal_keys_deinit(struct journal_keys *keys)
{
	assert(keys->held.count == 0);
	HASH_TABLE_EACH_SAFE(link, &keys->policies)
	free(LIST_ENTRY(link, struct group_policy, link));
	hash_table_deinit(&keys->policies);
	hash_table_deinit(&keys->held);
}

/* --- held keys ------------------------------------------------------------------------------------------------ */

bool journal_keys_encrypt(const struct journal_keys *keys)
{
	return keys->encrypting || data_keys_for_writing(keys->data_keys, NODE_POLICY) != DATA_KEY_NONE;
}

static enum status held_key_add(struct journal_keys *keys, uint32_t id, struct held_key **out)
{
	struct held_key *key = hash_table_reserve(&keys->held, 1) ? calloc(1, sizeof(*key)) : NULL;

	if (key == NULL)
		return STATUS_NO_MEMORY;
	const enum status status = data_keys_cipher(keys->data_keys, id, &key->sealer.cipher);
	if (status != STATUS_OK) {
		free(key);
		return status;
	}
	key->sealer.key = id;
	key->references = 1;
	hash_table_add(&keys->held, &key->link, hash_of_id(id));
	*out = key;
	return STATUS_OK;
}

enum status journal_key_hold(struct journal_keys *keys, uint64_t group, struct held_key **key)
{
	const struct group_policy *declared = policy_find(keys, group);
	uint32_t id;
	const enum status status = data_keys_writable(keys->data_keys, declared ? declared->policy : NODE_POLICY, &id);

	*key = NULL;
	if (status != STATUS_OK)
		return status;
	if (id == DATA_KEY_NONE)
		return keys->encrypting ? STATUS_KEY_UNAVAILABLE : STATUS_OK;
	keys->encrypting = true;
	struct hash_link *link = hash_table_find(&keys->held, hash_of_id(id));
	if (link == NULL)
		return held_key_add(keys, id, key);
	*key = LIST_ENTRY(link, struct held_key, link);
	(*key)->references++;
	return STATUS_OK;
}

void journal_key_release(struct journal_keys *keys, struct held_key *key)
{
	if (key == NULL)
		return;
	assert(key->references > 0);
	if (--key->references > 0)
		return;
	hash_table_remove(&keys->held, &key->link);
	sealer_close(&key->sealer);
	free(key);
}

void journal_keys_report(const struct journal_keys *keys, key_usage_fn *fn, void *arg)
{
	HASH_TABLE_EACH_SAFE(link, &keys->held)
	{
		const struct held_key *key = LIST_ENTRY(link, struct held_key, link);

		fn(arg, key->sealer.key, key->references * record_size(ENCRYPTION_OVERHEAD));
	}
}

/* --- bodies --------------------------------------------------------------------------------------------------- */

enum status journal_key_renew(struct data_keys *data_keys, struct held_key *key)
{
	if (key == NULL || key->fresh)
		return STATUS_OK;
	const enum status status = sealer_renew(&key->sealer, data_keys);
	key->fresh = status == STATUS_OK;
	return status;
}

void journal_encrypt(struct held_key *key, struct record *record, uint8_t *stored)
{
	uint8_t *text = stored + ENVELOPE_HEADER_SIZE;
	const struct bytes slice = bytes_of(text, KEY_HASH_SIZE + (size_t)record->stored_size);
	struct packer packer;

	pack_init(&packer, text, KEY_HASH_SIZE);
	pack_u64(&packer, record->key_hash);
	record->stored_size = (uint32_t)sealer_seal(&key->sealer, &slice, 1, stored);
	record->key = key->sealer.key;
	key->fresh = false;
}

enum status journal_decrypt(struct data_keys *data_keys, struct record *record, uint8_t *stored)
{
	struct buffer *text;
	struct unpacker unpacker;
	const enum status status = envelope_open(data_keys, bytes_of(stored, record->stored_size), &text);

	assert(record->key != DATA_KEY_NONE);
	if (status != STATUS_OK)
		return status;
	assert(text != NULL);
	unpack_init(&unpacker, buffer_bytes(text));
	record->key_hash = unpack_u64(&unpacker);
	record->key = DATA_KEY_NONE;
	record->stored_size -= ENCRYPTION_OVERHEAD;
	memcpy(stored, text->data + KEY_HASH_SIZE, record->stored_size);
	buffer_unref(text);
	return STATUS_OK;
}
