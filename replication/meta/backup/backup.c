/* The running backup: its start, its stages and its end. See backup/backup.h. */
#include "replication/meta/backup/backup.h"

#include <string.h>

#include "policy/backup/need.h"
#include "policy/map/restore_table.h"
#include "replication/meta/backup/inventory.h"
#include "replication/meta/backup/removed.h"
#include "replication/meta/meta_internal.h"

static uint32_t target_bit(const struct backup_state *state, uint64_t target)
{
	const struct backup_target *found = backup_target_find(state, target);

	return found == NULL ? 0 : 1U << (found - state->targets);
}

static void begin_stage(struct cluster_map *map, enum backup_stage stage, uint64_t cut)
{
	struct backup_run *run = &map->backup.run;

	run->stage = (uint8_t)stage;
	run->stage_epoch = map->epoch + 1;
	run->cut = cut;
	run->committed = 0;
	run->bytes = 0;
}

static void finish_stream(struct backup_state *state, struct backup_stream *stream, const struct backup_result *result)
{
	if (state->run.committed & target_bit(state, stream->target)) {
		if (stream->role == BACKUP_ROLE_FULL) {
			stream->base = result->id;
			stream->base_cut = result->cut;
			stream->gap = false;
		}
		stream->last = result->id;
		stream->last_cut = result->cut;
		stream->failures = 0;
	} else if (result->outcome == BACKUP_FAILED) {
		stream->failures++;
		stream->failed_us = result->ended_us;
	}
	stream->role = BACKUP_ROLE_NONE;
	if (stream->base == 0 || !backup_target_find(state, stream->target)->archive)
		meta_backup_stop_stream(stream);
}

/* Targets that already have their manifest keep it, whatever the outcome. */
static void finish(struct backup_state *state, enum backup_outcome outcome, const char *const cause[], uint64_t now_us)
{
	const struct backup_run *run = &state->run;

	if (state->result_count == BACKUP_RESULTS_MAX)
		memmove(state->results, state->results + 1, --state->result_count * sizeof(state->results[0]));
	struct backup_result *result = &state->results[state->result_count++];

	*result = (struct backup_result){ .id = run->id,
		.outcome = (uint8_t)outcome,
		.trigger = run->trigger,
		.started_us = run->started_us,
		.ended_us = now_us,
		.cut = run->cut,
		.bytes = run->bytes };
	meta_join(result->cause, sizeof(result->cause), cause);
	for (uint32_t i = 0; i < state->stream_count; i++) {
		if (state->streams[i].role == BACKUP_ROLE_NONE)
			continue;
		result->policies++;
		result->full_policies += state->streams[i].role == BACKUP_ROLE_FULL;
		finish_stream(state, &state->streams[i], result);
	}
	state->run = (struct backup_run){ 0 };
}

static void fail_by_flaw(struct backup_state *state, const struct flaw *flaw, uint64_t now_us)
{
	finish(state, BACKUP_FAILED, TEXTS(flaw->reason, "; ", flaw->cure), now_us);
}

static bool check_idle(const struct backup_state *state, struct meta_result *result)
{
	return state->run.id == 0 || meta_refuse(result, STATUS_CONFLICT, 0,
					     TEXTS("backup ", meta_number(state->run.id).text, " is still running"),
					     TEXTS("pass --wait to start after it, or run `domctl backup cancel`"));
}

static void start(struct cluster_map *map, const struct backup_run *run, struct meta_result *result)
{
	map->backup.run = *run;
	map->backup.run.id = result->id = map->id_next++;
	begin_stage(map, BACKUP_SCAN, 0);
}

static bool create(struct cluster_map *map, const struct change *change, const struct backup_change *backup,
	struct meta_result *result)
{
	struct backup_run run = { .trigger = BACKUP_BY_OPERATOR,
		.all = backup->policies.size == 0,
		.full = backup->full,
		.rate = backup->rate,
		.started_us = change->now_us };
	struct backup_plan plan;

	if (backup->target.name[0] != '\0') {
		const struct backup_target *target = meta_backup_target(map, backup->target.name, result);

		if (target == NULL || !meta_backup_check_writable(target, result))
			return false;
		run.target = target->id;
	}
	if (!check_idle(&map->backup, result) || !meta_backup_plan(map, &run, backup->policies, &plan, result))
		return false;
	if (!change->dry_run) {
		map->restores->awaits_restore = false;
		start(map, &run, result);
		meta_backup_enrol(map, &plan);
	}
	return true;
}

