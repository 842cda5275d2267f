/* See records.h. The finalization steps that turn the erasures from before level 4 into records. The outboxes convert
 * their own rows (exclusion_outbox.c). This file converts the exclusions that wait for a target or are stored in one.
 * A hash does not tell its policy, so such an exclusion goes to the first shard of every policy that the target may
 * hold and that may have had the name. Whoever can write to the target may add records to those policies anyway (E16).
 *
 * E17: the conversion gives up no old form of an erasure. A line stays in EXCLUSIONS until its target has it, because
 * a restore's fence relies on that unless the key's own shard has the record. A record's ID follows from its content,
 * so work that is repeated after a crash adds nothing. */
#include "base/array.h"
#include "base/log.h"
#include "base/time_units.h"
#include "policy/backup/users.h"
#include "policy/map/subject.h"
#include "server/node/backup/access.h"
#include "server/node/backup/records.h"
#include "server/node/core.h"
#include "storage/backup/exclusion_reader.h"

enum { OBJECTS_PER_READ = 64, RETRY_MS = 2000 };
/* The nodes that are nearest to a target read it. Each starts this much later than the one before. */
enum { READERS = 3, READER_DELAY_MS = 10000 };

/* Of one target's exclusions. */
struct conversion {
	uint8_t step;		 /* enum finalization_step */
	struct exclusion *items; /* Owned. */
	size_t count, converted;
	/* For the slice that begins at `converted`: */
	uint64_t policy;      /* Policies with a lower ID have their records. */
	uint64_t rules_epoch; /* The map's, when the slice began. */
	struct record_offer offer;
	/* For FINALIZATION_TARGET_ERASURES: */
	struct exclusion_object *objects; /* The target's listing. Owned. */
	size_t object_count, objects_read;
	bool listed;
	bool failing; /* The last read failed, and that was logged. */
	uint64_t began_ns, retry_ns;
	struct target_read *read; /* NULL unless one is running. */
};

/* Lists the target, or reads some of its batches. */
struct target_read {
	struct node *node;
	struct conversion *conversion; /* NULL once that has ended. */
	uint64_t target;
	struct backup_access *access;
	struct exclusion_object wanted[OBJECTS_PER_READ];
	size_t wanted_count; /* 0: it lists the target. */
	size_t read_count, damaged_count;
	struct exclusion_object *objects;
	size_t object_count;
	struct exclusion *items;
	size_t count;
	enum status status;
	struct backup_error error;
};

void record_conversion_end(struct exclusion_target *target)
{
	struct conversion *conversion = target->conversion;

	if (conversion == NULL)
		return;
	if (conversion->read != NULL)
		conversion->read->conversion = NULL;
	free(conversion->items);
	free(conversion->objects);
	free(conversion);
	target->conversion = NULL;
}

void record_conversion_held(struct node *node, uint64_t token)
{
	struct exclusion_target *targets = backup_exclusions_state(node)->targets;

	for (struct exclusion_target *at = targets; at < targets + BACKUP_TARGETS_MAX; at++) {
		if (at->conversion != NULL && at->conversion->offer.token == token) {
			at->conversion->offer.held = true;
			node_wake(node, SERVICE_ID(finalization), node_now_ns(node) + 1);
		}
	}
}

/* --- which policies get an exclusion ------------------------------------------------------------------------ */

static bool takes_records(const struct node *node, uint64_t policy, uint64_t target)
{
	const struct cluster_map *map = node_map_in_force(node);
	uint32_t count;
	const struct map_shard *first = map_shards_of(map, policy, &count);

	return count > 0 && first->replica_count > 0 && backup_target_may_hold(map, policy, target) &&
	       backup_node_may_exclude(map, node_self(node), policy);
}

/* The policies whose shards get the records of one target's exclusions, by rising ID. */
struct takers {
	uint32_t count;
	uint64_t ids[MAP_POLICIES_MAX];
};

static void find_takers(const struct node *node, uint64_t target, struct takers *takers)
{
	const struct cluster_map *map = node_map_in_force(node);

	takers->count = 0;
	for (uint32_t i = 0; i < map->policy_count; i++)
		if (takes_records(node, map->policies[i].id, target))
			takers->ids[takers->count++] = map->policies[i].id;
}

