/* See policy/map/restore.h. */
#include "base/large_key.h"
#include "policy/map/restore.h"

void restore_source_codec(struct codec codec, struct restore_source *source)
{
	CODEC_CLEAR(codec, source);
	CODEC_TEXT(codec, source->target);
	CODEC_TEXT(codec, source->policy);
	CODEC_RAW(codec, source->cluster);
	codec_u64(codec, &source->backup);
	codec_u64(codec, &source->version);
}
CODEC_ENCODER(restore_source_encode, restore_source_codec, struct restore_source)
CODEC_DECODER(restore_source_decode, restore_source_codec, struct restore_source)

static void point_codec(struct codec codec, struct restore_point *point)
{
	codec_enum(codec, &point->kind, RESTORE_POINT_HERE, RESTORE_POINT_DAMAGED);
	restore_source_codec(codec, &point->source);
	codec_u64(codec, &point->through);
}
CODEC_ENCODER(restore_point_encode, point_codec, struct restore_point)
CODEC_DECODER(restore_point_decode, point_codec, struct restore_point)

void restore_request_codec(struct codec codec, struct restore_request *request)
{
	CODEC_SET(codec, request->ancestors.count, 0);
	codec_u64(codec, &request->id);
	codec_enum(codec, &request->mode, RESTORE_CHECK, RESTORE_WRITE);
	codec_bool(codec, &request->overwrite);
	codec_bool(codec, &request->relocate);
	codec_bool(codec, &request->skips_lost_exclusions);
	codec_u64(codec, &request->rate);
	codec_u64(codec, &request->map_epoch);
	restore_source_codec(codec, &request->source);
	codec_enum(codec, &request->selection.scope, RESTORE_ALL, RESTORE_SUBJECT);
	codec_u32(codec, &request->selection.size);
	codec_u64(codec, &request->selection.hash.high);
	codec_u64(codec, &request->selection.hash.low);
	CODEC_CHECK(codec, request->id != 0 && request->source.version != 0);
}
CODEC_ENCODER(restore_request_encode, restore_request_codec, struct restore_request)
CODEC_DECODER(restore_request_decode, restore_request_codec, struct restore_request)

void restore_progress_codec(struct codec codec, struct restore_progress *progress)
{
	codec_enum(codec, &progress->state, RESTORE_QUEUED, RESTORE_CANCELLED);
	codec_u8(codec, &progress->status);
	codec_u64(codec, &progress->started_us);
	codec_u64(codec, &progress->ended_us);
	codec_u64(codec, &progress->done);
	codec_u64(codec, &progress->total);
	codec_u64(codec, &progress->position);
	codec_u64s(codec, progress->counts, RESTORE_COUNTS);
	CODEC_TEXT(codec, progress->cause);
}
CODEC_ENCODER(restore_progress_encode, restore_progress_codec, struct restore_progress)
CODEC_DECODER(restore_progress_decode, restore_progress_codec, struct restore_progress)

static void rehash_codec(struct codec codec, struct restore_rehash *rehash)
{
	codec_u64(codec, &rehash->old_hash.high);
	codec_u64(codec, &rehash->old_hash.low);
	codec_u64(codec, &rehash->hash.high);
	codec_u64(codec, &rehash->hash.low);
	prefix_filter_codec(codec, &rehash->filter);
}
CODEC_ENCODER(restore_rehash_encode, rehash_codec, struct restore_rehash)
CODEC_DECODER(restore_rehash_decode, rehash_codec, struct restore_rehash)

bool restore_selects(const struct restore_selection *selection, const struct cluster_map *rules, struct bytes key,
	const struct subject *subject)
{
	key = key_owner(key);
	if (selection->scope == RESTORE_SUBJECT)
		return subject->binding != NULL && hash128_equal(subject->hash, selection->hash);
	return selection->scope == RESTORE_ALL ||
	       (key.size >= selection->size &&
		       hash128_equal(
			       hash_keyed(bytes_of(key.data, selection->size), rules->hash_secret), selection->hash));
}

const struct map_node *restore_foreign_node(
	const struct cluster_map *map, const struct policy *then, const struct policy *now)
{
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map_node_may_store(map, now, &map->nodes[i]) && !map_node_may_store(map, then, &map->nodes[i]))
			return &map->nodes[i];
	}
	return NULL;
}
