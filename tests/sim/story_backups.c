/* Scenarios for backups. Besides the checks of backup_check.c, most require that the archive has no gap. */
#include <stdio.h>
#include <string.h>

#include "policy/erasure/lost_changes.h"
#include "server/node/backup/control.h"
#include "server/node/backup/settings_archive.h"
#include "server/node/node_internal.h"
#include "server/replica/backup/archive_marks.h"
#include "storage/backup/object.h"
#include "storage/backup/rules.h"
#include "tests/sim/backup_read.h"
#include "tests/sim/backups.h"
#include "tests/sim/checkers.h"
#include "tests/sim/faults.h"
#include "tests/sim/found.h"
#include "tests/sim/ranges.h"
#include "tests/sim/story.h"

static void backed_up(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->backups = true;
	knobs->clock_jumps = knobs->clock_steps = knobs->outside = knobs->watched = false;
	knobs->keys = 15;
	knobs->value_size_max = 0;
}

static void short_logs(struct world_knobs *knobs)
{
	backed_up(knobs);
	knobs->compactions = true;
}

static void with_ranges(struct world_knobs *knobs)
{
	backed_up(knobs);
	knobs->ranges = true;
}

static void with_bindings(struct world_knobs *knobs)
{
	backed_up(knobs);
	knobs->bindings = true;
	knobs->txns = false;
}

static void erasing(struct world_knobs *knobs)
{
	backed_up(knobs);
	knobs->erase_within_s = ERASE_WITHIN_S_MIN;
	knobs->erased_in_time = true;
}

static void without_copy_check(struct world_knobs *knobs)
{
	backed_up(knobs);
	knobs->check_interval_us = 0; /* A check writes log entries. */
}

static void lan(struct world_knobs *knobs)
{
	backed_up(knobs);
	knobs->wide = false;
}

/* An incremental backup is possible only if nothing is missing since `first`. */
static void expect_no_gap(struct world *world, struct backup_result first)
{
	const struct backup_result last = backups_complete(world, false);
	const struct backup_state *state = &world_newest_map(world)->backup;

	for (uint32_t i = 0; i < state->stream_count; i++)
		if (state->streams[i].base != first.id || state->streams[i].last != last.id)
			world_fail(world, "the archive of policy %llu had a gap",
				(unsigned long long)state->streams[i].policy);
}

static void set_target_down(struct world *world, uint64_t ms)
{
	world->backups->targets[TARGET_EU].down_until_ns = world->now_ns + ms * 1000000;
	world->stats.faults++;
}

static uint32_t highest_lag_s(const struct world *world)
{
	uint32_t highest = 0;

	for (unsigned i = 0; i < world->node_count; i++) {
		for (unsigned policy = 0; world_node_up(world, i) && policy < MAP_POLICIES_MAX; policy++) {
			const uint32_t lag_s = backup_control_state(world->nodes[i].node)->reporting.lag_s[policy];

			highest = lag_s > highest ? lag_s : highest;
		}
	}
	return highest;
}

static void play_outage(struct world *world)
{
	const struct backup_result first = backups_complete(world, true);

	story_wait_ms(world, 3000);
	set_target_down(world, 16000);
	story_wait_ms(world, 8000);
	const uint32_t lag_s = highest_lag_s(world);

	for (unsigned i = 0; i < world->node_count; i++)
		story_kill(world, i, false);
	for (unsigned i = 0; i < world->node_count; i++)
		story_start(world, i);
	story_wait_ms(world, 7000);
	if (highest_lag_s(world) <= lag_s)
		world_fail(world, "the archive's lag went from %u s to %u s in a restart", lag_s, highest_lag_s(world));
	story_wait_ms(world, 3000);
	expect_no_gap(world, first);
}

static void play_ranges(struct world *world)
{
	const struct backup_result first = backups_complete(world, true);

	for (unsigned round = 0; round < 30; round++) {
		ranges_change(world);
		if (round % 10 == 5)
			set_target_down(world, 4000);
		story_wait_ms(world, 1000);
		backups_request(world, false, 0);
		story_wait_ms(world, 500);
	}
	expect_no_gap(world, first);
	if (ranges_done(world, OPERATION_SPLIT) == 0 || ranges_done(world, OPERATION_MERGE) == 0)
		world_fail(world, "no split or no merge: the run does not count");
}

