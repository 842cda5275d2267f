/* See exclusion_reader.h. */
#include "storage/backup/exclusion_reader.h"

#include "base/array.h"
#include "storage/backup/exclusion_index.h"
#include "storage/backup/fetch.h"

enum {
	BATCH_BYTES = 512 << 10, /* No batch is larger, so one request reads it. */
	SEARCHES = 3,		 /* For a batch that is gone. One can miss a successor that is itself being merged. */
	SEARCHES_MAX = 16,	 /* While successors keep disappearing. */
};

struct reader {
	struct backup_store *store;
	const struct backup_key *catalog;
	exclusion_visit_fn *visit;
	void *arg;
	struct backup_error *error;
	struct exclusion_index gone;	 /* No copy of these was found, and no successor has been read. */
	unsigned searches;		 /* Since the last addition to `gone`. */
	struct exclusion_index followed; /* Merged batches that were read as possible successors. */
};

static void describe(const void *objects, size_t position, struct backup_wanted *wanted)
{
	wanted->name = exclusion_object_name(((const struct exclusion_object *)objects)[position], 0);
	wanted->size = BATCH_BYTES;
}

static enum status read_next(struct reader *reader, struct backup_fetch *fetch, struct exclusion_object object)
{
	struct exclusion_batch batch;
	struct backup_view view;
	struct bytes first;
	enum status status = backup_fetch_next(fetch, &first, reader->error);

	if (status == STATUS_OK)
		status = exclusion_copy_get(
			backup_view_of(&view, first), reader->catalog, object, 0, &batch, reader->error);
	if (status != STATUS_OK)
		status = exclusion_batch_fall_back(
			reader->store, reader->catalog, object, status, &batch, reader->error);
	if (status == STATUS_NOT_FOUND) {
		reader->searches = 0;
		return ARRAY_APPEND(reader->gone.objects, reader->gone.count, object) ? STATUS_OK
										      : backup_no_memory(reader->error);
	}
	if (status != STATUS_OK)
		return status == STATUS_CORRUPT ? reader->visit(reader->arg, object, status, NULL) : status;
	const struct exclusion_origin origin = exclusion_batch_origin(&batch);

	for (uint32_t i = 0; i < batch.count; i++)
		batch.items[i].origin = origin;
	status = reader->visit(reader->arg, object, STATUS_OK, &batch);
	free(batch.items);
	return status;
}

static enum status read_all(struct reader *reader, const struct exclusion_object *objects, size_t count)
{
	struct backup_fetch *fetch = backup_fetch_start(reader->store, count, describe, objects);
	enum status status = fetch != NULL ? STATUS_OK : backup_no_memory(reader->error);

	for (size_t i = 0; status == STATUS_OK && i < count; i++)
		status = read_next(reader, fetch, objects[i]);
	backup_fetch_close(fetch);
	return status;
}

/* Adds the merged batch to `successors` if it replaces any that is gone, or may do so because it lacks its sources. */
static enum status consider(struct reader *reader, struct exclusion_object merged, struct exclusion_index *successors)
{
	struct exclusion_index sources = { 0 };
	const size_t gone_count = reader->gone.count;
	const enum status status =
		exclusion_sources_get(reader->store, reader->catalog, merged, &sources, reader->error);

	exclusion_index_subtract(&reader->gone, &sources);
	free(sources.objects);
	if (status != STATUS_OK && status != STATUS_NOT_FOUND && status != STATUS_CORRUPT)
		return status;
	const bool follows =
		status == STATUS_OK ? reader->gone.count < gone_count : !exclusion_index_has(&reader->followed, merged);

	if (follows && !ARRAY_APPEND(successors->objects, successors->count, merged))
		return backup_no_memory(reader->error);
	return STATUS_OK;
}

static enum status read_successors(struct reader *reader)
{
	struct exclusion_index listed = { 0 }, successors = { 0 };
	enum status status = exclusion_objects_list(reader->store, &listed.objects, &listed.count, reader->error);

	reader->searches++;
	ARRAY_SORT(reader->gone.objects, reader->gone.count, exclusion_object_compare);
	for (size_t i = 0; status == STATUS_OK && reader->gone.count > 0 && i < listed.count; i++)
		if (exclusion_object_may_replace(listed.objects[i], reader->gone.objects[0].version))
			status = consider(reader, listed.objects[i], &successors);
	if (status == STATUS_OK && !exclusion_index_add(&reader->followed, &successors))
		status = backup_no_memory(reader->error);
	if (status == STATUS_OK)
		status = read_all(reader, successors.objects, successors.count);
	free(listed.objects);
	free(successors.objects);
	return status;
}

static enum status report_gone(const struct reader *reader, struct exclusion_object object)
{
	const enum status status = backup_fail(reader->error, STATUS_NOT_FOUND,
		"cannot tell what was erased after the backup: %s is missing, and so is its copy",
		exclusion_object_name(object, 0).text);

	return reader->visit(reader->arg, object, status, NULL);
}

enum status exclusion_batches_read(struct backup_store *store, const struct backup_key *catalog,
	const struct exclusion_object *objects, size_t count, exclusion_visit_fn *visit, void *arg,
	struct backup_error *error)
{
	struct reader reader = { .store = store, .catalog = catalog, .visit = visit, .arg = arg, .error = error };
	enum status status = read_all(&reader, objects, count);

	for (unsigned i = 0; status == STATUS_OK && reader.gone.count > 0 && reader.searches < SEARCHES; i++)
		status = i < SEARCHES_MAX ? read_successors(&reader)
					  : backup_fail(error, STATUS_IO,
						    "the target's exclusions are merged faster than they can be read");
	for (size_t i = 0; status == STATUS_OK && i < reader.gone.count; i++)
		status = report_gone(&reader, reader.gone.objects[i]);
	free(reader.gone.objects);
	free(reader.followed.objects);
	return status;
}
