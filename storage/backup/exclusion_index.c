/* See exclusion_index.h. The content is a format byte, followed by the version and nonce of each batch. */
#include "storage/backup/exclusion_index.h"

#include "base/array.h"
#include "storage/backup/archive.h"
#include "storage/backup/object.h"

enum { ENTRY_SIZE = 16 };
enum { CHECKS = 3 }; /* A merge that runs meanwhile can make a batch look missing to one check. */

const char *const exclusion_index_names[EXCLUSION_COPIES] = { "exclusion-index", "exclusion-index-copy" };

bool exclusion_index_has(const struct exclusion_index *index, struct exclusion_object object)
{
	return index->count > 0 &&
	       bsearch(&object, index->objects, index->count, sizeof(object), exclusion_object_compare) != NULL;
}

bool exclusion_index_add(struct exclusion_index *index, const struct exclusion_index *more)
{
	const size_t known = index->count;

	for (size_t i = 0; i < more->count; i++)
		if (!exclusion_index_has(&(struct exclusion_index){ index->objects, known }, more->objects[i]) &&
			!ARRAY_APPEND(index->objects, index->count, more->objects[i]))
			return false;
	if (known > 0 && index->count > known &&
		exclusion_object_compare(&index->objects[known - 1], &index->objects[known]) > 0)
		ARRAY_SORT(index->objects, index->count, exclusion_object_compare);
	return true;
}

void exclusion_index_subtract(struct exclusion_index *index, const struct exclusion_index *others)
{
	size_t kept = 0;

	for (size_t i = 0; i < index->count; i++)
		if (!exclusion_index_has(others, index->objects[i]))
			index->objects[kept++] = index->objects[i];
	index->count = kept;
}

static enum status get_list(struct backup_store *store, const struct backup_key *catalog, const char *name,
	struct exclusion_index *index, struct backup_error *error)
{
	struct exclusion_index part = { 0 };
	struct buffer *content = NULL;
	enum status status = backup_blob_get_own(store, name, catalog, &content, error);

	if (status == STATUS_OK && (status = exclusion_index_decode(buffer_bytes(content), &part)) == STATUS_CORRUPT)
		backup_fail(error, status, "cannot decode %s", name);
	if (status == STATUS_OK && !exclusion_index_add(index, &part))
		status = STATUS_NO_MEMORY;
	buffer_unref(content);
	free(part.objects);
	return status == STATUS_NO_MEMORY ? backup_no_memory(error) : status;
}

static enum status put_list(struct backup_store *store, const struct backup_key *catalog, const char *name,
	const struct backup_salt *salt, const struct exclusion_index *index, struct backup_error *error)
{
	struct buffer *content = buffer_new(1 + index->count * ENTRY_SIZE);
	struct packer packer;

	if (content == NULL)
		return backup_no_memory(error);
	pack_init(&packer, content->data, content->size);
	pack_u8(&packer, EXCLUSION_INDEX_FORMAT);
	for (size_t i = 0; i < index->count; i++) {
		pack_u64(&packer, index->objects[i].version);
		pack_u64(&packer, index->objects[i].nonce);
	}
	const enum status status = backup_blob_put(store, name, catalog, salt, buffer_bytes(content), error);

	buffer_unref(content);
	return status;
}

/* --- the sources of merged batches -------------------------------------------------------------------------- */

enum status exclusion_sources_put(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *salt, struct exclusion_object merged, const struct exclusion_index *sources,
	struct backup_error *error)
{
	return put_list(store, catalog, exclusion_sources_name(merged).text, salt, sources, error);
}

enum status exclusion_sources_get(struct backup_store *store, const struct backup_key *catalog,
	struct exclusion_object merged, struct exclusion_index *sources, struct backup_error *error)
{
	return get_list(store, catalog, exclusion_sources_name(merged).text, sources, error);
}

enum status exclusion_sources_collect(struct backup_store *store, const struct backup_key *catalog,
	const struct exclusion_index *listed, uint64_t version, struct exclusion_index *sources,
	struct backup_error *error)
{
	for (size_t i = 0; i < listed->count; i++) {
		const enum status status =
			exclusion_object_may_replace(listed->objects[i], version)
				? exclusion_sources_get(store, catalog, listed->objects[i], sources, error)
				: STATUS_OK;

		if (status != STATUS_OK && status != STATUS_NOT_FOUND && status != STATUS_CORRUPT)
			return status;
	}
	return STATUS_OK;
}

