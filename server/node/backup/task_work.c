/* See server/node/backup/task_work.h. */
#include "server/node/backup/task_work.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/json_writer.h"
#include "policy/map/inventory.h"
#include "server/node/residency.h"
#include "storage/backup/archive.h"
#include "storage/backup/cache.h"
#include "storage/backup/identity.h"
#include "storage/backup/key_history.h"
#include "storage/backup/old_versions.h"
#include "storage/backup/rules.h"
#include "storage/backup/settings.h"
#include "storage/backup/windows.h"

/* Sets *rules to NULL on failure. */
static enum status load_rules(struct task_work *work, const struct backup_manifest *listed, struct cluster_map **rules)
{
	struct backup_manifest manifest;
	enum status status = backup_manifest_get(
		work->access->store, &work->access->catalog, listed->cluster, listed->id, &manifest, &work->error);

	*rules = NULL;
	if (status == STATUS_OK)
		status = backup_rules_decode(buffer_bytes(manifest.rules), rules, &work->error);
	backup_manifest_clear(&manifest);
	return status;
}

/* Encodes at level 3, so that older clients can decode it. Later fields do not affect who may hold a key. */
static bool put_encoded_policy(struct json_writer *json, const struct policy *policy)
{
	struct packer packer;

	pack_init(&packer, NULL, 0);
	policy_codec(codec_writer(&packer), (struct policy *)policy, FEATURE_ENCRYPTION);
	uint8_t *encoded = malloc(packer.size);

	if (!encoded)
		return false;
	pack_init(&packer, encoded, packer.size);
	policy_codec(codec_writer(&packer), (struct policy *)policy, FEATURE_ENCRYPTION);
	json_write_hex(json, NULL, pack_result(&packer));
	free(encoded);
	return true;
}

static bool in_later_backup(const struct backup_listing *listing, size_t position, const char *policy)
{
	for (size_t i = position + 1; i < listing->count; i++)
		if (backup_manifest_find(&listing->manifests[i], policy))
			return true;
	return false;
}

/* Finds the target with that name and URL, also if the cluster had only inherited it and never attached it. */
static bool find_listed(
	const struct cluster_map *rules, const struct backup_target *wanted, struct absent_target *listed)
{
	const struct backup_target *attached = backup_target_by_name(&rules->backup, wanted->name);
	const struct absent_target *absent = inventory_target_by_name(rules, wanted->name);

	if (attached == NULL && absent == NULL)
		return false;
	*listed = attached != NULL ? absent_target_of(attached) : *absent;
	return strcmp(listed->url, wanted->url) == 0;
}

/* Two targets with one key file open each other's volumes. The rules of a predecessor's backup tell them apart. */
static enum status check_not_swapped(struct task_work *work, const struct cluster_map *rules)
{
	struct absent_target listed;

	if (!find_listed(rules, &work->history.target, &listed) ||
		memcmp(rules->cluster, work->history.cluster, sizeof(rules->cluster)) == 0)
		return STATUS_OK;
	for (uint32_t i = 0; i < rules->backup.target_count; i++) {
		const struct backup_target *other = &rules->backup.targets[i];

		if (memcmp(other->fingerprint, listed.fingerprint, sizeof(other->fingerprint)) != 0 &&
			backup_key_find(&work->access->catalog, other->fingerprint, NULL))
			return backup_fail(&work->error, STATUS_CONFLICT,
				"the URL of target %s leads to the backups of target %s in %s; mount each at its own "
				"path",
				listed.name, other->name, other->place.text);
	}
	return STATUS_OK;
}

/* The newest rules of each policy that has a backup. By them, a cluster that lacks the policy gets its key. */
static enum status put_stored_policies(struct task_work *work, struct json_writer *json, bool *shared)
{
	struct backup_listing listing;
	enum status status = backup_listing_load(work->access->store, &work->access->catalog, &listing, &work->error);

