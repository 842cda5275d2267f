/* See run.h. A checkpoint counts the rows of the replay that are durable. The replay's order is fixed, so a job
 * resumes by skipping that many, and finds those that it wrote after the checkpoint unchanged. */
#include "server/daemon/restore/run.h"

#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/large_key.h"
#include "base/log.h"
#include "base/time_units.h"
#include "server/daemon/restore/outage.h"
#include "server/node/restore/formats.h"
#include "server/node/residency.h"
#include "storage/backup/exclusion_index.h"
#include "storage/backup/exclusion_set.h"
#include "storage/backup/restore_point.h"
#include "storage/backup/rules.h"

enum {
	CHECKPOINT_MS = 2000,
	PACE_BYTES = 32 << 10,
	PAUSE_MAX_US = 50000,
	REHASH_SIZE = 48,
	REFRESH_PAUSES = 20,
	REFRESH_MS = 100
};

struct run {
	struct restore_job *job;
	struct backup_store *store;	  /* Waits out the target's outages. */
	struct restore_progress progress; /* Ahead of the job's. */
	struct backup_error error;
	struct backup_manifest manifest;
	struct cluster_map *rules, *map;
	struct backup_replay_options replay;
	struct backup_exclusions *exclusions;
	uint64_t refresh_ns; /* When to look for new exclusions. */
	struct restore_writer *writer;
	uint64_t wall_us, checkpoint_ns;
	uint64_t paced_ns;    /* When the bytes so far are paid for, at the request's rate. */
	size_t unpaced;	      /* Bytes since then. */
	bool *rehashed;	      /* By the position of an exact binding in the rules. */
	struct packer rehash; /* Owns its data. */
};

static void publish(const struct run *run)
{
	pthread_mutex_lock(&run->job->gate.lock);
	run->job->progress = run->progress;
	pthread_mutex_unlock(&run->job->gate.lock);
}

static bool on_progress(void *arg, uint64_t done, uint64_t total)
{
	struct run *run = arg;

	run->progress.done = done;
	run->progress.total = total;
	publish(run);
	return !run->job->gate.stop;
}

static bool obeys(void *arg, const uint8_t cluster[LINEAGE_ID_SIZE])
{
	const struct run *run = arg;

	return history_obeys(run->map, &run->job->request.ancestors, run->rules, cluster);
}

/* Loads the manifest and the rules, and checks that this node may hold the policy's data. */
static enum status prepare(struct run *run)
{
	struct restore_job *job = run->job;
	const struct restore_source *source = &job->request.source;
	enum status status = backup_load_source(run->store, &job->access->catalog, source, &run->manifest, &run->error);

	if (status == STATUS_OK)
		status = backup_rules_decode(buffer_bytes(run->manifest.rules), &run->rules, &run->error);
	if (status == STATUS_OK)
		status = restore_fetch_map(&job->gate, &run->map, &run->error);
	if (status != STATUS_OK)
		return status;
	run->replay = (struct backup_replay_options){ .store = run->store,
		.catalog = &job->access->catalog,
		.key = &job->access->policy,
		.policy = backup_manifest_find(&run->manifest, source->policy),
		.version = source->version,
		.started_us = run->progress.started_us,
		.rules = run->rules,
		.roster = job->roster,
		.formats = &restore_formats,
		.scratch = job->scratch,
		.data_keys = job->data_keys,
		.progress = on_progress,
		.obeys = obeys,
		.arg = run };
	const struct policy *then = map_policy_by_name(run->rules, source->policy);
	const struct policy *now = map_policy_by_name(run->map, source->policy);
	if (then == NULL || run->replay.policy == NULL)
		return backup_fail(&run->error, STATUS_NOT_FOUND, "the backup does not have policy %s", source->policy);
	struct site site;
	if (!map_site(run->map, &job->place, &site) ||
		(now != NULL && !residency_allows_disk(now, &site, job->encrypts)) ||
		(!residency_allows_disk(then, &site, job->encrypts) && (now == NULL || !job->request.relocate)))
		return backup_fail(&run->error, STATUS_RESIDENCY_REFUSED, "policy %s does not allow its data on %s",
			source->policy, job->place.text);
	return backup_allow_uneven_end(&run->replay, run->manifest.cut, &run->error);
}

static enum status open_exclusions(struct run *run)
{
	const struct backup_replay_options *replay = &run->replay;
	const enum status status =
		run->job->request.skips_lost_exclusions
			? STATUS_OK
			: exclusion_index_check(replay->store, replay->catalog, replay->policy->base_cut, &run->error);