static void split_first_shard(struct world *world)
{
	struct change change = { .kind = CHANGE_SHARD_SPLIT, .range.shard = world_newest_map(world)->shards[0].id };

	found_change_async(world, &change);
	story_wait_ms(world, 5000);
}

static void request_merge(struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);
	struct change change = {
		.kind = CHANGE_SHARD_MERGE, .range.shard = map->shards[0].id, .range.merged = map->shards[1].id
	};

	found_change_async(world, &change);
}

static void play_dead_target(struct world *world)
{
	const struct backup_result first = backups_complete(world, true);

	set_target_down(world, 55000);
	split_first_shard(world);
	request_merge(world);
	story_wait_ms(world, 45000);
	if (ranges_done(world, OPERATION_MERGE) == 0)
		world_fail(world, "a target that is down holds up a merge");
	story_wait_ms(world, 10000);
	if (backups_complete(world, false).outcome == BACKUP_COMPLETE &&
		world_newest_map(world)->backup.streams[0].base == first.id)
		world_fail(world, "a merge removed a log that was not archived, and no full backup followed");
}

/* As in a shard that was reverted, or recovered from a replica that had missed the last full backup. */
static void forget_last_scan(struct world *world, uint64_t shard)
{
	for (unsigned slot = 0; slot < world->node_count; slot++) {
		const struct hosted *hosted = node_hosted(world->nodes[slot].node, shard);
		struct archive_marks *marks =
			hosted != NULL ? (struct archive_marks *)driver_archive(hosted->driver) : NULL;

		for (uint32_t i = 0; marks != NULL && i < marks->stream_count; i++)
			marks->streams[i].scan.base--;
	}
}

static void play_gap_with_old_base(struct world *world)
{
	(void)backups_complete(world, true);
	split_first_shard(world);
	forget_last_scan(world, world_newest_map(world)->shards[1].id);
	set_target_down(world, 80000);
	story_wait_ms(world, 5000);
	request_merge(world);
	story_wait_ms(world, 70000);
	if (ranges_done(world, OPERATION_MERGE) == 0)
		world_fail(world, "meta ignores the gap of a shard with an old base, and the merge waits");
	story_wait_ms(world, 5000);
}

/* The stream has no base yet, but the backup that is about to become one needs every change after its cut. */
static void play_merge_after_cut(struct world *world)
{
	struct sim_target *target = &world->backups->targets[TARGET_EU];

	backups_request(world, true, 0);
	for (unsigned ms = 0; ms < 30000 && world_newest_map(world)->backup.run.stage != BACKUP_SEAL; ms++)
		story_wait_ms(world, 1);
	const struct backup_result first = { .id = world_newest_map(world)->backup.run.id };

	target->refused_part = "/world/"; /* The shards that are merged pass the cut, but the backup cannot end. */
	split_first_shard(world);	  /* After the scan, because a merge would otherwise cause another. */
	target->refused_part = "";
	world->stats.faults++;
	request_merge(world);
	story_wait_ms(world, 8000);
	if (first.id == 0 || world_newest_map(world)->backup.run.id != first.id)
		world_fail(world, "the backup has not waited for its target: the run does not count");
	target->refused_part = NULL;
	story_wait_ms(world, 10000);
	if (ranges_done(world, OPERATION_MERGE) == 0)
		world_fail(world, "the merge does not end once the target works");
	expect_no_gap(world, first);
}

