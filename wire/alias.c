/* See wire/alias.h.
 *
 * The digest is 96 bits of the text's SHA-256. The client pads the subject's name to a multiple of 32 bytes, and seals
 * it with AES-256 key wrap (RFC 3394) under a key derived from the text. That would confirm a guess, so the gateway
 * masks it with AES-256-OFB under a key derived from the alias secret. */
#include "wire/alias.h"

#include <assert.h>

#include "base/codec.h"
#include "base/sha256.h"

enum { ENTRY_FORMAT = 1, FOR_DIGEST = 'd', FOR_SEAL = 's', FOR_MASK = 'm' };

static void derive(uint8_t purpose, struct bytes input, uint8_t out[SHA256_SIZE])
{
	struct sha256 sha256;

	sha256_init(&sha256);
	sha256_add(&sha256, bytes_text("domicile alias"));
	sha256_add(&sha256, bytes_of(&purpose, 1));
	sha256_add(&sha256, input);
	sha256_end(&sha256, out);
}

static struct hash128 load_hash(const uint8_t bytes[16])
{
	struct unpacker unpacker;
	struct hash128 hash;

	unpack_init(&unpacker, bytes_of(bytes, 16));
	hash.low = unpack_u64(&unpacker);
	hash.high = unpack_u64(&unpacker);
	return hash;
}

static void store_hash(struct hash128 hash, uint8_t out[16])
{
	struct packer packer;

	pack_init(&packer, out, 16);
	pack_u64(&packer, hash.low);
	pack_u64(&packer, hash.high);
}

struct hash128 alias_digest(struct bytes alias)
{
	uint8_t digest[SHA256_SIZE];

	derive(FOR_DIGEST, alias, digest);
	const struct hash128 hash = load_hash(digest);
	/* `low` takes the place of an upload's ID in the key, where 0 is reserved. */
	return (struct hash128){ .low = hash.low != 0 ? hash.low : 1, .high = (uint32_t)hash.high };
}

struct bytes alias_rows_prefix(struct bytes subject, uint8_t out[LARGE_KEY_SIZE])
{
	large_key_encode(&(struct large_key){ .owner = subject, .row = LARGE_ROW_ALIAS }, out);
	return bytes_of(out, ALIAS_ROWS_PREFIX_SIZE);
}

struct hash128 alias_row_digest(struct bytes key)
{
	struct large_key row;
	const bool valid = large_key_decode(key, &row);

	assert(valid && row.row == LARGE_ROW_ALIAS);
	return (struct hash128){ .low = row.upload, .high = row.index };
}

struct txn_part alias_row_part(uint8_t kind, struct bytes alias, struct bytes subject, uint8_t key[LARGE_KEY_SIZE])
{
	const struct hash128 digest = alias_digest(alias);
	const struct large_key row = { subject, LARGE_ROW_ALIAS, digest.low, (uint32_t)digest.high };

	return (struct txn_part){ .kind = kind,
		.key = large_key_encode(&row, key),
		.value = kind == TXN_PUT ? alias : bytes_of(NULL, 0),
		.ends = kind == TXN_PUT };
}

bool alias_row_part_is_valid(const struct txn_part *part)
{
	if (part->kind != TXN_PUT)
		return true;
	return part->ends && !part->large && part->value.size >= 1 && part->value.size <= ALIAS_SIZE_MAX &&
	       hash128_equal(alias_digest(part->value), alias_row_digest(part->key));
}

static bool is_sealed_size(size_t size)
{
	return size > ALIAS_TAG_SIZE && size <= ALIAS_SEALED_MAX && (size - ALIAS_TAG_SIZE) % ALIAS_PADDING == 0;
}

static void entry_codec(struct codec codec, struct alias_entry *entry)
{
	codec_constant(codec, ENTRY_FORMAT);
	codec_u64(codec, &entry->subject);
	codec_u64(codec, &entry->home);
	codec_u64(codec, &entry->claimed);
	codec_u32(codec, &entry->generation);
	codec_u64(codec, &entry->nonce);
	codec_bytes(codec, &entry->sealed, ALIAS_SEALED_MAX);
	CODEC_REQUIRE(codec, entry->home != 0 && is_sealed_size(entry->sealed.size));
	if (CODEC_TAIL(codec, entry->expires_us != 0)) {
		codec_u64(codec, &entry->expires_us);
		CODEC_CHECK(codec, entry->expires_us != 0 && entry->expires_us <= LIFE_US_MAX);
	}
}

struct bytes alias_entry_encode(const struct alias_entry *entry, uint8_t out[ALIAS_ENTRY_SIZE_MAX])
{
	struct packer packer;

	pack_init(&packer, out, ALIAS_ENTRY_SIZE_MAX);
	entry_codec(codec_writer(&packer), (struct alias_entry *)entry);
	return pack_result(&packer);
}

bool alias_entry_decode(struct bytes value, uint64_t row_version, struct alias_entry *entry)
{
	struct unpacker unpacker;

	*entry = (struct alias_entry){ 0 };
	unpack_init(&unpacker, value);
	entry_codec(codec_reader(&unpacker), entry);
	if (entry->claimed == 0)
		entry->claimed = row_version;
	return unpack_end(&unpacker);
}

void alias_index_pack(struct bytes key, struct bytes entry, struct packer *parts)
{
	struct txn_part part = { .kind = TXN_PUT, .key = key, .value = entry };
	struct alias_entry decoded;

	part.expires_us = alias_entry_decode(entry, 0, &decoded) ? decoded.expires_us : 0;
	part.ends = part.expires_us != 0;
	txn_part_pack(&part, parts);
}

struct bytes alias_seal(struct bytes alias, struct bytes subject, uint8_t out[ALIAS_SEALED_MAX])
{
	const size_t size = (4 + subject.size + ALIAS_PADDING - 1) / ALIAS_PADDING * ALIAS_PADDING;
	uint8_t key[SHA256_SIZE], text[ALIAS_SEALED_MAX];
	struct packer packer;

	assert(subject.size >= 1 && subject.size <= KEY_SIZE_MAX);
	memset(text, 0, size);
	pack_init(&packer, text, size);
	pack_bytes(&packer, subject);
	derive(FOR_SEAL, alias, key);
	return aes_wrap(key, bytes_of(text, size), out);
}

struct bytes alias_open(struct bytes alias, struct bytes sealed, uint8_t out[ALIAS_SEALED_MAX])
{
	uint8_t key[SHA256_SIZE];
	struct unpacker unpacker;

	assert(is_sealed_size(sealed.size));
	derive(FOR_SEAL, alias, key);
	unpack_init(&unpacker, aes_unwrap(key, sealed, out));
	return unpack_bytes(&unpacker, KEY_SIZE_MAX);
}

struct bytes alias_mask(
	const struct alias_entry *entry, const uint8_t secret[HASH_SECRET_SIZE], uint8_t out[ALIAS_SEALED_MAX])
{
	uint8_t key[SHA256_SIZE], nonce[AES_NONCE_SIZE];

	assert(is_sealed_size(entry->sealed.size));
	derive(FOR_MASK, bytes_of(secret, HASH_SECRET_SIZE), key);
	store_hash((struct hash128){ .low = entry->nonce, .high = entry->subject }, nonce);
	return aes_stream(key, nonce, entry->sealed, out);
}