static bool contains(const uint64_t *ids, uint32_t count, uint64_t id)
{
	for (uint32_t i = 0; i < count; i++)
		if (ids[i] == id)
			return true;
	return false;
}

static void list_policy(struct exclusion_record *record, uint64_t policy)
{
	if (!contains(record->policies, record->policy_count, policy) &&
		record->policy_count < EXCLUSION_RECORD_POLICIES_MAX)
		record->policies[record->policy_count++] = policy;
}

/* A subject belongs to the homes and the directory of a binding of its shape. Like the record of a job, its record
 * lists them all, and so reaches all their targets. */
static bool takes_subject(
	const struct cluster_map *map, const struct takers *takers, uint64_t policy, struct exclusion_record *record)
{
	bool has_owner = false;

	for (const struct map_binding *at = map->bindings; at < map->bindings + map->binding_count; at++) {
		if (at->subject != record->item.subject_by || at->prefix_size != record->item.prefix_size)
			continue;
		const bool owns = at->directory == policy || subject_may_live_in(at, policy);

		for (unsigned i = 0; i <= at->among_count; i++) {
			const uint64_t member = i < at->among_count ? at->among[i] : at->directory;

			has_owner |= contains(takers->ids, takers->count, member);
			if (owns)
				list_policy(record, member);
		}
	}
	return record->policy_count > 0 || !has_owner;
}

/* Every taker gets an exclusion whose owner is unknown, or is not among them. */
static bool takes_exclusion(
	const struct cluster_map *map, const struct takers *takers, uint64_t policy, struct exclusion_record *record)
{
	if (record->item.subject_by != SUBJECT_NONE)
		return takes_subject(map, takers, policy, record);
	const struct policy *named = map_policy_by_name(map, record->item.policy);

	return named == NULL || named->id == policy || !contains(takers->ids, takers->count, named->id);
}

/* --- offering ----------------------------------------------------------------------------------------------- */

static size_t slice_end(const struct conversion *conversion)
{
	const size_t end = conversion->converted + RECORDS_PER_STEP_MAX;

	return end < conversion->count ? end : conversion->count;
}

static void offer_slice(struct node *node, struct conversion *conversion, const struct takers *takers)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct buffer *step = buffer_new(RECORDS_STEP_SIZE_MAX);
	struct packer packer;
	uint32_t count;

	if (step == NULL)
		return;
	pack_init(&packer, step->data, step->size);
	pack_u8(&packer, RECORDS_ADD);
	for (size_t i = conversion->converted; i < slice_end(conversion); i++) {
		struct exclusion_record record = { .item = conversion->items[i] };

		assert(record.item.version != 0); /* E2: the record would get a later one, and exclude newer data. */
		if (takes_exclusion(map, takers, conversion->policy, &record))
			erasure_record_pack(&record, bytes_of(NULL, 0), &packer);
	}
	if (packer.size > 1)
		record_offer_send(
			node, &conversion->offer, map_shards_of(map, conversion->policy, &count), pack_result(&packer));
	else
		conversion->offer.held = true;
	buffer_unref(step);
}

/* Offers one slice to one policy at a time. Returns true once every item has its records. */
static bool convert_items(struct node *node, struct conversion *conversion, uint64_t target)
{
	const uint64_t rules_epoch = node_map_in_force(node)->backup.rules_epoch;
	struct takers takers;
	uint32_t next = 0;

	if (conversion->converted == conversion->count)
		return true;
	if (conversion->rules_epoch != rules_epoch) { /* The items may have other owners now. */
		conversion->rules_epoch = rules_epoch;
		conversion->policy = 0;
		conversion->offer = (struct record_offer){ 0 };
	}
	find_takers(node, target, &takers);
	while (next < takers.count && takers.ids[next] < conversion->policy + conversion->offer.held)
		next++;
	const uint64_t policy = next < takers.count ? takers.ids[next] : 0;

	if (policy != conversion->policy)
		conversion->offer = (struct record_offer){ 0 };
	conversion->policy = policy;
	if (policy == 0)
		conversion->converted = slice_end(conversion);
	else if (node_now_ns(node) >= conversion->offer.offer_ns)
		offer_slice(node, conversion, &takers);
	const bool waits = !conversion->offer.held && conversion->offer.offer_ns > node_now_ns(node);

	node_wake(node, SERVICE_ID(finalization), waits ? conversion->offer.offer_ns : node_now_ns(node) + MS_NS);
	return false;
}