/* Meta records no gap while a backup commits, and the source's stream starts again before the commit ends. */
static void play_merge_during_commit(struct world *world)
{
	struct sim_target *target = &world->backups->targets[TARGET_EU];

	target->manifest_reply_ns = world->now_ns + 70 * (uint64_t)WORLD_SECOND;
	backups_request(world, true, 0);
	story_wait_ms(world, 5000);
	split_first_shard(world);
	const uint64_t first = world_newest_map(world)->backup.run.id;

	target->refused_part = "/changes/";
	world->stats.faults++;
	request_merge(world);
	story_wait_ms(world, 35000);
	target->refused_part = NULL;
	story_wait_ms(world, 20000);
	const struct backup_run *run = &world_newest_map(world)->backup.run;

	if (run->id != first || run->stage != BACKUP_COMMIT)
		world_fail(world, "the backup has not waited for its manifest: the run does not count");
	story_wait_ms(world, 20000);
	if (ranges_done(world, OPERATION_MERGE) == 0)
		world_fail(world, "the merge does not end once the backup has");
	(void)backups_complete(world, false);
	const struct backup_state *state = &world_newest_map(world)->backup;

	for (uint32_t i = 0; i < state->result_count; i++)
		if (state->results[i].outcome != BACKUP_COMPLETE)
			world_fail(world, "meta did not know of a gap: %s", state->results[i].cause);
}

static void play_moves(struct world *world)
{
	const struct backup_result first = backups_complete(world, true);

	for (unsigned round = 0; round < 4; round++) {
		story_apply_world(world, round % 2 == 0, 3);
		story_wait_ms(world, 3000);
		backups_request(world, false, 0);
		story_wait_ms(world, 7000);
	}
	expect_no_gap(world, first);
}

/* Idle shards write no log entries and no segments, and yet a recent time can be restored. */
static void play_idle(struct world *world)
{
	const struct sim_target *target = &world->backups->targets[TARGET_EU];

	(void)backups_complete(world, true);
	story_wait_ms(world, 50000); /* Leaders still move for latency, and a node's first watermark is a new object. */
	world->silent = ~0U;
	story_wait_ms(world, 8000);
	const uint64_t committed = checkers_committed(world);
	const size_t objects = target->memory.count;
	story_wait_ms(world, 15000);
	if (target->memory.count != objects)
		world_fail(world, "idle shards took the target from %zu objects to %zu", objects, target->memory.count);
	if (checkers_committed(world) > committed + 20)
		world_fail(world, "idle shards wrote %llu log entries",
			(unsigned long long)(checkers_committed(world) - committed));
	backups_check_time(world, world_wall_us(world) - 8000000);
	story_wait_ms(world, 30000);
	const uint64_t puts = target->puts;

	story_wait_ms(world, 60000);
	/* The minute may include one of the rare watermarks of each node and policy. */
	if (target->puts - puts > world->node_count * world_newest_map(world)->backup.stream_count)
		world_fail(world, "an idle cluster wrote %llu objects", (unsigned long long)(target->puts - puts));
	/* One region's writes wake every node, also those that lead none of the shards that it writes. */
	const uint64_t before = checkers_committed(world);

	for (unsigned round = 0; round < 40 && checkers_committed(world) < before + 2; round++) {
		world->silent = ~(1U << round % 3);
		story_wait_ms(world, 100);
		world->silent = ~0U;
		story_wait_ms(world, 400);
	}
	story_wait_ms(world, 12000);
	backups_check_time(world, world_wall_us(world) - 8000000);
	world->silent = 0;
	world->stats.faults++;
}

static size_t count_bundles(const struct world *world, uint64_t *span)
{
	const struct backup_memory *memory = &world->backups->targets[TARGET_EU].memory;
	struct backup_parsed_name name;
	size_t count = 0;

	for (size_t i = 0; i < memory->count; i++) {
		backup_name_parse(memory->objects[i].name, &name);
		count += name.kind == BACKUP_OBJECT_BUNDLE;
		if (name.bundle.last - name.bundle.first > *span)
			*span = name.bundle.last - name.bundle.first;
	}
	return count;
}

/* No merged bundle may keep changes from before a full backup together with changes that it needs. */
static void check_series_ended(void *arg, const struct stored_backup *backup)
{
	const struct backup_memory *memory = &backup->target->memory;
	struct backup_parsed_name name;

	for (size_t i = 0; backup->latest && i < memory->count; i++) {
		backup_name_parse(memory->objects[i].name, &name);
		if (name.kind == BACKUP_OBJECT_BUNDLE && name.bundle.through > backup->manifest.cut &&
			backup_version_us(name.bundle.after) + 4000000 < *(const uint64_t *)arg)
			world_fail(backup->world, "%s spans the start of a full backup", memory->objects[i].name);
	}
}