	for (size_t i = 0; i < listing.count && status == STATUS_OK; i++) {
		const struct backup_manifest *manifest = &listing.manifests[i];
		struct cluster_map *rules = NULL;

		*shared |= memcmp(manifest->cluster, work->history.cluster, sizeof(manifest->cluster)) != 0;
		for (uint32_t j = 0; j < manifest->policy_count && status == STATUS_OK; j++) {
			const char *name = manifest->policies[j].stream.policy;

			if (in_later_backup(&listing, i, name))
				continue;
			if (!rules)
				status = load_rules(work, manifest, &rules);
			const struct policy *policy = rules ? map_policy_by_name(rules, name) : NULL;

			if (policy && !put_encoded_policy(json, policy))
				status = backup_no_memory(&work->error);
		}
		if (status == STATUS_OK && rules != NULL && i + 1 == listing.count)
			status = check_not_swapped(work, rules);
		backup_rules_free(rules);
		/* One backup that is being pruned, or that a newer version wrote, must not make the target unusable. */
		if (status == STATUS_NOT_FOUND || status == STATUS_CORRUPT || status == STATUS_UNSUPPORTED)
			status = STATUS_OK;
	}
	backup_listing_clear(&listing);
	return status;
}

/* Unlike systemd's other variables, this one tells a service from a process that only descends from one. */
static bool is_systemd_service(void)
{
	const char *pid = getenv("SYSTEMD_EXEC_PID");

	return pid != NULL && strtol(pid, NULL, 10) == getpid();
}

static enum status peek(struct task_work *work, struct json_writer *json)
{
	uint8_t salt[BACKUP_TARGET_SALT_SIZE];
	enum status status = backup_target_salt_find(work->access->store, salt, &work->error);

	json_write_hex(json, "salt", bytes_of(salt, status == STATUS_OK ? sizeof(salt) : 0));
	json_write_bool(json, "systemd", is_systemd_service());
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

static void put_history(struct task_work *work, struct json_writer *json)
{
	const struct backup_target *target = &work->history.target;

	target_history_find(work->access, &work->history);
	json_write_hex(json, "history", bytes_of(target->history, sizeof(target->history)));
	json_write_id(json, "ownership", meta_backup_ownership_digest(&work->history.today));
}

/* With a CLAIM, `dry_run` says that the target is read-only. */
static enum status put_bucket(struct task_work *work, struct json_writer *json)
{
	static const char *const locks[] = {
		[BACKUP_LOCK_OFF] = "off", [BACKUP_LOCK_ON] = "on", [BACKUP_LOCK_UNKNOWN] = "unknown"
	};
	struct backup_bucket bucket;
	const enum status status =
		backup_bucket_describe(work->access->store, work->request.dry_run, &bucket, &work->error);

	if (!bucket.versioned)
		return status;
	json_begin_object(json, "versioning");
	json_write_bool(json, "may_list", bucket.may_list);
	json_write_bool(json, "may_delete", bucket.may_delete);
	json_write_string(json, "lock", locks[bucket.lock]);
	json_write_u64(json, "lock_days", bucket.lock_days);
	json_end(json);
	return status;
}

static enum status get_key_history(struct task_work *work, struct json_writer *json)
{
	struct buffer *history;
	enum status status = key_history_get(work->access->store, &work->access->catalog, &history, &work->error);

	if (status == STATUS_OK && history->size > BACKUP_HISTORY_MAX)
		status = backup_fail(
			&work->error, STATUS_UNSUPPORTED, "the target has too many earlier keys for this version");
	json_write_hex(json, "history", buffer_bytes(status == STATUS_OK ? history : NULL));
	buffer_unref(history);
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

static enum status write_rotation(struct task_work *work)
{
	const struct backup_salt *const salts[KEY_HISTORY_COPIES] = { &work->salt, &work->nonce };
	const struct backup_access *access = work->access;

	if (work->request.kind == BACKUP_TASK_FENCE)
		return backup_identity_fence(access->store, &access->catalog, &work->error);
	return key_history_put(access->store, &access->catalog, salts,
		bytes_of(work->request.history, work->request.history_size), &work->error);
}

/* A domctl that does not read the history would give the nodes a key without its earlier generations. */
static enum status check_generations(struct task_work *work)
{
	struct buffer *history = NULL;
	const enum status status = work->access->rotated ? STATUS_NOT_FOUND
							 : key_history_get(work->access->store, &work->access->catalog,
								   &history, &work->error);

	buffer_unref(history);
	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	return backup_fail(&work->error, STATUS_CONFLICT,
		"the target's key was rotated, so adding it needs feature level 3 and a domctl that has `backup "
		"rotate-key`");
}

static enum status try_write(struct backup_store *store, struct backup_error *error)
{
	struct backup_error ignored;
	const enum status status = backup_store_put(store, BACKUP_WRITE_CHECK_NAME, bytes_text("x"), error);

