/* See restore_roster.h. */
#include "policy/restore_roster.h"

void restore_roster_encode(const struct restore_roster *roster, struct packer *packer)
{
	pack_u64(packer, roster->id);
	pack_u32(packer, roster->count);
	for (uint32_t i = 0; i < roster->count; i++) {
		pack_text(packer, roster->parts[i].policy);
		pack_u64(packer, roster->parts[i].version);
		pack_u64(packer, roster->parts[i].node);
	}
}

void restore_roster_decode(struct unpacker *unpacker, struct restore_roster *roster)
{
	roster->id = unpack_u64(unpacker);
	const uint32_t count = unpack_u32(unpacker);

	unpacker->bad |= count > MAP_POLICIES_MAX;
	for (roster->count = 0; !unpacker->bad && roster->count < count; roster->count++) {
		struct restore_roster_part *part = &roster->parts[roster->count];

		unpack_text(unpacker, part->policy, sizeof(part->policy));
		part->version = unpack_u64(unpacker);
		part->node = unpack_u64(unpacker);
	}
}
