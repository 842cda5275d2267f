/* See records.h. A merge waits until its destination has the source's records. Meta deletes a policy without asking its
 * shards, so each of their replicas offers its records to another policy before it is removed. */
#include "base/time_units.h"
#include "policy/backup/users.h"
#include "server/node/backup/records.h"
#include "server/node/core.h"

enum { NO_MEMORY_PAUSE_MS = 100 };
enum { UNASKED_MS = 30000 }; /* A handover ends once no hook has waited for it for so long. */

struct handover {
	struct record_walk walk;   /* Its key is the destination shard. */
	uint64_t asked_ns;	   /* When a hook last waited for it. */
	struct record_offer offer; /* Of the present slice. */
};

static void offer(struct node *node, struct handover *handover, const struct map_shard *destination)
{
	const struct row_reader *slice = handover->walk.read;
	struct buffer *step = buffer_new(RECORDS_STEP_SIZE_MAX);
	struct packer packer;

	if (step == NULL) {
		handover->offer.offer_ns = node_now_ns(node) + NO_MEMORY_PAUSE_MS * MS_NS;
		return;
	}
	pack_init(&packer, step->data, step->size);
	pack_u8(&packer, RECORDS_ADD);
	for (uint32_t i = 0; i < slice->count; i++)
		pack_raw(&packer, slice->rows[i].row->data, slice->rows[i].row->size);
	record_offer_send(node, &handover->offer, destination, pack_result(&packer));
	buffer_unref(step);
}

static bool hand_over(struct node *node, struct hosted *hosted, struct record_walk *walk)
{
	const struct map_shard *destination = map_shard_find(node_map_in_force(node), walk->key);
	struct handover *handover = (struct handover *)walk;

	if (destination == NULL || destination->replica_count == 0 ||
		node_now_ns(node) > handover->asked_ns + UNASKED_MS * MS_NS)
		return false;
	const struct row_reader *slice =
		walk->position < driver_records(hosted->driver)->last ? record_walk_slice(node, hosted, walk) : NULL;

	if (slice == NULL)
		return true;
	if (slice->count > 0 && !handover->offer.held && node_now_ns(node) >= handover->offer.offer_ns)
		offer(node, handover, destination);
	if (slice->count > 0 && !handover->offer.held) {
		walk->due_ns = handover->offer.offer_ns;
		return true;
	}
	record_walk_advance(node, walk);
	*handover = (struct handover){ .walk = *walk, .asked_ns = handover->asked_ns };
	return true;
}

void record_handover_held(struct node *node, uint64_t token)
{
	LIST_EACH_SAFE(at, &backup_exclusions_state(node)->walks)
	{
		struct record_walk *walk = LIST_ENTRY(at, struct record_walk, link);

		if (walk->step == hand_over && ((struct handover *)walk)->offer.token == token) {
			((struct handover *)walk)->offer.held = true;
			node_wake(node, SERVICE_ID(backup_exclusions), 0);
		}
	}
}

/* False once the destination has every record. */
static bool is_pending(struct node *node, const struct hosted *hosted, uint64_t destination)
{
	struct handover *handover =
		(struct handover *)record_walk_of(node, hand_over, hosted->group, destination, sizeof(*handover));

	if (handover == NULL)
		return true;
	handover->asked_ns = node_now_ns(node);
	if (handover->walk.position >= driver_records(hosted->driver)->last)
		return false;
	node_wake(node, SERVICE_ID(backup_exclusions), node_now_ns(node) + 1);
	return true;
}

bool record_handover_delays_merge(struct node *node, const struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);

	for (const struct map_operation *at = map->operations; at < map->operations + map->operation_count; at++)
		if (at->kind == OPERATION_MERGE && at->state == OPERATION_RUNNING && at->shard_from == hosted->group)
			return driver_records(hosted->driver)->count > 0 && is_pending(node, hosted, at->shard_to);
	return false;
}

/* The policy that last took over keys of this one has access to its targets. Any other may lack that, but a restore
 * still finds the records there. NULL if no policy takes records from this node. */
static const struct map_shard *heir_of(const struct node *node, uint64_t policy)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *heir = NULL;
	uint32_t count;

	for (const struct map_operation *at = map->operations; at < map->operations + map->operation_count; at++) {
		const struct map_shard *first = at->kind == OPERATION_BINDING && at->target_count > 0
							? map_shards_of(map, at->targets[0], &count)
							: NULL;

		if (first == NULL || !backup_node_may_exclude(map, node_self(node), first->policy))
			continue;
		for (unsigned i = 0; i < at->source_count; i++)
			heir = at->sources[i] == policy ? first : heir;
	}
	for (uint32_t i = 0; heir == NULL && i < map->shard_count; i++)
		if (!map_shard_empty(&map->shards[i]) && node_hosted(node, map->shards[i].id) != NULL &&
			backup_node_may_exclude(map, node_self(node), map->shards[i].policy))
			heir = &map->shards[i];
	for (uint32_t i = 0; heir == NULL && i < map->policy_count; i++)
		if (backup_node_may_exclude(map, node_self(node), map->policies[i].id))
			heir = map_shards_of(map, map->policies[i].id, &count);
	return heir;
}

bool record_handover_delays_removal(struct node *node, const struct hosted *hosted)
{
	if (driver_records(hosted->driver)->count == 0 ||
		map_policy_find(node_map_in_force(node), hosted->key_policy) != NULL)
		return false;
	const struct map_shard *heir = heir_of(node, hosted->key_policy);

	return heir != NULL ? is_pending(node, hosted, heir->id) : !erasure_records_store_all(node, hosted);
}

/* E14: an acknowledgement counts only for the slice that was offered. */
void record_handover_check(const struct record_walk *walk)
{
	const struct handover *handover = (const struct handover *)walk;

	if (walk->step != hand_over)
		return;
	assert(walk->key != walk->group);
	assert(!handover->offer.held || handover->offer.token != 0);
	assert(handover->offer.token == 0 || walk->read != NULL);
}
