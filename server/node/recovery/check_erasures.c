/* Loads from the backup targets the exclusions that date from the period which a shard's recovery lost; see
 * check_session.h. They name keys, prefixes and subjects by keyed hashes. One target is read at a time. */
#include <stdio.h>

#include "base/array.h"
#include "base/large_key.h"
#include "base/log.h"
#include "base/time_units.h"
#include "server/node/backup/access.h"
#include "server/node/recovery/check_session.h"
#include "storage/backup/exclusion_index.h"
#include "storage/backup/exclusion_reader.h"

enum { TARGET_WAIT_MS = 10000 };
/* A batch is named after its highest version. A target that was down gets late exclusions with the earlier ones. */
#define BATCH_DELAY_MAX (30 * DAY_S * SECOND_US << BACKUP_VERSION_SHIFT)

struct lost_erasure {
	struct hash128 hash;
	uint32_t kind, prefix_size; /* The size is 0 unless the kind is EXCLUSION_PREFIX. */
};

struct erasure_filter {
	struct shard_loss loss;
	uint8_t cluster[LINEAGE_ID_SIZE];
	uint8_t hash_secret[HASH_SECRET_SIZE];
	char policy[POLICY_NAME_MAX];
};

struct target_read {
	struct lost_erasures *owner; /* NULL once that has given up. */
	struct erasure_filter filter;
	struct backup_access *access;
	struct lost_erasure *found;
	size_t count;
	enum status status;
	struct backup_error error;
};

struct lost_erasures {
	struct node *node;
	uint64_t policy;
	struct erasure_filter filter;
	uint64_t target;   /* Those with a lower ID are dealt with. */
	uint64_t since_ns; /* When the work on the next one began. */
	struct target_read *read;
	bool unread;
	struct lost_erasure *items; /* Sorted. */
	size_t count;
	uint32_t *prefix_sizes; /* Distinct. */
	size_t prefix_count;
};

struct lost_erasures *lost_erasures_new(const struct check_session *session)
{
	const struct cluster_map *map = node_map_in_force(session->node);
	const struct policy *policy = map_policy_find(map, session->hosted->policy);
	struct lost_erasures *erasures = policy != NULL ? malloc(sizeof(*erasures)) : NULL;

	if (erasures == NULL)
		return NULL;
	*erasures = (struct lost_erasures){ .node = session->node,
		.policy = policy->id,
		.filter.loss = session->loss,
		.since_ns = node_now_ns(session->node) };
	memcpy(erasures->filter.cluster, map->cluster, LINEAGE_ID_SIZE);
	memcpy(erasures->filter.hash_secret, map->hash_secret, HASH_SECRET_SIZE);
	snprintf(erasures->filter.policy, sizeof(erasures->filter.policy), "%s", policy->name);
	return erasures;
}

void lost_erasures_free(struct lost_erasures *erasures)
{
	if (erasures == NULL)
		return;
	if (erasures->read != NULL)
		erasures->read->owner = NULL;
	free(erasures->items);
	free(erasures->prefix_sizes);
	free(erasures);
}

/* --- on the target's thread --- */

/* K9: an exclusion applies only if no other cluster made it, its version was lost, it counts for the policy, and the
 * row survived the recovery. A client's exclusion counts only for the policy that it names (E3). */
static bool is_lost(const struct erasure_filter *filter, const struct exclusion *item)
{
	return item->kind != EXCLUSION_MOVE && item->version > filter->loss.survived &&
	       item->version < filter->loss.resumed &&
	       (item->policy[0] == '\0' || strcmp(item->policy, filter->policy) == 0);
}

static enum status add_batch(
	void *arg, struct exclusion_object object, enum status status, struct exclusion_batch *batch)
{
	struct target_read *read = arg;

	(void)object;
	if (status != STATUS_OK)
		return status;
	/* K9: a restored cluster has the hash secret of its ancestor, and both may be running. */
	const bool ours = memcmp(batch->hash_secret, read->filter.hash_secret, HASH_SECRET_SIZE) == 0 &&
			  (!batch->names_cluster || memcmp(batch->cluster, read->filter.cluster, LINEAGE_ID_SIZE) == 0);
	for (uint32_t i = 0; ours && status == STATUS_OK && i < batch->count; i++) {
		const struct exclusion *item = &batch->items[i];
		const struct lost_erasure erasure = { item->hash, item->kind,
			item->kind == EXCLUSION_PREFIX ? item->prefix_size : 0 };

		if (is_lost(&read->filter, item) && !ARRAY_APPEND(read->found, read->count, erasure))
			status = backup_no_memory(&read->error);
	}
	return status;
}

static void read_target(void *arg)
{
	struct target_read *read = arg;
	const struct shard_loss loss = read->filter.loss;
	struct exclusion_index batches = { 0 };
	size_t count = 0;

	read->status = exclusion_index_list(read->access->store, &read->access->catalog, &batches, &read->error);
	for (size_t i = 0; i < batches.count; i++)
		if (batches.objects[i].version > loss.survived &&
			batches.objects[i].version < loss.resumed + BATCH_DELAY_MAX)
			batches.objects[count++] = batches.objects[i];
	if (read->status == STATUS_OK)
		read->status = exclusion_batches_read(read->access->store, &read->access->catalog, batches.objects,
			count, add_batch, read, &read->error);
	free(batches.objects);
}

