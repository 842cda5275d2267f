/* See restore_point.h. */
#include "storage/backup/restore_point.h"

#include <stdio.h>

#include "storage/backup/archive.h"
#include "storage/backup/listing.h"
#include "storage/backup/rules.h"

enum status backup_load_source(struct backup_store *store, const struct backup_key *catalog,
	const struct restore_source *source, struct backup_manifest *manifest, struct backup_error *error)
{
	struct buffer *rules = NULL;
	struct backup_archive archive = { 0 };
	enum status status = backup_manifest_get(store, catalog, source->cluster, source->backup, manifest, error);

	if (status != STATUS_OK || source->version == manifest->cut)
		return status;
	if (source->version < manifest->cut)
		return backup_fail(error, STATUS_INVALID, "that time is before the backup; choose an earlier backup");
	const struct backup_manifest_policy *policy = backup_manifest_find(manifest, source->policy);

	if (policy != NULL)
		status = backup_archive_load(store, catalog, &policy->stream, &archive, error);
	if (status == STATUS_OK)
		status = backup_rules_find(store, catalog, manifest, &archive, source->version, &rules, error);
	if (rules != NULL) {
		buffer_unref(manifest->rules);
		manifest->rules = rules;
	}
	backup_archive_clear(&archive);
	return status;
}

struct found {
	struct restore_point point;
	const struct backup_manifest_policy *policy; /* Until its window is known; only of RESTORE_POINT_HERE. */
};

static struct found point_of(
	enum restore_point_kind kind, const char *target, const char *policy, const struct backup_manifest *manifest)
{
	struct found found = { .point = { .kind = (uint8_t)kind, .through = manifest->cut } };
	struct restore_source *source = &found.point.source;

	snprintf(source->target, sizeof(source->target), "%s", target);
	snprintf(source->policy, sizeof(source->policy), "%s", policy);
	memcpy(source->cluster, manifest->cluster, sizeof(source->cluster));
	source->backup = manifest->id;
	source->version = manifest->cut;
	return found;
}

/* Leaves *found NULL if there is no memory. */
static size_t collect(const struct backup_listing *listing, const char *target, struct found **found)
{
	size_t count = listing->damaged_count;

	for (size_t i = 0; i < listing->count; i++) {
		count += listing->manifests[i].policy_count + listing->manifests[i].elsewhere_count;
	}
	struct found *next = *found = calloc(count + 1, sizeof(**found));
	for (size_t i = 0; next != NULL && i < listing->count; i++) {
		const struct backup_manifest *manifest = &listing->manifests[i];

		for (uint32_t j = 0; j < manifest->policy_count; j++, next++) {
			*next = point_of(RESTORE_POINT_HERE, target, manifest->policies[j].stream.policy, manifest);
			next->policy = &manifest->policies[j];
		}
		for (uint32_t j = 0; j < manifest->elsewhere_count; j++) {
			*next++ = point_of(RESTORE_POINT_ELSEWHERE, manifest->elsewhere[j].target,
				manifest->elsewhere[j].policy, manifest);
		}
	}
	for (size_t i = 0; next != NULL && i < listing->damaged_count; i++) {
		struct backup_manifest damaged = { .id = listing->damaged[i].id };

		memcpy(damaged.cluster, listing->damaged[i].cluster, sizeof(damaged.cluster));
		*next++ = point_of(RESTORE_POINT_DAMAGED, target, "", &damaged);
	}
	return count;
}

/* Sets the windows of all points that share the first one's archive. */
static enum status find_windows(struct backup_store *store, const struct backup_key *catalog, struct found *found,
	size_t count, struct backup_error *error)
{
	const struct backup_stream_id *stream = &found->policy->stream;
	struct backup_archive archive = { 0 };
	struct backup_rect hole;
	enum status status = backup_archive_load(store, catalog, stream, &archive, error);

	for (size_t i = 0; status == STATUS_OK && i < count; i++) {
		if (found[i].policy == NULL || !backup_stream_id_equal(&found[i].policy->stream, stream))
			continue;
		if (backup_archive_hole(&archive, found[i].policy, &hole) != STATUS_OK)
			status = backup_no_memory(error);
		else if (hole.after > found[i].point.through)
			found[i].point.through = hole.after;
		found[i].policy = NULL;
	}
	backup_archive_clear(&archive);
	return status;
}

static size_t encode(const struct found *found, size_t count, struct buffer *buffer)
{
	struct packer packer;

	pack_init(&packer, buffer != NULL ? buffer->data : NULL, buffer_bytes(buffer).size);
	for (size_t i = 0; i < count; i++) {
		restore_point_encode(&found[i].point, &packer);
	}
	return packer.size;
}

enum status backup_list_points(struct backup_store *store, const struct backup_key *catalog, const char *target,
	bool windows, struct buffer **points, struct backup_error *error)
{
	struct backup_listing listing = { 0 };
	struct found *found = NULL;
	enum status status = backup_listing_load(store, catalog, &listing, error);

	if (status != STATUS_OK)
		return status;
	const size_t count = collect(&listing, target, &found);
	for (size_t i = 0; windows && found != NULL && status == STATUS_OK && i < count; i++) {
		if (found[i].policy != NULL)
			status = find_windows(store, catalog, &found[i], count - i, error);
	}
	*points = found != NULL && status == STATUS_OK ? buffer_new(encode(found, count, NULL)) : NULL;
	if (*points != NULL)
		encode(found, count, *points);
	else if (status == STATUS_OK)
		status = backup_no_memory(error);
	free(found);
	backup_listing_clear(&listing);
	return status;
}