static void check_numbers_unique(struct world *world)
{
	const struct backup_memory *memory = &world->backups->targets[TARGET_EU].memory;
	struct backup_bundle_set set = { 0 };
	struct backup_parsed_name name;

	for (size_t i = 0; i < memory->count; i++) {
		backup_name_parse(memory->objects[i].name, &name);
		if (name.bundle.first == name.bundle.last &&
			!backup_bundle_set_add(&set, &name, &(struct backup_entry){ 0 }, 0))
			abort();
	}
	backup_bundle_set_sort(&set);
	for (size_t i = 1; i < set.count; i++)
		if (set.at[i].bundle.series == set.at[i - 1].bundle.series &&
			set.at[i].bundle.first == set.at[i - 1].bundle.first)
			world_fail(world, "two bundles have the same number");
	backup_bundle_set_clear(&set);
}

static void play_bundles(struct world *world)
{
	uint64_t span = 0;

	(void)backups_complete(world, true);
	story_wait_ms(world, 24000);
	uint64_t started_us = world_wall_us(world);
	const struct backup_result full = backups_complete(world, true);

	story_wait_ms(world, 50000);
	if (count_bundles(world, &span) == 0 || span < 15)
		world_fail(world, "no bundle was merged twice");
	stored_backups_each(world, check_series_ended, &started_us);
	world->backups->targets[TARGET_EU].fault_ppm = 100000;
	world->stats.faults++;
	for (unsigned round = 0; round < 5; round++) {
		story_wait_ms(world, 6000);
		check_numbers_unique(world);
	}
	world->backups->targets[TARGET_EU].fault_ppm = 0;
	expect_no_gap(world, full);
}

/* Slow scans, so that leaders and ranges change under them. */
static void play_scans(struct world *world)
{
	for (unsigned round = 0; round < 40; round++) {
		backups_request(world, true, 60);
		story_wait_ms(world, 300);
		ranges_change(world);
		if (round % 4 == 0)
			story_disturb(world, round / 4 % world->node_count, 0);
		story_wait_ms(world, 700);
	}
}

static void play_bindings(struct world *world)
{
	for (unsigned round = 0; round < 50; round++) {
		faults_rebind(world);
		world->stats.faults++;
		if (round % 5 == 0) /* The copy then waits with rows in the destination. */
			world->adopts_lost_until_ns = world->now_ns + WORLD_SECOND;
		story_wait_ms(world, prng_below(&world->faults, 600));
		backups_request(world, round % 2 == 0, 0);
		story_wait_ms(world, 700);
	}
}

struct rules_named {
	uint64_t epoch;
	unsigned segments, watermarks;
};

static void count_named(void *arg, const struct stored_backup *backup)
{
	struct rules_named *named = arg;
	struct backup_archive archive;
	struct backup_error error;

	for (uint32_t i = 0; i < backup->manifest.policy_count; i++) {
		if (backup_archive_load(backup->store, &backup->target->catalog, &backup->manifest.policies[i].stream,
			    &archive, &error) != STATUS_OK ||
			backup_rules_check(backup->store, &backup->manifest, &archive, &error) != STATUS_OK)
			world_fail(backup->world, "%s", error.text);
		for (size_t j = 0; j < archive.segment_count; j++)
			named->segments += archive.segments[j].epoch == named->epoch;
		for (size_t j = 0; j < archive.idle_epoch_count; j++)
			named->watermarks += archive.idle_epochs[j] == named->epoch;
		backup_archive_clear(&archive);
	}
}

