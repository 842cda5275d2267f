/* See wire/large.h.
 *
 * The transactions of an upload:
 *
 *   Step     Expects                                       Writes
 *   begin    no upload row                                 the upload row and the lease
 *   chunk    the upload row's version; no such chunk       the chunk; the lease, if it is due for renewal
 *   renew    the upload row's version                      the lease
 *   commit   the upload row's version; no erasure;         the upload row and the manifest; deletes the lease
 *            optionally the key's version
 *   abort                                                  deletes the lease
 *
 * A chunk's value is its data and an XXH3 checksum, seeded with the upload's ID and the chunk's index. A flag beside
 * the expiry time marks a manifest (wire/row.h), so a value's bytes never decide what it is, and no manifest reaches an
 * application as a value. */
#include "wire/large.h"

#include <assert.h>

#include "base/codec.h"
#include "base/hash.h"

enum { MANIFEST_FORMAT = 1, CHUNK_SIZE_MIN = 4 << 10, CHUNK_SIZE_MAX = 512 << 10 };

static const struct bytes none;

static void manifest_codec(struct codec codec, struct large_manifest *manifest)
{
	codec_constant(codec, MANIFEST_FORMAT);
	codec_u64(codec, &manifest->upload);
	codec_u64(codec, &manifest->size);
	codec_u32(codec, &manifest->chunk_size);
	codec_u64(codec, &manifest->digest);
	CODEC_CHECK(
		codec, manifest->upload != LARGE_ERASURE && manifest->size >= 1 && manifest->size <= LARGE_SIZE_MAX);
	CODEC_CHECK(codec, manifest->chunk_size >= CHUNK_SIZE_MIN && manifest->chunk_size <= CHUNK_SIZE_MAX);
}
CODEC_PARSER(large_manifest_decode, manifest_codec, struct large_manifest)

struct bytes large_manifest_encode(const struct large_manifest *manifest, uint8_t out[LARGE_MANIFEST_SIZE])
{
	struct packer packer;

	pack_init(&packer, out, LARGE_MANIFEST_SIZE);
	manifest_codec(codec_writer(&packer), (struct large_manifest *)manifest);
	return pack_result(&packer);
}

static uint64_t checksum_of(uint64_t upload, uint32_t index, struct bytes data)
{
	return hash64_seeded(data, large_digest_add(upload, index));
}

uint64_t large_chunk_seal(uint64_t upload, uint32_t index, uint8_t *chunk, size_t size)
{
	const uint64_t checksum = checksum_of(upload, index, bytes_of(chunk, size));
	struct packer packer;

	pack_init(&packer, chunk + size, LARGE_CHECKSUM_SIZE);
	pack_u64(&packer, checksum);
	return checksum;
}

bool large_chunk_open(const struct large_manifest *manifest, uint32_t index, struct bytes value, struct bytes *data,
	uint64_t *checksum)
{
	const uint64_t offset = (uint64_t)index * manifest->chunk_size;
	struct unpacker unpacker;

	assert(offset < manifest->size);
	const uint64_t left = manifest->size - offset;
	unpack_init(&unpacker, value);
	*data = unpack_raw(&unpacker, left < manifest->chunk_size ? (size_t)left : manifest->chunk_size);
	*checksum = unpack_u64(&unpacker);
	return unpack_end(&unpacker) && *checksum == checksum_of(manifest->upload, index, *data);
}

uint64_t large_digest_add(uint64_t digest, uint64_t checksum)
{
	uint8_t encoded[LARGE_CHECKSUM_SIZE];
	struct packer packer;

	pack_init(&packer, encoded, sizeof(encoded));
	pack_u64(&packer, checksum);
	return hash64_seeded(pack_result(&packer), digest);
}

void large_pack_part(
	struct packer *parts, uint8_t kind, const struct large_key *row, uint64_t version, struct bytes value)
{
	uint8_t key[LARGE_KEY_SIZE];

	txn_part_pack(&(struct txn_part){ .kind = kind,
			      .version = version,
			      .ends = kind == TXN_PUT && row->row != LARGE_ROW_LEASE,
			      .key = large_key_encode(row, key),
			      .value = value },
		parts);
}

static void pack_row(struct packer *parts, uint8_t kind, const struct large_upload *upload, enum large_row row)
{
	large_pack_part(parts, kind, &(struct large_key){ upload->key, row, upload->id, 0 },
		kind == TXN_EXPECT ? upload->version : 0, none);
}

static void pack_conditions(struct packer *parts, const struct large_upload *upload, const uint64_t *expected)
{
	pack_row(parts, TXN_EXPECT, upload, LARGE_ROW_UPLOAD);
	if (expected != NULL)
		txn_part_pack(
			&(struct txn_part){ .kind = TXN_EXPECT, .key = upload->key, .version = *expected }, parts);
}

void large_pack_begin(struct packer *parts, const struct large_upload *upload, const uint64_t *expected)
{
	assert(upload->version == 0);
	pack_conditions(parts, upload, expected);
	pack_row(parts, TXN_PUT, upload, LARGE_ROW_LEASE);
	pack_row(parts, TXN_PUT, upload, LARGE_ROW_UPLOAD);
}

