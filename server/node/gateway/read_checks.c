/* Checks a waiting read again, because the map, the rules and the replica's fences may have changed since it was
 * admitted. Runs on the event loop. See read.h. */
#include "base/hash.h"
#include "base/large_key.h"
#include "policy/map/subject.h"
#include "server/node/gateway/read.h"
#include "server/node/node_internal.h"
#include "server/node/residency.h"

static const char map_is_old[] = "the cluster map is out of date";

static bool fenced_key_may_have_prefix(const struct cluster_map *map, const struct command *fence, struct bytes prefix)
{
	const struct map_binding *binding =
		map_binding_by_hash(map, (struct hash128){ .high = fence->exact_hash[0], .low = fence->exact_hash[1] });
	const struct prefix_probe probe = prefix_probe_of(prefix, map->hash_secret);

	return binding == NULL || prefix_filter_matches(&binding->filter, &probe);
}

bool fence_covers(const struct node *node, const struct command *fence, struct bytes key, bool prefix)
{
	key = key_owner(key);
	if (fence->range)
		return prefix ||
		       hash_within(map_key_hash(node_map_in_force(node), key), fence->hash_first, fence->hash_last);
	if (fence->exact && prefix)
		return fenced_key_may_have_prefix(node_map_in_force(node), fence, key);
	if (fence->exact) {
		struct hash128 hash = hash_keyed(key, node_map_in_force(node)->hash_secret);

		return hash.high == fence->exact_hash[0] && hash.low == fence->exact_hash[1];
	}
	return bytes_starts_with(key, fence->key) || (prefix && bytes_starts_with(fence->key, key));
}

bool fence_has_moved(const struct node *node, const struct hosted *hosted, const struct command *fence)
{
	const struct cluster_map *map = node_map_in_force(node);

	if (fence->range)
		return map_range_moved(map_shard_find(map, hosted->group), fence->hash_first, fence->hash_last);
	return map_fence_moved(map, fence->operation, hosted->policy, fence->exact, fence->exact_hash, fence->key);
}

static bool fence_covers_read(const struct node *node, const struct command *fence, const struct pending *pending)
{
	struct bytes key;

	for (size_t at = 0; read_next_key(pending, &at, &key);)
		if (fence_covers(node, fence, key, pending->kind == PENDING_SCAN))
			return true;
	return false;
}

/* An online move fences keys for a few round trips. BUSY would make clients back off for longer than that. */
static bool is_brief(const struct node *node, const struct command *fence)
{
	const struct map_operation *operation = map_operation_find(node_map_in_force(node), fence->operation);

	return operation != NULL && (operation->stage != STAGE_OFFLINE || map_splits_in_place(operation));
}

/* Fenced keys may already live in another shard, even if this node's map does not say so yet. A scan goes on if they
 * have moved and its client knows that, since it then asks the other shard too. */
enum status fences_check_read(const struct node *node, const struct hosted *hosted, const struct pending *pending)
{
	struct command fence;

	for (uint32_t i = 0; driver_fence_at(hosted->driver, i, &fence); i++) {
		if (!fence_covers_read(node, &fence, pending))
			continue;
		if (!fence_has_moved(node, hosted, &fence))
			return is_brief(node, &fence) ? STATUS_STALE_MAP : STATUS_BUSY;
		if (fence.range && pending->kind == PENDING_SCAN)
			continue; /* See range_differs(). */
		if (pending->kind == PENDING_READ || pending->read.map_epoch < node_map_in_force(node)->epoch)
			return STATUS_STALE_MAP;
	}
	/* A fence is lifted if some of its keys stay here. A scan planned before the switch would miss the others. */
	return pending->kind == PENDING_SCAN && pending->read.map_epoch < node->switched_epoch ? STATUS_STALE_MAP
											       : STATUS_OK;
}

/* A client whose map gives the shard another range of hashes would scan too many shards, or too few. */
static bool range_differs(const struct node *node, const struct hosted *hosted, const struct pending *pending)
{
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), hosted->group);

	if (pending->kind == PENDING_READ)
		return false;
	return shard == NULL || map_shard_empty(shard) || pending->read.map_epoch < shard->range_epoch;
}

/* Applied changes stay valid behind a fence. But since the last switch, writes may go to another shard. */
static enum status check_changes(const struct node *node, const struct hosted *hosted, const struct pending *pending)
{
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), hosted->group);
	return shard == NULL || pending->read.map_epoch < node->switched_epoch ? STATUS_STALE_MAP : STATUS_OK;
}

bool gateway_recheck_fences(struct node *node, const struct hosted *hosted, struct pending *pending)
{
	const enum status status = pending->kind == PENDING_CHANGES ? check_changes(node, hosted, pending)
								    : fences_check_read(node, hosted, pending);

	if (status == STATUS_BUSY)
		return pending_busy(node, pending, BUSY_MOVING, "the key is being moved to another shard");
	if (status != STATUS_OK || range_differs(node, hosted, pending))
		return pending_refuse(node, pending, STATUS_STALE_MAP, map_is_old);
	return true;
}

/* The map that placed the read here must be as new as the replica's rows. A scan or watch filters rows by this node's
 * map, so that must also be as new as the client's. */
bool gateway_recheck_map(struct node *node, const struct hosted *hosted, struct pending *pending)
{
	const uint64_t epoch = node_map_in_force(node)->epoch;

	if (pending->read.judged_epoch >= driver_write_epoch(hosted->driver) &&
		(pending->kind == PENDING_READ ||
			(epoch >= driver_move_epoch(hosted->driver) && epoch >= pending->read.map_epoch)))
		return true;
	return pending_busy(
		node, pending, BUSY_BEHIND, "this node has not received the client's cluster map yet; retry shortly");
}

bool gateway_recheck_place(struct node *node, const struct hosted *hosted, struct pending *pending)
{
	const struct policy *policy = map_policy_find(node_map_in_force(node), pending->policy);
	char why[256];

	(void)hosted;
	if (policy == NULL)
		return pending_refuse(node, pending, STATUS_STALE_MAP, map_is_old);
	if (pending->restore_version != 0 &&
		(pending->read.version_only || residency_restorer(node, policy, &pending->place)))
		return true;
	return residency_reader(node, policy, &pending->place, pending->read.from_node, false, why, sizeof(why)) ||
	       pending_refuse(node, pending, STATUS_RESIDENCY_REFUSED, why);
}

#define PASSES(check) check(node, hosted, pending) &&

bool gateway_still_permitted(struct node *node, const struct hosted *hosted, struct pending *pending)
{
	if (pending->read.allowed_epoch == node_map_in_force(node)->epoch)
		return true;
	return READ_PERMISSION_CHECKS(PASSES) true;
}

bool gateway_still_routed(struct node *node, const struct hosted *hosted, struct pending *pending)
{
	return READ_ROUTE_CHECKS(PASSES) true;
}

bool gateway_refused(struct node *node, const struct hosted *hosted, struct pending *pending)
{
	return !gateway_still_permitted(node, hosted, pending) || !gateway_still_routed(node, hosted, pending);
}