static void play_rules(struct world *world)
{
	story_apply_world(world, false, 3);
	story_wait_ms(world, 5000);
	const struct backup_result first = backups_complete(world, true);

	world->backups->targets[TARGET_EU].refused_part = "rules/";
	world->stats.faults++;
	story_apply_world(world, true, 3);
	story_wait_ms(world, 8000);
	struct rules_named named = { .epoch = world_newest_map(world)->backup.rules_epoch };

	stored_backups_each(world, count_named, &named);
	if (named.segments + named.watermarks != 0)
		world_fail(world, "the rules did not change: the run does not count");
	world->backups->targets[TARGET_EU].refused_part = NULL;
	world->silent = ~0U;
	story_wait_ms(world, 15000);
	world->silent = 0;
	stored_backups_each(world, count_named, &named);
	if (named.segments == 0 || named.watermarks == 0)
		world_fail(world, "%u segments and %u watermarks name the new rules", named.segments, named.watermarks);
	expect_no_gap(world, first);
}

static void play_erasure(struct world *world)
{
	const struct backup_result first = backups_complete(world, true);

	story_wait_ms(world, 25000);
	expect_no_gap(world, first);
	set_target_down(world, 25000);
	story_wait_ms(world, 35000);
	for (uint32_t i = 0; i < world_newest_map(world)->backup.result_count; i++)
		if (world_newest_map(world)->backup.results[i].trigger == BACKUP_BY_GAP)
			return;
	world_fail(world, "erasure cut the log, and no backup repaired the gap");
}

static void play_skew(struct world *world)
{
	for (unsigned i = 0; i < world->node_count; i++)
		world->nodes[i].wall_error_us = (int64_t)prng_below(&world->clocks, 800000);
	world->stats.faults++;
	story_wait_ms(world, 5000);
	for (unsigned round = 0; round < 15; round++)
		(void)backups_complete(world, false);
}

/* Returns the rate limit in the EU target's newest settings, and sets how many CRLs they list. */
static uint32_t archived_rate(struct world *world, uint32_t *crls)
{
	struct sim_target *target = &world->backups->targets[TARGET_EU];
	struct backup_store *store = backup_memory_open(&target->memory);
	struct settings_record record;
	struct backup_error error;
	struct cluster_map *map;
	struct buffer *encoded;
	uint32_t rate = 0;

	*crls = 0;
	if (backup_settings_get(store, &target->catalog, world_newest_map(world)->cluster, &encoded, &error) ==
			STATUS_OK &&
		settings_record_decode(buffer_bytes(encoded), &record) &&
		backup_rules_decode(record.map, &map, &error) == STATUS_OK) {
		rate = map->access.settings.rate;
		*crls = record.crl_count;
		backup_rules_free(map);
	}
	buffer_unref(encoded);
	backup_store_close(store);
	return rate;
}

static void lose_settings(struct world *world)
{
	struct backup_memory *memory = &world->backups->targets[TARGET_EU].memory;
	struct backup_store *store = backup_memory_open(memory);
	struct backup_error error;
	struct backup_name name;

	for (size_t i = memory->count; i-- > 0;) {
		memcpy(name.text, memory->objects[i].name, sizeof(name.text));
		if (strncmp(name.text, "settings/", 9) == 0 &&
			backup_store_remove(store, name.text, &error) != STATUS_OK)
			world_fail(world, "%s", error.text);
	}
	backup_store_close(store);
}

static void play_settings(struct world *world)
{
	const struct access_settings settings = { .rate = 1000000, .burst = 1000000 };
	struct change change = { .kind = CHANGE_ACCESS };
	struct backup_crl crl = { .id.number = "1", .der = buffer_copy(bytes_text("a CRL")) };
	uint32_t crls;

	(void)backups_complete(world, true);
	set_target_down(world, 4000);
	const struct access_table *table = &world_newest_map(world)->access;

	change.access = access_change_to(table, settings, access_table_records(table));
	found_change_async(world, &change);
	story_wait_ms(world, 10000);
	if (archived_rate(world, &crls) != settings.rate)
		world_fail(world, "a change of the access table during an outage of the target was not archived");
	for (unsigned i = 0; i < world->node_count; i++)
		node_backup_set_crls(world->nodes[i].node, &crl, 1);
	buffer_unref(crl.der);
	story_wait_ms(world, 3000);
	if (archived_rate(world, &crls) != settings.rate || crls != 1)
		world_fail(world, "a CRL was not archived");
	lose_settings(world);
	(void)backups_complete(world, false);
	if (archived_rate(world, &crls) != settings.rate || crls != 1)
		world_fail(world, "a backup completed without the settings");
}

