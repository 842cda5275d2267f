/* See clusters.h. A missing or damaged object is passed over here; the restore that needs it reports it. */
#include "storage/backup/clusters.h"

#include "base/array.h"
#include "policy/map/history.h"
#include "storage/backup/exclusion_index.h"
#include "storage/backup/exclusion_reader.h"
#include "storage/backup/rules.h"

struct survey {
	struct backup_store *store;
	const struct backup_key *catalog;
	struct backup_error *error;
	struct backup_listing listing;
	struct history_cluster *clusters;
	size_t count;
};

static struct history_cluster *find(const struct survey *survey, const uint8_t *id)
{
	for (size_t i = 0; i < survey->count; i++)
		if (memcmp(survey->clusters[i].id, id, LINEAGE_ID_SIZE) == 0)
			return &survey->clusters[i];
	return NULL;
}

static enum status add(struct survey *survey, const struct history_cluster *seen)
{
	struct history_cluster *known = find(survey, seen->id);

	if (known != NULL)
		history_cluster_merge(known, seen);
	else if (!ARRAY_APPEND(survey->clusters, survey->count, *seen))
		return backup_no_memory(survey->error);
	return STATUS_OK;
}

static bool is_damage(enum status status)
{
	return status == STATUS_NOT_FOUND || status == STATUS_CORRUPT;
}

static enum status read_rules(
	const struct survey *survey, const struct backup_manifest *listed, struct history_cluster *seen)
{
	struct backup_manifest manifest = { 0 };
	struct cluster_map *rules = NULL;
	enum status status = backup_manifest_get(
		survey->store, survey->catalog, listed->cluster, listed->id, &manifest, survey->error);

	if (status == STATUS_OK)
		status = backup_rules_decode(buffer_bytes(manifest.rules), &rules, survey->error);
	if (status == STATUS_OK)
		seen->lineage = rules->lineage;
	backup_rules_free(rules);
	backup_manifest_clear(&manifest);
	return is_damage(status) ? STATUS_OK : status;
}

/* A lineage only grows, so the rules of each cluster's newest backup are enough. */
static enum status add_backups(struct survey *survey)
{
	enum status status = STATUS_OK;

	for (size_t i = survey->listing.count; status == STATUS_OK && i-- > 0;) {
		const struct backup_manifest *manifest = &survey->listing.manifests[i];
		struct history_cluster seen = { .last_cut = manifest->cut };

		memcpy(seen.id, manifest->cluster, sizeof(seen.id));
		memcpy(seen.name, manifest->cluster_name, sizeof(seen.name));
		if (find(survey, seen.id) == NULL)
			status = read_rules(survey, manifest, &seen);
		if (status == STATUS_OK)
			status = add(survey, &seen);
	}
	return status;
}

static enum status add_batch(
	void *survey, struct exclusion_object object, enum status status, struct exclusion_batch *batch)
{
	if (status != STATUS_OK || !batch->names_cluster)
		return STATUS_OK;
	struct history_cluster seen = { .lineage = batch->lineage, .last_exclusion = object.version };

	memcpy(seen.id, batch->cluster, sizeof(seen.id));
	memcpy(seen.name, batch->cluster_name, sizeof(seen.name));
	return add(survey, &seen);
}

static enum status add_exclusions(struct survey *survey)
{
	struct exclusion_index batches = { 0 };
	enum status status = exclusion_index_list(survey->store, survey->catalog, &batches, survey->error);

	if (status == STATUS_OK)
		status = exclusion_batches_read(survey->store, survey->catalog, batches.objects, batches.count,
			add_batch, survey, survey->error);
	free(batches.objects);
	return status;
}

static size_t encode(const struct survey *survey, struct buffer *buffer)
{
	struct packer packer;

	pack_init(&packer, buffer != NULL ? buffer->data : NULL, buffer_bytes(buffer).size);
	for (size_t i = 0; i < survey->count; i++)
		history_cluster_encode(&survey->clusters[i], &packer);
	return packer.size;
}

enum status backup_list_clusters(struct backup_store *store, const struct backup_key *catalog, struct buffer **encoded,
	struct backup_error *error)
{
	struct survey survey = { .store = store, .catalog = catalog, .error = error };
	enum status status = backup_listing_load(store, catalog, &survey.listing, error);

	if (status == STATUS_OK)
		status = add_backups(&survey);
	if (status == STATUS_OK)
		status = add_exclusions(&survey);
	*encoded = status == STATUS_OK ? buffer_new(encode(&survey, NULL)) : NULL;
	if (*encoded != NULL)
		encode(&survey, *encoded);
	else if (status == STATUS_OK)
		status = backup_no_memory(error);
	free(survey.clusters);
	backup_listing_clear(&survey.listing);
	return status;
}
