/* See operation_history.h. */
#include "policy/map/operation_history.h"

#include <assert.h>
#include <string.h>

static bool may_be_kept(const struct cluster_map *map, const struct map_operation *operation)
{
	return operation->kind == OPERATION_BINDING && map_feature(map, FEATURE_KEPT_REBINDS);
}

static uint32_t kept_max(const struct cluster_map *map)
{
	return map->operation_max / 2;
}

/* The policies in which an ended rebind has left bytes. For one that failed, those are the targets. */
static const uint64_t *policies_left(const struct map_operation *operation, unsigned *count)
{
	const bool failed = operation->state == OPERATION_FAILED;

	*count = failed ? operation->target_count : operation->source_count;
	return failed ? operation->targets : operation->sources;
}

/* A policy that was deleted below level 4 counts with the longest time that any can have. */
static uint64_t erased_by_us(const struct cluster_map *map, const struct map_operation *operation, uint64_t id)
{
	const struct policy *policy = map_policy_find(map, id);
	const uint64_t within_s = policy != NULL ? policy->erase_within_s : operation->deleted_within_s;

	return operation->ended_us + (within_s != 0 ? within_s : ERASE_WITHIN_S_MAX) * 1000000;
}

bool map_operation_is_kept(const struct cluster_map *map, const struct map_operation *operation, uint64_t now_us)
{
	unsigned count;

	if (!may_be_kept(map, operation) || operation->state == OPERATION_RUNNING)
		return false;
	const uint64_t *policies = policies_left(operation, &count);

	for (unsigned i = 0; i < count; i++)
		if (now_us <= erased_by_us(map, operation, policies[i]))
			return true;
	return false;
}

void map_operations_note_deletion(struct cluster_map *map, const struct policy *policy)
{
	for (struct map_operation *at = map->operations; at < map->operations + map->operation_count; at++) {
		unsigned count;
		const uint64_t *policies = policies_left(at, &count);

		for (unsigned i = 0; may_be_kept(map, at) && i < count; i++)
			if (policies[i] == policy->id && at->deleted_within_s < policy->erase_within_s)
				at->deleted_within_s = policy->erase_within_s;
	}
}

uint32_t map_operation_to_forget(const struct cluster_map *map, uint64_t now_us)
{
	uint32_t oldest = 0, kept = 0;

	for (uint32_t at = 0; at < map->operation_count && kept <= kept_max(map); at++) {
		if (map->operations[at].state == OPERATION_RUNNING)
			continue;
		if (!map_operation_is_kept(map, &map->operations[at], now_us))
			return at;
		if (kept++ == 0)
			oldest = at;
	}
	assert(kept > 0);
	return oldest;
}

static void drop_expired_sources(struct forgotten_rebinds *forgotten, uint64_t now_us)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < forgotten->count; i++)
		if (now_us <= forgotten->sources[i].until_us)
			forgotten->sources[count++] = forgotten->sources[i];
	forgotten->count = count;
}

static uint8_t common_prefix_size(const struct rebound_source *a, const struct rebound_source *b)
{
	uint8_t size = 0;

	while (size < a->prefix_size && size < b->prefix_size && a->prefix[size] == b->prefix[size])
		size++;
	return size;
}

/* Whether every key of `inner` is one of `outer`. */
static bool encloses(const struct rebound_source *outer, const struct rebound_source *inner)
{
	if (outer->exact)
		return inner->exact && hash128_equal(outer->hash, inner->hash);
	return common_prefix_size(outer, inner) == outer->prefix_size;
}

/* Makes `source` stand for the keys of `other` too. */
static void merge_source(struct rebound_source *source, const struct rebound_source *other)
{
	assert(source->policy == other->policy);
	source->exact = source->exact && encloses(source, other);
	source->prefix_size = common_prefix_size(source, other);
	if (source->until_us < other->until_us)
		source->until_us = other->until_us;
}

/* Adds to a full table by merging the two sources of one policy that have the longest common prefix. One of them may
 * be `added`. False if no policy has two. */
static bool add_by_merging(struct forgotten_rebinds *forgotten, struct rebound_source *added)
{
	struct rebound_source *kept = NULL, *freed = NULL;
	int longest = -1;

	for (uint32_t i = 0; i < forgotten->count; i++) {
		for (uint32_t j = i + 1; j <= forgotten->count; j++) {
			struct rebound_source *a = &forgotten->sources[i];
			struct rebound_source *b = j < forgotten->count ? &forgotten->sources[j] : added;

			if (a->policy != b->policy || common_prefix_size(a, b) <= longest)
				continue;
			longest = common_prefix_size(a, b);
			kept = a;
			freed = b;
		}
	}
	if (kept == NULL)
		return false;
	merge_source(kept, freed);
	*freed = *added;
	return true;
}

