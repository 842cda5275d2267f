/* See lineage.h. */
#include "policy/lineage.h"

#include <string.h>

const struct ancestor *lineage_find(const struct lineage *lineage, const uint8_t cluster[LINEAGE_ID_SIZE])
{
	for (uint32_t i = 0; i < lineage->count; i++)
		if (memcmp(lineage->at[i].cluster, cluster, LINEAGE_ID_SIZE) == 0)
			return &lineage->at[i];
	return NULL;
}

bool lineage_add(struct lineage *lineage, const struct ancestor *ancestor)
{
	const struct ancestor *known = lineage_find(lineage, ancestor->cluster);

	assert(lineage->count <= LINEAGE_MAX);
	if (known != NULL && known->version >= ancestor->version)
		return false;
	if (known != NULL) {
		lineage->at[known - lineage->at].version = ancestor->version;
		return true;
	}
	if (lineage->count == LINEAGE_MAX)
		memmove(lineage->at, lineage->at + 1, --lineage->count * sizeof(*lineage->at));
	lineage->at[lineage->count++] = *ancestor;
	return true;
}

void lineage_encode(const struct lineage *lineage, struct packer *packer)
{
	pack_u8(packer, (uint8_t)lineage->count);
	for (const struct ancestor *at = lineage->at; at < lineage->at + lineage->count; at++) {
		pack_raw(packer, at->cluster, sizeof(at->cluster));
		pack_text(packer, at->name);
		pack_u64(packer, at->restored_us);
		pack_u64(packer, at->version);
	}
}

void lineage_decode(struct unpacker *unpacker, struct lineage *lineage)
{
	const uint8_t count = unpack_u8(unpacker);

	lineage->count = 0;
	unpacker->bad |= count > LINEAGE_MAX;
	while (!unpacker->bad && lineage->count < count) {
		struct ancestor ancestor = { 0 };

		unpack_little(unpacker, ancestor.cluster, sizeof(ancestor.cluster));
		unpack_text(unpacker, ancestor.name, sizeof(ancestor.name));
		ancestor.restored_us = unpack_u64(unpacker);
		ancestor.version = unpack_u64(unpacker);
		unpacker->bad |= lineage_find(lineage, ancestor.cluster) != NULL;
		lineage->at[lineage->count++] = ancestor;
	}
}
