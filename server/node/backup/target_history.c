/* See target_history.h. Each version of the rules that a restore could use is compared with today's, as meta compares
 * the maps before and after a change. */
#include "server/node/backup/target_history.h"

#include <stdlib.h>

#include "policy/erasure/lost_changes.h"
#include "policy/map/inventory.h"
#include "storage/backup/holders.h"
#include "storage/backup/object.h"
#include "storage/backup/rules.h"

struct search {
	const struct backup_access *access;
	struct target_history *history;
	struct backup_listing listing;
	/* Only in target_history_find_lost(): */
	bool narrows; /* It replaces an assumed history, and does not look for lost changes. */
	struct cluster_map *today;
	struct backup_leftovers leftovers;
};

void target_history_begin(const struct cluster_map *map, struct target_history *history)
{
	*history = (struct target_history){ 0 };
	memcpy(history->cluster, map->cluster, sizeof(history->cluster));
	meta_backup_ownership(map, &history->today);
}

static bool is_own(const struct search *search, const uint8_t cluster[BACKUP_CLUSTER_SIZE])
{
	return memcmp(cluster, search->history->cluster, BACKUP_CLUSTER_SIZE) == 0;
}

static bool has_backup_of(const struct search *search, const char *policy)
{
	for (size_t i = 0; i < search->listing.count; i++)
		if (backup_manifest_find(&search->listing.manifests[i], policy) != NULL)
			return true;
	for (size_t i = 0; i < search->leftovers.count; i++)
		if (strcmp(search->leftovers.at[i].stream.policy, policy) == 0)
			return true;
	return false;
}

/* Meta has followed the keys through all rules but the lost ones. */
static bool is_known_to_meta(const struct search *search, const struct cluster_map *rules)
{
	return search->today != NULL && !search->narrows &&
	       (rules->epoch <= search->history->target.lost_after_epoch ||
		       !meta_was_rebuilt_since(rules->epoch, search->today->epoch));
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
		if (is_known_to_meta(search, rules) || !has_backup_of(search, at->name))
			continue;
		if (is_own(search, rules->cluster))
			backup_history_add(target, at->id);
		if (search->narrows)
			meta_backup_add_present_owners(rules, at, search->today, target);
		else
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

	if (!is_own(search, listed->cluster) && !search->narrows)
		return search->today != NULL ? STATUS_OK : STATUS_UNSUPPORTED;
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

static enum status add_all_rules(struct search *search, struct backup_error *error)
{
	const struct backup_name archived = backup_prefix_rules(search->history->cluster);
	enum status status = STATUS_OK;

	for (size_t i = 0; status == STATUS_OK && i < search->listing.count; i++)
		status = add_manifest(search, &search->listing.manifests[i], error);
	for (uint32_t i = 0; status == STATUS_OK && search->narrows && i < search->today->lineage.count; i++)
		status = backup_store_list(search->access->store,
			backup_prefix_rules(search->today->lineage.at[i].cluster).text, add_archived, search, error);
	return status == STATUS_OK
		       ? backup_store_list(search->access->store, archived.text, add_archived, search, error)
		       : status;
}

void target_history_find(const struct backup_access *access, struct target_history *history)
{
	struct search search = { .access = access, .history = history };
	struct backup_error error;
	enum status status = backup_listing_load(access->store, &access->catalog, &search.listing, &error);

	if (status == STATUS_OK)
		status = add_all_rules(&search, &error);
	/* A target without backups may be one that another cluster has just begun to use. */
	if (status != STATUS_OK || search.listing.damaged_count > 0 || search.listing.count == 0)
		memset(history->target.history, UINT8_MAX, sizeof(history->target.history));
	backup_listing_clear(&search.listing);
}

/* A backup that never ended may have left no rules, but its objects are named after their policy. */
static void add_lost_streams(const struct search *search)
{
	const struct cluster_map *map = search->today;
	struct backup_target *target = &search->history->target;

	for (const struct policy *at = map->policies; at < map->policies + map->policy_count; at++)
		if (backup_stream_find(&map->backup, at->id, target->id) == NULL && has_backup_of(search, at->name))
			backup_history_add(target, at->id);
}

static enum status check_undamaged(const struct search *search, struct backup_error *error)
{
	for (size_t i = 0; i < search->listing.damaged_count; i++) {
		const struct backup_damaged *damaged = &search->listing.damaged[i];
		const struct backup_label label = backup_label_of(damaged->cluster, damaged->id);

		if (is_own(search, damaged->cluster))
			return backup_fail(error, STATUS_CORRUPT,
				"backup %s is damaged (%s); repair it, or delete it with `domctl backup prune %s`",
				label.text, damaged->error.text, label.text);
	}
	return STATUS_OK;
}

static bool is_related(const struct search *search, const uint8_t cluster[BACKUP_CLUSTER_SIZE])
{
	return is_own(search, cluster) || lineage_find(&search->today->lineage, cluster) != NULL;
}

/* Whether an ancestor's backups explain the assumed history. Any other cluster may still be writing to the target. */
static bool can_narrow(const struct search *search)
{
	bool inherited = false;

	for (size_t i = 0; i < search->leftovers.count; i++)
		if (!is_related(search, search->leftovers.at[i].stream.cluster))
			return false;
	for (size_t i = 0; i < search->listing.count; i++) {
		if (!is_related(search, search->listing.manifests[i].cluster))
			return false;
		inherited |= !is_own(search, search->listing.manifests[i].cluster);
	}
	return inherited && search->listing.damaged_count == 0;
}

/* The backups do not show which policies have kept records for the target while it was removed, so those stay. */
static void drop_assumption(const struct cluster_map *map, struct backup_target *target)
{
	const struct removed_target *entry =
		removed_target_find(&map->inventory->removed, target->fingerprint, target->identity);

	for (size_t i = 0; i < sizeof(target->history); i++)
		target->history[i] = entry != NULL ? entry->history[i] : 0;
}

enum status target_history_find_lost(const struct backup_access *access, const struct buffer *map,
	struct target_history *history, struct backup_error *error)
{
	struct search search = {
		.access = access, .history = history, .narrows = history->target.lost_after_epoch == 0
	};
	enum status status = backup_rules_decode(buffer_bytes(map), &search.today, error);

	if (status == STATUS_OK)
		status = backup_listing_load(access->store, &access->catalog, &search.listing, error);
	if (status == STATUS_OK)
		status = check_undamaged(&search, error);
	if (status == STATUS_OK)
		status = backup_leftovers_load(access->store, &search.listing, &search.leftovers, error);
	if (status == STATUS_OK && search.narrows && can_narrow(&search))
		drop_assumption(search.today, &history->target);
	if (status == STATUS_OK)
		status = add_all_rules(&search, error);
	if (status == STATUS_OK)
		add_lost_streams(&search);
	free(search.leftovers.at);
	backup_listing_clear(&search.listing);
	backup_rules_free(search.today);
	return status;
}
