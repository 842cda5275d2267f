/* See deadline.h. An exclusion does not tell which backups have its name, so it counts for all policies. */
#include "storage/backup/deadline.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/time_units.h"
#include "policy/map/inventory.h"
#include "policy/map/reach.h"
#include "policy/restore/unfilled.h"
#include "storage/backup/archive.h"
#include "storage/backup/exclusion_index.h"
#include "storage/backup/exclusion_reader.h"
#include "storage/backup/holders.h"
#include "storage/backup/rules.h"
#include "storage/backup/settings.h"

/* A subject's exclusion is dated when its erasure begins, so a scan that begins this soon after may still meet keys. */
enum { MARGIN_DIVISOR = 8, MARGIN_MAX_S = 3600 };
/* An idle cluster writes a watermark every 10 minutes, so a shorter silence does not show that an ancestor is gone. */
enum { SILENCE_DIVISOR = 2, SILENCE_MAX_S = 20 * 60 };
/* Without an archive it writes only during backups, and one of those may start late or fail. */
enum { MISSED_BACKUPS = 2 };
#define NO_INTERVAL UINT32_MAX

#define NOTE(deadline, ...)                                                                                            \
	((deadline)->problem.text[0] == '\0' ? (void)backup_fail(&(deadline)->problem, STATUS_CONFLICT, __VA_ARGS__)   \
					     : (void)0)

/* --- the map ------------------------------------------------------------------------------------------------ */

static struct deadline_policy policy_of(
	const struct cluster_map *map, const struct backup_target *target, const struct policy *policy)
{
	struct deadline_policy result = { .is_taken = backup_target_takes(map, policy, target) };
	uint32_t count;
	const struct backup_stream *streams = backup_streams_of(&map->backup, policy->id, &count);

	memcpy(result.name, policy->name, sizeof(result.name));
	result.is_missing = inventory_policy_is_unrestored(map, policy->name) || policy_is_emptied(map, policy->name) ||
			    policy_lacks_shards(map, policy);
	for (const struct backup_stream *at = streams; at < streams + count; at++) {
		if (at->target == target->id) {
			result.base = at->base;
			result.verified = at->verified;
		} else if (at->last_cut > result.elsewhere_cut) {
			result.elsewhere_cut = at->last_cut;
		}
	}
	if (result.base <= target->deadline.stale_base)
		result.base = 0;
	return result;
}

bool backup_deadline_init(
	struct backup_deadline *deadline, const struct cluster_map *map, const struct backup_target *target)
{
	const struct inventory *inventory = map->inventory;

	*deadline = (struct backup_deadline){ .within_s = target->schedule.erase_within_s,
		.lineage = map->lineage,
		.policies = calloc(map->policy_count + inventory->policy_count + 1, sizeof(*deadline->policies)) };
	if (deadline->policies == NULL)
		return false;
	for (uint32_t i = 0; i < map->policy_count; i++)
		deadline->policies[deadline->policy_count++] = policy_of(map, target, &map->policies[i]);
	for (uint32_t i = 0; i < inventory->policy_count; i++) {
		struct deadline_policy *missing = &deadline->policies[deadline->policy_count];

		if (!inventory->policies[i].unrestored)
			continue;
		memcpy(missing->name, inventory->policies[i].name, sizeof(missing->name));
		missing->is_missing = true;
		deadline->policy_count++;
	}
	return true;
}

/* NULL if it was deleted or given up. */
static const struct deadline_policy *find_policy(const struct backup_deadline *deadline, const char *name)
{
	for (size_t i = 0; i < deadline->policy_count; i++)
		if (strcmp(deadline->policies[i].name, name) == 0)
			return &deadline->policies[i];
	return NULL;
}

static bool is_own(const struct backup_prune *request, const uint8_t *cluster)
{
	return memcmp(cluster, request->cluster, BACKUP_CLUSTER_SIZE) == 0;
}

