/* See wire/command_archive.h. */
#include "wire/command_archive.h"

void archive_step_encode(const struct archive_step *step, struct packer *packer)
{
	pack_u8(packer, step->kind);
	pack_u8(packer, step->gap);
	pack_u64(packer, step->stream);
	pack_u64(packer, step->started);
	pack_u64(packer, step->index);
	pack_u64(packer, step->version);
	pack_u64(packer, step->range.first);
	pack_u64(packer, step->range.last);
	pack_u64(packer, step->base);
	pack_u64(packer, step->cursor);
	pack_u64(packer, step->bytes);
}

bool archive_step_decode(struct bytes bytes, struct archive_step *step)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	step->kind = unpack_u8(&unpacker);
	const uint8_t gap = unpack_u8(&unpacker);
	step->gap = gap != 0;
	step->stream = unpack_u64(&unpacker);
	step->started = unpack_u64(&unpacker);
	step->index = unpack_u64(&unpacker);
	step->version = unpack_u64(&unpacker);
	step->range.first = unpack_u64(&unpacker);
	step->range.last = unpack_u64(&unpacker);
	step->base = unpack_u64(&unpacker);
	step->cursor = unpack_u64(&unpacker);
	step->bytes = unpack_u64(&unpacker);
	return unpack_end(&unpacker) && gap <= 1 && step->kind >= ARCHIVE_START && step->kind <= ARCHIVE_SEAL &&
	       step->range.first <= step->range.last;
}