	if (status == STATUS_CORRUPT)
		return backup_fail(&run->error, status, "%s; --ignore-lost-erasures restores anyway", run->error.text);
	if (status != STATUS_OK)
		return status;
	return backup_exclusions_open(&run->replay, run->job->exclusion_scratch, &run->exclusions, &run->error);
}

/* --- checking ----------------------------------------------------------------------------------------------- */

static void rehash_binding(void *arg, const struct backup_record *record)
{
	struct run *run = arg;
	const struct bytes key = key_owner(record->key);
	const struct map_binding *binding = map_binding_of(run->rules, key);

	if (binding == NULL || !binding->exact || run->rehashed[binding - run->rules->bindings])
		return;
	run->rehashed[binding - run->rules->bindings] = true;
	restore_rehash_encode(&(struct restore_rehash){ binding->hash, hash_keyed(key, run->map->hash_secret),
				      prefix_filter_of(key, run->map->hash_secret) },
		&run->rehash);
}

static enum status check(struct run *run)
{
	const struct cluster_map *rules = run->rules;
	const size_t capacity = (size_t)rules->binding_count * REHASH_SIZE;

	if (rules->binding_count == 0 || !rules->bindings[0].exact ||
		memcmp(rules->hash_secret, run->map->hash_secret, sizeof(rules->hash_secret)) == 0)
		return backup_replay_verify(&run->replay, NULL, &run->error);
	run->rehashed = calloc(rules->binding_count, sizeof(*run->rehashed));
	pack_init(&run->rehash, malloc(capacity), capacity);
	if (run->rehashed == NULL || run->rehash.data == NULL)
		return backup_no_memory(&run->error);
	const enum status status = backup_replay_verify(&run->replay, rehash_binding, &run->error);
	assert(!run->rehash.overflow);
	struct buffer *rehashes = buffer_copy(pack_result(&run->rehash));
	pthread_mutex_lock(&run->job->gate.lock);
	run->job->rehashes = rehashes;
	pthread_mutex_unlock(&run->job->gate.lock);
	return rehashes != NULL ? status : backup_no_memory(&run->error);
}

/* --- writing ------------------------------------------------------------------------------------------------ */

/* Whether the row is selected and has not expired. */
static bool screen_row(struct run *run, struct backup_row *row)
{
	if (!restore_selects(&run->job->request.selection, run->rules, row->key, &row->subject))
		return false;
	if (row->expires_us != 0 && row->expires_us <= run->wall_us) {
		run->progress.counts[RESTORE_EXPIRED] += !restore_is_upload_row(row->key);
		return false;
	}
	return true;
}

/* Takes in the erasures that happen during the restore, in a small fraction of its time. */
static enum status refresh_exclusions(struct run *run)
{
	const uint64_t began_ns = clock_boot_ns();

	if (began_ns < run->refresh_ns)
		return STATUS_OK;
	const enum status status = backup_exclusions_refresh(run->exclusions, &run->error);

	run->refresh_ns = began_ns + REFRESH_PAUSES * (clock_boot_ns() - began_ns) + UINT64_C(1000000) * REFRESH_MS;
	return status;
}

static enum status checkpoint(struct run *run, uint64_t position)
{
	enum status status = restore_writer_flush(run->writer);

	if (status != STATUS_OK)
		return status;
	run->progress.position = position;
	run->checkpoint_ns = clock_boot_ns();
	publish(run);
	status = restore_file_store(run->job, &run->progress);
	if (status != STATUS_OK)
		return backup_fail(&run->error, status, "cannot write to %s: %s", run->job->dir, status_text(status));
	return STATUS_OK;
}

/* Enforces the rate, and takes a checkpoint when one is due. */
static enum status pace(struct run *run, uint64_t position)
{
	const uint64_t rate = run->job->request.rate;
	uint64_t now_ns = clock_boot_ns();

	if (rate != 0) {
		const uint64_t earliest_ns = now_ns - UINT64_C(1000) * PAUSE_MAX_US;

		run->paced_ns = run->paced_ns > earliest_ns ? run->paced_ns : earliest_ns;
		run->paced_ns += run->unpaced * SECOND_NS / rate;
	}
	while (run->paced_ns > now_ns && !run->job->gate.stop) {
		const uint64_t left_us = (run->paced_ns - now_ns) / 1000 + 1;

		usleep(left_us < PAUSE_MAX_US ? (useconds_t)left_us : PAUSE_MAX_US);
		now_ns = clock_boot_ns();
	}
	if (run->job->gate.stop)
		return backup_fail(&run->error, STATUS_CANCELLED, "the restore was cancelled");
	run->unpaced = 0;
	run->wall_us = clock_wall_us();
	return now_ns - run->checkpoint_ns < UINT64_C(1000000) * CHECKPOINT_MS ? STATUS_OK : checkpoint(run, position);
}

