/* See machine.h. A checkpoint counts the rows of the replay that are durable. The replay's order is fixed, so a job
 * resumes by skipping that many, and finds those that it wrote after the checkpoint unchanged. */
#include "server/daemon/restore/machine.h"

#include <assert.h>
#include <stdlib.h>

#include "base/time_units.h"
#include "policy/map/inventory.h"
#include "policy/restore/unfilled.h"
#include "server/node/restore/formats.h"
#include "server/node/residency.h"
#include "storage/backup/exclusion_index.h"
#include "storage/backup/restore_point.h"
#include "storage/backup/rules.h"

enum {
	CHECKPOINT_MS = 2000,
	PACE_BYTES = 32 << 10,
	PACE_CREDIT_MS = 50,
	STEP_ROWS = 256, /* Then the time is read again. */
	REHASH_SIZE = 48,
	REFRESH_PAUSES = 20,
	REFRESH_MS = 100
};

static bool on_progress(void *arg, uint64_t done, uint64_t total)
{
	struct restore_machine *run = arg;

	run->progress.done = done;
	run->progress.total = total;
	return run->port.io.publish(run->port.io.arg, &run->progress);
}

static bool obeys(void *arg, const uint8_t cluster[LINEAGE_ID_SIZE])
{
	const struct restore_machine *run = arg;

	return history_obeys(run->map, &run->request->ancestors, run->rules, cluster);
}

static bool has_prefix(void *arg, struct bytes key)
{
	const struct restore_machine *run = arg;

	return restore_selects(&run->request->selection, run->rules, key, &(struct subject){ 0 });
}

static enum status load_backup(struct restore_machine *run)
{
	const enum status status =
		backup_load_source(run->store, run->catalog, &run->request->source, &run->manifest, &run->error);

	run->stage = RUN_PREPARING;
	return status == STATUS_OK ? backup_rules_decode(buffer_bytes(run->manifest.rules), &run->rules, &run->error)
				   : status;
}

/* E12: the versions of a cluster that the backup does not descend from say nothing about what the backup has. */
static bool obeys_only_own_past(const struct restore_machine *run)
{
	const struct lineage *past = &run->rules->lineage;
	bool only = memcmp(run->rules->cluster, run->map->cluster, LINEAGE_ID_SIZE) == 0;

	for (uint32_t i = 0; i < run->map->lineage.count; i++)
		only &= lineage_find(past, run->map->lineage.at[i].cluster) != NULL;
	for (unsigned i = 0; i < run->request->ancestors.count; i++)
		only &= lineage_find(past, run->request->ancestors.ids[i]) != NULL;
	return only;
}

/* Checks that this node may hold the policy's data. */
static enum status prepare(struct restore_machine *run)
{
	const struct restore_source *source = &run->request->source;

	run->replay = (struct backup_replay_options){ .store = run->store,
		.catalog = run->catalog,
		.key = run->key,
		.policy = backup_manifest_find(&run->manifest, source->policy),
		.version = source->version,
		.started_us = run->progress.started_us,
		.rules = run->rules,
		.roster = run->roster,
		.formats = &restore_formats,
		.scratch = run->scratch,
		.data_keys = run->data_keys,
		.progress = on_progress,
		.obeys = obeys,
		.selects = run->request->selection.scope == RESTORE_PREFIX ? has_prefix : NULL,
		.skips_damaged_exclusions = run->request->skips_lost_exclusions,
		.subject = run->request->selection.scope == RESTORE_SUBJECT ? &run->request->selection.hash : NULL,
		.arg = run };
	const struct policy *then = map_policy_by_name(run->rules, source->policy);
	const struct policy *now = map_policy_by_name(run->map, source->policy);
	if (then == NULL || run->replay.policy == NULL)
		return backup_fail(&run->error, STATUS_NOT_FOUND, "the backup does not have policy %s", source->policy);
	if (map_feature(run->map, FEATURE_MERGED_EXCLUSIONS) && obeys_only_own_past(run))
		run->replay.settled = run->replay.policy->base_cut;
	if (memcmp(run->rules->cluster, run->map->cluster, LINEAGE_ID_SIZE) == 0)
		run->replay.lost = policy_lost_after_backup(run->map, source->policy, source->backup);
	if (run->replay.lost != 0 && run->replay.settled >= run->replay.lost)
		run->replay.settled = run->replay.lost - 1;
	struct site site;
	if (!map_site(run->map, run->place, &site) ||
		(now != NULL && !residency_allows_disk(now, &site, run->encrypts)) ||
		(!residency_allows_disk(then, &site, run->encrypts) && (now == NULL || !run->request->relocate)))
		return backup_fail(&run->error, STATUS_RESIDENCY_REFUSED, "policy %s does not allow its data on %s",
			source->policy, run->place->text);
	return backup_allow_uneven_end(&run->replay, run->manifest.cut, &run->error);
}

static enum status check_no_erasure_lost(struct restore_machine *run)
{
	const struct backup_replay_options *replay = &run->replay;
	const struct backup_target *target = backup_target_by_name(&run->map->backup, run->request->source.target);

