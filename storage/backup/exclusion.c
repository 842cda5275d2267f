/* See storage/backup/exclusion.h. */
#include "storage/backup/exclusion.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/array.h"
#include "base/time_units.h"
#include "storage/backup/archive.h"
#include "storage/backup/object.h"

/* Covers a backup whose manifest is not written yet, and a move that was in progress at a cut. */
#define PRUNE_MARGIN_US (DAY_S * SECOND_US)

enum { NUMBER_DIGITS = 16, REMOVE_BATCHES = 500 };
/* A merged batch's nonce has 16 set bits, 16 bits for its number of items, and 32 random bits. */
enum { MERGED_MARK = 0xffff, MARK_SHIFT = 48, COUNT_SHIFT = 32 };
enum { SOURCES = EXCLUSION_COPIES };

static const char *const prefixes[] = { "exclusions/", "exclusions-copy/", [SOURCES] = "exclusion-sources/" };

struct backup_name exclusion_object_name(struct exclusion_object object, unsigned copy)
{
	struct backup_name name;

	snprintf(name.text, sizeof(name.text), "%s%016" PRIx64 "-%016" PRIx64, prefixes[copy], object.version,
		object.nonce);
	return name;
}

struct backup_name exclusion_sources_name(struct exclusion_object merged)
{
	return exclusion_object_name(merged, SOURCES);
}

bool exclusion_name_parse(const char *name, struct exclusion_object *object)
{
	const char *slash = strchr(name, '/');

	if (slash == NULL || strlen(slash + 1) != 2 * NUMBER_DIGITS + 1)
		return false;
	*object = (struct exclusion_object){ strtoull(slash + 1, NULL, 16),
		strtoull(slash + 1 + NUMBER_DIGITS + 1, NULL, 16) };
	for (unsigned prefix = 0; prefix <= SOURCES; prefix++)
		if (strcmp(exclusion_object_name(*object, prefix).text, name) == 0)
			return true;
	return false;
}

static struct exclusion_object object_of(const struct exclusion_batch *batch, const struct backup_salt *salt)
{
	struct exclusion_object object = { batch->items[batch->count - 1].version,
		hash64(bytes_of(salt->bytes, sizeof(salt->bytes))) };

	if (exclusion_object_is_merged(object))
		object.nonce ^= UINT64_C(1) << MARK_SHIFT;
	return object;
}

struct exclusion_object exclusion_object_merged(const struct exclusion_batch *batch, const struct backup_salt *salt)
{
	struct exclusion_object object = object_of(batch, salt);

	object.nonce =
		(uint64_t)MERGED_MARK << MARK_SHIFT | (uint64_t)batch->count << COUNT_SHIFT | (uint32_t)object.nonce;
	return object;
}

uint32_t exclusion_object_merged_count(struct exclusion_object object)
{
	const uint16_t count = (uint16_t)(object.nonce >> COUNT_SHIFT);

	return object.nonce >> MARK_SHIFT == MERGED_MARK && count <= EXCLUSION_BATCH_MAX ? count : 0;
}

static int compare_versions(const void *a, const void *b)
{
	return ARRAY_ORDER(((const struct exclusion *)a)->version, ((const struct exclusion *)b)->version);
}

static int compare_items(const void *a, const void *b)
{
	const struct exclusion *left = a, *right = b;

	if (left->version != right->version)
		return compare_versions(a, b);
	if (left->hash.low != right->hash.low)
		return ARRAY_ORDER(left->hash.low, right->hash.low);
	return strcmp(left->policy, right->policy);
}

static bool is_duplicate(const struct exclusion *a, const struct exclusion *b)
{
	return compare_items(a, b) == 0 && a->kind == b->kind && a->subject_by == b->subject_by &&
	       a->prefix_size == b->prefix_size && hash128_equal(a->hash, b->hash) &&
	       exclusion_origin_equal(&a->origin, &b->origin);
}