static bool refuse_stale(struct meta_result *result)
{
	return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("the backup has moved on since this step was decided"),
		TEXTS("decide again from the current map"));
}

/* Nobody would see a refusal, so a scheduled backup that cannot be planned starts and fails. */
static bool start_automatic(struct cluster_map *map, const struct change *change, const struct backup_change *backup,
	struct meta_result *result)
{
	struct backup_state *state = &map->backup;
	const struct backup_target *target = backup_target_find(state, backup->target.id);
	const bool scheduled = backup->action == BACKUP_START_SCHEDULED;
	struct meta_result planning = { 0 };
	struct backup_plan plan;

	if (target == NULL || state->run.id != 0 || map->restores->awaits_restore)
		return refuse_stale(result);
	if (scheduled ? target->schedule.every_s == 0 || target->scheduled_us != backup->target.scheduled_us
		      : !backup_target_has_gap(state, target->id))
		return refuse_stale(result);
	if (change->dry_run)
		return true;
	const struct backup_run run = { .trigger = scheduled ? BACKUP_BY_SCHEDULE : BACKUP_BY_GAP,
		.target = target->id,
		.rate = target->schedule.rate,
		.started_us = change->now_us };

	if (scheduled)
		state->targets[target - state->targets].scheduled_us = change->now_us;
	start(map, &run, result);
	if (meta_backup_plan(map, &run, bytes_of(NULL, 0), &plan, &planning))
		meta_backup_enrol(map, &plan);
	else
		fail_by_flaw(state, &planning.flaw, change->now_us);
	return true;
}

static bool cancel(struct cluster_map *map, const struct change *change, uint64_t id, struct meta_result *result)
{
	if (id == 0 || id != map->backup.run.id)
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("backup ", meta_number(id).text, " is not running"), TEXTS("see `domctl backup status`"));
	if (!change->dry_run)
		finish(&map->backup, BACKUP_CANCELLED, TEXTS(""), change->now_us);
	return true;
}

/* An incremental backup that loses its chain becomes a full one. */
static bool note_gap(struct cluster_map *map, const struct change *change, const struct backup_change *backup,
	struct meta_result *result)
{
	for (uint32_t i = 0; backup->stream != 0 && i < map->backup.stream_count; i++) {
		struct backup_stream *stream = &map->backup.streams[i];

		if (stream->id != backup->stream || !backup_gap_is_news(&map->backup, stream, backup->run))
			continue;
		if (change->dry_run)
			return true;
		stream->gap = true;
		if (stream->role == BACKUP_ROLE_INCREMENTAL) {
			stream->role = BACKUP_ROLE_FULL;
			begin_stage(map, BACKUP_SCAN, 0);
		}
		return true;
	}
	return refuse_stale(result);
}

static void note_manifest(struct backup_state *state, const struct backup_change *backup, uint64_t now_us)
{
	state->run.committed |= target_bit(state, backup->target.id);
	state->run.bytes += backup->bytes;
	if (backup_targets_to_commit(state) == 0)
		finish(state, BACKUP_COMPLETE, TEXTS(""), now_us);
}

static void fail(struct backup_state *state, const struct backup_change *backup, uint64_t now_us)
{
	for (uint32_t i = 0; i < state->stream_count; i++) {
		struct backup_stream *stream = &state->streams[i];

		if (stream->target == backup->target.id && stream->role != BACKUP_ROLE_NONE)
			stream->gap = stream->base != 0;
	}
	finish(state, BACKUP_FAILED, TEXTS(backup->cause), now_us);
}

/* A restore rebuilds a directory from its homes, so a backup of some homes can do without it. */
static bool are_optional(const struct cluster_map *map, struct bytes policies)
{
	struct unpacker unpacker;

	for (unpack_init(&unpacker, policies); !unpack_end(&unpacker);)
		if (backup_need_of(map, unpack_u64(&unpacker)) != BACKUP_NEED_DIRECTORY)
			return false;
	return !map->backup.run.all;
}