	if (status == STATUS_OK)
		(void)!backup_store_remove(store, BACKUP_WRITE_CHECK_NAME, &ignored);
	return status;
}

/* Credentials that may not write must not replace ones that do. */
static enum status check_new_credentials(struct task_work *work)
{
	struct backup_error refusal, ignored;

	if (try_write(work->access->store, &refusal) != STATUS_DENIED ||
		try_write(work->replaced->store, &ignored) != STATUS_OK)
		return STATUS_OK;
	return backup_fail(&work->error, STATUS_DENIED,
		"the new credentials cannot write, so the present ones stay: %s", refusal.text);
}

static enum status probe(struct task_work *work, struct json_writer *json)
{
	const struct backup_access *access = work->access;
	bool claim = work->request.kind == BACKUP_TASK_CLAIM;
	uint8_t identity[BACKUP_IDENTITY_SIZE];
	bool shared = false;

	memcpy(identity, work->nonce.bytes, sizeof(identity));
	memcpy(work->salt.bytes, work->request.salt, sizeof(work->request.salt));
	enum status status =
		claim ? backup_identity_claim(access->store, &access->catalog, &work->salt, identity, &work->error)
		      : backup_identity_get(access->store, &access->catalog, identity, &work->error);

	if (status == STATUS_OK && claim)
		status = check_generations(work);
	if (status == STATUS_OK && work->replaced != NULL)
		status = check_new_credentials(work);
	json_write_hex(json, "identity", bytes_of(identity, sizeof(identity)));
	json_begin_array(json, "policies");
	if (status == STATUS_OK && claim)
		status = put_stored_policies(work, json, &shared);
	json_end(json);
	json_write_bool(json, "shared", shared);
	if (status == STATUS_OK && claim)
		put_history(work, json);
	if (status == STATUS_OK && claim)
		status = put_bucket(work, json);
	return status;
}

static void put_policy(
	struct json_writer *json, const struct backup_manifest *manifest, const struct backup_manifest_policy *policy)
{
	json_begin_object(json, NULL);
	json_write_string(json, "policy", policy->stream.policy);
	json_write_string(json, "type", policy->parent == 0 ? "full" : "incremental");
	json_write_string(json, "base", backup_label_of(manifest->cluster, policy->base).text);
	json_write_u64(json, "bytes", policy->size);
	json_write_u64(json, "restore_bytes", policy->total_size);
	json_end(json);
}

static struct backup_time time_of_us(uint64_t wall_us)
{
	return backup_time_of(wall_us << BACKUP_VERSION_SHIFT);
}

/* A doubt at either end shortens the window, and those inside it are listed. */
static void put_window(
	struct json_writer *json, const struct backup_windows *windows, const struct backup_window *window)
{
	const struct backup_manifest *manifest = window->manifest;
	const uint64_t first_us = backup_version_us(window->policy->base_cut),
		       last_us = backup_version_us(window->through);
	uint64_t from_us = first_us, to_us = last_us;