/* Leaves the EU target as if all rules after this epoch had gone to another copy of its volume. */
static void lose_rules_after(struct world *world, uint64_t epoch)
{
	struct backup_memory *memory = &world->backups->targets[TARGET_EU].memory;
	struct backup_store *store = backup_memory_open(memory);
	struct backup_parsed_name parsed;
	struct backup_error error;
	struct backup_name name;

	for (size_t i = memory->count; i-- > 0;) {
		memcpy(name.text, memory->objects[i].name, sizeof(name.text));
		backup_name_parse(name.text, &parsed);
		if (parsed.kind == BACKUP_OBJECT_RULES && parsed.epoch > epoch &&
			backup_store_remove(store, name.text, &error) != STATUS_OK)
			world_fail(world, "%s", error.text);
	}
	backup_store_close(store);
	world->stats.faults++;
}

static void play_other_copy(struct world *world)
{
	struct backup_crl crl = { .id.number = "1", .der = buffer_copy(bytes_text("a CRL")) };
	uint32_t crls;

	world->backups->targets[TARGET_EU].is_directory = true;
	for (unsigned i = 0; i < world->node_count; i++)
		story_kill(world, i, false);
	for (unsigned i = 0; i < world->node_count; i++)
		story_start(world, i);
	story_wait_ms(world, 10000);
	story_apply_world(world, false, 3);
	story_wait_ms(world, 5000);
	(void)backups_complete(world, true);
	const uint64_t backed_up_epoch = world_newest_map(world)->backup.rules_epoch;

	for (unsigned round = 0; round < 2; round++) {
		story_apply_world(world, round == 0, 3);
		story_wait_ms(world, 8000);
	}
	lose_rules_after(world, backed_up_epoch);
	story_wait_ms(world, 8000);
	struct rules_named named = { .epoch = world_newest_map(world)->backup.rules_epoch };

	stored_backups_each(world, count_named, &named);
	if (named.epoch == backed_up_epoch || named.segments + named.watermarks == 0)
		world_fail(world, "nothing names the new rules: the run does not count");
	for (unsigned i = 0; i < world->node_count; i++)
		node_backup_set_crls(world->nodes[i].node, &crl, 1);
	buffer_unref(crl.der);
	story_wait_ms(world, 3000);
	lose_settings(world);
	story_wait_ms(world, 8000);
	if (archived_rate(world, &crls) != 0 || crls != 1)
		world_fail(world, "the settings were not stored again");
}

/* Stores an object while all nodes are down, so that they start as if they had written it and been reverted. */
static void restart_with_object(struct world *world, bool is_segment, uint64_t ahead_us)
{
	struct sim_target *target = &world->backups->targets[TARGET_EU];
	struct backup_store *store = backup_memory_open(&target->memory);
	const struct cluster_map *map = world_newest_map(world);
	const struct backup_stream *stream = &map->backup.streams[0];
	struct backup_stream_id id = { .number = stream->id };
	const uint64_t epoch = map->epoch + 100, now = world_wall_us(world) << BACKUP_VERSION_SHIFT;
	const uint64_t later = now + (ahead_us << BACKUP_VERSION_SHIFT);
	struct buffer *rules = backup_rules_encode(map);
	struct backup_error error;

	memcpy(id.cluster, map->cluster, sizeof(id.cluster));
	memcpy(id.policy, map_policy_find(map, stream->policy)->name, sizeof(id.policy));
	for (unsigned i = 0; i < world->node_count; i++)
		story_kill(world, i, false);
	const struct backup_name name =
		is_segment ? backup_name_segment(&id, &(struct backup_rect){ 0, UINT64_MAX, later - 1, later }, 0)
			   : backup_name_rules(id.cluster, later, epoch, 0);

	if (backup_blob_put(store, name.text, &target->catalog, &(struct backup_salt){ 0 }, buffer_bytes(rules),
		    &error) != STATUS_OK)
		world_fail(world, "%s", error.text);
	buffer_unref(rules);
	backup_store_close(store);
	story_wait_ms(world, 2000);
	for (unsigned i = 0; i < world->node_count; i++)
		story_start(world, i);
	world->stats.faults++;
	story_wait_ms(world, 10000);
	(void)backups_complete(world, false);
}

