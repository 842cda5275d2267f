/* See records.h. Once an unplaced policy has got its shards, each leader adds meta's held records (policy/map/held.h)
 * to its shard, and reports that until meta has dropped them. The walk's position is the version of a held record, and
 * its key is the shard's range_epoch. */
#include "base/time_units.h"
#include "policy/map/inventory.h"
#include "server/node/backup/records.h"
#include "server/node/core.h"
#include "server/node/meta_change.h"

enum { CHECK_MS = 20, RESEND_MS = 200 };

struct taking {
	struct record_walk walk;
	uint64_t send_ns; /* When to send the present slice or the report, or to repeat it. */
};

static void pack_record(const struct cluster_map *map, const struct held_record *held, struct packer *rows)
{
	const uint8_t of_keys = held->prefix_size > 0 ? EXCLUSION_PREFIX : EXCLUSION_KEY;
	struct exclusion_record record = { .policy_count = 1, .policies = { held->policy } };

	record.item = (struct exclusion){ .kind = held->subject_by != SUBJECT_NONE ? EXCLUSION_SUBJECT : of_keys,
		.subject_by = held->subject_by,
		.prefix_size = held->prefix_size,
		.hash = held->hash,
		.version = held->version,
		.origin = exclusion_origin_of(map) };
	memcpy(record.item.policy, map_policy_find(map, held->policy)->name, sizeof(record.item.policy));
	erasure_record_pack(&record, bytes_of(NULL, 0), rows);
}

/* Packs a RECORDS_ADD of the shard's records after `position`. Returns the version of the last, or 0 if none is left.
 */
static uint64_t pack_slice(
	const struct cluster_map *map, const struct map_shard *shard, uint64_t position, struct packer *step)
{
	const struct inventory *inventory = map->inventory;
	uint64_t last = 0;

	pack_u8(step, RECORDS_ADD);
	for (uint32_t i = 0, count = 0; i < inventory->held_count && count < RECORDS_PER_STEP_MAX; i++) {
		if (inventory->held[i].version <= position || !held_record_concerns(&inventory->held[i], shard))
			continue;
		pack_record(map, &inventory->held[i], step);
		last = inventory->held[i].version;
		count++;
	}
	assert(!step->overflow);
	return last;
}

static bool is_awaited(const struct cluster_map *map, const struct map_shard *shard)
{
	for (uint32_t i = 0; i < map->inventory->held_count; i++)
		if (held_record_awaits(&map->inventory->held[i], shard))
			return true;
	return false;
}

static bool may_send(const struct node *node, struct taking *taking)
{
	if (node_now_ns(node) < taking->send_ns)
		return false;
	taking->send_ns = node_now_ns(node) + RESEND_MS * MS_NS;
	return true;
}

static bool take(struct node *node, struct hosted *hosted, struct record_walk *walk)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, hosted->group);
	struct taking *taking = (struct taking *)walk;
	struct packer packer;

	if (shard == NULL || shard->range_epoch != walk->key || !driver_leads(hosted->driver) ||
		!held_records_await_policy(map, shard->policy))
		return false;
	struct buffer *step = buffer_new(RECORDS_STEP_SIZE_MAX);

	walk->due_ns = node_now_ns(node) + CHECK_MS * MS_NS;
	if (step == NULL)
		return true;
	pack_init(&packer, step->data, step->size);
	const uint64_t last = pack_slice(map, shard, walk->position, &packer);

	if (last == 0) {
		if (is_awaited(map, shard) && may_send(node, taking))
			meta_send_change(node,
				&(struct change){ .kind = CHANGE_RECORDS_TAKEN, .taken = { shard->id, walk->key } });
	} else if (erasure_records_held(hosted, pack_result(&packer))) {
		walk->position = last;
		taking->send_ns = 0;
	} else if (may_send(node, taking)) {
		erasure_records_submit(node, hosted, pack_result(&packer));
	}
	buffer_unref(step);
	return true;
}

/* The node may have neither its replicas nor their leadership yet, so it looks again until meta has dropped them. */
void held_records_run(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);

	for (uint32_t i = 0; map->inventory->held_count > 0 && i < map->policy_count; i++) {
		uint32_t count;
		const struct map_shard *shards = map_shards_of(map, map->policies[i].id, &count);

		if (count == 0 || !held_records_await_policy(map, map->policies[i].id))
			continue;
		node_wake(node, SERVICE_ID(backup_exclusions), node_now_ns(node) + RESEND_MS * MS_NS);
		for (const struct map_shard *at = shards; at < shards + count; at++) {
			const struct hosted *hosted = node_hosted(node, at->id);

			if (hosted != NULL && !hosted->doomed && driver_leads(hosted->driver))
				(void)record_walk_of(node, take, at->id, at->range_epoch, sizeof(struct taking));
		}
	}
}
