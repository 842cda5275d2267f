/* See restore_point.h. */
#include "storage/backup/restore_point.h"

#include <stdio.h>

#include "storage/backup/archive.h"
#include "storage/backup/rules.h"
#include "storage/backup/windows.h"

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
		status = backup_archive_load_for(store, catalog, policy, source->version, &archive, error);
	if (status == STATUS_OK)
		status = backup_rules_find(store, catalog, manifest, &archive, source->version, &rules, error);
	if (rules != NULL) {
		buffer_unref(manifest->rules);
		manifest->rules = rules;
	}
	backup_archive_clear(&archive);
	return status;
}

enum status backup_get_base_cut(struct backup_store *store, const struct backup_key *catalog,
	const struct restore_source *source, struct buffer **answer, struct backup_error *error)
{
	struct backup_manifest manifest = { 0 };
	enum status status = backup_manifest_get(store, catalog, source->cluster, source->backup, &manifest, error);
	const struct backup_manifest_policy *policy =
		status == STATUS_OK ? backup_manifest_find(&manifest, source->policy) : NULL;
	struct packer packer;

	*answer = policy != NULL ? buffer_new(sizeof(policy->base_cut)) : NULL;
	if (*answer != NULL) {
		pack_init(&packer, (*answer)->data, (*answer)->size);
		pack_u64(&packer, policy->base_cut);
	} else if (policy != NULL) {
		status = backup_no_memory(error);
	} else if (status == STATUS_OK) {
		status = backup_fail(error, STATUS_NOT_FOUND, "the backup does not have policy %s", source->policy);
	}
	backup_manifest_clear(&manifest);
	return status;
}

static bool ends_changes(const struct backup_archive *archive, uint64_t version)
{
	for (size_t i = 0; i < archive->segment_count; i++)
		if (archive->segments[i].rect.through == version && archive->segments[i].has_changes)
			return true;
	return false;
}

enum status backup_allow_uneven_end(struct backup_replay_options *options, uint64_t cut, struct backup_error *error)
{
	struct backup_archive archive;
	struct backup_rect hole;
	bool unbroken = false;

	if (options->version == cut)
		return STATUS_OK;
	enum status status = backup_archive_load_for(
		options->store, options->catalog, options->policy, options->version, &archive, error);

	if (status == STATUS_OK && ends_changes(&archive, options->version) &&
		(backup_archive_hole(&archive, options->policy, &hole) != STATUS_OK ||
			backup_archive_is_unbroken(&archive, options->policy, &unbroken) != STATUS_OK))
		status = backup_no_memory(error);
	if (status == STATUS_OK && unbroken && hole.after >= cut && hole.after < options->version) {
		options->uneven_end = options->version;
		options->version = hole.after;
	}
	backup_archive_clear(&archive);
	return status;
}

struct answer {
	const char *target;
	enum restore_detail detail;
	struct backup_listing listing;
	struct backup_windows windows; /* Empty with RESTORE_DETAIL_NONE. */
};

static struct restore_point point_of(
	enum restore_point_kind kind, const char *target, const char *policy, const struct backup_manifest *manifest)
{
	struct restore_point point = { .kind = (uint8_t)kind, .through = manifest->cut };

	snprintf(point.source.target, sizeof(point.source.target), "%s", target);
	snprintf(point.source.policy, sizeof(point.source.policy), "%s", policy);
	memcpy(point.source.cluster, manifest->cluster, sizeof(point.source.cluster));
	point.source.backup = manifest->id;
	point.source.version = manifest->cut;
	return point;
}

static void put_point(struct restore_point point, struct packer *packer)
{
	restore_point_encode(&point, packer);
}

static void put_window(const struct answer *answer, const struct backup_window *window, struct packer *packer)
{
	struct restore_point point =
		point_of(RESTORE_POINT_HERE, answer->target, window->policy->stream.policy, window->manifest);
	const struct restore_reach reach = { point.source, backup_manifest_time_us(window->manifest), window->changed,
		window->changed_us, window->newer, window->uneven, window->damaged };

	if (window->through > point.through)
		point.through = window->through;
	put_point(point, packer);
	if (answer->detail == RESTORE_DETAIL_TIMELINE)
		restore_reach_encode(&reach, packer);
}

static size_t encode(const struct answer *answer, struct buffer *buffer)
{
	const struct backup_listing *listing = &answer->listing;
	struct packer packer;

	pack_init(&packer, buffer != NULL ? buffer->data : NULL, buffer_bytes(buffer).size);
	for (size_t i = 0; i < answer->windows.count; i++)
		put_window(answer, &answer->windows.at[i], &packer);
	for (size_t i = 0; i < listing->count; i++) {
		const struct backup_manifest *at = &listing->manifests[i];

		for (uint32_t j = 0; answer->detail == RESTORE_DETAIL_NONE && j < at->policy_count; j++)
			put_point(point_of(RESTORE_POINT_HERE, answer->target, at->policies[j].stream.policy, at),
				&packer);
		for (uint32_t j = 0; j < at->elsewhere_count; j++)
			put_point(
				point_of(RESTORE_POINT_ELSEWHERE, at->elsewhere[j].target, at->elsewhere[j].policy, at),
				&packer);
	}
	for (size_t i = 0; i < listing->damaged_count; i++) {
		struct backup_manifest damaged = { .id = listing->damaged[i].id };

		memcpy(damaged.cluster, listing->damaged[i].cluster, sizeof(damaged.cluster));
		put_point(point_of(RESTORE_POINT_DAMAGED, answer->target, "", &damaged), &packer);
	}
	for (size_t i = 0; answer->detail == RESTORE_DETAIL_TIMELINE && i < answer->windows.doubt_count; i++)
		restore_doubt_encode(&answer->windows.doubts[i], &packer);
	return packer.size;
}

enum status backup_list_points(struct backup_store *store, const struct backup_key *catalog, const char *target,
	enum restore_detail detail, uint64_t now_us, struct buffer **points, struct backup_error *error)
{
	struct answer answer = { .target = target, .detail = detail };
	enum status status = backup_listing_load(store, catalog, &answer.listing, error);

	if (status == STATUS_OK && detail != RESTORE_DETAIL_NONE)
		status = backup_windows_find(store, catalog, &answer.listing, now_us, &answer.windows, error);
	*points = status == STATUS_OK ? buffer_new(encode(&answer, NULL)) : NULL;
	if (*points != NULL)
		encode(&answer, *points);
	else if (status == STATUS_OK)
		status = backup_no_memory(error);
	backup_windows_clear(&answer.windows);
	backup_listing_clear(&answer.listing);
	return status;
}
