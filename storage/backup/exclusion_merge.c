/* See exclusion_merge.h. New batches absorb the merged ones that are up to GROWTH times their size. A target therefore
 * has about four merged batches that are not full, and an exclusion is rewritten about twenty times. */
#include "storage/backup/exclusion_merge.h"

#include "base/array.h"
#include "base/time_units.h"
#include "storage/backup/exclusion_index.h"
#include "storage/backup/exclusion_reader.h"

enum { GROWTH = 8, SOURCES_PER_CALL = 2048, OUTPUTS_MAX = 16 };

/* A prune deletes a batch by its newest item, so merging keeps an exclusion at most this much longer. */
#define SPAN_MAX (7 * DAY_S * SECOND_US << BACKUP_VERSION_SHIFT)

struct output {
	struct exclusion_batch batch; /* Has room for EXCLUSION_BATCH_MAX items, in any order. */
	uint64_t oldest, newest;      /* Versions. */
	struct exclusion_index sources;
};

struct merger {
	struct backup_store *store;
	const struct backup_key *catalog;
	struct backup_salt salt;
	struct backup_error *error;
	struct exclusion_index listed;
	struct exclusion_index unmerged; /* Those of `listed` that are not merged batches. */
	struct exclusion_index replaced; /* Batches whose items are in an output, or in a successor that was read. */
	struct output outputs[OUTPUTS_MAX];
	unsigned output_count;
};

static struct backup_salt next_salt(struct merger *merger)
{
	for (size_t i = 0; i < sizeof(uint64_t) && ++merger->salt.bytes[i] == 0; i++)
		continue;
	return merger->salt;
}

static enum status put_batch(struct merger *merger, struct exclusion_object object, const struct exclusion_batch *batch)
{
	struct backup_salt salts[EXCLUSION_COPIES];

	for (unsigned copy = 0; copy < EXCLUSION_COPIES; copy++)
		salts[copy] = next_salt(merger);
	return exclusion_batch_put_as(merger->store, merger->catalog, salts, object, batch, merger->error);
}

/* --- merges that were interrupted --------------------------------------------------------------------------- */

/* Its second copy may be missing, so it is stored again. The sources of a damaged one are merged anew. */
static enum status resume(struct merger *merger, struct exclusion_object merged, const struct exclusion_index *sources)
{
	struct exclusion_batch batch;
	enum status status = exclusion_batch_get(merger->store, merger->catalog, merged, &batch, merger->error);

	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND || status == STATUS_CORRUPT ? STATUS_OK : status;
	status = put_batch(merger, merged, &batch);
	free(batch.items);
	if (status == STATUS_OK && !exclusion_index_add(&merger->replaced, sources))
		return backup_no_memory(merger->error);
	return status;
}

/* Without this, a target that refuses deletions would get another copy of its exclusions from each call. */
static enum status resume_interrupted(struct merger *merger)
{
	enum status status = STATUS_OK;

	for (size_t i = 0; status == STATUS_OK && i < merger->listed.count; i++) {
		struct exclusion_index sources = { 0 };
		bool remains = false;

		if (!exclusion_object_may_replace(merger->listed.objects[i], merger->unmerged.objects[0].version))
			continue;
		status = exclusion_sources_get(
			merger->store, merger->catalog, merger->listed.objects[i], &sources, merger->error);
		for (size_t j = 0; j < merger->unmerged.count; j++)
			remains |= exclusion_index_has(&sources, merger->unmerged.objects[j]);
		if (remains)
			status = resume(merger, merger->listed.objects[i], &sources);
		else if (status == STATUS_NOT_FOUND || status == STATUS_CORRUPT)
			status = STATUS_OK;
		free(sources.objects);
	}
	return status;
}

/* --- filling the outputs ------------------------------------------------------------------------------------ */

static bool fits(const struct output *output, const struct exclusion_batch *batch)
{
	const struct exclusion_origin own = exclusion_batch_origin(&output->batch),
				      other = exclusion_batch_origin(batch);
	const uint64_t first = batch->items[0].version, last = batch->items[batch->count - 1].version;

	return exclusion_origin_equal(&own, &other) && output->batch.count + batch->count <= EXCLUSION_BATCH_MAX &&
	       (last > output->newest ? last : output->newest) - (first < output->oldest ? first : output->oldest) <=
		       SPAN_MAX;
}