/* --- ancestors ---------------------------------------------------------------------------------------------- */

/* END means found. */
static enum status find_later_object(void *restored_us, const struct backup_entry *entry, struct backup_error *error)
{
	(void)error;
	return entry->modified_us > *(const uint64_t *)restored_us ? STATUS_END : STATUS_OK;
}

static bool has_backups(const struct backup_listing *listing, const struct ancestor *ancestor)
{
	for (size_t i = 0; i < listing->count; i++)
		if (memcmp(listing->manifests[i].cluster, ancestor->cluster, BACKUP_CLUSTER_SIZE) == 0)
			return true;
	return false;
}

static bool is_archiving(const struct backup_state *state, const struct backup_target *target)
{
	for (const struct backup_stream *at = state->streams; at < state->streams + state->stream_count; at++)
		if (at->target == target->id && at->id != 0)
			return target->archive;
	return false;
}

/* Copies of a target have its key too, so the longest interval among them counts. */
static uint32_t backup_interval_of(const struct backup_state *state, const struct backup_key *catalog)
{
	uint32_t longest_s = 0;
	bool found = false;

	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++) {
		if (at->read_only || !backup_key_find(catalog, at->fingerprint, NULL))
			continue;
		found = true;
		if (is_archiving(state, at))
			continue;
		if (at->schedule.every_s == 0)
			return NO_INTERVAL;
		longest_s = at->schedule.every_s > longest_s ? at->schedule.every_s : longest_s;
	}
	return found ? longest_s : NO_INTERVAL;
}

/* Reads the ancestor's newest settings. Unusable ones give NO_INTERVAL, and do not fail the prune. */
static enum status load_backup_interval(struct backup_store *store, const struct backup_key *catalog,
	const struct ancestor *ancestor, uint32_t *interval_s, struct backup_error *error)
{
	struct settings_record record;
	struct cluster_map *map = NULL;
	struct buffer *encoded;
	enum status status = backup_settings_get(store, catalog, ancestor->cluster, &encoded, error);

	if (status == STATUS_OK && settings_record_decode(buffer_bytes(encoded), &record) && record.map.size > 0)
		status = backup_rules_decode(record.map, &map, error);
	*interval_s = map != NULL ? backup_interval_of(&map->backup, catalog) : NO_INTERVAL;
	backup_rules_free(map);
	buffer_unref(encoded);
	if (status == STATUS_CORRUPT || status == STATUS_UNSUPPORTED || status == STATUS_DENIED ||
		status == STATUS_TOO_LARGE)
		return STATUS_OK;
	return status;
}

static enum status find_live_ancestors(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_listing *listing, struct backup_deadline *deadline, struct backup_error *error)
{
	for (uint32_t i = 0; i < deadline->lineage.count; i++) {
		struct ancestor *ancestor = &deadline->lineage.at[i];
		const struct backup_name prefixes[] = { backup_prefix_rules(ancestor->cluster),
			backup_settings_prefix(ancestor->cluster), backup_prefix_data(ancestor->cluster) };
		enum status status = STATUS_OK;

		for (size_t j = 0; status == STATUS_OK && j < sizeof(prefixes) / sizeof(prefixes[0]); j++)
			status = backup_store_list(
				store, prefixes[j].text, find_later_object, &ancestor->restored_us, error);
		if (status == STATUS_OK && has_backups(listing, ancestor))
			status = load_backup_interval(store, catalog, ancestor, &deadline->backup_interval_s[i], error);
		if (status != STATUS_OK && status != STATUS_END)
			return status;
		deadline->is_alive[i] = status == STATUS_END;
	}
	return STATUS_OK;
}

static uint64_t backup_interval_s(const struct backup_deadline *deadline, const struct ancestor *ancestor)
{
	return deadline->backup_interval_s[ancestor - deadline->lineage.at];
}