	json_begin_object(json, NULL);
	json_write_string(json, "id", backup_label_of(manifest->cluster, manifest->id).text);
	json_write_string(json, "policy", window->policy->stream.policy);
	json_write_bool(json, "complete", window->through >= manifest->cut);
	json_begin_array(json, "except");
	for (size_t i = 0; i < windows->doubt_count; i++) {
		const struct restore_doubt *doubt = &windows->doubts[i];
		const struct clock_doubt *period = &doubt->period;

		if (strcmp(doubt->policy, window->policy->stream.policy) != 0 ||
			memcmp(doubt->cluster, manifest->cluster, sizeof(doubt->cluster)) != 0)
			continue;
		if (clock_doubt_has(period, first_us) && period->through_us >= from_us)
			from_us = period->through_us + 1;
		if (clock_doubt_has(period, last_us) && period->from_us <= to_us && period->from_us > 0)
			to_us = period->from_us - 1;
		if (period->from_us > first_us && period->through_us < last_us) {
			json_begin_object(json, NULL);
			json_write_string(json, "from", time_of_us(period->from_us).text);
			json_write_string(json, "to", time_of_us(period->through_us).text);
			json_end(json);
		}
	}
	json_end(json);
	json_write_string(json, "from", time_of_us(from_us).text);
	json_write_string(json, "to", time_of_us(to_us).text);
	json_end(json);
}

static void put_manifest(struct json_writer *json, const struct backup_manifest *manifest)
{
	json_begin_object(json, NULL);
	json_write_string(json, "id", backup_label_of(manifest->cluster, manifest->id).text);
	json_write_string(json, "cluster", manifest->cluster_name);
	json_write_string(json, "time", time_of_us(backup_manifest_time_us(manifest)).text);
	json_write_id(json, "version", manifest->cut);
	json_write_u64(json, "duration_us",
		manifest->ended_us > manifest->started_us ? manifest->ended_us - manifest->started_us : 0);
	json_begin_array(json, "policies");
	for (uint32_t i = 0; i < manifest->policy_count; i++)
		put_policy(json, manifest, &manifest->policies[i]);
	json_end(json);
	json_begin_array(json, "elsewhere");
	for (uint32_t i = 0; i < manifest->elsewhere_count; i++) {
		json_begin_object(json, NULL);
		json_write_string(json, "policy", manifest->elsewhere[i].policy);
		json_write_string(json, "target", manifest->elsewhere[i].target);
		json_end(json);
	}
	json_end(json);
	json_end(json);
}

static enum status list(struct task_work *work, const struct backup_listing *listing, struct json_writer *json)
{
	struct backup_windows windows;
	enum status status = backup_windows_find(
		work->access->store, &work->access->catalog, listing, work->now_us, &windows, &work->error);

	if (status == STATUS_OK)
		status = backup_windows_check_bases(work->access->store, &windows, &work->error);
	if (status != STATUS_OK) {
		backup_windows_clear(&windows);
		return status;
	}
	json_begin_array(json, "backups");
	for (size_t i = 0; i < listing->count; i++)
		put_manifest(json, &listing->manifests[i]);
	json_end(json);
	json_begin_array(json, "windows");
	for (size_t i = 0; i < windows.count; i++)
		put_window(json, &windows, &windows.at[i]);
	json_end(json);
	json_begin_array(json, "damaged");
	for (size_t i = 0; i < listing->damaged_count; i++) {
		const struct backup_damaged *damaged = &listing->damaged[i];

		json_begin_object(json, NULL);
		json_write_string(json, "id", backup_label_of(damaged->cluster, damaged->id).text);
		json_write_string(json, "error", damaged->error.text);
		json_end(json);
	}
	json_end(json);
	backup_windows_clear(&windows);
	return STATUS_OK;
}

/* Only a node whose place the backup's own rules allow may decrypt it. Clears *only_copies unless the backup's cluster
 * was restored from this one. */
static enum status check_residency(struct task_work *work, const struct backup_verify *request,
	const struct backup_manifest *listed, bool *only_copies)
{
	struct cluster_map *rules;
	enum status status = load_rules(work, listed, &rules);
	const struct policy *policy = rules ? map_policy_by_name(rules, work->request.policy) : NULL;

	*only_copies &= rules != NULL && lineage_find(&rules->lineage, work->history.cluster) != NULL;
	if (status == STATUS_OK && !residency_allows_disk(policy, &work->site, work->encrypts))
		status = backup_fail(&work->error, STATUS_RESIDENCY_REFUSED,
			"policy %s, as it was in backup %s, does not allow its data in %s", work->request.policy,
			backup_label_of(listed->cluster, listed->id).text, work->site.place.text);
	if (policy != NULL && !backup_verify_may_read(request, listed->cluster, policy->id)) {
		work->error = work->refusal;
		status = STATUS_RESIDENCY_REFUSED;
	}
	backup_rules_free(rules);
	return status;
}

static enum status note_damage(struct task_work *work, enum status status)
{
	return backup_verification_note(&work->verification, status, &work->error);
}

/* A restore of any backup into another cluster needs the settings of the cluster that made it. */
static enum status verify_settings(struct task_work *work, const struct backup_manifest *manifests, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		bool needed = backup_manifest_find(&manifests[i], work->request.policy) != NULL;

		for (size_t j = i; needed && j-- > 0;)
			needed = memcmp(manifests[i].cluster, manifests[j].cluster, BACKUP_CLUSTER_SIZE) != 0 ||
				 backup_manifest_find(&manifests[j], work->request.policy) == NULL;
		const enum status status = needed ? backup_settings_check(work->access->store, &work->access->catalog,
							    manifests[i].cluster, &work->error)
						  : STATUS_OK;

		if (note_damage(work, status) != STATUS_OK)
			return status;
	}
	return STATUS_OK;
}

static enum status verify(struct task_work *work, const struct backup_listing *listing, struct json_writer *json)
{
	struct backup_verification *result = &work->verification;
	const struct backup_manifest *manifests = listing->manifests;
	size_t count = listing->count;
	bool only_copies = true;
	enum status status = STATUS_OK;

