/* Describes a cluster map in terms of an older map that the receiver has.
 *
 * The encoder cuts a map's bytes into pieces, about one per element, and a piece is identified by the hash of its
 *bytes. A delta lists the new map's bytes as runs of pieces to copy from the receiver's map, and literal bytes. It
 *knows nothing about fields, so changes to the map's encoding need no change here.
 *
 *	u8 0 (a full map starts with its feature level), u32 size of the result, u64 XXH3-64 of the result, then any of
 *	u8 1, u64 hash, u32 count	copy `count` pieces, starting at the next one that has this hash
 *	u8 2, u32 size, bytes		append these bytes
 *
 * A delta names no base epoch. It applies to any map that has the pieces, and the checksum rejects a wrong result. */
#ifndef DOMICILE_POLICY_MAP_DELTA_H
#define DOMICILE_POLICY_MAP_DELTA_H

#include "policy/map/map.h"

enum { MAP_ENCODED_MAX = 16 << 20 }; /* Bytes. Meta stores the map in one engine row of this size. */

/* Told where pieces end. Start with `section` and `unversioned` zeroed. */
struct map_cutter {
	/* The bytes written since the previous call, if any, are a piece. May discard them by lowering packer->size. */
	void (*end_piece)(struct map_cutter *cutter, struct packer *packer);
	uint32_t section;      /* Number of the current section. */
	bool unversioned;      /* Its elements can change within an epoch, as ledger heads do. */
	bool withholds_access; /* Set by the caller to leave out the access records. */
	bool withholds_secret; /* The same for the alias secret and the held erasure records. */
};
void cluster_map_encode_pieces(const struct cluster_map *map, struct packer *packer, struct map_cutter *cutter);
uint64_t map_piece_hash(const struct map_cutter *cutter, struct bytes piece);

void map_delta_begin(struct packer *delta, uint32_t result_size, uint64_t checksum);
void map_delta_copy(struct packer *delta, uint64_t first_hash, uint32_t count);
void map_delta_literal(struct packer *delta, struct bytes bytes);

/* Tells a delta from a full map. */
bool map_is_delta(struct bytes bytes);
/* Bytes of memory that map_delta_apply() needs. Bounded, also for a malformed delta. */
size_t map_delta_memory(struct bytes delta);
/* Builds the encoded new map in `memory` and points *result at it. INVALID if the delta is malformed. CONFLICT if it
 * does not apply to `base`; the caller then needs the full map. */
enum status map_delta_apply(
	const struct cluster_map *base, struct bytes delta, void *memory, struct bytes *result) MUST;

#endif
