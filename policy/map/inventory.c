/* See inventory.h. */
#include "policy/map/inventory.h"

#include <string.h>

#include "policy/map/codec.h"

const struct absent_target *inventory_target_by_name(const struct cluster_map *map, const char *name)
{
	for (uint32_t i = 0; i < map->inventory->target_count; i++)
		if (strcmp(map->inventory->targets[i].name, name) == 0)
			return &map->inventory->targets[i];
	return NULL;
}

const struct inherited_policy *inventory_policy_by_name(const struct cluster_map *map, const char *name)
{
	for (uint32_t i = 0; i < map->inventory->policy_count; i++)
		if (strcmp(map->inventory->policies[i].name, name) == 0)
			return &map->inventory->policies[i];
	return NULL;
}

const struct pending_feed *inventory_feed_by_name(const struct cluster_map *map, const char *name)
{
	for (uint32_t i = 0; i < map->inventory->feed_count; i++)
		if (strcmp(map->inventory->feeds[i].definition.name, name) == 0)
			return &map->inventory->feeds[i];
	return NULL;
}

bool inventory_policy_is_unrestored(const struct cluster_map *map, const char *name)
{
	const struct inherited_policy *policy = inventory_policy_by_name(map, name);

	return policy != NULL && policy->unrestored;
}

bool inventory_has_unrestored_policy(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->inventory->policy_count; i++)
		if (map->inventory->policies[i].unrestored)
			return true;
	return false;
}

uint64_t inventory_holders_of(const struct cluster_map *map, const char *policy)
{
	const struct inherited_policy *found = inventory_policy_by_name(map, policy);

	return found != NULL ? found->holders : ((uint64_t)1 << map->inventory->target_count) - 1;
}

struct absent_target absent_target_of(const struct backup_target *target)
{
	struct absent_target absent = { .place = target->place };

	memcpy(absent.name, target->name, sizeof(absent.name));
	memcpy(absent.url, target->url, sizeof(absent.url));
	memcpy(absent.fingerprint, target->fingerprint, sizeof(absent.fingerprint));
	memcpy(absent.identity, target->identity, sizeof(absent.identity));
	return absent;
}

static bool is_store(const struct absent_target *absent, const uint8_t *fingerprint, const uint8_t *identity)
{
	return memcmp(absent->fingerprint, fingerprint, sizeof(absent->fingerprint)) == 0 ||
	       (backup_identity_is_known(identity) &&
		       memcmp(absent->identity, identity, sizeof(absent->identity)) == 0);
}

bool absent_target_is(const struct absent_target *absent, const struct backup_target *target)
{
	return is_store(absent, target->fingerprint, target->identity);
}

const struct absent_target *inventory_target_like(const struct cluster_map *map, const struct absent_target *target)
{
	for (uint32_t i = 0; i < map->inventory->target_count; i++)
		if (is_store(&map->inventory->targets[i], target->fingerprint, target->identity))
			return &map->inventory->targets[i];
	return NULL;
}

const struct absent_target *inventory_displaced_by(const struct cluster_map *map, const struct backup_target *target)
{
	const struct absent_target *namesake = inventory_target_by_name(map, target->name), *same_url = NULL;
	const struct inventory *inventory = map->inventory;

	if (namesake != NULL)
		return absent_target_is(namesake, target) ? NULL : namesake;
	for (const struct absent_target *at = inventory->targets; at < inventory->targets + inventory->target_count;
		at++) {
		if (absent_target_is(at, target))
			return NULL;
		if (strcmp(at->url, target->url) == 0)
			same_url = at;
	}
	return same_url;
}

/* --- memory ------------------------------------------------------------------------------------------------- */

static struct inventory room_for(const struct map_limits *limits)
{
	const uint32_t scaled = 2 * limits->policies;

	return (struct inventory){ .target_max = scaled < INVENTORY_TARGETS_MAX ? scaled : INVENTORY_TARGETS_MAX,
		.policy_max = limits->policies,
		.feed_max = scaled < MAP_FEEDS_MAX ? scaled : MAP_FEEDS_MAX,
		.held_max = HELD_RECORDS_MAX / MAP_POLICIES_MAX * limits->policies };
}

size_t inventory_size(const struct map_limits *limits)
{
	const struct inventory room = room_for(limits);

	return sizeof(room) + room.policy_max * sizeof(*room.policies) + room.feed_max * sizeof(*room.feeds) +
	       room.held_max * sizeof(*room.held) + room.target_max * sizeof(*room.targets);
}

struct inventory *inventory_init(void *memory, const struct map_limits *limits)
{
	struct inventory *inventory = memory;

	*inventory = room_for(limits);
	inventory->policies = (struct inherited_policy *)(inventory + 1);
	inventory->feeds = (struct pending_feed *)(inventory->policies + inventory->policy_max);
	inventory->held = (struct held_record *)(inventory->feeds + inventory->feed_max);
	inventory->targets = (struct absent_target *)(inventory->held + inventory->held_max);
	return inventory;
}

void inventory_clear(struct inventory *inventory)
{
	inventory->target_count = inventory->policy_count = inventory->feed_count = inventory->held_count = 0;
	inventory->removed.count = 0;
	inventory->removed.lost_us = 0;
}