/* Whether the restore is so recent that the ancestor may be running without having written since. */
static bool may_be_idle(const struct backup_prune *request, const struct ancestor *ancestor)
{
	const uint64_t share_s = request->deadline->within_s / SILENCE_DIVISOR;
	const uint64_t silence_s = (share_s < SILENCE_MAX_S ? share_s : SILENCE_MAX_S) +
				   MISSED_BACKUPS * backup_interval_s(request->deadline, ancestor);

	return request->now_us < ancestor->restored_us + silence_s * SECOND_US;
}

/* The version from which the part's base may have erased data. A piece starts at its shard's last version, which in an
 * idle shard may be the erasure itself, so for an ancestor the time of the scan counts too. That is the earlier of what
 * the ancestor's and the store's clocks say. This cluster's receipts promise to delete its own backups by version. */
static uint64_t start_of(const struct backup_prune *request, const struct backup_listing *listing,
	const struct backup_manifest_policy *part)
{
	const uint64_t start = backup_base_start(part);

	if (is_own(request, part->stream.cluster))
		return start;
	for (const struct backup_manifest *at = listing->manifests; at < listing->manifests + listing->count; at++) {
		if (at->id != part->base || memcmp(at->cluster, part->stream.cluster, BACKUP_CLUSTER_SIZE) != 0)
			continue;
		const uint64_t ahead_us =
			at->stored_us != 0 && at->ended_us > at->stored_us ? at->ended_us - at->stored_us : 0;

		if (at->started_us > ahead_us + backup_version_us(start))
			return (at->started_us - ahead_us) << BACKUP_VERSION_SHIFT;
	}
	return start;
}

/* --- erasures ----------------------------------------------------------------------------------------------- */

static bool may_have_met(const struct backup_deadline *deadline, uint64_t start, uint64_t erasure)
{
	const uint64_t share_us = deadline->within_s * SECOND_US / MARGIN_DIVISOR;
	const uint64_t margin_us = share_us < MARGIN_MAX_S * SECOND_US ? share_us : MARGIN_MAX_S * SECOND_US;

	return backup_version_us(start) < backup_version_us(erasure) + margin_us;
}

static void note_late(struct backup_deadline *deadline, uint64_t erasure)
{
	const uint64_t due_us = backup_version_us(erasure) + deadline->within_s * SECOND_US;

	if (deadline->late_since_us == 0 || due_us < deadline->late_since_us)
		deadline->late_since_us = due_us;
}

static void find_oldest_start(const struct backup_prune *request, const struct backup_listing *listing)
{
	struct backup_deadline *deadline = request->deadline;

	deadline->oldest_start = UINT64_MAX;
	for (const struct backup_manifest *at = listing->manifests; at < listing->manifests + listing->count; at++) {
		if (!is_own(request, at->cluster) && lineage_find(&deadline->lineage, at->cluster) == NULL)
			continue;
		deadline->has_inherited |= !is_own(request, at->cluster);
		for (uint32_t i = 0; i < at->policy_count; i++) {
			const uint64_t start = start_of(request, listing, &at->policies[i]);

			deadline->oldest_start = start < deadline->oldest_start ? start : deadline->oldest_start;
		}
	}
}

static void add_erasure(const struct backup_prune *request, uint64_t version, bool own)
{
	static const unsigned quarters[DEADLINE_STAGES] = { 0, 2, 3, 4 };
	struct backup_deadline *deadline = request->deadline;

	for (unsigned stage = 0; stage < DEADLINE_STAGES; stage++) {
		struct deadline_cutoff *cutoff = &deadline->cutoffs[stage];

		if (backup_version_us(version) + deadline->within_s * SECOND_US / 4 * quarters[stage] > request->now_us)
			return;
		cutoff->version = version > cutoff->version ? version : cutoff->version;
		cutoff->has_own |= own;
	}
	if ((own && deadline->has_inherited) || may_have_met(deadline, deadline->oldest_start, version))
		note_late(deadline, version);
}

