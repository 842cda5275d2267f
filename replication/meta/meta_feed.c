/* Creates and deletes the definitions of feeds. Shard leaders follow the map, and report nothing back. */
#include "replication/meta/meta_internal.h"

#include <string.h>

#include "policy/map/feed.h"

static bool check_coverage(
	const struct cluster_map *map, const struct feed_definition *feed, struct meta_result *result)
{
	uint64_t policies[MAP_POLICIES_MAX];
	const unsigned count = map_policies_under(map, map_feed_prefix(feed), policies, MAP_POLICIES_MAX);

	for (unsigned i = 0; i < count; i++)
		if (feed->home == 0 || feed->home == policies[i])
			return true;
	return meta_refuse(result, STATUS_INVALID, 0,
		TEXTS("no key with this prefix is bound to ", feed->home == 0 ? "a policy" : "that home"),
		TEXTS("see `domctl binding list`"));
}

/* The bytes that a subject binding takes in a SYNC; 0 if no feed overlaps it. `added` is a new feed, or NULL. */
static size_t sync_size_of(const struct cluster_map *map, const struct feed_definition *added, struct bytes prefix)
{
	bool listed = added != NULL && map_feed_overlaps(added, prefix);

	for (uint32_t i = 0; !listed && i < map->feed_count; i++)
		listed = map_feed_overlaps(&map->feeds[i], prefix);
	return listed ? FEED_BINDING_OVERHEAD + prefix.size : 0;
}

/* Counts the bindings of all policies together, so that adding a home to a binding needs no check. */
static bool check_sync_size(const struct cluster_map *map, const struct feed_definition *added_feed, size_t added_size,
	struct meta_result *result)
{
	size_t size = added_size;

	if (!map_feature(map, FEATURE_MAP_SIZE))
		return true;
	for (const struct map_binding *at = map->bindings; at < map->bindings + map->binding_count; at++)
		if (at->subject != SUBJECT_NONE)
			size += sync_size_of(map, added_feed, bytes_of(at->prefix, at->prefix_size));
	return size <= FEED_BINDINGS_KIB_MAX << 10 ||
	       meta_refuse(result, STATUS_INVALID, 0,
		       TEXTS("the prefixes of the subject bindings under feeds would take ",
			       meta_number((size + 1023) >> 10).text, " KiB, and the limit is ",
			       meta_number(FEED_BINDINGS_KIB_MAX).text, " KiB"),
		       TEXTS("use fewer or shorter subject bindings, or feeds that cover fewer of them"));
}

bool meta_feeds_check_bindings(const struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	size_t added = 0;

	for (uint32_t i = 0; change->kind != CHANGE_BINDING_UNSET && i < change->binding_count; i++) {
		const struct change_binding *binding = &change->bindings[i];
		const struct bytes prefix = bytes_of(binding->prefix, binding->prefix_size);

		if (binding->subject != SUBJECT_NONE && map_binding_by_prefix(map, prefix) == NULL)
			added += sync_size_of(map, NULL, prefix);
	}
	return added == 0 || check_sync_size(map, NULL, added, result);
}

static bool same_settings(const struct feed_definition *a, const struct feed_definition *b)
{
	return bytes_equal(map_feed_prefix(a), map_feed_prefix(b)) && a->home == b->home &&
	       a->retain_bytes == b->retain_bytes && a->existing == b->existing &&
	       strcmp(a->consumer, b->consumer) == 0;
}

static bool check_limits(const struct cluster_map *map, const struct feed_definition *feed, struct meta_result *result)
{
	if (!check_sync_size(map, feed, 0, result))
		return false;
	return map->feed_count < MAP_FEEDS_MAX ||
	       meta_refuse(result, STATUS_TOO_LARGE, 0,
		       TEXTS("a cluster can have at most ", meta_number(MAP_FEEDS_MAX).text, " feeds"),
		       TEXTS("remove one with `domctl feed delete`"));
}

/* Returns its ID. */
static uint64_t add_feed(struct cluster_map *map, const struct feed_definition *wanted, uint64_t now_us)
{
	struct feed_definition *feed = &map->feeds[map->feed_count++];

	*feed = *wanted;
	feed->id = map->id_next++;
	feed->epoch = map->epoch + 1;
	feed->created_us = now_us;
	return feed->id;
}

