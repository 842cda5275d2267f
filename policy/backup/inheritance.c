/* See inheritance.h. */
#include "policy/backup/inheritance.h"

#include <string.h>

#include "policy/backup/need.h"
#include "policy/map/reach.h"
#include "policy/map/restore_table.h"
#include "policy/map/subject_binding.h"

static void target_codec(struct codec codec, struct inheritance_target *entry)
{
	codec_u64(codec, &entry->id);
	absent_target_codec(codec, &entry->target);
}
CODEC_ITERATOR(inheritance_next_target, target_codec, struct inheritance_target)

static void policy_entry_codec(struct codec codec, struct inheritance_policy *entry)
{
	codec_u64(codec, &entry->id);
	inherited_policy_codec(codec, &entry->policy, FEATURE_INVENTORY);
}
CODEC_ITERATOR(inheritance_next_policy, policy_entry_codec, struct inheritance_policy)
CODEC_ITERATOR(inheritance_next_feed, pending_feed_codec, struct pending_feed)

static void pack_targets(const struct cluster_map *map, struct packer *packer)
{
	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		const struct backup_target *target = &map->backup.targets[i];

		target_codec(
			codec_writer(packer), &(struct inheritance_target){ target->id, absent_target_of(target) });
	}
	for (uint32_t i = 0; i < map->inventory->target_count; i++)
		target_codec(codec_writer(packer), &(struct inheritance_target){ 0, map->inventory->targets[i] });
}

/* A policy that has keys is missed even if it has no backup. One that was lost with its owner is not. */
static bool needs_restore(const struct cluster_map *map, const struct policy *policy)
{
	uint32_t count;
	const struct backup_stream *streams = backup_streams_of(&map->backup, policy->id, &count);
	bool needed = backup_need_of(map, policy->id) == BACKUP_NEED_KEYS;

	for (uint32_t i = 0; i < count; i++)
		needed |= streams[i].last != 0 || streams[i].role != BACKUP_ROLE_NONE;
	return needed && !policy_is_abandoned(map, policy) && !policy_lacks_owner(map, policy);
}

static struct inheritance_policy entry_of(const struct cluster_map *map, const struct policy *policy)
{
	const struct inherited_policy *inherited = inventory_policy_by_name(map, policy->name);
	struct inheritance_policy entry = { .id = policy->id };

	if (inherited != NULL && inherited->unrestored) {
		entry.policy = *inherited;
	} else {
		memcpy(entry.policy.name, policy->name, sizeof(entry.policy.name));
		memcpy(entry.policy.cluster, map->cluster, sizeof(entry.policy.cluster));
		entry.policy.unrestored = needs_restore(map, policy);
	}
	entry.policy.is_home |= map_is_subject_home(map, policy->id);
	entry.policy.holders = inventory_holders_of(map, policy->name) << map->backup.target_count;
	for (uint32_t i = 0; i < map->backup.target_count; i++)
		entry.policy.holders |= (uint64_t)backup_target_may_hold(map, policy->id, map->backup.targets[i].id)
					<< i;
	return entry;
}

/* A policy that the predecessor has not created yet may be in any of its attached targets. */
static void pack_policies(const struct cluster_map *map, struct packer *packer)
{
	const uint32_t attached = map->backup.target_count;
	struct inheritance_policy entry;

	for (uint32_t i = 0; i < map->policy_count; i++) {
		entry = entry_of(map, &map->policies[i]);
		policy_entry_codec(codec_writer(packer), &entry);
	}
	for (uint32_t i = 0; i < map->inventory->policy_count; i++) {
		entry = (struct inheritance_policy){ 0, map->inventory->policies[i] };
		entry.policy.holders = entry.policy.holders << attached | (((uint64_t)1 << attached) - 1);
		if (entry.policy.unrestored && map_policy_by_name(map, entry.policy.name) == NULL)
			policy_entry_codec(codec_writer(packer), &entry);
	}
}

static void pack_feeds(const struct cluster_map *map, struct packer *packer)
{
	for (uint32_t i = 0; i < map->feed_count; i++) {
		const struct policy *home = map_policy_find(map, map->feeds[i].home);
		struct pending_feed entry = { .definition = map->feeds[i] };

		if (home != NULL)
			memcpy(entry.home, home->name, sizeof(entry.home));
		pending_feed_codec(codec_writer(packer), &entry);
	}
	for (uint32_t i = 0; i < map->inventory->feed_count; i++) {
		struct pending_feed entry = map->inventory->feeds[i];

		entry.definition.id = 0;
		pending_feed_codec(codec_writer(packer), &entry);
	}
}

static void pack_list(
	const struct cluster_map *map, void (*pack)(const struct cluster_map *, struct packer *), struct packer *packer)
{
	struct packer counter;

	pack_init(&counter, NULL, 0);
	pack(map, &counter);
	pack_u32(packer, (uint32_t)counter.size);
	pack(map, packer);
}

static void head_codec(struct codec codec, struct inheritance *inheritance)
{
	CODEC_RAW(codec, inheritance->cluster);
	codec_u64(codec, &inheritance->id_next);
	lineage_codec(codec, &inheritance->lineage);
	lineage_inventoried_codec(codec, &inheritance->lineage);
	removed_targets_codec(codec, &inheritance->removed, NULL);
	CODEC_FLAGS(codec, &inheritance->awaited, &inheritance->has_holds);
}

void inheritance_encode(const struct cluster_map *predecessor, bool awaited, struct packer *packer)
{
	struct inheritance head = { .id_next = predecessor->id_next,
		.lineage = predecessor->lineage,
		.removed = predecessor->inventory->removed,
		.awaited = awaited,
		.has_holds = predecessor->restores->has_holds };

	memcpy(head.cluster, predecessor->cluster, sizeof(head.cluster));
	head_codec(codec_writer(packer), &head);
	pack_list(predecessor, pack_targets, packer);
	pack_list(predecessor, pack_policies, packer);
	pack_list(predecessor, pack_feeds, packer);
}

bool inheritance_decode(struct bytes bytes, struct inheritance *inheritance)
{
	struct unpacker whole, targets, policies, feeds;
	struct inheritance_target target;
	struct inheritance_policy policy;
	struct pending_feed feed;
	uint32_t target_count = 0;

	unpack_init(&whole, bytes);
	head_codec(codec_reader(&whole), inheritance);
	inheritance->targets = unpack_bytes(&whole, bytes.size);
	inheritance->policies = unpack_bytes(&whole, bytes.size);
	inheritance->feeds = unpack_bytes(&whole, bytes.size);
	for (unpack_init(&targets, inheritance->targets); inheritance_next_target(&targets, &target);)
		target_count++;
	for (unpack_init(&policies, inheritance->policies); inheritance_next_policy(&policies, &policy);)
		continue;
	for (unpack_init(&feeds, inheritance->feeds); inheritance_next_feed(&feeds, &feed);)
		continue;
	return unpack_end(&whole) && unpack_end(&targets) && unpack_end(&policies) && unpack_end(&feeds) &&
	       target_count <= INHERITED_TARGETS_MAX;
}