/* Of a batch that cannot be read, only the last erasure is known. A drill's erasures do not count. */
static enum status add_batch(
	void *arg, struct exclusion_object object, enum status status, struct exclusion_batch *batch)
{
	const struct backup_prune *request = arg;

	if (status != STATUS_OK) {
		add_erasure(request, object.version, false);
		return STATUS_OK;
	}
	const bool own = batch->names_cluster && is_own(request, batch->cluster);

	if (own || !batch->names_cluster || lineage_find(&request->deadline->lineage, batch->cluster) != NULL)
		for (uint32_t i = 0; i < batch->count; i++)
			add_erasure(request, batch->items[i].version, own);
	return STATUS_OK;
}

static enum status find_cutoffs(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_prune *request, struct backup_error *error)
{
	struct exclusion_index batches = { 0 };
	enum status status = exclusion_index_list(store, catalog, &batches, error);

	if (status == STATUS_OK)
		status = exclusion_batches_read(
			store, catalog, batches.objects, batches.count, add_batch, (void *)request, error);
	free(batches.objects);
	return status;
}

/* Whether what a cluster stored from version `start` on may have the bytes of an erasure in that stage. E12: another
 * cluster's versions cannot be compared with this one's. */
static bool precedes(
	const struct backup_prune *request, const uint8_t *cluster, uint64_t start, enum deadline_stage stage)
{
	const struct deadline_cutoff *cutoff = &request->deadline->cutoffs[stage];

	if (cutoff->has_own && !is_own(request, cluster))
		return true;
	return cutoff->version != 0 && may_have_met(request->deadline, start, cutoff->version);
}

static bool manifest_precedes(const struct backup_prune *request, const struct backup_listing *listing,
	const struct backup_manifest *manifest, enum deadline_stage stage)
{
	for (uint32_t i = 0; i < manifest->policy_count; i++)
		if (precedes(request, manifest->cluster, start_of(request, listing, &manifest->policies[i]), stage))
			return true;
	return false;
}

/* --- backups ------------------------------------------------------------------------------------------------ */

/* Whether a backup that began after the erasures in that stage has the policy, with that base. */
static bool has_clean_backup(const struct backup_prune *request, const struct backup_listing *listing,
	const char *policy, uint64_t base, enum deadline_stage stage)
{
	for (size_t i = listing->count; base != 0 && i-- > 0;) {
		const struct backup_manifest *manifest = &listing->manifests[i];
		const struct backup_manifest_policy *part = backup_manifest_find(manifest, policy);

		if (is_own(request, manifest->cluster) && part != NULL && part->base == base &&
			!manifest_precedes(request, listing, manifest, stage))
			return true;
	}
	return false;
}

/* Why the cluster leaves this ancestor's backups alone, or NULL. */
static const char *ancestor_obstacle(
	const struct backup_deadline *deadline, const struct backup_listing *listing, const struct ancestor *ancestor)
{
	if (ancestor == NULL)
		return "is of an unrelated cluster";
	if (ancestor->inventoried == 0) /* Also an indirect one: nothing lists the policies that it had. */
		return "is of an earlier cluster that may be only partly restored";
	for (size_t i = 0; i < listing->count; i++)
		if (memcmp(listing->manifests[i].cluster, ancestor->cluster, BACKUP_CLUSTER_SIZE) == 0 &&
			listing->manifests[i].ended_us > ancestor->restored_us)
			return "is of an earlier cluster that has made backups since this one was restored";
	if (deadline->is_alive[ancestor - deadline->lineage.at])
		return "is of an earlier cluster that has written to the target since this one was restored";
	if (backup_interval_s(deadline, ancestor) == NO_INTERVAL)
		return "is of an earlier cluster that may still run, since it has no known archive or schedule here";
	return NULL;
}