/* BA15. The backup fails, so that no result claims more than was stored, and a new one takes its other policies. */
static void fail_policies(struct cluster_map *map, const struct backup_change *backup, uint64_t now_us)
{
	struct backup_state *state = &map->backup;
	struct backup_run rest = state->run;
	struct backup_plan plan;
	const bool has_rest = meta_backup_plan_rest(map, backup->policies, &plan);

	if (has_rest && are_optional(map, backup->policies)) {
		const struct backup_result failure = { .outcome = BACKUP_FAILED, .ended_us = now_us };

		for (struct backup_stream *at = state->streams; at < state->streams + state->stream_count; at++)
			if (at->role != BACKUP_ROLE_NONE && meta_backup_lists(backup->policies, at->policy))
				finish_stream(state, at, &failure);
		return;
	}
	finish(state, BACKUP_FAILED, TEXTS(backup->cause), now_us);
	if (!has_rest)
		return;
	rest.all = false;
	rest.started_us = now_us;
	start(map, &rest, &(struct meta_result){ 0 });
	meta_backup_enrol(map, &plan);
}

static bool step_is_current(const struct backup_state *state, const struct backup_change *backup)
{
	const struct backup_run *run = &state->run;

	if (run->id == 0 || backup->run != run->id || backup->stage_epoch != run->stage_epoch)
		return false;
	if (backup->action == BACKUP_BEGIN_SEAL)
		return run->stage == BACKUP_SCAN && backup->cut != 0;
	if (backup->action == BACKUP_BEGIN_COMMIT || backup->action == BACKUP_RESCAN)
		return run->stage == BACKUP_SEAL;
	if (backup->action == BACKUP_NOTE_MANIFEST)
		return run->stage == BACKUP_COMMIT &&
		       (backup_targets_to_commit(state) & target_bit(state, backup->target.id)) != 0;
	return true;
}

static bool advance(struct cluster_map *map, const struct change *change, const struct backup_change *backup,
	struct meta_result *result)
{
	if (!step_is_current(&map->backup, backup))
		return refuse_stale(result);
	if (change->dry_run)
		return true;
	if (backup->action == BACKUP_BEGIN_SEAL)
		begin_stage(map, BACKUP_SEAL, backup->cut);
	else if (backup->action == BACKUP_BEGIN_COMMIT)
		begin_stage(map, BACKUP_COMMIT, map->backup.run.cut);
	else if (backup->action == BACKUP_RESCAN)
		begin_stage(map, BACKUP_SCAN, 0);
	else if (backup->action == BACKUP_NOTE_MANIFEST)
		note_manifest(&map->backup, backup, change->now_us);
	else if (backup->policies.size > 0 && map->backup.run.stage != BACKUP_COMMIT &&
		 map_feature(map, FEATURE_LOCAL_RESTORE))
		fail_policies(map, backup, change->now_us);
	else
		fail(&map->backup, backup, change->now_us);
	return true;
}

static bool refuse_malformed(struct meta_result *result)
{
	return meta_refuse(result, STATUS_INVALID, 0, TEXTS("the backup request is malformed"),
		TEXTS("check that domctl and the nodes have the same version"));
}

static bool add_ancestors(struct cluster_map *map, const struct change *change, const struct backup_change *backup,
	struct meta_result *result)
{
	const struct lineage *ancestors = &backup->ancestors;
	const bool inherits = backup->inheritance.size > 0;
	struct inheritance inheritance;

	if (!map_feature(map, FEATURE_LINEAGE))
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("recording an ancestor requires feature level 3"),
			TEXTS("upgrade every node, then run `domctl cluster upgrade finalize`"));
	if (inherits && !inheritance_decode(backup->inheritance, &inheritance))
		return refuse_malformed(result);
	if (inherits && !meta_inventory_check_room(map, &inheritance, result))
		return false;
	if (change->dry_run)
		return true;
	const bool was_ancestor = inherits && lineage_find(&map->lineage, inheritance.cluster) != NULL;

	for (uint32_t i = 0; i < ancestors->count; i++) {
		struct ancestor ancestor = ancestors->at[i];

		ancestor.restored_us = change->now_us;
		if (memcmp(ancestor.cluster, map->cluster, sizeof(map->cluster)) != 0)
			lineage_add(&map->lineage, &ancestor);
	}
	if (inherits) {
		meta_inventory_adopt(map, &inheritance, was_ancestor);
		meta_removed_adopt(map, &inheritance.removed);
	}
	return true;
}

static bool remove_target(
	struct cluster_map *map, const struct change *change, const char *name, struct meta_result *result)
{
	const struct backup_target *target = backup_target_by_name(&map->backup, name);

	if (!meta_backup_remove_target(map, name, true, result))
		return false;
	if (target != NULL && !change->dry_run)
		meta_removed_remember(map, target, change->now_us);
	else if (!change->dry_run)
		meta_removed_remember_absent(map, inventory_target_by_name(map, name), change->now_us);
	return meta_backup_remove_target(map, name, change->dry_run, result);
}

