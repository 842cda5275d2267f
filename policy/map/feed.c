/* See policy/map/feed.h. */
#include "policy/map/feed.h"
#include "policy/map/removed_regions.h"
#include "policy/map/subject.h"

void feed_definition_codec(struct codec codec, struct feed_definition *feed)
{
	CODEC_CLEAR(codec, feed);
	codec_u64(codec, &feed->id);
	codec_u64(codec, &feed->epoch);
	codec_u64(codec, &feed->created_us);
	codec_u64(codec, &feed->home);
	codec_u64(codec, &feed->retain_bytes);
	codec_bool(codec, &feed->existing);
	CODEC_TEXT(codec, feed->name);
	CODEC_TEXT(codec, feed->consumer);
	CODEC_BLOB(codec, feed->prefix, feed->prefix_size);
}
CODEC_ENCODER(feed_definition_encode, feed_definition_codec, struct feed_definition)
CODEC_PARSER(feed_definition_decode, feed_definition_codec, struct feed_definition)

const struct feed_definition *map_feed_by_id(const struct cluster_map *map, uint64_t id)
{
	for (uint32_t i = 0; i < map->feed_count; i++)
		if (map->feeds[i].id == id)
			return &map->feeds[i];
	return NULL;
}

const struct feed_definition *map_feed_by_name(const struct cluster_map *map, const char *name)
{
	for (uint32_t i = 0; i < map->feed_count; i++)
		if (strcmp(map->feeds[i].name, name) == 0)
			return &map->feeds[i];
	return NULL;
}

const char *feed_consumer_region(const struct feed_definition *feed)
{
	const struct bytes region = principal_region(bytes_text(feed->consumer));

	return region.size == 0 ? "" : region.data;
}

bool map_feed_belongs_to(const struct cluster_map *map, const struct feed_definition *feed, const char *principal)
{
	const struct bytes consumer = bytes_text(feed->consumer), caller = bytes_text(principal);
	const char *region = feed_consumer_region(feed);

	if (consumer.size == 0)
		return false;
	if (principal_matches(consumer, caller))
		return true;
	return region[0] != '\0' && map_region_was_removed(map, region) &&
	       principal_matches(bytes_of(consumer.data, consumer.size - strlen(region) - 1), caller);
}

unsigned map_feed_policies(
	const struct cluster_map *map, const struct feed_definition *feed, uint64_t *policies, unsigned max)
{
	if (feed->home == 0)
		return map_policies_under(map, map_feed_prefix(feed), policies, max);
	if (max > 0)
		policies[0] = feed->home;
	return 1;
}

static bool contains(const uint64_t *ids, unsigned count, uint64_t id)
{
	for (unsigned i = 0; i < count; i++)
		if (ids[i] == id)
			return true;
	return false;
}

static bool rebind_involves(const struct map_operation *operation, struct bytes prefix, uint64_t policy)
{
	return operation->kind == OPERATION_BINDING && operation->state == OPERATION_RUNNING &&
	       (contains(operation->targets, operation->target_count, policy) ||
		       contains(operation->sources, operation->source_count, policy)) &&
	       map_operation_overlaps(operation, false, (struct hash128){ 0 }, prefix);
}

bool map_feed_concerns(const struct cluster_map *map, const struct feed_definition *feed, uint64_t policy)
{
	uint64_t policies[MAP_POLICIES_MAX];
	const unsigned count = map_feed_policies(map, feed, policies, MAP_POLICIES_MAX);

	assert(count <= MAP_POLICIES_MAX);
	for (uint32_t i = 0; feed->home == 0 && i < map->operation_count; i++)
		if (rebind_involves(&map->operations[i], map_feed_prefix(feed), policy))
			return true;
	return contains(policies, count, policy);
}

bool map_keeps_feed_row(const struct cluster_map *map, const struct map_shard *shard, bool one_home, struct bytes owner)
{
	if (owner.size == 0)
		return true;
	return one_home ? map_shard_has(shard, map_key_hash(map, owner)) : map_lives_in(map, shard, owner);
}

static bool name_is_valid(const char *name)
{
	for (const char *at = name; *at != '\0'; at++) {
		const bool alphanumeric =
			(*at >= 'a' && *at <= 'z') || (*at >= 'A' && *at <= 'Z') || (*at >= '0' && *at <= '9');

		if (!alphanumeric && (at == name || (*at != '-' && *at != '_' && *at != '.')))
			return false;
	}
	return name[0] != '\0';
}

/* Even a part of a subject's name would reach every node with the map, and outlive the subject's erasure. */
static bool reaches_into_subjects(const struct cluster_map *map, struct bytes prefix)
{
	const struct map_binding *binding = map_binding_enclosing(map, prefix);

	return binding != NULL && binding->subject != SUBJECT_NONE && prefix.size > binding->prefix_size;
}

const char *map_feed_refusal(const struct cluster_map *map, const struct feed_definition *feed)
{
	if (!name_is_valid(feed->name))
		return "a feed's name has 1 to 63 letters, digits, '-', '_' or '.', and starts with a letter or digit";
	if (feed->retain_bytes != 0 && feed->retain_bytes < FEED_RETAIN_BYTES_MIN)
		return "a feed must retain at least 1 KiB";
	const enum principal_kind consumer = principal_kind_of(bytes_text(feed->consumer), NULL);
	if (feed->consumer[0] != '\0' && consumer == PRINCIPAL_INVALID)
		return "a feed's consumer must be a principal, such as client:indexer";
	if (consumer == PRINCIPAL_USER || consumer == PRINCIPAL_GROUP)
		return "a feed's consumer must be an application, not a person or a group";
	if (reaches_into_subjects(map, map_feed_prefix(feed)))
		return "a feed's prefix cannot be longer than its subject binding's, because every node stores it";
	return NULL;
}