size_t exclusions_sort_distinct(struct exclusion *items, size_t count)
{
	size_t kept = 0;

	ARRAY_SORT(items, count, compare_items);
	for (size_t i = 0; i < count; i++)
		if (kept == 0 || !is_duplicate(&items[kept - 1], &items[i]))
			items[kept++] = items[i];
	return kept;
}

enum status exclusion_batch_put(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt salts[EXCLUSION_COPIES], struct exclusion_batch *batch, struct backup_error *error)
{
	ARRAY_SORT(batch->items, batch->count, compare_versions);
	return exclusion_batch_put_as(store, catalog, salts, object_of(batch, &salts[0]), batch, error);
}

enum status exclusion_batch_put_as(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt salts[EXCLUSION_COPIES], struct exclusion_object object,
	const struct exclusion_batch *batch, struct backup_error *error)
{
	enum status status = STATUS_OK;
	struct packer packer;

	pack_init(&packer, NULL, 0);
	exclusion_batch_encode(batch, &packer);
	struct buffer *content = buffer_new(packer.size);
	if (content == NULL)
		return backup_no_memory(error);
	pack_init(&packer, content->data, content->size);
	exclusion_batch_encode(batch, &packer);
	for (unsigned copy = 0; status == STATUS_OK && copy < EXCLUSION_COPIES; copy++)
		status = backup_blob_put(store, exclusion_object_name(object, copy).text, catalog, &salts[copy],
			buffer_bytes(content), error);
	buffer_unref(content);
	return status;
}

enum status exclusion_copy_get(struct backup_store *store, const struct backup_key *catalog,
	struct exclusion_object object, unsigned copy, struct exclusion_batch *batch, struct backup_error *error)
{
	const struct backup_name name = exclusion_object_name(object, copy);
	struct buffer *content = NULL;
	enum status status = backup_blob_get_own(store, name.text, catalog, &content, error);

	if (status != STATUS_OK)
		return status;
	status = exclusion_batch_decode(buffer_bytes(content), batch);
	buffer_unref(content);
	return status == STATUS_OK ? status : backup_fail(error, status, "cannot decode %s", name.text);
}

enum status exclusion_batch_fall_back(struct backup_store *store, const struct backup_key *catalog,
	struct exclusion_object object, enum status first, struct exclusion_batch *batch, struct backup_error *error)
{
	const struct backup_error first_cause = *error;
	struct backup_error cause;
	const enum status status = exclusion_copy_get(store, catalog, object, 1, batch, &cause);

	static_assert(EXCLUSION_COPIES == 2, "there is one other copy");
	if (status == STATUS_OK)
		return status;
	/* Callers skip a damaged batch for good, so a copy that could not be read counts for more. */
	const bool is_worse = first == STATUS_NOT_FOUND ||
			      (first == STATUS_CORRUPT && status != STATUS_CORRUPT && status != STATUS_NOT_FOUND);

	return backup_fail(error, is_worse ? status : first, "cannot tell what was erased after the backup: %s",
		is_worse ? cause.text : first_cause.text);
}

enum status exclusion_batch_get(struct backup_store *store, const struct backup_key *catalog,
	struct exclusion_object object, struct exclusion_batch *batch, struct backup_error *error)
{
	const enum status first = exclusion_copy_get(store, catalog, object, 0, batch, error);

	return first == STATUS_OK ? first : exclusion_batch_fall_back(store, catalog, object, first, batch, error);
}

struct lister {
	unsigned copy;
	struct exclusion_object *objects;
	size_t count;
};

static enum status add_object(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	struct lister *lister = arg;
	struct exclusion_object object;

	if (!exclusion_name_parse(entry->name, &object))
		return STATUS_OK;
	return ARRAY_APPEND(lister->objects, lister->count, object) ? STATUS_OK : backup_no_memory(error);
}

