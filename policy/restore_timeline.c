/* See restore_timeline.h. */
#include "policy/restore_timeline.h"

enum { FLAG_NEWER = 1, FLAG_UNEVEN = 2, FLAG_DAMAGED = 4 };

void restore_reach_encode(const struct restore_reach *reach, struct packer *packer)
{
	pack_u8(packer, RESTORE_RECORD_REACH);
	restore_source_encode(&reach->source, packer);
	pack_u64(packer, reach->taken_us);
	pack_u64(packer, reach->changed);
	pack_u64(packer, reach->changed_us);
	pack_u8(packer, (uint8_t)((reach->newer ? FLAG_NEWER : 0) | (reach->uneven ? FLAG_UNEVEN : 0) |
				  (reach->damaged ? FLAG_DAMAGED : 0)));
}

void restore_reach_decode(struct unpacker *unpacker, struct restore_reach *reach)
{
	const uint8_t kind = unpack_u8(unpacker);

	restore_source_decode(unpacker, &reach->source);
	reach->taken_us = unpack_u64(unpacker);
	reach->changed = unpack_u64(unpacker);
	reach->changed_us = unpack_u64(unpacker);
	const uint8_t flags = unpack_u8(unpacker);

	reach->newer = (flags & FLAG_NEWER) != 0;
	reach->uneven = (flags & FLAG_UNEVEN) != 0;
	reach->damaged = (flags & FLAG_DAMAGED) != 0;
	if (kind != RESTORE_RECORD_REACH || flags > (FLAG_NEWER | FLAG_UNEVEN | FLAG_DAMAGED))
		unpacker->bad = true;
}

void restore_doubt_encode(const struct restore_doubt *doubt, struct packer *packer)
{
	pack_u8(packer, RESTORE_RECORD_DOUBT);
	pack_raw(packer, doubt->cluster, sizeof(doubt->cluster));
	pack_text(packer, doubt->policy);
	pack_u64(packer, doubt->period.from_us);
	pack_u64(packer, doubt->period.through_us);
}

void restore_doubt_decode(struct unpacker *unpacker, struct restore_doubt *doubt)
{
	const uint8_t kind = unpack_u8(unpacker);

	*doubt = (struct restore_doubt){ 0 };
	unpack_little(unpacker, doubt->cluster, sizeof(doubt->cluster));
	unpack_text(unpacker, doubt->policy, sizeof(doubt->policy));
	doubt->period.from_us = unpack_u64(unpacker);
	doubt->period.through_us = unpack_u64(unpacker);
	if (kind != RESTORE_RECORD_DOUBT || doubt->period.from_us > doubt->period.through_us)
		unpacker->bad = true;
}