/* NULL without memory. `is_new` is set if it has just begun. */
static struct conversion *conversion_of(struct node *node, struct exclusion_target *target, bool *is_new)
{
	const uint8_t step = node_map_in_force(node)->finalization.step;

	*is_new = target->conversion == NULL || target->conversion->step != step;
	if (!*is_new)
		return target->conversion;
	record_conversion_end(target);
	target->conversion = malloc(sizeof(*target->conversion));
	if (target->conversion != NULL)
		*target->conversion = (struct conversion){ .step = step, .began_ns = node_now_ns(node) };
	return target->conversion;
}

/* --- the node's own erasures -------------------------------------------------------------------------------- */

/* Works on a copy, because the queue goes on draining. At this level nothing joins the queue without a record. */
static bool convert_queue(struct node *node, struct exclusion_target *target)
{
	bool is_new;
	struct conversion *conversion = conversion_of(node, target, &is_new);

	for (size_t i = 0; conversion != NULL && is_new && i < target->queued; i++) {
		if (target->queue[i].in_outbox || target->queue[i].version == 0 ||
			ARRAY_APPEND(conversion->items, conversion->count, target->queue[i]))
			continue;
		record_conversion_end(target);
		return false;
	}
	return conversion != NULL && convert_items(node, conversion, target->id);
}

bool record_convert_node(struct node *node, uint64_t id)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;
	bool done = true;

	assert(id == node_self(node));
	if (backup_exclusions_state(node)->file.loaded != NULL)
		return false;
	for (uint32_t i = 0; i < state->target_count; i++)
		done &= convert_queue(node, exclusion_target_of(node, state->targets[i].id));
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL && hosted != node_meta(node))
			done &= exclusion_outbox_convert(node, hosted);
	}
	return done;
}

/* --- a target's exclusions ---------------------------------------------------------------------------------- */

/* A batch that is gone has just been pruned. One that is damaged must not hide the others. */
static enum status add_batch(
	void *arg, struct exclusion_object object, enum status status, struct exclusion_batch *batch)
{
	struct target_read *read = arg;

	(void)object;
	read->damaged_count += status == STATUS_CORRUPT;
	for (uint32_t i = 0; status == STATUS_OK && i < batch->count; i++)
		if (!ARRAY_APPEND(read->items, read->count, batch->items[i]))
			return backup_no_memory(&read->error);
	return STATUS_OK;
}

static void read_target(void *arg)
{
	struct target_read *read = arg;
	const struct backup_access *access = read->access;

	if (read->wanted_count == 0)
		read->status = exclusion_objects_list(access->store, &read->objects, &read->object_count, &read->error);
	while (read->status == STATUS_OK && read->read_count < read->wanted_count && read->count < EXCLUSION_BATCH_MAX)
		read->status = exclusion_batches_read(access->store, &access->catalog,
			&read->wanted[read->read_count++], 1, add_batch, read, &read->error);
	read->count = exclusions_sort_distinct(read->items, read->count);
}

/* H1: the erasures of a drill or a successor are not this cluster's to pass on. */
static bool is_own_history(const struct cluster_map *map, const struct exclusion_origin *origin)
{
	return !origin->names_cluster || memcmp(origin->cluster, map->cluster, sizeof(origin->cluster)) == 0 ||
	       lineage_find(&map->lineage, origin->cluster) != NULL;
}

static void take_items(struct target_read *read, struct conversion *conversion)
{
	size_t kept = 0;

	assert(conversion->converted == conversion->count); /* E17 */
	for (const struct exclusion *item = read->items; item != NULL && item < read->items + read->count; item++)
		if (item->version != 0 && is_own_history(node_map_in_force(read->node), &item->origin))
			read->items[kept++] = *item;
	free(conversion->items);
	conversion->items = read->items;
	conversion->count = kept;
	conversion->converted = 0;
	conversion->objects_read += read->read_count;
	read->items = NULL;
	if (read->damaged_count > 0)
		log_warn("damaged exclusions in a backup target get no erasure records; run `domctl backup verify`",
			LOG_H("target", read->target), LOG_U("batches", read->damaged_count));
}

