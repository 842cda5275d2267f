/* The values of a large value's rows, and the transactions that write them. Feature level 2. Pure.
 * See docs/internals/requests.md. */
#ifndef DOMICILE_WIRE_LARGE_H
#define DOMICILE_WIRE_LARGE_H

#include "base/feature.h"
#include "wire/txn.h"

#define LARGE_SIZE_MAX	   ((uint64_t)5 << 30)		   /* Bytes of one value. */
#define LARGE_LEASE_US_MAX ((uint64_t)24 * 3600 * 1000000) /* Longest TTL of a lease. */
#define LARGE_ERASURE	   ((uint64_t)0)		   /* The upload ID whose row asks to erase the others. */

enum {
	LARGE_CHUNK_SIZE = 64 << 10,	   /* Data bytes in the chunks that this version writes, */
	LARGE_CHUNK_SIZE_NEAR = 128 << 10, /* or, with FEATURE_NEAR_CHUNKS, when the quorum is near. */
	LARGE_CHECKSUM_SIZE = 8,	   /* Follows a chunk's data. */
	LARGE_MANIFEST_SIZE = 1 + 8 + 8 + 4 + 8,
	/* Packed bytes of any transaction below, apart from a chunk's value. */
	LARGE_TXN_OVERHEAD = 6 * (TXN_PART_HEAD_MAX + LARGE_KEY_SIZE) + LARGE_MANIFEST_SIZE,
};

struct large_manifest {
	uint64_t upload;     /* Not LARGE_ERASURE. */
	uint64_t size;	     /* Bytes; 1 to LARGE_SIZE_MAX. */
	uint32_t chunk_size; /* Data bytes in every chunk but the last. */
	uint64_t digest;     /* large_digest_add() over the chunks' checksums, starting from 0. */
};

struct bytes large_manifest_encode(const struct large_manifest *manifest, uint8_t out[LARGE_MANIFEST_SIZE]);
bool large_manifest_decode(struct bytes value, struct large_manifest *manifest) MUST;

/* Appends the checksum to the `size` bytes at `chunk`, and returns it. */
uint64_t large_chunk_seal(uint64_t upload, uint32_t index, uint8_t *chunk, size_t size);
/* False unless `value` is that chunk of the manifest, with the right size and checksum. */
bool large_chunk_open(const struct large_manifest *manifest, uint32_t index, struct bytes value, struct bytes *data,
	uint64_t *checksum) MUST;
uint64_t large_digest_add(uint64_t digest, uint64_t checksum);

struct large_upload {
	struct bytes key; /* The owner. */
	uint64_t id;
	uint64_t version; /* Of the upload row; 0 before it is written. */
};

/* Packs one part about an internal row. A lease takes the transaction's TTL; other rows never expire. */
void large_pack_part(
	struct packer *parts, uint8_t kind, const struct large_key *row, uint64_t version, struct bytes value);
/* The transactions of an upload. All but commit and abort need the lease's TTL as theirs. `expected` is the
 * version that the key must have, or NULL. */
void large_pack_begin(struct packer *parts, const struct large_upload *upload, const uint64_t *expected);
void large_pack_chunk(struct packer *parts, const struct large_upload *upload, uint32_t index, struct bytes value);
void large_pack_commit(
	struct packer *parts, const struct large_upload *upload, const uint64_t *expected, struct bytes manifest);
void large_pack_upload_expected(struct packer *parts, const struct large_upload *upload); /* Precedes a renewal. */
void large_pack_renewal(struct packer *parts, const struct large_upload *upload);
void large_pack_abort(struct packer *parts, const struct large_upload *upload);

/* Whether a transaction that has passed its checks writes a chunk of about LARGE_CHUNK_SIZE or more. */
bool large_txn_has_chunk(struct bytes parts);
/* Whether the key is that of a LARGE_ERASURE row. */
bool large_is_erasure(struct bytes key);
/* For a transaction with an internal row or a manifest: why a client may not send it with this TTL, or NULL. */
const char *large_txn_refusal(struct bytes parts, uint64_t life_us);

#endif