static void note_source(struct forgotten_rebinds *forgotten, struct rebound_source added)
{
	for (struct rebound_source *at = forgotten->sources; at < forgotten->sources + forgotten->count; at++) {
		if (at->policy == added.policy && encloses(at, &added) &&
			(encloses(&added, at) || added.until_us <= at->until_us)) {
			merge_source(at, &added);
			return;
		}
	}
	if (forgotten->count < REBOUND_SOURCES_MAX)
		forgotten->sources[forgotten->count++] = added;
	else if (!add_by_merging(forgotten, &added) && forgotten->overflow_until_us < added.until_us)
		forgotten->overflow_until_us = added.until_us;
}

/* The keys of a rebind, as a source without a policy or a deadline. */
static struct rebound_source keys_of(const struct cluster_map *map, const struct map_operation *rebind)
{
	struct rebound_source keys = { .exact = rebind->exact };

	if (rebind->exact) {
		const struct map_binding *binding = map_binding_by_hash(map, rebind->hash);

		keys.hash = rebind->hash;
		if (binding != NULL)
			keys.filter = binding->filter;
		return keys;
	}
	keys.prefix_size =
		(uint8_t)(rebind->prefix_size < REBOUND_PREFIX_MAX ? rebind->prefix_size : REBOUND_PREFIX_MAX);
	memcpy(keys.prefix, rebind->prefix, keys.prefix_size);
	return keys;
}

/* Notes the policies in which `rebind` may still have left bytes of the keys that it shares with `dropped`. */
static void note_rebind(struct cluster_map *map, const struct map_operation *rebind,
	const struct map_operation *dropped, uint64_t now_us)
{
	const struct map_operation *inner =
		!dropped->exact && dropped->prefix_size > rebind->prefix_size ? dropped : rebind;
	struct rebound_source source = keys_of(map, inner);
	unsigned count;
	const uint64_t *policies = policies_left(rebind, &count);

	for (unsigned i = 0; i < count; i++) {
		source.policy = policies[i];
		source.until_us = erased_by_us(map, rebind, policies[i]);
		if (now_us <= source.until_us)
			note_source(&map->forgotten_rebinds, source);
	}
}

/* An erasure passes over the rebind of a prefix if the name has a closer binding, unless the operation of that binding
 * shows that it came later. So earlier rebinds around the dropped one are noted too. */
static bool may_enclose(
	const struct cluster_map *map, const struct map_operation *earlier, const struct map_operation *dropped)
{
	if (earlier->exact)
		return false;
	if (!dropped->exact)
		return map_operation_overlaps(
			earlier, false, dropped->hash, bytes_of(dropped->prefix, dropped->prefix_size));
	const struct map_binding *exact = map_binding_by_hash(map, dropped->hash);
	const struct prefix_probe probe =
		prefix_probe_of(bytes_of(earlier->prefix, earlier->prefix_size), map->hash_secret);

	return exact == NULL || prefix_filter_matches(&exact->filter, &probe);
}

void map_operation_forget(struct cluster_map *map, uint64_t now_us)
{
	struct map_operation *dropped = &map->operations[map_operation_to_forget(map, now_us)];

	drop_expired_sources(&map->forgotten_rebinds, now_us);
	for (const struct map_operation *at = map->operations; may_be_kept(map, dropped) && at <= dropped; at++)
		if (map_operation_is_kept(map, at, now_us) && (at == dropped || may_enclose(map, at, dropped)))
			note_rebind(map, at, dropped, now_us);
	map->operation_count--;
	memmove(dropped, dropped + 1, (size_t)(map->operations + map->operation_count - dropped) * sizeof(*dropped));
}

/* map_operation_to_forget() has never passed over the operation that this finds. */
uint64_t map_operations_complete_from(const struct cluster_map *map)
{
	uint32_t kept = 0;

	if (map->operation_count < map->operation_max)
		return 0;
	for (const struct map_operation *at = map->operations; at < map->operations + map->operation_count; at++)
		if (at->state != OPERATION_RUNNING && (!may_be_kept(map, at) || kept++ == kept_max(map)))
			return at->id;
	return UINT64_MAX;
}