bool meta_feeds_add_lost(
	struct cluster_map *map, const struct feed_definition *feed, bool needs_binding, uint64_t now_us)
{
	struct meta_result ignored = { 0 };

	assert(feed->lost && map_feed_by_name(map, feed->name) == NULL);
	if (map_feed_refusal(map, feed) != NULL || (needs_binding && !check_coverage(map, feed, &ignored)) ||
		!check_limits(map, feed, &ignored))
		return false;
	add_feed(map, feed, now_us);
	return true;
}

static bool apply_feed_create(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	struct feed_definition feed = change->feed;
	const struct feed_definition *present = map_feed_by_name(map, feed.name);
	const char *refusal = map_feed_refusal(map, &feed);

	if (refusal != NULL)
		return meta_refuse(result, STATUS_INVALID, 0, TEXTS(refusal), TEXTS("see `domctl feed create --help`"));
	if (feed.retain_bytes == 0)
		feed.retain_bytes = FEED_RETAIN_BYTES_DEFAULT;
	if (present != NULL) {
		*changed = false;
		result->id = present->id;
		return same_settings(present, &feed) ||
		       meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("feed ", feed.name, " exists with other settings"),
			       TEXTS("choose another name, or run `domctl feed delete` first"));
	}
	if (!check_coverage(map, &feed, result) || !check_limits(map, &feed, result))
		return false;
	if (change->dry_run)
		return true;
	result->id = add_feed(map, &feed, change->now_us);
	meta_copy_repeat_handovers(map);
	return true;
}

static bool apply_feed_delete(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	const struct feed_definition *feed = map_feed_by_name(map, change->feed.name);

	(void)changed;
	if (feed == NULL || (change->feed.id != 0 && change->feed.id != feed->id))
		return meta_refuse(result, STATUS_NOT_FOUND, 0, TEXTS("there is no feed ", change->feed.name),
			TEXTS("see `domctl feed list`"));
	result->id = feed->id;
	if (!change->dry_run)
		meta_remove_elements(map->feeds, &map->feed_count, sizeof(*feed), feed - map->feeds, 1);
	return true;
}

bool meta_feeds_check_unused(const struct cluster_map *map, const struct policy *policy, struct meta_result *result)
{
	for (uint32_t i = 0; i < map->feed_count; i++)
		if (map->feeds[i].home == policy->id)
			return meta_refuse(result, STATUS_CONFLICT, 0,
				TEXTS("policy ", policy->name, " is the home of feed ", map->feeds[i].name),
				TEXTS("run `domctl feed delete` first"));
	return true;
}

/* Whether the binding goes without a move. It must have no keys then, but their deletions may be unacknowledged. */
static bool goes_without_move(const struct cluster_map *map, struct bytes prefix)
{
	const struct map_binding *binding = map_binding_by_prefix(map, prefix);

	return binding != NULL && (binding->subject != SUBJECT_NONE || meta_binding_around(map, prefix) == NULL);
}

bool meta_feeds_check_unset(const struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	if (change->kind != CHANGE_BINDING_UNSET || change->binding_count == 0 || change->bindings[0].exact)
		return true;
	const struct bytes prefix = bytes_of(change->bindings[0].prefix, change->bindings[0].prefix_size);

	for (uint32_t i = 0; i < map->feed_count; i++)
		if (map_feed_overlaps(&map->feeds[i], prefix) && goes_without_move(map, prefix))
			return meta_refuse(result, STATUS_CONFLICT, 0,
				TEXTS("feed ", map->feeds[i].name, " would lose its unread changes under this binding"),
				TEXTS("read it to its end, then run `domctl feed delete`"));
	return true;
}

static const struct level_refusal below_level = {
	.status = STATUS_CONFLICT,
	.reason = "feeds need feature level 3",
	.fix = META_FINALIZE_UPGRADE,
};

META_HANDLER(CHANGE_FEED_CREATE, apply_feed_create, .below_level = &below_level);
META_HANDLER(CHANGE_FEED_DELETE, apply_feed_delete, .below_level = &below_level);