/* A replica of an older version cannot decode these, and all replicas must refuse alike. */
static bool needs_inventory(const struct backup_change *backup)
{
	return backup->action >= BACKUP_NOTE_IDENTITY || backup->inheritance.size > 0 ||
	       backup_identity_is_known(backup->target.identity);
}

static bool apply_backup(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	struct backup_change backup;

	(void)changed;
	if (!backup_change_unwrap(change, &backup) ||
		(needs_inventory(&backup) && !map_feature(map, FEATURE_INVENTORY)))
		return refuse_malformed(result);
	switch (backup.action) {
	case BACKUP_ADD_TARGET:
		return meta_backup_add_target(map, &backup.target, change->reserved_id, change->dry_run, result);
	case BACKUP_REMOVE_TARGET:
		return remove_target(map, change, backup.target.name, result);
	case BACKUP_FORGET_TARGET:
		return meta_removed_forget(map, backup.target.name, change->dry_run, result);
	case BACKUP_ROTATE_KEY:
		return meta_backup_rotate_key(map, &backup.target, change->dry_run, result);
	case BACKUP_SET_SCHEDULE:
		return meta_backup_set_schedule(map, &backup.target, change->dry_run, result);
	case BACKUP_CREATE:
		return create(map, change, &backup, result);
	case BACKUP_CANCEL:
		return cancel(map, change, backup.run, result);
	case BACKUP_ADD_ANCESTORS:
		return add_ancestors(map, change, &backup, result);
	case BACKUP_NOTE_IDENTITY:
		return meta_backup_note_identity(map, &backup.target, change->dry_run, result);
	case BACKUP_NOTE_SEARCH:
		return meta_backup_note_search(map, &backup, change->dry_run, result);
	case BACKUP_RELEASE_RECORDS:
		return meta_removed_release_records(map, backup.target.id, backup.cut, change->dry_run, result);
	case BACKUP_GIVE_UP_POLICY:
		return meta_inventory_give_up_policy(map, backup.unrestored, change->dry_run, result);
	case BACKUP_EXPECT_RESTORE:
	case BACKUP_BEGIN_DRILL:
	case BACKUP_START_AFRESH:
		return meta_backup_choose_succession(map, backup.action, change->dry_run, result);
	case BACKUP_START_SCHEDULED:
	case BACKUP_START_REPAIR:
		return start_automatic(map, change, &backup, result);
	case BACKUP_NOTE_GAP:
		return note_gap(map, change, &backup, result);
	default:
		return advance(map, change, &backup, result);
	}
}

static uint64_t mix(uint64_t digest, uint64_t value)
{
	const uint64_t little = htole64(value);

	return hash64_seeded(bytes_of(&little, sizeof(little)), digest);
}

static uint64_t rules_digest(const struct cluster_map *map)
{
	uint64_t digest = mix(0, map->region_count);

	for (uint32_t i = 0; i < map->policy_count; i++)
		digest = mix(mix(digest, map->policies[i].id), map->policies[i].epoch);
	for (uint32_t i = 0; i < map->binding_count; i++) {
		const struct map_binding *binding = &map->bindings[i];

		if (!map_binding_in_force(map, binding))
			continue;
		digest = hash64_seeded(bytes_of(binding->prefix, binding->prefix_size), mix(digest, binding->policy));
		digest = mix(mix(digest, binding->hash.high), binding->hash.low);
		digest = mix(mix(mix(digest, binding->subject), binding->default_home), binding->directory);
		for (unsigned j = 0; j < binding->among_count; j++)
			digest = mix(digest, binding->among[j]);
	}
	return digest;
}

/* A restore looks for later rules only above a backup's cut, which can be ahead of this clock. */
static uint64_t rules_time_us(const struct backup_state *state, uint64_t now_us)
{
	uint64_t cut = state->run.stage == BACKUP_COMMIT ? state->run.cut : 0;

	for (uint32_t i = 0; i < state->stream_count; i++) {
		if (state->streams[i].last_cut > cut)
			cut = state->streams[i].last_cut;
	}
	if (now_us <= backup_cut_us(cut))
		now_us = backup_cut_us(cut) + 1;
	return now_us > state->rules_us ? now_us : state->rules_us;
}

