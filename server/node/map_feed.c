/* Serves the cluster map and deltas of it; see map_feed.h. A new epoch and a delta each cost time linear in the map. */
#include "server/node/map_feed.h"

#include <assert.h>
#include <stdlib.h>

#include "base/hash_index.h"
#include "policy/map/delta.h"

struct map_piece {
	uint64_t hash;
	uint64_t since;	 /* Maps of this epoch and later have the piece. */
	uint64_t linked; /* In maps of this epoch and later it follows the same piece as now. */
	uint32_t end;	 /* Offset of its end in the encoded map. */
};

struct collector {
	struct map_cutter cutter; /* First member: the callback casts it back. */
	struct map_piece *pieces; /* NULL in the counting pass. */
	uint32_t count;
	size_t end; /* Of the previous piece. */
	uint64_t epoch;
};

static void collect_piece(struct map_cutter *cutter, struct packer *packer)
{
	struct collector *collector = (struct collector *)cutter;
	if (packer->size == collector->end)
		return;
	if (collector->pieces) {
		const struct bytes piece = bytes_of(packer->data + collector->end, packer->size - collector->end);
		collector->pieces[collector->count] = (struct map_piece){
			.hash = map_piece_hash(cutter, piece),
			/* Another node's map of the same epoch may lack an unversioned piece. */
			.since = collector->epoch + (cutter->unversioned ? 1 : 0),
			.linked = collector->epoch,
			.end = (uint32_t)packer->size,
		};
	}
	collector->count++;
	collector->end = packer->size;
}

/* The position plus 1 of the feed's piece with this hash, or 0. */
static uint32_t find_piece(const struct map_feed *feed, const struct hash_index *index, uint64_t hash)
{
	HASH_INDEX_EACH(at, index, hash)
	{
		if (feed->pieces[at].hash == hash)
			return at + 1;
	}
	return 0;
}

/* Carries the epochs of unchanged pieces over. A receiver reads its map only once, so matches must stay in order. If
 * memory runs out, all pieces count as new. */
static void inherit_epochs(const struct map_feed *feed, struct map_piece *pieces, uint32_t count)
{
	uint32_t *slots = calloc(hash_index_slots(feed->piece_count), sizeof(*slots));
	struct hash_index index;
	if (!slots)
		return;
	hash_index_init(&index, slots, feed->piece_count);
	for (uint32_t i = feed->piece_count; i-- > 0;) /* Of equal pieces, the last is found. */
		hash_index_add(&index, feed->pieces[i].hash, i);

	uint32_t next = 0; /* Position after the latest match. */
	for (uint32_t i = 0; i < count; i++) {
		const bool expected = next < feed->piece_count && feed->pieces[next].hash == pieces[i].hash;
		const uint32_t slot = expected ? next + 1 : find_piece(feed, &index, pieces[i].hash);
		if (slot <= next)
			continue;
		pieces[i].since = feed->pieces[slot - 1].since;
		if (expected && i > 0 && next > 0 && pieces[i - 1].hash == feed->pieces[next - 1].hash)
			pieces[i].linked = feed->pieces[next].linked;
		next = slot;
	}
	free(slots);
}

static bool refresh(struct map_feed *feed, const struct cluster_map *map)
{
	const struct map_cutter cutter = { .end_piece = collect_piece,
		.withholds_access = feed->withholds_access,
		.withholds_secret = feed->withholds_secret };
	struct collector counter = { .cutter = cutter };
	struct packer packer;

	if (feed->full && feed->epoch == map->epoch)
		return true;
	pack_init(&packer, NULL, 0);
	cluster_map_encode_pieces(map, &packer, &counter.cutter);
	assert(counter.count > 0);
	struct buffer *full = buffer_new(packer.size);
	struct map_piece *pieces = calloc(counter.count, sizeof(*pieces));
	if (!full || !pieces) {
		buffer_unref(full);
		free(pieces);
		return false;
	}
	struct collector collector = { .cutter = cutter, .pieces = pieces, .epoch = map->epoch };
	pack_init(&packer, full->data, full->size);
	cluster_map_encode_pieces(map, &packer, &collector.cutter);
	assert(!packer.overflow);
	if (feed->full && feed->epoch < map->epoch)
		inherit_epochs(feed, pieces, collector.count);

	map_feed_free(feed);
	feed->full = full;
	feed->epoch = map->epoch;
	feed->checksum = hash64(buffer_bytes(full));
	feed->pieces = pieces;
	feed->piece_count = collector.count;
	return true;
}

static void encode_delta(const struct map_feed *feed, uint64_t base_epoch, struct packer *delta)
{
	const struct map_piece *pieces = feed->pieces;

	map_delta_begin(delta, (uint32_t)feed->full->size, feed->checksum);
	for (uint32_t first = 0, end = 1; first < feed->piece_count; first = end++) {
		if (pieces[first].since <= base_epoch) {
			while (end < feed->piece_count && pieces[end].since <= base_epoch &&
				pieces[end].linked <= base_epoch)
				end++;
			map_delta_copy(delta, pieces[first].hash, end - first);
		} else {
			const uint32_t offset = first == 0 ? 0 : pieces[first - 1].end;
			while (end < feed->piece_count && pieces[end].since > base_epoch)
				end++;
			map_delta_literal(delta, bytes_of(feed->full->data + offset, pieces[end - 1].end - offset));
		}
	}
}

/* NULL if the full map is no larger, or memory runs out. */
static struct buffer *make_delta(const struct map_feed *feed, uint64_t base_epoch)
{
	struct packer packer;

	pack_init(&packer, NULL, 0);
	encode_delta(feed, base_epoch, &packer);
	struct buffer *delta = packer.size < feed->full->size ? buffer_new(packer.size) : NULL;
	if (delta) {
		pack_init(&packer, delta->data, delta->size);
		encode_delta(feed, base_epoch, &packer);
	}
	return delta;
}

struct bytes map_feed_full(struct map_feed *feed, const struct cluster_map *map)
{
	return buffer_bytes(refresh(feed, map) ? feed->full : NULL);
}

struct bytes map_feed_reply(struct map_feed *feed, const struct cluster_map *map, uint64_t base_epoch)
{
	if (map ? !refresh(feed, map) : !feed->full)
		return bytes_of(NULL, 0);
	buffer_unref(feed->delta);
	feed->delta = base_epoch != 0 && base_epoch < feed->epoch ? make_delta(feed, base_epoch) : NULL;
	const struct bytes reply = buffer_bytes(feed->delta ? feed->delta : feed->full);
	feed->sent_bytes[feed->delta ? MAP_FORM_DELTA : MAP_FORM_FULL] += reply.size;
	return reply;
}

bool map_feed_throttled(struct map_feed *feed, const struct cluster_map *map, uint64_t now_ns)
{
	enum { THROTTLED_SHARDS_MIN = 1024, PAUSE_NS_PER_SHARD = 4000 }; /* About ten times the cost of encoding. */

	if (map->shard_count < THROTTLED_SHARDS_MIN || !feed->full || feed->epoch >= map->epoch)
		return false;
	if (now_ns < feed->throttled_until_ns)
		return true;
	feed->throttled_until_ns = now_ns + (uint64_t)map->shard_count * PAUSE_NS_PER_SHARD;
	return false;
}

void map_feed_free(struct map_feed *feed)
{
	buffer_unref(feed->full);
	buffer_unref(feed->delta);
	free(feed->pieces);
	feed->full = feed->delta = NULL;
	feed->pieces = NULL;
	feed->piece_count = 0;
}
