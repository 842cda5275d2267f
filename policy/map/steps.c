/* Tracks which shards have finished their step of an operation. The representation depends on the operation:
 *
 * - Up to OPERATION_SHARDS_MAX steps, `shards_done` lists the shard ids, finished ones first. Level 1 has only this
 * form.
 * - A wide operation that moves keys uses `shards_done` as a bitmap of pending steps, with one bit for each shard of
 *   `step_policies` in map order. Positions are stable because meta refuses to split or merge shards of those policies
 *   while the operation runs.
 * - A wide operation that moves replicas stores nothing. Its pending shards are those whose `operation` field names it.
 */
#include "policy/map/map.h"

#include <assert.h>
#include <string.h>

enum { WORD_BITS = 64, BITMAP_BITS = OPERATION_SHARDS_MAX * WORD_BITS };
static_assert(BITMAP_BITS >= OPERATION_POLICIES_MAX * SHARDS_PER_POLICY_MAX, "all sources or all targets fit");

/* False if the bitmap does not cover the shard. */
static bool find_bit(const struct map_operation *operation, uint64_t id, uint32_t *bit)
{
	const struct map_shard *shard = map_shard_find(operation->map, id);
	*bit = 0;
	for (unsigned i = 0; shard && i < operation->step_policy_count; i++) {
		uint32_t count;
		const struct map_shard *first = map_shards_of(operation->map, operation->step_policies[i], &count);
		if (shard->policy == operation->step_policies[i]) {
			*bit += (uint32_t)(shard - first);
			return *bit < BITMAP_BITS;
		}
		*bit += count;
	}
	return false;
}

static uint64_t bit_mask(uint32_t bit)
{
	return (uint64_t)1 << (bit % WORD_BITS);
}

static void set_pending(struct map_operation *operation, uint64_t shard)
{
	uint32_t bit;
	if (!operation_moves_keys(operation->kind))
		return;
	if (!find_bit(operation, shard, &bit)) {
		assert(operation->step_policy_count < OPERATION_STEP_POLICIES_MAX);
		operation->step_policies[operation->step_policy_count++] =
			map_shard_find(operation->map, shard)->policy;
		const bool covered = find_bit(operation, shard, &bit);
		assert(covered);
	}
	operation->shards_done[bit / WORD_BITS] |= bit_mask(bit);
}

static void convert_list(struct map_operation *operation)
{
	uint64_t listed[OPERATION_SHARDS_MAX];
	assert(map_feature(operation->map, FEATURE_SCALE));
	memcpy(listed, operation->shards_done, sizeof(listed));
	memset(operation->shards_done, 0, sizeof(listed));
	operation->step_policy_count = 0;
	for (unsigned i = 0; i < OPERATION_SHARDS_MAX; i++)
		set_pending(operation, listed[i]);
}

void map_operation_add_step(struct map_operation *operation, uint64_t shard)
{
	const uint32_t at = operation->steps++;
	assert(operation->steps_done == 0);
	if (!operation_lists_shards(operation->kind))
		return;
	if (at == OPERATION_SHARDS_MAX)
		convert_list(operation);
	if (map_operation_is_wide(operation))
		set_pending(operation, shard);
	else
		operation->shards_done[at] = shard;
}

/* The shard's position in the list, searching from `first`; `steps` if it is not there. */
static uint32_t find_listed(const struct map_operation *operation, uint32_t first, uint64_t shard)
{
	while (first < operation->steps && operation->shards_done[first] != shard)
		first++;
	return first;
}

void map_operation_finish_step(struct map_operation *operation, uint64_t shard)
{
	const uint32_t first_pending = operation->steps_done++;
	assert(first_pending < operation->steps);
	if (!operation_lists_shards(operation->kind))
		return;
	if (!map_operation_is_wide(operation)) {
		const uint32_t at = find_listed(operation, first_pending, shard);
		assert(at < operation->steps);
		operation->shards_done[at] = operation->shards_done[first_pending];
		operation->shards_done[first_pending] = shard;
	} else if (operation_moves_keys(operation->kind)) {
		uint32_t bit;
		const bool covered = find_bit(operation, shard, &bit);
		assert(covered);
		operation->shards_done[bit / WORD_BITS] &= ~bit_mask(bit);
	}
}

bool map_operation_awaits(const struct map_operation *operation, uint64_t shard)
{
	uint32_t bit;
	if (operation->state != OPERATION_RUNNING || !operation_lists_shards(operation->kind))
		return false;
	if (!map_operation_is_wide(operation))
		return find_listed(operation, operation->steps_done, shard) < operation->steps;
	if (operation_moves_keys(operation->kind))
		return find_bit(operation, shard, &bit) &&
		       (operation->shards_done[bit / WORD_BITS] & bit_mask(bit)) != 0;
	const struct map_shard *moving = map_shard_find(operation->map, shard);
	return moving && moving->operation == operation->id;
}

bool map_operation_includes(const struct map_operation *operation, uint64_t shard)
{
	uint32_t bit;
	if (!operation_lists_shards(operation->kind))
		return false;
	if (!map_operation_is_wide(operation))
		return find_listed(operation, 0, shard) < operation->steps;
	if (operation_moves_keys(operation->kind))
		return find_bit(operation, shard, &bit);
	const struct map_shard *member = map_shard_find(operation->map, shard);
	return member && member->policy == operation->policy;
}