	if (target != NULL &&
		removed_target_lost_erasures(&run->map->inventory->removed, target, replay->policy->base_cut))
		return backup_fail(&run->error, STATUS_CORRUPT, LOST_ERASURES_FORMAT, target->name);
	return exclusion_index_check(replay->store, replay->catalog, replay->policy->base_cut, &run->error);
}

static enum status open_exclusions(struct restore_machine *run)
{
	enum status status = run->request->skips_lost_exclusions ? STATUS_OK : check_no_erasure_lost(run);

	if (status == STATUS_OK)
		status = backup_exclusions_open(&run->replay, run->exclusion_scratch, &run->exclusions, &run->error);
	if (status == STATUS_CORRUPT && !run->request->skips_lost_exclusions)
		return backup_fail(&run->error, status, "%s; --ignore-lost-erasures restores anyway", run->error.text);
	return status;
}

/* --- checking ----------------------------------------------------------------------------------------------- */

static void rehash_binding(void *arg, const struct backup_record *record)
{
	struct restore_machine *run = arg;
	const struct bytes key = key_owner(record->key);
	const struct map_binding *binding = map_binding_of(run->rules, key);

	if (binding == NULL || !binding->exact || run->rehashed[binding - run->rules->bindings])
		return;
	run->rehashed[binding - run->rules->bindings] = true;
	restore_rehash_encode(&(struct restore_rehash){ binding->hash, hash_keyed(key, run->map->hash_secret),
				      prefix_filter_of(key, run->map->hash_secret) },
		&run->rehash);
}

static enum status check(struct restore_machine *run)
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
	run->rehashes = buffer_copy(pack_result(&run->rehash));
	return run->rehashes != NULL ? status : backup_no_memory(&run->error);
}

/* --- writing ------------------------------------------------------------------------------------------------ */

/* Whether the row is selected and has not expired. */
static bool screen_row(struct restore_machine *run, struct backup_row *row)
{
	if (!row->guards_selection && !restore_selects(&run->request->selection, run->rules, row->key, &row->subject))
		return false;
	if (row->expires_us != 0 && row->expires_us <= run->port.moment.wall_us && !row->preserved) {
		run->progress.counts[RESTORE_EXPIRED] += !restore_is_upload_row(row->key);
		return false;
	}
	return true;
}

/* One pass over the replay. The second one adds only chunks. */
static enum status open_replay(struct restore_machine *run)
{
	run->position = 0;
	run->skipped = run->progress.position;
	run->checkpoint_ns = 0;
	run->stage = RUN_ADDING;
	return backup_replay_open(&run->replay, &run->rows, &run->error);
}

static void end_replay(struct restore_machine *run)
{
	backup_replay_close(run->rows);
	run->rows = NULL;
	run->only_chunks = !run->only_chunks && restore_writer_wants_chunks(run->writer);
	run->stage = run->only_chunks ? RUN_REPLAYING : RUN_FINISHING;
	if (!run->only_chunks)
		restore_writer_flush(run->writer);
}

/* The small rows up to position `skipped` need no more work. The leases of an earlier attempt are gone, so large values
 * are written again. */
static enum status add_rows(struct restore_machine *run)
{
	enum status status = STATUS_OK;
	struct backup_row row;

	if (run->checkpoint_ns == 0)
		run->checkpoint_ns = run->port.moment.now_ns;
	while (status == STATUS_OK && run->unpaced < PACE_BYTES && !restore_writer_is_busy(run->writer)) {
		status = backup_replay_next(run->rows, &row, &run->error);
		if (status != STATUS_OK)
			break;
		run->position++;
		if (row.kind == BACKUP_ROW_END_OF_HOLDS) { /* LH3 */
			run->stage = RUN_CHECKPOINTING;
			restore_writer_flush(run->writer);
			return STATUS_OK;
		}
		const bool wanted = restore_is_upload_row(row.key) ||
				    (!run->only_chunks && (row.large || run->position > run->skipped));

		if (wanted && screen_row(run, &row)) {
			run->unpaced += row.key.size + row.value.size;
			status = restore_writer_add(run->writer, &row);
		}
		if (run->position % STEP_ROWS == 0)
			break;
	}
	if (status == STATUS_END)
		end_replay(run);
	else if (run->unpaced >= PACE_BYTES)
		run->stage = RUN_PACING;
	return status == STATUS_END ? STATUS_OK : status;
}

/* Enforces the rate, and starts a checkpoint when one is due. */
static enum status pace(struct restore_machine *run)
{
	const uint64_t rate = run->request->rate, now_ns = run->port.moment.now_ns;

	if (rate != 0 && run->unpaced > 0) {
		const uint64_t earliest_ns = now_ns - PACE_CREDIT_MS * MS_NS;

		run->paced_ns = run->paced_ns > earliest_ns ? run->paced_ns : earliest_ns;
		run->paced_ns += run->unpaced * SECOND_NS / rate;
	}
	run->unpaced = 0;
	if (restore_pauses(&run->port, run->paced_ns))
		return STATUS_OK;
	if (run->port.moment.stop)
		return restore_cancelled(&run->error);
	run->stage = now_ns - run->checkpoint_ns < CHECKPOINT_MS * MS_NS ? RUN_REFRESHING : RUN_CHECKPOINTING;
	if (run->stage == RUN_CHECKPOINTING)
		restore_writer_flush(run->writer);
	return STATUS_OK;
}