/* Lists the first `prefix_count` prefixes. */
static enum status list_objects(struct backup_store *store, unsigned prefix_count, struct exclusion_object **objects,
	size_t *count, struct backup_error *error)
{
	struct lister lister = { 0 };

	for (; lister.copy < prefix_count; lister.copy++) {
		const enum status status = backup_store_list(store, prefixes[lister.copy], add_object, &lister, error);

		if (status != STATUS_OK) {
			free(lister.objects);
			return status;
		}
	}
	ARRAY_SORT(lister.objects, lister.count, exclusion_object_compare);
	*objects = lister.objects;
	*count = 0;
	for (size_t i = 0; i < lister.count; i++)
		if (i == 0 || exclusion_object_compare(&lister.objects[*count - 1], &lister.objects[i]) != 0)
			lister.objects[(*count)++] = lister.objects[i];
	return STATUS_OK;
}

enum status exclusion_objects_list(
	struct backup_store *store, struct exclusion_object **objects, size_t *count, struct backup_error *error)
{
	return list_objects(store, EXCLUSION_COPIES, objects, count, error);
}

/* Removes the objects with the prefixes `first` to `last`. */
static enum status remove_objects(struct backup_store *store, unsigned first, unsigned last,
	const struct exclusion_object *objects, size_t count, struct backup_error *error)
{
	struct backup_name *names = malloc(REMOVE_BATCHES * EXCLUSION_COPIES * sizeof(*names));
	const char *texts[REMOVE_BATCHES * EXCLUSION_COPIES];
	enum status status = names != NULL ? STATUS_OK : backup_no_memory(error);

	for (size_t start = 0; status == STATUS_OK && start < count; start += REMOVE_BATCHES) {
		size_t named = 0;

		for (size_t i = start; i < count && i < start + REMOVE_BATCHES; i++) {
			for (unsigned prefix = first; prefix <= last; prefix++) {
				names[named] = exclusion_object_name(objects[i], prefix);
				texts[named] = names[named].text;
				named += prefix != SOURCES || exclusion_object_is_merged(objects[i]);
			}
		}
		if (named > 0)
			status = backup_store_remove_many(store, texts, named, error);
	}
	free(names);
	return status;
}

enum status exclusion_batches_remove(
	struct backup_store *store, const struct exclusion_object *objects, size_t count, struct backup_error *error)
{
	const enum status status = remove_objects(store, 0, EXCLUSION_COPIES - 1, objects, count, error);

	return status == STATUS_OK ? remove_objects(store, SOURCES, SOURCES, objects, count, error) : status;
}

uint64_t exclusions_needed_from_us(const struct backup_listing *listing, const uint8_t *cluster, uint64_t now_us)
{
	uint64_t oldest_us = now_us;

	if (listing->damaged_count > 0) /* It may be repaired, and its age is unknown. */
		return 0;
	for (const struct backup_manifest *at = listing->manifests; at < listing->manifests + listing->count; at++) {
		if (cluster != NULL && memcmp(at->cluster, cluster, sizeof(at->cluster)) != 0)
			return 0;
		for (uint32_t i = 0; i < at->policy_count; i++)
			if (backup_version_us(at->policies[i].base_cut) < oldest_us)
				oldest_us = backup_version_us(at->policies[i].base_cut);
	}
	return oldest_us > PRUNE_MARGIN_US ? oldest_us - PRUNE_MARGIN_US : 0;
}

enum status exclusions_prune(
	struct backup_store *store, const struct backup_listing *listing, uint64_t now_us, struct backup_error *error)
{
	const uint64_t needed_us = exclusions_needed_from_us(listing, NULL, now_us);
	struct exclusion_object *objects = NULL;
	size_t count = 0, obsolete = 0;
	/* With the sources, which an interrupted merge may have left without their batch. */
	enum status status = needed_us > 0 ? list_objects(store, SOURCES + 1, &objects, &count, error) : STATUS_OK;

	while (obsolete < count && backup_version_us(objects[obsolete].version) < needed_us)
		obsolete++;
	if (obsolete > 0)
		status = exclusion_batches_remove(store, objects, obsolete, error);
	free(objects);
	return status;
}