static void play_reverted(struct world *world)
{
	(void)backups_complete(world, true);
	const struct backup_stream first = world_newest_map(world)->backup.streams[0];

	restart_with_object(world, true, 500000);
	if (world_newest_map(world)->backup.streams[0].base == first.base)
		world_fail(world, "a backup includes a segment that no log has");
	restart_with_object(world, true, UINT64_C(86400000000));
	const struct backup_stream renewed = world_newest_map(world)->backup.streams[0];

	if (backup_cut_us(renewed.last_cut) > world_wall_us(world) + CLOCK_DOUBT_MARGIN_US)
		world_fail(world, "the name of a segment has raised the versions");
	if (renewed.id == first.id || renewed.base < renewed.id)
		world_fail(world, "a backup is in a stream with changes from the future");
	restart_with_object(world, false, 500000);
	const struct cluster_map *map = world_newest_map(world);

	if (map->backup.streams[0].id == renewed.id ||
		!meta_was_rebuilt_since(first.last, map->backup.streams[0].base) ||
		!meta_was_rebuilt_since(0, map->backup.rules_epoch))
		world_fail(world, "the cluster went on with the stream, IDs or epochs of its lost future");
}

struct slow_bundle {
	struct backup_stream_id stream;
	struct backup_name name; /* Reading it times out. */
	unsigned stored;	 /* Later bundles of the stream. */
};

static enum status withhold_bundle(void *arg, enum backup_call call, const char *text)
{
	struct slow_bundle *slow = arg;
	struct backup_parsed_name name;

	backup_name_parse(text, &name);
	slow->stored += call == BACKUP_CALL_PUT_DONE && name.kind == BACKUP_OBJECT_BUNDLE &&
			backup_stream_id_equal(&name.stream, &slow->stream);
	return call == BACKUP_CALL_GET && strcmp(text, slow->name.text) == 0 ? STATUS_TIMED_OUT : STATUS_OK;
}

static void play_resumed(struct world *world)
{
	struct backup_memory *memory = &world->backups->targets[TARGET_EU].memory;
	struct backup_error error;

	(void)backups_complete(world, true);
	story_wait_ms(world, 20000);
	const struct cluster_map *map = world_newest_map(world);
	const struct backup_stream *stream = &map->backup.streams[0];
	const struct backup_bundle old = { .after = stream->last_cut,
		.through = stream->last_cut + 1,
		.node = UINT64_MAX,
		.series = 1,
		.first = 1,
		.last = 1,
		.head_size = 100 };
	const struct backup_memory usual = *memory;
	struct backup_store *store = backup_memory_open(memory);
	struct slow_bundle slow = { .stream.number = stream->id };

	memcpy(slow.stream.cluster, map->cluster, sizeof(slow.stream.cluster));
	memcpy(slow.stream.policy, map_policy_find(map, stream->policy)->name, sizeof(slow.stream.policy));
	slow.name = backup_name_bundle(&slow.stream, &old);
	for (unsigned i = 0; i < world->node_count; i++)
		story_kill(world, i, false);
	if (backup_store_put(store, slow.name.text, bytes_of((uint8_t[200]){ 0 }, 200), &error) != STATUS_OK)
		world_fail(world, "%s", error.text);
	memory->fault = withhold_bundle;
	memory->fault_arg = &slow;
	for (unsigned i = 0; i < world->node_count; i++)
		story_start(world, i);
	world->stats.faults++;
	story_wait_ms(world, 15000);
	if (slow.stored == 0)
		world_fail(world, "restarted leaders archive nothing until they have read an old bundle");
	if (backup_store_remove(store, slow.name.text, &error) != STATUS_OK)
		world_fail(world, "%s", error.text);
	backup_store_close(store);
	memory->fault = usual.fault;
	memory->fault_arg = usual.fault_arg;
	(void)backups_complete(world, false);
}