/* BD2. Notes why the part must stay, and asks for the full backup that would replace it. */
static bool is_replaced(const struct backup_prune *request, const struct backup_listing *listing,
	const struct backup_manifest *manifest, const struct backup_manifest_policy *part)
{
	struct backup_deadline *deadline = request->deadline;
	const struct deadline_policy *policy = find_policy(deadline, part->stream.policy);
	const struct backup_label label = backup_label_of(manifest->cluster, manifest->id);

	if (policy == NULL)
		return true;
	if (policy->is_missing) {
		NOTE(deadline, "backup %s stays, because policy %s is not restored; restore it, or give it up",
			label.text, policy->name);
		return false;
	}
	if (!policy->is_taken) {
		if (policy->elsewhere_cut > (is_own(request, manifest->cluster) ? manifest->cut : 0))
			return true;
		NOTE(deadline,
			"backup %s stays, because policy %s has no later one; back it up to a target that it allows",
			label.text, policy->name);
		return false;
	}
	if (manifest_precedes(request, listing, manifest, DEADLINE_REBASE) &&
		!has_clean_backup(request, listing, policy->name, policy->base, DEADLINE_REBASE)) {
		deadline->needs_full = true;
		deadline->stale_base = policy->base > deadline->stale_base ? policy->base : deadline->stale_base;
	}
	if (has_clean_backup(request, listing, policy->name, policy->verified, DEADLINE_PRUNE))
		return true;
	if (manifest_precedes(request, listing, manifest, DEADLINE_PRUNE))
		NOTE(deadline, "backup %s stays until a later full backup of policy %s is complete and verified",
			label.text, policy->name);
	return false;
}

static bool is_in_use(const struct backup_prune *request, const struct backup_manifest *manifest)
{
	for (const struct backup_pin *pin = request->pins; pin != NULL && pin < request->pins + request->pin_count;
		pin++) {
		if (pin->backup != manifest->id || memcmp(pin->cluster, manifest->cluster, BACKUP_CLUSTER_SIZE) != 0)
			continue;
		NOTE(request->deadline, "backup %s stays while restore %" PRIu64 " reads it",
			backup_label_of(manifest->cluster, manifest->id).text, pin->restore);
		return true;
	}
	return is_own(request, manifest->cluster) &&
	       (manifest->id == request->running || manifest->id >= request->id_next);
}

static bool expires(const struct backup_prune *request, const struct backup_listing *listing,
	const struct backup_manifest *manifest)
{
	const bool own = is_own(request, manifest->cluster);
	const struct ancestor *ancestor = lineage_find(&request->deadline->lineage, manifest->cluster);
	const char *obstacle = own ? NULL : ancestor_obstacle(request->deadline, listing, ancestor);
	bool replaced = true;

	if (!manifest_precedes(request, listing, manifest, DEADLINE_ERASED))
		return false;
	if (obstacle != NULL) { /* BD1 */
		NOTE(request->deadline, "backup %s %s; delete it with `domctl backup prune ID` if nobody needs it",
			backup_label_of(manifest->cluster, manifest->id).text, obstacle);
		return false;
	}
	for (uint32_t i = 0; i < manifest->policy_count; i++)
		replaced = is_replaced(request, listing, manifest, &manifest->policies[i]) && replaced;
	if (!replaced || !manifest_precedes(request, listing, manifest, DEADLINE_PRUNE) || is_in_use(request, manifest))
		return false;
	if (own || !may_be_idle(request, ancestor))
		return true;
	if (backup_interval_s(request->deadline, ancestor) != 0)
		NOTE(request->deadline,
			"backup %s stays until its cluster has missed two scheduled backups; delete it with `domctl "
			"backup prune ID` if nobody needs it",
			backup_label_of(manifest->cluster, manifest->id).text);
	return false;
}

enum status backup_deadline_plan(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_prune *request, const struct backup_listing *listing, bool *expired,
	struct backup_error *error)
{
	find_oldest_start(request, listing);
	enum status status = find_cutoffs(store, catalog, request, error);