/* Removes the batches that are not listed but have a successor that is. */
static enum status drop_merged(struct backup_store *store, const struct backup_key *catalog,
	const struct exclusion_index *listed, struct exclusion_index *index, struct backup_error *error)
{
	struct exclusion_index replaced = { 0 };
	size_t first = 0;

	while (first < index->count && exclusion_index_has(listed, index->objects[first]))
		first++;
	if (first == index->count)
		return STATUS_OK;
	const enum status status =
		exclusion_sources_collect(store, catalog, listed, index->objects[first].version, &replaced, error);

	exclusion_index_subtract(&replaced, listed);
	exclusion_index_subtract(index, &replaced);
	free(replaced.objects);
	return status;
}

/* --- the index ---------------------------------------------------------------------------------------------- */

/* Adds the entries of both copies. NOT_FOUND if neither is intact. */
static enum status load(struct backup_store *store, const struct backup_key *catalog, struct exclusion_index *index,
	struct backup_error *error)
{
	enum status found = STATUS_NOT_FOUND;

	for (unsigned copy = 0; copy < EXCLUSION_COPIES; copy++) {
		const enum status status = get_list(store, catalog, exclusion_index_names[copy], index, error);

		if (status == STATUS_OK)
			found = STATUS_OK;
		else if (status != STATUS_NOT_FOUND && status != STATUS_CORRUPT)
			return status;
	}
	return found;
}

static enum status put(struct backup_store *store, const struct backup_key *catalog, const struct backup_salt *salt,
	const struct exclusion_index *index, struct backup_error *error)
{
	enum status status = STATUS_OK;

	for (unsigned copy = 0; status == STATUS_OK && copy < EXCLUSION_COPIES; copy++) {
		struct backup_salt own = *salt;

		own.bytes[sizeof(own.bytes) - 1] ^= (uint8_t)(copy + 1);
		status = put_list(store, catalog, exclusion_index_names[copy], &own, index, error);
	}
	return status;
}

/* The earliest version that a backup of the target starts from; UINT64_MAX if it has none. */
static enum status find_oldest_base(
	struct backup_store *store, const struct backup_key *catalog, uint64_t *oldest, struct backup_error *error)
{
	struct backup_listing listing;
	const enum status status = backup_listing_load(store, catalog, &listing, error);

	*oldest = listing.damaged_count > 0 ? 0 : UINT64_MAX;
	for (size_t i = 0; i < listing.count; i++)
		for (uint32_t j = 0; j < listing.manifests[i].policy_count; j++)
			if (listing.manifests[i].policies[j].base_cut < *oldest)
				*oldest = listing.manifests[i].policies[j].base_cut;
	backup_listing_clear(&listing);
	return status;
}

/* A new index must not vouch for the backups that were made under a lost one. */
static enum status load_or_start(struct backup_store *store, const struct backup_key *catalog, uint64_t now,
	struct exclusion_index *index, struct backup_error *error)
{
	uint64_t oldest;
	enum status status = load(store, catalog, index, error);

	if (status != STATUS_NOT_FOUND)
		return status;
	status = find_oldest_base(store, catalog, &oldest, error);
	if (status != STATUS_OK || oldest == UINT64_MAX)
		return status;
	status = load(store, catalog, index, error); /* The first backup may have been committed just now. */
	if (status != STATUS_NOT_FOUND)
		return status;
	const struct exclusion_object unknown = { now, 0 };
	return ARRAY_APPEND(index->objects, index->count, unknown) ? STATUS_OK : backup_no_memory(error);
}

/* Forgets the batches that are gone and that no backup needs. */
static enum status drop_pruned(struct backup_store *store, const struct backup_key *catalog,
	const struct exclusion_index *listed, struct exclusion_index *index, struct backup_error *error)
{
	uint64_t oldest = 0;
	size_t kept = 0;
	const enum status status =
		index->count > listed->count ? find_oldest_base(store, catalog, &oldest, error) : STATUS_OK;

	if (status != STATUS_OK)
		return status;
	for (size_t i = 0; i < index->count; i++)
		if (oldest == UINT64_MAX || index->objects[i].version > oldest ||
			exclusion_index_has(listed, index->objects[i]))
			index->objects[kept++] = index->objects[i];
	index->count = kept;
	return STATUS_OK;
}