	if (work->request.label[0] != '\0') {
		status = backup_listing_find(listing, work->request.label, &manifests, &work->error);
		count = 1;
	}
	const struct backup_verify request = {
		.store = work->access->store,
		.catalog = &work->access->catalog,
		.key = &work->access->policy,
		.policy = work->request.policy,
		.manifests = manifests,
		.manifest_count = count,
		.archive = work->request.label[0] == '\0',
		.cluster = work->history.cluster,
		.refused_policy = work->refused_policy,
		/* A damaged manifest is reported as such. */
		.base = work->request.label[0] == '\0' && listing->damaged_count == 0 ? work->last_base : 0,
	};
	for (size_t i = 0; i < count && status == STATUS_OK; i++)
		if (backup_manifest_find(&manifests[i], work->request.policy))
			status = check_residency(work, &request, &manifests[i], &only_copies);
	if (status == STATUS_OK)
		status = backup_verify(&request, result, &work->error);
	if (status == STATUS_OK)
		status = verify_settings(work, manifests, count);
	if (status == STATUS_OK && !work->request.dry_run)
		status = backup_verify_shared(work->access->store, &work->access->catalog, result, &work->error);
	if (status == STATUS_OK && work->access->rotated)
		status =
			note_damage(work, key_history_check(work->access->store, &work->access->catalog, &work->error));
	if (status == STATUS_OK && request.archive)
		status = log_archive_verify(&request, &work->logs, result, &work->error);
	if (only_copies && result->backups > 0 && request.archive)
		json_write_bool(json, "only_copies", true);
	json_write_u64(json, "backups", result->backups);
	json_write_u64(json, "objects", result->objects);
	json_write_u64(json, "records", result->records);
	json_write_u64(json, "bytes", result->bytes);
	json_write_u64(json, "problem_count", result->problem_count);
	json_begin_array(json, "problems");
	for (size_t i = 0; i < result->problem_count && i < BACKUP_PROBLEMS_MAX; i++)
		json_write_string(json, NULL, result->problems[i].text);
	json_end(json);
	return status;
}

static void put_old_versions(struct json_writer *json, const struct backup_old_versions *old)
{
	static const char *const reasons[] = { [BACKUP_OBSTACLE_NONE] = NULL,
		[BACKUP_OBSTACLE_CANNOT_LIST] = "cannot_list",
		[BACKUP_OBSTACLE_CANNOT_DELETE] = "cannot_delete",
		[BACKUP_OBSTACLE_OBJECT_LOCK] = "object_lock",
		[BACKUP_OBSTACLE_LEGAL_HOLD] = "legal_hold",
		[BACKUP_OBSTACLE_UNKNOWN] = "unknown" };

	json_begin_object(json, "old_versions");
	json_write_u64(json, "removed", old->removed);
	json_write_u64(json, "spared", old->spared);
	json_write_string(json, "reason", reasons[old->obstacle]);
	if (old->obstacle == BACKUP_OBSTACLE_CANNOT_LIST) {
		json_write_null(json, "remaining");
		json_write_null(json, "remaining_bytes");
	} else {
		json_write_u64(json, "remaining", old->remaining);
		json_write_u64(json, "remaining_bytes", old->remaining_bytes);
	}
	if (old->until_us == 0)
		json_write_null(json, "held_until");
	else
		json_write_string(json, "held_until", time_of_us(old->until_us).text);
	json_end(json);
}

/* In a versioned bucket, removing an object frees nothing. A dry run has not yet turned any into an old version. */
static uint64_t freed_bytes(const struct backup_pruned *pruned, const struct backup_old_versions *old, bool dry_run)
{
	const bool counts = !old->bucket.versioned || (dry_run && backup_bucket_frees_at_once(&old->bucket));

	return old->removed_bytes + (counts ? pruned->bytes : 0);
}

/* False if the prune was abandoned while it waited for a twin. */
static bool dismiss_separate_twins(struct task_work *work)
{
	struct backup_store *store = work->access->store;

	for (const struct backup_twin *twin = work->twins; twin < work->twins + work->twin_count; twin++) {
		enum twin_read reading = TWIN_READ_READING;

		if (!backup_twin_has_left_data(store, work->pruned_target, twin, work->prune.cluster))
			continue;
		work->twin_read = reading;
		backup_twin_dismiss_if_separate(store, twin, &work->prune, &work->twin_reads);
		if (!atomic_compare_exchange_strong(&work->twin_read, &reading, TWIN_READ_NONE))
			return false;
	}
	return true;
}

static enum status prune(struct task_work *work, struct json_writer *json)
{
	struct backup_old_versions old = { 0 };
	struct backup_pruned pruned;