static void take_result(struct target_read *read, struct conversion *conversion)
{
	const bool failed = read->status != STATUS_OK && read->status != STATUS_BUSY;

	if (failed && !conversion->failing)
		log_warn("cannot read a backup target to convert its old erasures; retrying",
			LOG_H("target", read->target), LOG_S("cause", read->error.text));
	conversion->failing = failed;
	conversion->read = NULL;
	if (read->status != STATUS_OK) {
		conversion->retry_ns = node_now_ns(read->node) + RETRY_MS * MS_NS;
		return;
	}
	if (conversion->listed) {
		take_items(read, conversion);
	} else {
		conversion->listed = true;
		conversion->objects = read->objects;
		conversion->object_count = read->object_count;
		read->objects = NULL;
	}
	node_wake(read->node, SERVICE_ID(finalization), 0);
	node_flush_wanted(read->node); /* The deadline has changed. */
}

static void read_ended(void *arg)
{
	struct target_read *read = arg;

	if (read->conversion != NULL)
		take_result(read, read->conversion);
	backup_access_close(read->access);
	free(read->objects);
	free(read->items);
	free(read);
}

static void start_read(struct node *node, struct conversion *conversion, const struct backup_target *target)
{
	struct target_read *read = malloc(sizeof(*read));

	if (read == NULL)
		return;
	*read = (struct target_read){ .node = node, .conversion = conversion, .target = target->id };
	for (size_t i = conversion->objects_read;
		i < conversion->object_count && read->wanted_count < OBJECTS_PER_READ;)
		read->wanted[read->wanted_count++] = conversion->objects[i++];
	conversion->read = read;
	read->status = backup_access_open(node, target->name, &read->access, &read->error);
	if (read->status == STATUS_OK)
		backup_access_run(read->access, read_target, read_ended, read);
	else
		read_ended(read);
}

/* How many nodes that use the target are ahead of this one, up to READERS. */
static unsigned reader_rank(const struct node *node, const struct backup_target *target)
{
	const struct cluster_map *map = node_map_in_force(node);
	uint32_t order[MAP_NODES_MAX];
	unsigned rank = 0;

	nodes_by_nearness(map, &target->place, order);
	for (uint32_t i = 0; i < map->node_count && rank < READERS && map->nodes[order[i]].id != node_self(node); i++)
		rank += backup_target_used_by(map, target, &map->nodes[order[i]]);
	return rank;
}

bool record_convert_target(struct node *node, uint64_t id)
{
	const struct backup_target *target = backup_target_find(&node_map_in_force(node)->backup, id);
	bool is_new;
	struct conversion *conversion = conversion_of(node, exclusion_target_of(node, id), &is_new);

	if (conversion == NULL || conversion->read != NULL || !convert_items(node, conversion, id))
		return false;
	if (conversion->listed && conversion->objects_read == conversion->object_count)
		return true;
	const unsigned rank = conversion->listed ? 0 : reader_rank(node, target);

	if (rank < READERS && node_now_ns(node) >= conversion->retry_ns &&
		node_now_ns(node) >= conversion->began_ns + (uint64_t)rank * READER_DELAY_MS * MS_NS)
		start_read(node, conversion, target);
	return false;
}

/* E17: the conversion reads more of the target only once all its items have records. */
void record_conversion_check(const struct exclusion_target *target)
{
	const struct conversion *conversion = target->conversion;

	if (conversion == NULL)
		return;
	const bool has_records = conversion->converted == conversion->count;

	assert(conversion->converted <= conversion->count);
	assert(conversion->objects_read <= conversion->object_count);
	assert(conversion->read == NULL || has_records);
	assert(conversion->read == NULL || conversion->read->conversion == conversion);
	assert(!has_records || (conversion->policy == 0 && !conversion->offer.held));
}
