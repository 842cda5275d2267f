/* The state of a replica's marker cache (markers.h). */
#ifndef DOMICILE_SERVER_REPLICA_MARKER_SLOT_H
#define DOMICILE_SERVER_REPLICA_MARKER_SLOT_H

#include "base/hash_slots.h"

/* A struct marker_row without padding, so that a lookup misses the processor's cache at most once here. It has no room
 * for a round or a recovery stamp, so the marker of a running move is not cached. */
struct marker_slot {
	struct hash_slot head;
	uint64_t version, id, peer, keep_until_us;
	uint32_t generation;
	uint8_t state;
	bool used;
};

struct markers {
	struct hash_slots cache; /* By the subject's hash. It has no memory until a marker is read. */
	uint64_t applied;	 /* The slots and `arrival_index` describe the state at this log index. */
	uint64_t arrival_index;
	bool loading;	 /* A job is loading the markers of queued proposals. */
	uint32_t loaded; /* So many of the next markers that are not in memory may be read with blocking. */
};

#endif