	if (!dismiss_separate_twins(work))
		return backup_fail(&work->error, STATUS_CANCELLED, "the prune was abandoned");
	enum status status =
		backup_prune(work->access->store, &work->access->catalog, &work->prune, &pruned, &work->error);

	if (status == STATUS_OK && work->prune.label == NULL)
		status = log_archive_prune(work->access->store, &work->access->catalog, &work->logs,
			work->prune.dry_run, &pruned, &work->error);
	if (status == STATUS_OK)
		status = backup_old_versions_prune(
			work->access->store, &work->access->catalog, &work->prune, &old, &work->error);
	if (status == STATUS_OK && work->prune.deadline != NULL)
		status = backup_deadline_check_bucket(
			work->access->store, &work->access->catalog, &work->prune, &work->error);
	json_begin_array(json, "deleted");
	for (size_t i = 0; i < pruned.deleted_count; i++)
		json_write_string(json, NULL, pruned.deleted[i].text);
	json_end(json);
	json_write_u64(json, "kept", pruned.kept);
	json_write_u64(json, "other_clusters", pruned.foreign);
	json_write_u64(json, "objects", pruned.objects);
	json_write_u64(json, "bytes", freed_bytes(&pruned, &old, work->prune.dry_run));
	if (old.bucket.versioned)
		put_old_versions(json, &old);
	work->pruned_objects = pruned.objects + old.removed;
	free(pruned.deleted);
	return status;
}

static enum status dispatch(struct task_work *work, struct json_writer *json)
{
	uint8_t kind = work->request.kind;
	struct backup_listing listing;

	if (kind == BACKUP_TASK_PEEK)
		return peek(work, json);
	if (kind == BACKUP_TASK_PROBE || kind == BACKUP_TASK_CLAIM)
		return probe(work, json);
	if (kind == BACKUP_TASK_GET_HISTORY)
		return get_key_history(work, json);
	if (kind == BACKUP_TASK_PUT_HISTORY || kind == BACKUP_TASK_FENCE)
		return write_rotation(work);
	if (kind == BACKUP_TASK_PRUNE)
		return prune(work, json);
	if (kind != BACKUP_TASK_LIST) /* A verification is about the stored bytes. */
		backup_cache_clear(work->access->store->cache);
	enum status status = backup_listing_load(work->access->store, &work->access->catalog, &listing, &work->error);

	if (status == STATUS_OK)
		status = kind == BACKUP_TASK_LIST ? list(work, &listing, json) : verify(work, &listing, json);
	backup_listing_clear(&listing);
	return status;
}

void task_work_run(struct task_work *work)
{
	struct text text = { 0 };
	struct json_writer json = { .text = &text, .grows = true, .escapes = JSON_ESCAPES_NUMERIC };

	json_begin_object(&json, NULL);
	work->status = dispatch(work, &json);
	json_end(&json);
	if (work->status == STATUS_OK)
		absence_check_run(&work->absence, work->access, &work->logs);
	work->json = text.data;
	work->json_size = text.size;
	if (json.out_of_memory && work->status == STATUS_OK)
		work->status = backup_no_memory(&work->error);
}

void task_work_clear(struct task_work *work)
{
	backup_access_close(work->access);
	backup_access_close(work->replaced);
	for (unsigned i = 0; i < work->twin_count; i++) {
		backup_access_close(work->twin_accesses[i]);
		free(work->twins[i].streams);
	}
	free(work->prune.streams);
	free(work->prune.last_backups);
	free(work->prune.policies);
	free(work->prune.twins);
	free(work->prune.pins);
	free(work->deadline.policies);
	free(work->absence.policies);
	free(work->json);
}