/* --- on the event loop --- */

static int compare_erasures(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(struct lost_erasure));
}

static bool add_erasure(struct lost_erasures *erasures, struct lost_erasure erasure)
{
	bool known = erasure.prefix_size == 0;

	for (size_t i = 0; i < erasures->prefix_count && !known; i++)
		known = erasures->prefix_sizes[i] == erasure.prefix_size;
	return (known || ARRAY_APPEND(erasures->prefix_sizes, erasures->prefix_count, erasure.prefix_size)) &&
	       ARRAY_APPEND(erasures->items, erasures->count, erasure);
}

/* `problem` is NULL if the target was read. */
static void end_target(struct lost_erasures *erasures, const char *problem)
{
	if (problem != NULL)
		log_warn("cannot read a backup target's exclusions for a recovered shard",
			LOG_H("target", erasures->target), LOG_S("cause", problem));
	if (erasures->read != NULL)
		erasures->read->owner = NULL;
	erasures->read = NULL;
	erasures->unread = erasures->unread || problem != NULL;
	erasures->target++;
	erasures->since_ns = node_now_ns(erasures->node);
}

static void read_ended(void *arg)
{
	struct target_read *read = arg;
	struct lost_erasures *erasures = read->owner;

	for (size_t i = 0; erasures != NULL && i < read->count; i++)
		if (!add_erasure(erasures, read->found[i]))
			read->status = backup_no_memory(&read->error);
	if (erasures != NULL) {
		if (erasures->count > 1)
			qsort(erasures->items, erasures->count, sizeof(*erasures->items), compare_erasures);
		end_target(erasures, read->status == STATUS_OK ? NULL : read->error.text);
	}
	backup_access_close(read->access);
	free(read->found);
	free(read);
}

static const struct backup_target *next_target(const struct lost_erasures *erasures)
{
	const struct cluster_map *map = node_map_in_force(erasures->node);
	const struct backup_target *next = NULL;

	for (const struct backup_target *at = map->backup.targets; at < map->backup.targets + map->backup.target_count;
		at++)
		if (at->id >= erasures->target && (next == NULL || at->id < next->id) &&
			backup_target_may_hold(map, erasures->policy, at->id) &&
			backup_access_needed(erasures->node, at))
			next = at;
	return next;
}

static void start_read(struct lost_erasures *erasures, const struct backup_target *target)
{
	struct target_read *read = malloc(sizeof(*read));

	erasures->target = target->id;
	if (read == NULL)
		return;
	*read = (struct target_read){ .owner = erasures, .filter = erasures->filter, .status = STATUS_CANCELLED };
	const enum status status = backup_access_open(erasures->node, target->name, &read->access, &read->error);
	if (status == STATUS_OK) {
		erasures->read = read;
		backup_access_run(read->access, read_target, read_ended, read);
		return;
	}
	if (status != STATUS_BUSY)
		end_target(erasures, read->error.text);
	free(read);
}

bool lost_erasures_load(struct lost_erasures *erasures)
{
	const struct backup_target *target = erasures->read == NULL ? next_target(erasures) : NULL;

	if (target != NULL)
		start_read(erasures, target);
	if (erasures->read == NULL && next_target(erasures) == NULL)
		return true;
	if (node_now_ns(erasures->node) > erasures->since_ns + TARGET_WAIT_MS * MS_NS)
		end_target(erasures, "it does not answer in time");
	return false;
}

bool lost_erasures_unread(const struct lost_erasures *erasures)
{
	return erasures->unread;
}

/* K9: a row that was written after the recovery is newer than every lost erasure. */
static bool may_cover(const struct lost_erasures *erasures, uint64_t version)
{
	return erasures != NULL && erasures->count > 0 && version <= erasures->filter.loss.survived;
}

static bool has(const struct lost_erasures *erasures, struct lost_erasure erasure)
{
	return bsearch(&erasure, erasures->items, erasures->count, sizeof(erasure), compare_erasures) != NULL;
}

/* The rows of a large value go with their manifest. */
bool lost_erasures_have_key(const struct lost_erasures *erasures, struct bytes key, uint64_t version)
{
	if (!may_cover(erasures, version) || key_is_internal(key))
		return false;
	const uint8_t *secret = erasures->filter.hash_secret;
	bool found = has(erasures, (struct lost_erasure){ hash_keyed(key, secret), EXCLUSION_KEY, 0 });
	for (size_t i = 0; i < erasures->prefix_count && !found; i++) {
		const uint32_t size = erasures->prefix_sizes[i];

		found = size <= key.size &&
			has(erasures, (struct lost_erasure){
					      hash_keyed(bytes_of(key.data, size), secret), EXCLUSION_PREFIX, size });
	}
	return found;
}

bool lost_erasures_have_subject(const struct lost_erasures *erasures, struct hash128 subject, uint64_t version)
{
	return may_cover(erasures, version) && has(erasures, (struct lost_erasure){ subject, EXCLUSION_SUBJECT, 0 });
}