/* A restore has no version, and writes the upload row and the lease instead. */
void large_pack_chunk(struct packer *parts, const struct large_upload *upload, uint32_t index, struct bytes value)
{
	const struct large_key chunk = { upload->key, LARGE_ROW_CHUNK, upload->id, index };

	pack_row(parts, upload->version != 0 ? TXN_EXPECT : TXN_PUT, upload, LARGE_ROW_UPLOAD);
	if (upload->version != 0)
		large_pack_part(parts, TXN_EXPECT, &chunk, 0, none);
	if (upload->version == 0)
		pack_row(parts, TXN_PUT, upload, LARGE_ROW_LEASE);
	large_pack_part(parts, TXN_PUT, &chunk, 0, value);
}

void large_pack_commit(
	struct packer *parts, const struct large_upload *upload, const uint64_t *expected, struct bytes manifest)
{
	assert(upload->version != 0);
	pack_conditions(parts, upload, expected);
	pack_row(parts, TXN_EXPECT, &(struct large_upload){ upload->key, LARGE_ERASURE, 0 }, LARGE_ROW_UPLOAD);
	pack_row(parts, TXN_PUT, upload, LARGE_ROW_UPLOAD);
	pack_row(parts, TXN_DELETE, upload, LARGE_ROW_LEASE);
	txn_part_pack(
		&(struct txn_part){ .kind = TXN_PUT, .key = upload->key, .value = manifest, .large = true }, parts);
}

void large_pack_upload_expected(struct packer *parts, const struct large_upload *upload)
{
	assert(upload->version != 0);
	pack_conditions(parts, upload, NULL);
}

void large_pack_renewal(struct packer *parts, const struct large_upload *upload)
{
	pack_row(parts, TXN_PUT, upload, LARGE_ROW_LEASE);
}

void large_pack_abort(struct packer *parts, const struct large_upload *upload)
{
	pack_row(parts, TXN_DELETE, upload, LARGE_ROW_LEASE);
}

bool large_txn_has_chunk(struct bytes parts)
{
	struct txn_part first;

	return parts.size > LARGE_CHUNK_SIZE && txn_part_at(parts, 0, &first) && key_is_internal(first.key);
}

bool large_is_erasure(struct bytes key)
{
	struct large_key row;

	return large_key_decode(key, &row) && row.upload == LARGE_ERASURE;
}

/* What the parts so far have done. */
struct upload_parts {
	struct large_key first;
	bool has_upload_row; /* It is expected to exist. */
	bool expects_no_erasure;
	struct bytes absent_chunk; /* The key of a chunk that is expected to be absent. */
};

static bool expectation_allowed(const struct txn_part *part, const struct large_key *row, struct upload_parts *seen)
{
	if (row->row == LARGE_ROW_CHUNK)
		seen->absent_chunk = part->key;
	else if (row->row == LARGE_ROW_UPLOAD && row->upload == LARGE_ERASURE)
		seen->expects_no_erasure = true;
	else if (row->row == LARGE_ROW_UPLOAD && row->upload == seen->first.upload)
		seen->has_upload_row = part->version != 0;
	else
		return false;
	return part->version == 0 || (row->row == LARGE_ROW_UPLOAD && row->upload != LARGE_ERASURE);
}

static bool internal_part_allowed(const struct txn_part *part, uint64_t life_us, struct upload_parts *seen)
{
	struct large_key row;

	if (!large_key_decode(part->key, &row) || part->large)
		return false;
	if (part->kind == TXN_EXPECT)
		return expectation_allowed(part, &row, seen);
	if (row.upload != seen->first.upload)
		return false;
	if (part->kind == TXN_DELETE) /* Only the collector knows that no chunk is left behind. */
		return row.row == LARGE_ROW_LEASE;
	if (row.row == LARGE_ROW_LEASE)
		return part->value.size == 0 && !part->ends && life_us != 0 && life_us <= LARGE_LEASE_US_MAX &&
		       row.upload != LARGE_ERASURE;
	if (!part->ends || part->expires_us != 0)
		return false;
	return row.row == LARGE_ROW_UPLOAD ? part->value.size == 0
					   : seen->has_upload_row && bytes_equal(part->key, seen->absent_chunk) &&
						     row.index < LARGE_SIZE_MAX / LARGE_CHUNK_SIZE;
}

static bool owner_part_allowed(const struct txn_part *part, const struct upload_parts *seen)
{
	struct large_manifest manifest;

	return part->kind != TXN_PUT ||
	       (part->large && seen->has_upload_row && seen->expects_no_erasure &&
		       large_manifest_decode(part->value, &manifest) && manifest.upload == seen->first.upload);
}

/* A client writes chunks and manifests only for an existing upload of the same key, and never changes or deletes a
 * chunk. */
const char *large_txn_refusal(struct bytes parts, uint64_t life_us)
{
	static const char refusal[] = "the transaction is not a step of an upload; use dom_upload_new for large values";
	struct upload_parts seen = { 0 };
	struct unpacker unpacker;
	struct txn_part part;

	if (!txn_part_at(parts, 0, &part) || !large_key_decode(part.key, &seen.first))
		return refusal;
	unpack_init(&unpacker, parts);
	while (txn_part_next(&unpacker, &part)) {
		if (!bytes_equal(key_owner(part.key), seen.first.owner))
			return refusal;
		if (key_is_internal(part.key) ? !internal_part_allowed(&part, life_us, &seen)
					      : !owner_part_allowed(&part, &seen))
			return refusal;
	}
	return NULL;
}
