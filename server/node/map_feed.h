/* Encodes the cluster map for clients and for nodes outside meta, in full or as a delta. Runs on the event loop.
 *
 * The feed keeps no old maps. For each piece of the current encoding (policy/map/delta.h) it remembers the epoch since
 * which it has seen that piece, so it can serve any base epoch, including one that the requester got from another node.
 * The map is encoded only when requested. If a piece changes and changes back between two requests, a delta can be
 * wrong for a requester whose map dates from that interval. Its checksum then fails, and it asks for the full map. */
#ifndef DOMICILE_SERVER_MAP_FEED_H
#define DOMICILE_SERVER_MAP_FEED_H

#include "base/buffer.h"
#include "policy/map/map.h"

enum map_form { MAP_FORM_FULL, MAP_FORM_DELTA, MAP_FORMS };

/* A zeroed feed is ready for use. */
struct map_feed {
	struct buffer *full; /* The encoded map of `epoch`; NULL before the first request. */
	uint64_t epoch, checksum;
	uint64_t throttled_until_ns;
	struct map_piece *pieces; /* Of `full`, in order. */
	uint32_t piece_count;
	struct buffer *delta;		/* The latest delta, kept for the caller. */
	uint64_t sent_bytes[MAP_FORMS]; /* Totals returned by map_feed_reply(). */
	bool withholds_access;		/* Set before the first request to leave out the access records. */
	bool withholds_secret;		/* The same for the alias secret and the held erasure records. */
};

/* Results are valid until the next call, and empty if memory runs out. */
struct bytes map_feed_full(struct map_feed *feed, const struct cluster_map *map);
/* A delta for a requester that has the map of `base_epoch`, or the full map if that is smaller or `base_epoch` is 0. */
struct bytes map_feed_reply(struct map_feed *feed, const struct cluster_map *map, uint64_t base_epoch);
/* True if a poll by another node should be answered from the feed as it is, by passing a NULL map to map_feed_reply().
 * Encoding a large map takes milliseconds, and hundreds of nodes polling a map that keeps changing would otherwise
 * occupy the event loop. Always false for a small map. */
bool map_feed_throttled(struct map_feed *feed, const struct cluster_map *map, uint64_t now_ns);
void map_feed_free(struct map_feed *feed);

#endif