void inventory_copy(const struct inventory *inventory, struct inventory *to)
{
	inventory_clear(to);
	to->removed = inventory->removed;
	if (inventory->target_count > to->target_max || inventory->policy_count > to->policy_max ||
		inventory->feed_count > to->feed_max || inventory->held_count > to->held_max)
		return;
	to->target_count = inventory->target_count;
	to->policy_count = inventory->policy_count;
	to->feed_count = inventory->feed_count;
	to->held_count = inventory->held_count;
	memcpy(to->targets, inventory->targets, to->target_count * sizeof(*to->targets));
	memcpy(to->policies, inventory->policies, to->policy_count * sizeof(*to->policies));
	memcpy(to->feeds, inventory->feeds, to->feed_count * sizeof(*to->feeds));
	memcpy(to->held, inventory->held, to->held_count * sizeof(*to->held));
}

/* --- bytes -------------------------------------------------------------------------------------------------- */

void absent_target_codec(struct codec codec, struct absent_target *target)
{
	CODEC_CLEAR(codec, target);
	CODEC_TEXT(codec, target->name);
	CODEC_CHECK(codec, target->name[0] != '\0');
	CODEC_TEXT(codec, target->url);
	CODEC_TEXT(codec, target->place.text);
	CODEC_RAW(codec, target->fingerprint);
	CODEC_RAW(codec, target->identity);
}

void inherited_policy_codec(struct codec codec, struct inherited_policy *policy, uint8_t level)
{
	CODEC_CLEAR(codec, policy);
	CODEC_TEXT(codec, policy->name);
	codec_u64(codec, &policy->holders);
	if (level >= FEATURE_UNFILLED)
		CODEC_FLAGS(codec, &policy->unrestored, &policy->begun, &policy->awaited, &policy->is_home,
			&policy->unfilled, &policy->given_up, &policy->emptied, &policy->was_lost);
	else
		CODEC_FLAGS(codec, &policy->unrestored, &policy->begun, &policy->awaited, &policy->is_home);
	CODEC_CHECK(codec, !policy->unfilled || (policy->unrestored && policy->awaited));
	CODEC_CHECK(codec, !policy->given_up || !policy->unrestored);
	CODEC_RAW(codec, policy->cluster);
	if (level >= FEATURE_UNFILLED && policy->emptied)
		codec_u64(codec, &policy->emptied_epoch);
	if (level >= FEATURE_UNFILLED && (policy->emptied || policy->given_up))
		codec_u64(codec, &policy->intact_backup);
	if (level >= FEATURE_UNFILLED && policy->was_lost) {
		codec_u64(codec, &policy->lost_backup);
		codec_u64(codec, &policy->lost_version);
	}
}

void pending_feed_codec(struct codec codec, struct pending_feed *feed)
{
	CODEC_CLEAR(codec, feed);
	feed_definition_codec(codec, &feed->definition);
	CODEC_TEXT(codec, feed->home);
}

static void held_codec(struct codec codec, struct inventory *inventory, struct map_cutter *cutter)
{
	uint32_t count = cutter != NULL && cutter->withholds_secret ? 0 : inventory->held_count;

	CODEC_COUNT(codec, uint16_t, count, inventory->held_max);
	CODEC_SET(codec, inventory->held_count, count);
	for (uint32_t i = 0; i < count; i++) {
		map_end_piece(codec, cutter);
		held_record_codec(codec, &inventory->held[i]);
		CODEC_CHECK(codec, inventory->held[i].version > (i > 0 ? inventory->held[i - 1].version : 0));
	}
	map_end_piece(codec, cutter);
}

void inventory_codec(struct codec codec, struct inventory *inventory, uint8_t level, struct map_cutter *cutter)
{
	CODEC_COUNT(codec, uint8_t, inventory->target_count, inventory->target_max);
	CODEC_COUNT(codec, uint16_t, inventory->policy_count, inventory->policy_max);
	CODEC_COUNT(codec, uint8_t, inventory->feed_count, inventory->feed_max);
	for (uint32_t i = 0; i < inventory->target_count; i++) {
		map_end_piece(codec, cutter);
		absent_target_codec(codec, &inventory->targets[i]);
	}
	for (uint32_t i = 0; i < inventory->policy_count; i++) {
		map_end_piece(codec, cutter);
		inherited_policy_codec(codec, &inventory->policies[i], level);
		CODEC_CHECK(codec, inventory->policies[i].holders >> inventory->target_count == 0);
	}
	for (uint32_t i = 0; i < inventory->feed_count; i++) {
		map_end_piece(codec, cutter);
		pending_feed_codec(codec, &inventory->feeds[i]);
	}
	map_end_piece(codec, cutter);
	held_codec(codec, inventory, cutter);
}

struct digester {
	struct map_cutter cutter; /* First member: the callback casts it back. */
	uint64_t digest;
};

static void fold_piece(struct map_cutter *cutter, struct packer *packer)
{
	struct digester *digester = (struct digester *)cutter;

	assert(!packer->overflow);
	digester->digest = hash64_seeded(pack_result(packer), digester->digest);
	packer->size = 0;
}

uint64_t inventory_digest(const struct inventory *inventory)
{
	uint8_t bytes[sizeof(struct absent_target) + sizeof(struct pending_feed)];
	struct digester digester = { .cutter.end_piece = fold_piece };
	struct packer packer;

	pack_init(&packer, bytes, sizeof(bytes));
	removed_targets_codec(codec_writer(&packer), (struct removed_targets *)&inventory->removed, &digester.cutter);
	inventory_codec(codec_writer(&packer), (struct inventory *)inventory, FEATURE_UNFILLED, &digester.cutter);
	return digester.digest;
}
