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

enum { NUMBER_DIGITS = 16 };

static const char *const prefixes[EXCLUSION_COPIES] = { "exclusions/", "exclusions-copy/" };

struct backup_name exclusion_object_name(struct exclusion_object object, unsigned copy)
{
	struct backup_name name;

	snprintf(name.text, sizeof(name.text), "%s%016" PRIx64 "-%016" PRIx64, prefixes[copy], object.version,
		object.nonce);
	return name;
}

static int compare_versions(const void *a, const void *b)
{
	return ARRAY_ORDER(((const struct exclusion *)a)->version, ((const struct exclusion *)b)->version);
}

enum status exclusion_batch_put(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt salts[EXCLUSION_COPIES], struct exclusion_batch *batch, struct backup_error *error)
{
	enum status status = STATUS_OK;
	struct packer packer;

	ARRAY_SORT(batch->items, batch->count, compare_versions);
	const struct exclusion_object object = { batch->items[batch->count - 1].version,
		hash64(bytes_of(salts[0].bytes, sizeof(salts[0].bytes))) };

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

static enum status get_copy(struct backup_store *store, const struct backup_key *catalog, const char *name,
	struct exclusion_batch *batch, struct backup_error *error)
{
	struct buffer *content = NULL;
	enum status status = backup_blob_get_own(store, name, catalog, &content, error);

	if (status != STATUS_OK)
		return status;
	status = exclusion_batch_decode(buffer_bytes(content), batch);
	buffer_unref(content);
	return status == STATUS_OK ? status : backup_fail(error, status, "cannot decode %s", name);
}

enum status exclusion_batch_get(struct backup_store *store, const struct backup_key *catalog,
	struct exclusion_object object, struct exclusion_batch *batch, struct backup_error *error)
{
	enum status worst = STATUS_NOT_FOUND;

	for (unsigned copy = 0; copy < EXCLUSION_COPIES; copy++) {
		struct backup_error cause;
		const enum status status =
			get_copy(store, catalog, exclusion_object_name(object, copy).text, batch, &cause);

		if (status == STATUS_OK)
			return status;
		/* Callers skip a damaged batch for good, so a copy that could not be read counts for more. */
		if (worst == STATUS_NOT_FOUND ||
			(worst == STATUS_CORRUPT && status != STATUS_CORRUPT && status != STATUS_NOT_FOUND))
			worst = backup_fail(
				error, status, "cannot tell what was erased after the backup: %s", cause.text);
	}
	return worst;
}

struct lister {
	unsigned copy;
	struct exclusion_object *objects;
	size_t count;
};

static enum status add_object(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	struct lister *lister = arg;
	const char *numbers = entry->name + strlen(prefixes[lister->copy]);

	if (strlen(numbers) != 2 * NUMBER_DIGITS + 1)
		return STATUS_OK;
	const struct exclusion_object object = { strtoull(numbers, NULL, 16),
		strtoull(numbers + NUMBER_DIGITS + 1, NULL, 16) };

	if (strcmp(exclusion_object_name(object, lister->copy).text, entry->name) != 0)
		return STATUS_OK;
	return ARRAY_APPEND(lister->objects, lister->count, object) ? STATUS_OK : backup_no_memory(error);
}

enum status exclusion_objects_list(
	struct backup_store *store, struct exclusion_object **objects, size_t *count, struct backup_error *error)
{
	struct lister lister = { 0 };

	for (; lister.copy < EXCLUSION_COPIES; lister.copy++) {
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
	size_t count = 0;
	enum status status = needed_us > 0 ? exclusion_objects_list(store, &objects, &count, error) : STATUS_OK;

	for (size_t i = 0; i < count && backup_version_us(objects[i].version) < needed_us; i++)
		for (unsigned copy = 0; status == STATUS_OK && copy < EXCLUSION_COPIES; copy++)
			status = backup_store_remove(store, exclusion_object_name(objects[i], copy).text, error);
	free(objects);
	return status;
}