/* A stream that is no longer compliant stays in the map, so that its backups can be reported. */
static void enforce_compliance(struct cluster_map *map, uint64_t now_us)
{
	struct backup_state *state = &map->backup;

	for (uint32_t i = state->stream_count; i-- > 0;) {
		struct backup_stream *stream = &state->streams[i];
		const struct policy *policy = map_policy_find(map, stream->policy);
		const struct backup_target *target = backup_target_find(state, stream->target);

		if (policy == NULL) {
			meta_backup_remove_stream(state, i);
			continue;
		}
		if (stream->id == 0 || backup_place_complies(map, policy, &target->place))
			continue;
		if (stream->role != BACKUP_ROLE_NONE)
			finish(state, BACKUP_FAILED,
				TEXTS("policy ", policy->name, " no longer allows target ", target->name, " at ",
					target->place.text),
				now_us);
		meta_backup_stop_stream(stream);
	}
}

void meta_backup_renew_rules(struct cluster_map *map, uint64_t now_us)
{
	struct backup_state *state = &map->backup;
	struct meta_result planning = { 0 };
	struct backup_plan plan;

	if (state->target_count == 0)
		return;
	state->rules_digest = rules_digest(map);
	state->rules_epoch = map->epoch + 1;
	state->rules_us = rules_time_us(state, now_us);
	enforce_compliance(map, now_us);
	if (state->run.id == 0)
		return;
	if (meta_backup_plan(map, &state->run, bytes_of(NULL, 0), &plan, &planning)) {
		meta_backup_enrol(map, &plan);
		begin_stage(map, BACKUP_SCAN, 0);
	} else {
		fail_by_flaw(state, &planning.flaw, now_us);
	}
}

static void follow_rules(struct cluster_map *map, const struct change *change)
{
	if (map->backup.target_count > 0 && !change_has_trait(change->kind, CHANGE_KEEPS_RULES) &&
		rules_digest(map) != map->backup.rules_digest)
		meta_backup_renew_rules(map, change->now_us);
}

static void before_change(const struct cluster_map *map, const struct change *change, struct meta_memo *memo)
{
	struct backup_ownership ownership;

	static_assert(sizeof(ownership) <= sizeof(*memo), "the memo holds the digests");
	meta_backup_history_before(map, change, &ownership);
	memcpy(memo, &ownership, sizeof(ownership));
}

static void after_change(struct cluster_map *map, const struct change *change, const struct meta_memo *memo)
{
	struct backup_ownership ownership;

	memcpy(&ownership, memo, sizeof(ownership));
	meta_backup_history_after(map, &ownership);
	follow_rules(map, change);
	meta_inventory_settle(map, change);
}

static void stop_streams(struct cluster_map *map, const struct policy *policy)
{
	for (uint32_t i = 0; i < map->backup.stream_count; i++) {
		if (map->backup.streams[i].policy == policy->id)
			meta_backup_stop_stream(&map->backup.streams[i]);
	}
}

static void assert_invariants(const struct cluster_map *map)
{
	const struct backup_state *state = &map->backup;

	assert(map_feature(map, FEATURE_BACKUP) || state->target_count + state->result_count == 0);
	meta_inventory_assert_invariants(map);
	assert(!map->restores->awaits_restore || state->stream_count == 0);
	assert((state->run.id != 0) == (backup_targets_to_commit(state) != 0));
	for (uint32_t i = 0; i < state->stream_count; i++) {
		const struct backup_stream *stream = &state->streams[i];

		assert(map_policy_find(map, stream->policy) != NULL);
		assert(!backup_target_find(state, stream->target)->read_only);
		assert(backup_stream_find(state, stream->policy, stream->target) == stream);
		assert(stream->id == 0 || backup_target_complies(map, stream->policy, stream->target));
		assert(stream->role == BACKUP_ROLE_NONE || stream->id != 0);
		assert(stream->role != BACKUP_ROLE_INCREMENTAL || stream->base != 0);
		assert(stream->role != BACKUP_ROLE_INCREMENTAL || !stream->gap);
	}
}

static const struct level_refusal below_level = {
	.status = STATUS_CONFLICT,
	.reason = "backups require feature level 2",
	.fix = META_FINALIZE_UPGRADE,
};

META_HANDLER(CHANGE_BACKUP, apply_backup, .below_level = &below_level);
META_HANDLER(CHANGE_BACKUP_STEP, apply_backup, .below_level = &below_level);

const struct meta_hooks meta_backup_hooks = {
	.before = before_change,
	.after = after_change,
	.policy_abandoned = stop_streams,
	.assert_invariants = assert_invariants,
};