	if (status == STATUS_OK && request->deadline->cutoffs[DEADLINE_ERASED].version != 0)
		status = find_live_ancestors(store, catalog, listing, request->deadline, error);
	for (size_t i = 0; status == STATUS_OK && i < listing->count; i++)
		expired[i] = expires(request, listing, &listing->manifests[i]);
	if (listing->damaged_count > 0)
		NOTE(request->deadline, "backup %s is damaged; delete it with `domctl backup prune ID`",
			backup_label_of(listing->damaged->cluster, listing->damaged->id).text);
	return status;
}

bool backup_deadline_collects(
	const struct backup_prune *request, const struct backup_listing *listing, const struct ancestor *ancestor)
{
	return request->deadline->cutoffs[DEADLINE_PRUNE].version != 0 && !may_be_idle(request, ancestor) &&
	       ancestor_obstacle(request->deadline, listing, ancestor) == NULL;
}

/* --- the bucket --------------------------------------------------------------------------------------------- */

static void check_settings(struct backup_deadline *deadline, const struct backup_bucket *bucket)
{
	if (bucket->versioned && !bucket->may_list)
		NOTE(deadline, "the bucket is versioned, and its old versions cannot be listed; allow "
			       "s3:ListBucketVersions");
	if (bucket->versioned && !bucket->may_delete)
		NOTE(deadline, "the bucket is versioned, and its old versions cannot be deleted; allow "
			       "s3:DeleteObjectVersion");
	if (bucket->lock_days * DAY_S >= deadline->within_s)
		NOTE(deadline,
			"Object Lock keeps each object for %" PRIu64 " day%s; shorten that, or raise erase_within",
			bucket->lock_days, bucket->lock_days == 1 ? "" : "s");
	if (bucket->soft_delete_days * DAY_S > deadline->within_s / 4)
		NOTE(deadline,
			"by default the bucket keeps deleted objects for %u days (soft delete), which is over a "
			"quarter of erase_within",
			bucket->soft_delete_days);
}

static void check_leftover(const struct backup_prune *request, const struct backup_leftovers *leftovers,
	const struct backup_leftover *left)
{
	const uint64_t locked_us = leftovers->locked_until_us;

	if (!precedes(request, left->stream.cluster, left->after, DEADLINE_OVERDUE))
		return;
	if (is_own(request, left->stream.cluster) ||
		lineage_find(&request->deadline->lineage, left->stream.cluster) != NULL)
		note_late(request->deadline, request->deadline->cutoffs[DEADLINE_OVERDUE].version);
	if (left->is_old && locked_us == BACKUP_LOCKED_INDEFINITELY)
		NOTE(request->deadline,
			"a legal hold in the bucket, or an Object Lock that cannot be read, keeps old "
			"versions of policy %s",
			left->stream.policy);
	else if (left->is_old && locked_us > request->now_us)
		NOTE(request->deadline, "Object Lock keeps old versions of policy %s past the deadline",
			left->stream.policy);
	else
		NOTE(request->deadline,
			"objects of policy %s that belong to no backup remain past the deadline; `domctl "
			"backup prune` may tell why",
			left->stream.policy);
}

enum status backup_deadline_check_bucket(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_prune *request, struct backup_error *error)
{
	struct backup_leftovers leftovers = { 0 };
	struct backup_listing listing;
	enum status status = backup_listing_load(store, catalog, &listing, error);

	if (status == STATUS_OK)
		status = backup_leftovers_load(store, &listing, &leftovers, error);
	if (status == STATUS_OK)
		check_settings(request->deadline, &leftovers.bucket);
	for (size_t i = 0; status == STATUS_OK && i < leftovers.count; i++)
		check_leftover(request, &leftovers, &leftovers.at[i]);
	free(leftovers.at);
	backup_listing_clear(&listing);
	return status;
}