/* A full lineage drops its oldest entry for each new one, so the later lineage is added to the earlier. */
static struct lineage unite_lineages(struct lineage earlier, const struct lineage *later)
{
	for (uint32_t i = 0; i < later->count; i++)
		lineage_add(&earlier, &later->at[i]);
	return earlier;
}

static enum status absorb(struct merger *merger, struct output *output, struct exclusion_object object,
	const struct exclusion_batch *batch)
{
	const struct exclusion_index source = { &object, 1 };
	struct exclusion_batch *merged = &output->batch;

	assert(merged->count + batch->count <= EXCLUSION_BATCH_MAX);
	merged->lineage = object.version < output->newest ? unite_lineages(batch->lineage, &merged->lineage)
							  : unite_lineages(merged->lineage, &batch->lineage);
	if (merged->cluster_name[0] == '\0')
		memcpy(merged->cluster_name, batch->cluster_name, sizeof(merged->cluster_name));
	memcpy(merged->items + merged->count, batch->items, batch->count * sizeof(*batch->items));
	merged->count += batch->count;
	if (batch->items[0].version < output->oldest)
		output->oldest = batch->items[0].version;
	if (batch->items[batch->count - 1].version > output->newest)
		output->newest = batch->items[batch->count - 1].version;
	return exclusion_index_add(&output->sources, &source) && exclusion_index_add(&merger->replaced, &source)
		       ? STATUS_OK
		       : backup_no_memory(merger->error);
}

/* A batch that is damaged or missing stays in the index, so that restores go on reporting it. */
static enum status take_unmerged(
	void *arg, struct exclusion_object object, enum status status, struct exclusion_batch *batch)
{
	struct merger *merger = arg;
	struct output *output = merger->outputs;

	if (status != STATUS_OK)
		return STATUS_OK;
	if (exclusion_object_is_merged(object)) /* Another node is ahead. */
		return STATUS_END;
	while (output < merger->outputs + merger->output_count && !fits(output, batch))
		output++;
	if (output == merger->outputs + OUTPUTS_MAX)
		return STATUS_END;
	if (output == merger->outputs + merger->output_count) {
		*output = (struct output){ .batch = *batch, .oldest = UINT64_MAX };
		output->batch.count = 0;
		output->batch.items = malloc(EXCLUSION_BATCH_MAX * sizeof(*batch->items));
		if (output->batch.items == NULL)
			return backup_no_memory(merger->error);
		merger->output_count++;
	}
	return absorb(merger, output, object, batch);
}

/* The output also replaces whatever the merged batch has replaced, since an outdated index may still list that. */
static enum status take_merged(struct merger *merger, struct output *output, struct exclusion_object object)
{
	struct exclusion_batch batch;
	enum status status = exclusion_batch_get(merger->store, merger->catalog, object, &batch, merger->error);

	if (status == STATUS_OK) {
		const bool taken = fits(output, &batch);

		status = taken ? absorb(merger, output, object, &batch) : STATUS_OK;
		free(batch.items);
		if (taken && status == STATUS_OK)
			status = exclusion_sources_get(
				merger->store, merger->catalog, object, &output->sources, merger->error);
	}
	return status == STATUS_NOT_FOUND || status == STATUS_CORRUPT ? STATUS_OK : status;
}

/* Newest first, which is smallest first. */
static enum status grow(struct merger *merger, struct output *output)
{
	enum status status = STATUS_OK;

	for (size_t i = merger->listed.count; status == STATUS_OK && i-- > 0;) {
		const struct exclusion_object object = merger->listed.objects[i];
		const uint32_t count = exclusion_object_merged_count(object);

		if (count != 0 && count <= GROWTH * output->batch.count &&
			count + output->batch.count <= EXCLUSION_BATCH_MAX &&
			object.version + SPAN_MAX >= output->newest && object.version <= output->oldest + SPAN_MAX &&
			!exclusion_index_has(&merger->replaced, object))
			status = take_merged(merger, output, object);
	}
	return status;
}

/* --- storing them ------------------------------------------------------------------------------------------- */

static enum status put_output(struct merger *merger, struct output *output)
{
	struct exclusion_batch *batch = &output->batch, stored;
	const struct backup_salt salt = next_salt(merger);