static enum status add_row(struct run *run, const struct backup_row *row, uint64_t position)
{
	enum status status = restore_writer_add(run->writer, row);

	run->unpaced += row->key.size + row->value.size;
	if (status == STATUS_OK && run->unpaced >= PACE_BYTES)
		status = pace(run, position > run->progress.position ? position : run->progress.position);
	return status == STATUS_OK && run->unpaced == 0 ? refresh_exclusions(run) : status;
}

/* One pass over the replay. The small rows up to position `skipped` need no more work. The leases of an earlier attempt
 * are gone, so large values are written again. */
static enum status add_rows(struct run *run, uint64_t skipped, bool only_chunks)
{
	struct backup_replay *replay = NULL;
	struct backup_row row;
	enum status status = backup_replay_open(&run->replay, &replay, &run->error);

	run->wall_us = clock_wall_us();
	run->checkpoint_ns = clock_boot_ns();
	for (uint64_t position = 1; status == STATUS_OK; position++) {
		status = backup_replay_next(replay, &row, &run->error);
		if (status != STATUS_OK)
			break;
		const bool wanted =
			restore_is_upload_row(row.key) || (!only_chunks && (row.large || position > skipped));

		if (wanted && screen_row(run, &row))
			status = add_row(run, &row, position);
	}
	backup_replay_close(replay);
	return status == STATUS_END ? STATUS_OK : status;
}

static enum status write_rows(struct run *run)
{
	struct restore_job *job = run->job;
	const struct restore_writer_options options = { .gate = &job->gate,
		.request = &job->request,
		.rules = run->rules,
		.target = job->target,
		.exclusions = run->exclusions,
		.progress = &run->progress,
		.error = &run->error };
	enum status status = restore_writer_open(&options, &run->writer);

	if (status == STATUS_OK)
		status = add_rows(run, run->progress.position, false);
	if (status == STATUS_OK && restore_writer_wants_chunks(run->writer))
		status = add_rows(run, 0, true);
	if (status == STATUS_OK)
		status = restore_writer_finish(run->writer);
	restore_writer_close(run->writer);
	return status;
}

static void record_outcome(struct run *run, enum status status)
{
	struct restore_progress *progress = &run->progress;

	progress->ended_us = clock_wall_us();
	if (status == STATUS_OK) {
		progress->state = RESTORE_COMPLETE;
		progress->done = progress->total;
	} else if (run->job->cancelled) {
		progress->state = RESTORE_CANCELLED;
		snprintf(progress->cause, sizeof(progress->cause), "it was cancelled");
	} else {
		progress->state = RESTORE_FAILED;
		progress->status = (uint8_t)status;
		snprintf(progress->cause, sizeof(progress->cause), "%s", run->error.text);
	}
}

static void finish(struct run *run)
{
	const enum status status = restore_file_store(run->job, &run->progress);

	if (status != STATUS_OK)
		log_warn("cannot record the end of a restore; it will run again after a restart",
			LOG_H("restore", run->job->request.id), LOG_S("status", status_text(status)));
	publish(run);
}

static enum status work(struct run *run)
{
	enum status status = prepare(run);

	if (status == STATUS_OK)
		status = open_exclusions(run);
	if (status != STATUS_OK)
		return status;
	return run->job->request.mode == RESTORE_CHECK ? check(run) : write_rows(run);
}

void *restore_run(void *arg)
{
	struct restore_job *job = arg;
	struct run run = { .job = job, .progress = job->progress };

	backup_cancel_thread_on(&job->gate.stop);
	run.store = restore_outage_store_open(job);
	const enum status status = run.store != NULL ? work(&run) : backup_no_memory(&run.error);

	backup_exclusions_close(run.exclusions);
	backup_store_close(run.store);
	free(run.rehashed);
	free(run.rehash.data);
	backup_rules_free(run.map);
	backup_rules_free(run.rules);
	backup_manifest_clear(&run.manifest);
	if (status != STATUS_OK && job->gate.stop && !job->cancelled)
		return NULL; /* The node is stopping. */
	record_outcome(&run, status);
	finish(&run);
	return NULL;
}
