/* The records that the map shares with its changes, its signed rules and its restores; see base/codec.h. Pure. */
#ifndef DOMICILE_POLICY_MAP_CODEC_H
#define DOMICILE_POLICY_MAP_CODEC_H

#include "base/codec.h"
#include "policy/map/delta.h"

/* The byte that says which fields of a binding follow. */
enum binding_kind { BINDING_PREFIX, BINDING_EXACT, BINDING_EXACT_FILTERED, BINDING_SUBJECT };

static inline uint8_t binding_kind_of(bool exact, bool filtered, bool subject)
{
	if (subject)
		return BINDING_SUBJECT;
	return filtered ? BINDING_EXACT_FILTERED : exact ? BINDING_EXACT : BINDING_PREFIX;
}

void address_list_codec(struct codec codec, struct address_list *list);
void map_authority_codec(struct codec codec, struct map_authority *authority);
/* The fields that an administrator gives. The place is not validated. */
void map_region_codec(struct codec codec, struct map_region *region);
void map_binding_codec(struct codec codec, const struct cluster_map *map, struct map_binding *binding);
/* `count` elements, without the count. */
void map_replicas_codec(struct codec codec, bool compact, struct map_replica replicas[], unsigned count);

/* Ends a piece of the map's bytes. `cutter` may be NULL, and must be when reading. */
static inline void map_end_piece(struct codec codec, struct map_cutter *cutter)
{
	if (cutter != NULL)
		cutter->end_piece(cutter, codec.out);
}

#endif
