/* Writes and applies map deltas; see map/delta.h. Deltas come from the network, so nothing about them is asserted. */
#include "policy/map/delta.h"

enum { DELTA_MARK = 0, STEP_COPY = 1, STEP_LITERAL = 2 };
enum { PIECE_SIZE_MAX = 64 << 10 }; /* Above the largest element, which is a policy. */

uint64_t map_piece_hash(const struct map_cutter *cutter, struct bytes piece)
{
	return hash64_seeded(piece, cutter->section);
}

void map_delta_begin(struct packer *delta, uint32_t result_size, uint64_t checksum)
{
	pack_u8(delta, DELTA_MARK);
	pack_u32(delta, result_size);
	pack_u64(delta, checksum);
}

void map_delta_copy(struct packer *delta, uint64_t first_hash, uint32_t count)
{
	pack_u8(delta, STEP_COPY);
	pack_u64(delta, first_hash);
	pack_u32(delta, count);
}

void map_delta_literal(struct packer *delta, struct bytes bytes)
{
	pack_u8(delta, STEP_LITERAL);
	pack_bytes(delta, bytes);
}

bool map_is_delta(struct bytes bytes)
{
	return bytes.size > 0 && *(const uint8_t *)bytes.data == DELTA_MARK;
}

/* The size of the result, or 0 with the unpacker marked bad. */
static uint32_t read_size(struct unpacker *delta, struct bytes bytes)
{
	unpack_init(delta, bytes);
	const uint8_t mark = unpack_u8(delta);
	const uint32_t size = unpack_u32(delta);
	if (mark != DELTA_MARK || size > MAP_ENCODED_MAX)
		delta->bad = true;
	return delta->bad ? 0 : size;
}

size_t map_delta_memory(struct bytes delta)
{
	struct unpacker unpacker;
	return (size_t)read_size(&unpacker, delta) + PIECE_SIZE_MAX;
}

/* The base map is encoded straight into the result, and each piece that the delta does not ask for is taken back. */
struct patch {
	struct map_cutter cutter; /* First member: the callback casts it back. */
	struct unpacker delta;
	size_t kept;	     /* Bytes of the result so far. */
	uint64_t first_hash; /* Of the current run. */
	uint32_t remaining;  /* Pieces of that run still to copy; 0 once the delta has ended. */
	bool copying;	     /* The run's first piece has been found. */
};

/* Appends literals up to the next run or the end of the delta. */
static void next_run(struct patch *patch, struct packer *result)
{
	struct unpacker *delta = &patch->delta;
	while (patch->remaining == 0 && !delta->bad && delta->at < delta->size) {
		const uint8_t step = unpack_u8(delta);
		if (step == STEP_LITERAL) {
			const struct bytes literal = unpack_bytes(delta, MAP_ENCODED_MAX);
			pack_raw(result, literal.data, literal.size);
			continue;
		}
		patch->first_hash = unpack_u64(delta);
		patch->remaining = unpack_u32(delta);
		patch->copying = false;
		delta->bad |= step != STEP_COPY || patch->remaining == 0;
	}
	patch->kept = result->size;
}

static void end_piece(struct map_cutter *cutter, struct packer *result)
{
	struct patch *patch = (struct patch *)cutter;
	if (result->overflow || result->size == patch->kept)
		return;
	const struct bytes piece = bytes_of(result->data + patch->kept, result->size - patch->kept);
	if (patch->remaining == 0 || (!patch->copying && map_piece_hash(cutter, piece) != patch->first_hash)) {
		result->size = patch->kept;
		return;
	}
	patch->copying = true;
	patch->remaining--;
	next_run(patch, result);
}

enum status map_delta_apply(const struct cluster_map *base, struct bytes delta, void *memory, struct bytes *result)
{
	struct patch patch = { .cutter.end_piece = end_piece };
	struct packer packer;
	const uint32_t size = read_size(&patch.delta, delta);
	const uint64_t checksum = unpack_u64(&patch.delta);

	*result = bytes_of(NULL, 0);
	pack_init(&packer, memory, map_delta_memory(delta));
	next_run(&patch, &packer);
	cluster_map_encode_pieces(base, &packer, &patch.cutter);
	if (patch.delta.bad)
		return STATUS_INVALID;
	if (packer.overflow || patch.remaining > 0 || packer.size != size)
		return STATUS_CONFLICT;
	if (hash64(pack_result(&packer)) != checksum)
		return STATUS_CONFLICT;
	*result = pack_result(&packer);
	return STATUS_OK;
}
