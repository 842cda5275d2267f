/* See held.h. */
#include "policy/map/held.h"

#include "policy/map/inventory.h"

enum { ERASED_PREFIX_MAX = 4096 };

void held_name_codec(struct codec codec, struct held_record *record)
{
	codec_u64(codec, &record->policy);
	codec_u64(codec, &record->hash.low);
	codec_u64(codec, &record->hash.high);
	codec_u32(codec, &record->prefix_size);
	codec_enum(codec, &record->subject_by, SUBJECT_NONE, SUBJECT_BY_KEY);
	CODEC_CHECK(codec, record->prefix_size <= ERASED_PREFIX_MAX);
	CODEC_CHECK(codec, record->subject_by == SUBJECT_NONE || record->prefix_size <= BINDING_PREFIX_MAX);
}

void held_record_codec(struct codec codec, struct held_record *record)
{
	CODEC_CLEAR(codec, record);
	held_name_codec(codec, record);
	codec_u64(codec, &record->version);
	codec_u64(codec, &record->untaken);
}

bool held_records_contain(const struct cluster_map *map, const struct held_record *name)
{
	const struct inventory *inventory = map->inventory;

	for (const struct held_record *at = inventory->held; at < inventory->held + inventory->held_count; at++)
		if (at->policy == name->policy && hash128_equal(at->hash, name->hash) &&
			at->prefix_size == name->prefix_size && at->subject_by == name->subject_by)
			return true;
	return false;
}

bool held_records_are_full(const struct cluster_map *map)
{
	return map->inventory->held_count == map->inventory->held_max;
}

bool held_records_await_policy(const struct cluster_map *map, uint64_t policy)
{
	for (uint32_t i = 0; i < map->inventory->held_count; i++)
		if (map->inventory->held[i].policy == policy)
			return true;
	return false;
}

bool held_record_concerns(const struct held_record *record, const struct map_shard *shard)
{
	return record->policy == shard->policy &&
	       (record->subject_by == SUBJECT_NONE || map_shard_has(shard, record->hash.low));
}

bool held_record_awaits(const struct held_record *record, const struct map_shard *shard)
{
	return record->policy == shard->policy && !map_shard_empty(shard) && map_shard_has(shard, record->untaken);
}
