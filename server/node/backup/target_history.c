/* See target_history.h. Each version of the rules that a restore could use is compared with today's, as meta compares
 * the maps before and after a change. */
#include "server/node/backup/target_history.h"

#include "storage/backup/listing.h"
#include "storage/backup/object.h"
#include "storage/backup/rules.h"

struct search {
	const struct backup_access *access;
	struct target_history *history;
	struct backup_listing listing;
};

void target_history_begin(const struct cluster_map *map, struct target_history *history)
{
	*history = (struct target_history){ 0 };
	memcpy(history->cluster, map->cluster, sizeof(history->cluster));
	meta_backup_ownership(map, &history->today);
}

static bool has_backup_of(const struct backup_listing *listing, const char *policy)
{
	for (size_t i = 0; i < listing->count; i++)
		if (backup_manifest_find(&listing->manifests[i], policy) != NULL)
			return true;
	return false;
}

static enum status add_rules(const struct search *search, const struct buffer *encoded, struct backup_error *error)
{
	struct backup_target *target = &search->history->target;
	struct cluster_map *rules = NULL;
	struct backup_ownership then;
	const enum status status = backup_rules_decode(buffer_bytes(encoded), &rules, error);
	bool changed[BACKUP_POLICY_SLOTS], spreads = false;

	if (status != STATUS_OK)
		return status;
	meta_backup_ownership(rules, &then);
	meta_backup_changed_slots(&then, &search->history->today, changed);
	for (const struct policy *at = rules->policies; at < rules->policies + rules->policy_count; at++) {
		if (!has_backup_of(&search->listing, at->name))
			continue;
		backup_history_add(target, at->id);
		spreads = spreads || changed[at->id % BACKUP_POLICY_SLOTS];
	}
	for (unsigned slot = 0; spreads && slot < BACKUP_POLICY_SLOTS; slot++)
		if (changed[slot])
			backup_history_add(target, slot);
	backup_rules_free(rules);
	return STATUS_OK;
}

static enum status add_manifest(
	const struct search *search, const struct backup_manifest *listed, struct backup_error *error)
{
	struct backup_manifest manifest = { 0 };

	if (memcmp(listed->cluster, search->history->cluster, sizeof(listed->cluster)) != 0)
		return STATUS_UNSUPPORTED;
	enum status status = backup_manifest_get(
		search->access->store, &search->access->catalog, listed->cluster, listed->id, &manifest, error);

	if (status == STATUS_OK)
		status = add_rules(search, manifest.rules, error);
	backup_manifest_clear(&manifest);
	return status;
}

static enum status add_archived(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	const struct search *search = arg;
	struct buffer *content = NULL;
	enum status status =
		backup_blob_get(search->access->store, entry->name, &search->access->catalog, &content, error);

	if (status == STATUS_OK)
		status = add_rules(search, content, error);
	buffer_unref(content);
	return status;
}

void target_history_find(const struct backup_access *access, struct target_history *history)
{
	struct search search = { .access = access, .history = history };
	const struct backup_name archived = backup_prefix_rules(history->cluster);
	struct backup_error error;
	enum status status = backup_listing_load(access->store, &access->catalog, &search.listing, &error);

	for (size_t i = 0; status == STATUS_OK && i < search.listing.count; i++)
		status = add_manifest(&search, &search.listing.manifests[i], &error);
	if (status == STATUS_OK)
		status = backup_store_list(access->store, archived.text, add_archived, &search, &error);
	/* A target without backups may be one that another cluster has just begun to use. */
	if (status != STATUS_OK || search.listing.damaged_count > 0 || search.listing.count == 0)
		memset(history->target.history, UINT8_MAX, sizeof(history->target.history));
	backup_listing_clear(&search.listing);
}