static enum status checkpoint(struct restore_machine *run)
{
	if (run->position > run->progress.position)
		run->progress.position = run->position;
	run->checkpoint_ns = run->port.moment.now_ns;
	run->stage = RUN_REFRESHING;
	return run->port.io.checkpoint(run->port.io.arg, &run->progress, &run->error);
}

/* Takes in the erasures that happen during the restore, in a small fraction of its time. The second step measures the
 * first. */
static enum status refresh_exclusions(struct restore_machine *run)
{
	const uint64_t now_ns = run->port.moment.now_ns, began_ns = run->refresh_began_ns;

	if (began_ns == 0 && now_ns >= run->refresh_ns) {
		run->refresh_began_ns = now_ns;
		return backup_exclusions_refresh(run->exclusions, &run->error);
	}
	if (began_ns != 0)
		run->refresh_ns = began_ns + REFRESH_PAUSES * (now_ns - began_ns) + REFRESH_MS * MS_NS;
	run->refresh_began_ns = 0;
	run->stage = RUN_ADDING;
	return STATUS_OK;
}

/* --- steps -------------------------------------------------------------------------------------------------- */

static enum status begin(struct restore_machine *run)
{
	enum status status = restore_fetch_map(&run->port, &run->map_call, &run->map, &run->error);

	if (run->map == NULL)
		return status;
	status = prepare(run);
	if (status == STATUS_OK)
		status = open_exclusions(run);
	if (status != STATUS_OK)
		return status;
	run->stage = run->request->mode == RESTORE_CHECK ? RUN_CLOSING : RUN_GATHERING;
	if (run->request->mode == RESTORE_CHECK)
		return check(run);
	run->records = (struct target_records){ &run->port, run->map, run->request, run->node, run->exclusions,
		.error = &run->error };
	return STATUS_OK;
}

static enum status gather_records(struct restore_machine *run)
{
	const enum status status = target_records_continue(&run->records);

	if (status != STATUS_OK || run->records.stage != TARGETS_ENDED)
		return status;
	run->stage = RUN_REPLAYING;
	run->writer = restore_writer_new(&(struct restore_writer_options){ .port = &run->port,
		.node = run->node,
		.seed = run->seed,
		.request = run->request,
		.rules = run->rules,
		.target = run->target,
		.exclusions = run->exclusions,
		.progress = &run->progress,
		.error = &run->error });
	return run->writer != NULL ? STATUS_OK : backup_no_memory(&run->error);
}

static void close_writer(struct restore_machine *run, enum status status)
{
	assert(run->status == STATUS_OK);
	run->status = status;
	run->stage = RUN_ENDING;
	if (run->writer != NULL)
		restore_writer_close(run->writer);
}

static void end(struct restore_machine *run)
{
	if (run->status == STATUS_OK)
		target_records_report(&run->records, &run->progress);
	restore_writer_free(run->writer);
	backup_replay_close(run->rows);
	backup_exclusions_close(run->exclusions);
	free(run->rehashed);
	free(run->rehash.data);
	backup_rules_free(run->map);
	backup_rules_free(run->rules);
	backup_manifest_clear(&run->manifest);
	run->port.action = (struct job_action){ JOB_FINISHED, .status = run->status };
}

/* The writer is idle, if there is one. */
static enum status continue_stage(struct restore_machine *run)
{
	switch (run->stage) {
	case RUN_LOADING:
		return load_backup(run);
	case RUN_PREPARING:
		return begin(run);
	case RUN_GATHERING:
		return gather_records(run);
	case RUN_REPLAYING:
		return open_replay(run);
	case RUN_ADDING:
		return add_rows(run);
	case RUN_PACING:
		return pace(run);
	case RUN_CHECKPOINTING:
		return checkpoint(run);
	case RUN_REFRESHING:
		return refresh_exclusions(run);
	case RUN_FINISHING:
		restore_writer_finish(run->writer);
		run->stage = RUN_CLOSING;
		break;
	case RUN_CLOSING:
		close_writer(run, STATUS_OK);
		break;
	case RUN_ENDING:
		end(run);
		break;
	}
	return STATUS_OK;
}

struct job_action restore_machine_step(struct restore_machine *run, struct restore_moment moment)
{
	const struct job_action last = run->port.action;

	assert(last.kind != JOB_FINISHED && (last.kind != JOB_AWAIT || last.calls->ended));
	assert(moment.now_ns >= run->port.moment.now_ns);
	run->port.moment = moment;
	run->port.action = (struct job_action){ .kind = JOB_CONTINUE };
	const bool writes = run->writer != NULL && restore_writer_is_busy(run->writer);
	const enum status status = writes ? restore_writer_step(run->writer) : continue_stage(run);

	if (status != STATUS_OK)
		close_writer(run, status);
	return run->port.action;
}