enum status exclusion_index_update_without(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *salt, uint64_t now, const struct exclusion_index *replaced,
	struct backup_error *error)
{
	struct exclusion_index index = { 0 }, listed = { 0 }, later = { 0 };
	enum status status = load_or_start(store, catalog, now, &index, error);

	if (status == STATUS_OK)
		status = exclusion_objects_list(store, &listed.objects, &listed.count, error);
	exclusion_index_subtract(&index, replaced);
	exclusion_index_subtract(&listed, replaced);
	if (status == STATUS_OK)
		status = exclusion_index_add(&index, &listed) ? drop_merged(store, catalog, &listed, &index, error)
							      : backup_no_memory(error);
	if (status == STATUS_OK)
		status = drop_pruned(store, catalog, &listed, &index, error);
	if (status == STATUS_OK)
		status = put(store, catalog, salt, &index, error);
	if (status == STATUS_OK)
		status = exclusion_objects_list(store, &later.objects, &later.count, error);
	exclusion_index_subtract(&later, replaced);
	exclusion_index_subtract(&later, &index);
	if (status == STATUS_OK && later.count > 0)
		status = backup_fail(error, STATUS_BUSY, "more exclusions were stored meanwhile");
	free(index.objects);
	free(listed.objects);
	free(later.objects);
	return status;
}

enum status exclusion_index_update(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *salt, uint64_t now, struct backup_error *error)
{
	return exclusion_index_update_without(store, catalog, salt, now, &(struct exclusion_index){ 0 }, error);
}

enum status exclusion_index_list(struct backup_store *store, const struct backup_key *catalog,
	struct exclusion_index *batches, struct backup_error *error)
{
	struct exclusion_index index = { 0 }, listed = { 0 };
	enum status status = exclusion_objects_list(store, &listed.objects, &listed.count, error);
	size_t merged = 0;

	if (status == STATUS_OK && (status = load(store, catalog, &index, error)) == STATUS_NOT_FOUND)
		status = STATUS_OK;
	for (size_t i = 0; i < index.count; i++)
		if (exclusion_object_is_merged(index.objects[i]))
			index.objects[merged++] = index.objects[i];
	index.count = merged;
	if (status == STATUS_OK && !(exclusion_index_add(batches, &listed) && exclusion_index_add(batches, &index)))
		status = backup_no_memory(error);
	free(index.objects);
	free(listed.objects);
	return status;
}

static enum status report_missing(struct exclusion_object object, struct backup_error *error)
{
	if (object.nonce == 0)
		return backup_fail(error, STATUS_CORRUPT,
			"cannot tell what was erased after the backup: the index of exclusions was lost before %s",
			backup_time_of(object.version).text);
	return backup_fail(error, STATUS_CORRUPT,
		"cannot tell what was erased after the backup: %s, of %s, is missing, and so is its copy",
		exclusion_object_name(object, 0).text, backup_time_of(object.version).text);
}

static enum status check_once(
	struct backup_store *store, const struct backup_key *catalog, uint64_t after, struct backup_error *error)
{
	struct exclusion_index index = { 0 }, listed = { 0 };
	enum status status = load(store, catalog, &index, error);

	if (status == STATUS_NOT_FOUND)
		status = backup_fail(error, STATUS_CORRUPT,
			"cannot tell what was erased after the backup: %s and its copy are missing or damaged",
			exclusion_index_names[0]);
	if (status == STATUS_OK)
		status = exclusion_objects_list(store, &listed.objects, &listed.count, error);
	if (status == STATUS_OK)
		status = drop_merged(store, catalog, &listed, &index, error);
	for (size_t i = 0; status == STATUS_OK && i < index.count; i++)
		if (index.objects[i].version > after && !exclusion_index_has(&listed, index.objects[i]))
			status = report_missing(index.objects[i], error);
	free(index.objects);
	free(listed.objects);
	return status;
}

enum status exclusion_index_check(
	struct backup_store *store, const struct backup_key *catalog, uint64_t after, struct backup_error *error)
{
	enum status status = STATUS_CORRUPT;

	for (unsigned i = 0; status == STATUS_CORRUPT && i < CHECKS; i++)
		status = check_once(store, catalog, after, error);
	return status;
}