struct hidden_policy {
	struct world *world;
	char name[POLICY_NAME_MAX + 2]; /* Between slashes. */
};

static enum status hide_policy(void *arg, enum backup_call call, const char *text)
{
	const struct hidden_policy *hidden = arg;
	const bool commits = world_newest_map(hidden->world)->backup.run.stage == BACKUP_COMMIT;

	return commits && call == BACKUP_CALL_LIST && strstr(text, hidden->name) != NULL ? STATUS_NOT_FOUND : STATUS_OK;
}

static void play_incomplete(struct world *world)
{
	struct backup_memory *memory = &world->backups->targets[TARGET_EU].memory;
	const struct backup_result first = backups_complete(world, true);
	const struct backup_memory usual = *memory;
	const struct cluster_map *map = world_newest_map(world);
	struct hidden_policy hidden = { .world = world };

	snprintf(hidden.name, sizeof(hidden.name), "/%s/", map_policy_find(map, map->backup.streams[0].policy)->name);
	memory->fault = hide_policy;
	memory->fault_arg = &hidden;
	world->stats.faults++;
	backups_request(world, false, 0);
	story_wait_ms(world, 20000);
	memory->fault = usual.fault;
	memory->fault_arg = usual.fault_arg;
	const struct backup_state *state = &world_newest_map(world)->backup;

	if (state->stream_count < 2 || state->streams[0].last != first.id || !state->streams[0].gap)
		world_fail(world, "the incomplete policy has no gap, or is the only one");
	for (const struct backup_stream *at = state->streams + 1; at < state->streams + state->stream_count; at++)
		if (at->last == first.id || at->base != first.id || at->gap)
			world_fail(world, "a healthy policy has no new incremental backup");
	(void)backups_complete(world, false);
}

static const struct scenario scenarios[] = {
	{ "backup-outage", "the target is down while logs are trimmed and all nodes restart; the archive has no gap",
		short_logs, play_outage },
	{ "backup-ranges", "shards split and merge, also while the target is down; the archive has no gap", with_ranges,
		play_ranges },
	{ "backup-dead", "a merge goes on although the target stays down, and a full backup follows", with_ranges,
		play_dead_target },
	{ "backup-moves", "replicas move and start from snapshots; the archive has no gap", short_logs, play_moves },
	{ "backup-idle", "watermarks keep idle shards restorable, and are rare in an idle cluster", without_copy_check,
		play_idle },
	{ "backup-first-merge", "a merge is due while the target fails and the first backup has passed its cut",
		with_ranges, play_merge_after_cut },
	{ "backup-commit-merge", "a merge gives up on a failing target while a backup waits to store its manifest",
		with_ranges, play_merge_during_commit },
	{ "backup-old-base", "a shard that has forgotten the last full backup reports a gap", with_ranges,
		play_gap_with_old_base },
	{ "backup-bundles", "bundles are merged, also while the target fails, and never across a full backup", lan,
		play_bundles },
	{ "backup-scans", "leaders and ranges change during slow scans", with_ranges, play_scans },
	{ "backup-bindings", "keys change their policy during full and incremental backups", with_bindings,
		play_bindings },
	{ "backup-rules", "segments and watermarks wait for the rules that they name", backed_up, play_rules },
	{ "backup-settings", "access rights and CRLs reach the target between backups, and with each one", backed_up,
		play_settings },
	{ "backup-other-copy", "rules and settings that went to another copy of a volume are stored again", backed_up,
		play_other_copy },
	{ "backup-erasure", "erasure leaves no gap while the target works, and meets its deadline when it does not",
		erasing, play_erasure },
	{ "backup-reverted", "a restarted cluster does not continue what a lost future has archived", backed_up,
		play_reverted },
	{ "backup-resumed", "restarted leaders read only the end of the archive", backed_up, play_resumed },
	{ "backup-incomplete", "one policy's objects are missing at the commit; the others are backed up", backed_up,
		play_incomplete },
	{ "backup-skew", "cuts respect real-time order although clocks differ by up to 0.8 s", lan, play_skew },
};
const struct stories stories_backups = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