	batch->count = (uint32_t)exclusions_sort_distinct(batch->items, batch->count);
	const struct exclusion_object object = exclusion_object_merged(batch, &salt);
	enum status status =
		exclusion_sources_put(merger->store, merger->catalog, &salt, object, &output->sources, merger->error);

	assert(object.version >= output->sources.objects[output->sources.count - 1].version); /* E19 */
	if (status == STATUS_OK)
		status = put_batch(merger, object, batch);
	if (status == STATUS_OK)
		status = exclusion_batch_get(merger->store, merger->catalog, object, &stored, merger->error);
	if (status == STATUS_OK)
		free(stored.items);
	return status;
}

/* Two nodes that merge the same batches do no harm, but leave duplicates. */
static enum status check_no_rival(struct merger *merger)
{
	struct exclusion_index added = { 0 };
	enum status status = exclusion_objects_list(merger->store, &added.objects, &added.count, merger->error);

	exclusion_index_subtract(&added, &merger->listed);
	for (size_t i = 0; status == STATUS_OK && i < added.count; i++)
		if (exclusion_object_is_merged(added.objects[i]))
			status = backup_fail(merger->error, STATUS_BUSY, "another node is merging the exclusions");
	free(added.objects);
	return status;
}

static enum status merge_unmerged(struct merger *merger)
{
	const size_t count = merger->unmerged.count < SOURCES_PER_CALL ? merger->unmerged.count : SOURCES_PER_CALL;
	enum status status = exclusion_batches_read(
		merger->store, merger->catalog, merger->unmerged.objects, count, take_unmerged, merger, merger->error);

	if (status == STATUS_END)
		status = STATUS_OK;
	for (unsigned i = 0; status == STATUS_OK && i < merger->output_count; i++)
		status = grow(merger, &merger->outputs[i]);
	if (status == STATUS_OK && merger->output_count > 0)
		status = check_no_rival(merger);
	for (unsigned i = 0; status == STATUS_OK && i < merger->output_count; i++)
		status = put_output(merger, &merger->outputs[i]);
	return status;
}

/* An index that more batches have outdated still has the successors. */
static enum status retire_replaced(struct merger *merger, uint64_t now)
{
	const struct backup_salt salt = next_salt(merger);
	const enum status status = exclusion_index_update_without(
		merger->store, merger->catalog, &salt, now, &merger->replaced, merger->error);
	size_t count = 0;

	if (status != STATUS_OK && status != STATUS_BUSY)
		return status;
	for (size_t i = 0; i < merger->listed.count; i++)
		if (exclusion_index_has(&merger->replaced, merger->listed.objects[i]))
			merger->listed.objects[count++] = merger->listed.objects[i];
	return exclusion_batches_remove(merger->store, merger->listed.objects, count, merger->error);
}

static enum status merge(struct merger *merger, uint64_t now)
{
	enum status status =
		exclusion_objects_list(merger->store, &merger->listed.objects, &merger->listed.count, merger->error);

	for (size_t i = 0; status == STATUS_OK && i < merger->listed.count; i++)
		if (!exclusion_object_is_merged(merger->listed.objects[i]) &&
			!ARRAY_APPEND(merger->unmerged.objects, merger->unmerged.count, merger->listed.objects[i]))
			status = backup_no_memory(merger->error);
	if (status != STATUS_OK || merger->unmerged.count < EXCLUSION_MERGE_MIN)
		return status;
	status = resume_interrupted(merger);
	if (status == STATUS_OK && merger->replaced.count == 0)
		status = merge_unmerged(merger);
	return status == STATUS_OK && merger->replaced.count > 0 ? retire_replaced(merger, now) : status;
}

enum status exclusions_merge(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *salt, uint64_t now, bool *changed, struct backup_error *error)
{
	struct merger *merger = calloc(1, sizeof(*merger));

	*changed = false;
	if (merger == NULL)
		return backup_no_memory(error);
	merger->store = store;
	merger->catalog = catalog;
	merger->salt = *salt;
	merger->error = error;
	const enum status status = merge(merger, now);

	*changed = status == STATUS_OK && merger->replaced.count > 0;
	for (unsigned i = 0; i < merger->output_count; i++) {
		free(merger->outputs[i].batch.items);
		free(merger->outputs[i].sources.objects);
	}
	free(merger->listed.objects);
	free(merger->unmerged.objects);
	free(merger->replaced.objects);
	free(merger);
	return status;
}
