/* What a prune deletes and keeps, old versions of objects included. */
#include "tests/unit/storage/backup_fixture.h"

#include "storage/backup/twins.h"

static void two_chains(void)
{
	back_up(10, 0);
	back_up(20, 10);
	back_up(30, 10);
	back_up(40, 0);
	back_up(50, 40);
}

static void test_prune_keeps_what_the_period_needs(void **state)
{
	struct backup_name old_rules = rules(1), active_rules = rules(33);
	(void)state;
	two_chains();
	size_t count = memory.count;

	assert_int_equal(prune((struct backup_prune){ .now_us = US(1000), .keep_us = 1, .dry_run = true }), STATUS_OK);
	assert_true(pruned.deleted_count == 3 && memory.count == count);
	assert_int_equal(prune_before(35), STATUS_OK); /* Second 35 can be restored only from the first base. */
	assert_true(has_backup(10) && !has_backup(20) && has_backup(30) && exists(old_rules));
	assert_int_equal(verify(), 0);
	assert_int_equal(prune_before(999), STATUS_OK);
	assert_true(has_backup(40) && has_backup(50) && exists(active_rules));
	assert_int_equal(memory.count, 8);
	assert_int_equal(verify(), 0);
}

static void test_prune_deletes_clock_marks_before_the_oldest_base(void **state)
{
	const struct backup_name before = backup_name_clock_mark(&stream, (struct clock_doubt){ US(11), US(19), true });
	const struct backup_name across = backup_name_clock_mark(&stream, (struct clock_doubt){ US(11), US(20), true });

	(void)state;
	back_up(10, 0);
	back_up(20, 0);
	assert_int_equal(backup_store_put(store, before.text, bytes_text(""), &error), STATUS_OK);
	assert_int_equal(backup_store_put(store, across.text, bytes_text(""), &error), STATUS_OK);
	assert_int_equal(prune_before(15), STATUS_OK);
	assert_true(has_backup(10) && exists(before) && exists(across));
	assert_int_equal(prune_before(999), STATUS_OK);
	assert_true(!has_backup(10) && !exists(before) && exists(across));
}

static void test_prune_collects_only_ended_backups(void **state)
{
	(void)state;
	back_up(10, 0);
	struct backup_name failed = chunk(20, ALL, 15, START, 1), running = chunk(30, ALL, 25, START, 1);
	struct backup_name newer_than_the_map = chunk(100, ALL, 35, START, 1);
	struct backup_name unknown = put_object((struct backup_name){ "data/aa000000000000000000000000000000/x" }, 0);

	stream.number = 4;
	struct backup_name ended_stream = segment(ALL, 1, 2);

	stream.number = live_stream = 31;
	struct backup_name new_stream = segment(ALL, 1, 2);

	assert_int_equal(prune((struct backup_prune){ .running = 30 }), STATUS_OK);
	assert_false(exists(failed) || exists(ended_stream));
	assert_true(exists(running) && exists(newer_than_the_map) && exists(unknown) && exists(new_stream));
	assert_int_equal(verify(), 0);
}

static void test_prune_keeps_the_backups_of_a_twin_target(void **state)
{
	struct cluster_map *map =
		cluster_map_init(calloc(1, cluster_map_size(&map_limits_default)), &map_limits_default);
	uint64_t twin = 1, last = 30;

	(void)state;
	map->feature_level = FEATURE_BACKUP;
	map->backup.target_count = map->backup.stream_count = 2;
	map->backup.targets[0] = (struct backup_target){ .id = twin, .name = "long", .place = { "eu" }, .revision = 1 };
	map->backup.targets[1] = (struct backup_target){ .id = 2, .name = "short", .place = { "eu" }, .revision = 1 };
	map->backup.streams[0] = (struct backup_stream){ .policy = 3, .target = twin, .id = 4 };
	map->backup.streams[1] = (struct backup_stream){ .policy = 3, .target = 2, .id = 5 };
	manifest_map = map;
	for (unsigned id = 10; id <= 40; id += 10) {
		stream.number = id == 20 || id == 30 ? 5 : 4;
		back_up(id, 0);
	}
	assert_int_equal(prune((struct backup_prune){ .now_us = US(1000),
				 .keep_us = 1,
				 .last_backups = &last,
				 .last_backup_count = 1,
				 .twins = &twin,
				 .twin_count = 1 }),
		STATUS_OK);
	assert_true(has_backup(10) && !has_backup(20) && has_backup(30) && has_backup(40));
	free(map);
}

static bool is_dismissed(struct backup_store *other, uint64_t target, uint64_t last_backup)
{
	uint64_t twin_stream = 7, twins[] = { 1 }, streams[] = { twin_stream }, own_last = 10;
	const struct backup_twin twin = { twins[0], other, last_backup, &twin_stream, 1 };
	struct backup_prune request = { .cluster = { 0xaa },
		.streams = streams,
		.stream_count = 1,
		.last_backups = &own_last,
		.last_backup_count = 1,
		.twins = twins,
		.twin_count = 1 };
	atomic_uint reads = 0;

	if (backup_twin_has_left_data(store, target, &twin, request.cluster))
		backup_twin_dismiss_if_separate(store, &twin, &request, &reads);
	assert_int_equal(request.stream_count, request.twin_count);
	return request.twin_count == 0;
}

static void test_only_a_differing_manifest_proves_a_twin_separate(void **state)
{
	struct backup_memory other_memory = { 0 };
	struct backup_store *other = backup_memory_open(&other_memory);
	const uint64_t later_target = stream.number + 1;

	(void)state;
	back_up(10, 0);
	assert_int_equal(backup_store_put(store, BACKUP_IDENTITY_NAME, bytes_text("x"), &error), STATUS_OK);
	assert_false(is_dismissed(store, later_target, 10));
	assert_false(is_dismissed(store, later_target, 20)); /* The twin's last backup was deleted by its ID. */
	assert_false(is_dismissed(other, later_target, 10)); /* Its volume is not mounted. */
	assert_int_equal(backup_store_put(other, BACKUP_IDENTITY_NAME, bytes_text("x"), &error), STATUS_OK);
	assert_true(is_dismissed(other, later_target, 0));
	assert_false(is_dismissed(other, stream.number - 1, 0)); /* Nothing is inherited. */
	backup_store_close(other);
	backup_memory_clear(&other_memory);
}

static void test_a_backup_of_fenced_nodes_is_not_the_newest(void **state)
{
	const uint64_t rebuilt = META_REBUILD_JUMP + 20;
	struct backup_prune request = { .cluster = { 0xaa }, .id_next = rebuilt + 1, .now_us = US(1000), .keep_us = 1 };

	(void)state;
	back_up(10, 0);
	back_up(30, 0);
	stream.number = rebuilt - 1;
	chunk(rebuilt, ALL, 15, START, END);
	segment(ALL, 10, 20);
	assert_int_equal(commit(rebuilt, 0, 20), STATUS_OK);
	assert_int_equal(backup_prune(store, &catalog, &request, &pruned, &error), STATUS_OK);
	free(pruned.deleted);
	assert_true(has_backup(rebuilt) && !has_backup(10) && !has_backup(30));
	assert_int_equal(verify(), 0);
}

static void test_verify_reports_a_lost_last_backup_unless_it_was_pruned(void **state)
{
	(void)state;
	back_up(10, 0);
	back_up(20, 0);
	last_base = 20;
	assert_int_equal(verify(), 0);
	assert_int_equal(prune((struct backup_prune){ .label = "20" }), STATUS_OK);
	assert_int_equal(verify(), 0);
	back_up(30, 0);
	last_base = 30;
	erase(backup_name_manifest(stream.cluster, 30));
	assert_int_equal(verify(), 1);
	assert_non_null(strstr(verified.problems[0].text, "-30, with policy eu, is missing"));
}

static const struct backup_store_ops *complete_ops;
static uint64_t first_unlisted; /* Listings lack the manifests with this ID or a higher one. */

struct lagging_visit {
	backup_entry_fn *visit;
	void *arg;
};

static enum status visit_unless_late(void *arg, const struct backup_entry *entry, struct backup_error *failure)
{
	const struct lagging_visit *inner = arg;
	struct backup_parsed_name name;

	backup_name_parse(entry->name, &name);
	if (name.kind == BACKUP_OBJECT_MANIFEST && name.backup >= first_unlisted)
		return STATUS_OK;
	return inner->visit(inner->arg, entry, failure);
}

static enum status list_with_lag(struct backup_store *listed, const char *prefix, const char *after,
	backup_entry_fn *visit, void *arg, struct backup_error *failure)
{
	return complete_ops->list(
		listed, prefix, after, visit_unless_late, &(struct lagging_visit){ visit, arg }, failure);
}

static void test_prune_survives_a_lagging_listing(void **state)
{
	struct backup_store_ops lagging = *store->ops;
	uint64_t last = 30;

	(void)state;
	back_up(10, 0);
	back_up(20, 0);
	back_up(30, 20);
	const struct backup_name failed = chunk(40, ALL, 35, START, 1);

	complete_ops = store->ops;
	lagging.list = list_with_lag;
	store->ops = &lagging;
	first_unlisted = 20;
	assert_fails(
		prune((struct backup_prune){ 0 }), STATUS_CONFLICT, "-20 exists, but the target's listing lacks it");
	assert_int_equal(prune((struct backup_prune){ .last_backups = &last, .last_backup_count = 1 }), STATUS_OK);
	assert_true(pruned.kept == 3 && !exists(failed));
	first_unlisted = 30;
	assert_fails(prune((struct backup_prune){ .label = "20", .last_backups = &last, .last_backup_count = 1 }),
		STATUS_CONFLICT, "builds on");
	store->ops = complete_ops;
	assert_int_equal(verify(), 0);
}

static struct backup_old_versions old;

static enum status prune_old_versions(bool dry_run)
{
	return backup_old_versions_prune(
		store, &catalog, &(struct backup_prune){ .now_us = US(1000), .dry_run = dry_run }, &old, &error);
}

static void test_a_prune_deletes_only_its_own_old_versions(void **state)
{
	const struct backup_name name = prune_with_versions(0);
	(void)state;
	for (unsigned i = 0; i < BACKUP_BATCH_MAX + 5; i++) {
		watermark(ALL, 40, 41);
		erase(chunk(30, ALL, 25, i + 1, END));
	}
	versioned_add("data/holiday.mp4", 1, false);
	versioned_add("data/holiday.mp4", 0, true);
	assert_int_equal(prune_old_versions(true), STATUS_OK);
	const uint64_t predicted = old.removed_bytes;

	assert_int_equal(versioned_count(name.text), 3);
	assert_int_equal(prune_old_versions(false), STATUS_OK);
	assert_true(old.removed_bytes == predicted && old.remaining == 0 && old.obstacle == BACKUP_OBSTACLE_NONE);
	assert_int_equal(versioned_count(""), memory.count + 2);
	assert_int_equal(versioned_count("data/holiday.mp4"), 2);
}

static void test_a_locked_version_keeps_its_delete_marker(void **state)
{
	const struct backup_name name = prune_with_versions(US(5000));
	(void)state;
	assert_int_equal(prune_old_versions(false), STATUS_OK);
	assert_int_equal(old.remaining, 6); /* With both copies of the exclusion index. */
	assert_true(old.removed_bytes == 0 && old.obstacle == BACKUP_OBSTACLE_OBJECT_LOCK);
	assert_int_equal(old.until_us, US(5000));
	assert_int_equal(versioned_count(name.text), 3);
	versioned_find(name.text, "1")->locked_until_us = US(999);
	assert_int_equal(prune_old_versions(false), STATUS_OK);
	assert_true(old.obstacle == BACKUP_OBSTACLE_UNKNOWN && old.until_us == 0);
	versioned_find(name.text, "1")->locked_until_us = BACKUP_LOCKED_INDEFINITELY;
	for (unsigned i = 0; i < 2 * BACKUP_LOCK_SAMPLES; i++)
		watermark(ALL, 40, 41);
	assert_int_equal(prune_old_versions(false), STATUS_OK);
	assert_true(old.obstacle == BACKUP_OBSTACLE_LEGAL_HOLD && old.until_us == 0);
}

static void test_versions_that_could_repair_a_backup_stay(void **state)
{
	(void)state;
	prune_with_versions(0);
	const struct backup_name needed[] = { chunk(40, ALL, 35, START, END), segment(ALL, 30, 40) };

	erase(needed[0]);
	erase(needed[1]);
	assert_int_equal(prune_old_versions(false), STATUS_OK);
	assert_true(old.spared == 4 && versioned_count(needed[0].text) == 3 && versioned_count(needed[1].text) == 3);
	erase(backup_name_manifest(stream.cluster, 40));
	erase((struct backup_name){ BACKUP_IDENTITY_NAME });
	assert_fails(prune_old_versions(false), STATUS_CONFLICT, "identity object was deleted");
	assert_int_equal(versioned_count(needed[0].text), 3);
}

static void test_a_suspended_bucket_keeps_the_version_that_a_write_replaces(void **state)
{
	const struct backup_name name = backup_name_watermark(&stream, 1);
	(void)state;
	prune_with_versions(0);
	versioned.bucket.suspended = true;
	watermark(ALL, 40, 41);
	strcpy(versioned.versions[versioned.count - 1].id, "null");
	watermark(ALL, 40, 42);
	assert_int_equal(prune_old_versions(false), STATUS_OK);
	assert_int_equal(versioned_count(name.text), 2);
}

static void test_only_a_current_policy_keeps_its_newest_backup(void **state)
{
	(void)state;
	stream = (struct backup_stream_id){ { 0xaa }, "deleted", 3 };
	back_up(10, 0);
	stream = (struct backup_stream_id){ { 0xaa }, "us", 4 };
	back_up(20, 0);
	stream = (struct backup_stream_id){ { 0xaa }, "deleted-later", 6 };
	back_up(30, 0);
	assert_int_equal(prune_before(999), STATUS_OK);
	assert_true(!has_backup(10) && has_backup(20) && has_backup(30) && memory.count == 8);
}

static void test_prune_keeps_what_a_restore_reads(void **state)
{
	struct backup_pin pins[] = { { { 0xaa }, 20, .restore = 77 }, { { 0xbb }, 30, .restore = 78 } };
	(void)state;
	two_chains();
	assert_fails(prune((struct backup_prune){ .label = "20", .pins = pins, .pin_count = 2 }), STATUS_CONFLICT,
		"restore cancel 77");
	assert_int_equal(prune((struct backup_prune){ .now_us = US(1000), .keep_us = 1, .pins = pins, .pin_count = 2 }),
		STATUS_OK);
	assert_true(has_backup(10) && has_backup(20) && !has_backup(30));
	assert_int_equal(verify(), 0);
}

static void test_prune_deletes_no_backup_at_a_shut_gate(void **state)
{
	struct backup_prune_gate gate = { 0 };
	(void)state;
	two_chains();
	assert_int_equal(prune((struct backup_prune){ .gate = &gate }), STATUS_OK);
	assert_int_equal(prune((struct backup_prune){ .label = "20", .dry_run = true, .gate = &gate }), STATUS_OK);
	assert_false(gate.refused);
	gate.passed = false;
	assert_fails(prune((struct backup_prune){ .label = "20", .gate = &gate }), STATUS_CONFLICT, "run it again");
	assert_true(gate.refused && !gate.passed && has_backup(20));
	gate.open = true;
	assert_int_equal(prune((struct backup_prune){ .label = "20", .gate = &gate }), STATUS_OK);
	assert_true(gate.passed && !has_backup(20));
}

static void test_prune_by_id(void **state)
{
	(void)state;
	two_chains();
	assert_fails(prune((struct backup_prune){ .label = "10" }), STATUS_CONFLICT, "aa000000-30 builds on");
	assert_fails(prune((struct backup_prune){ .label = "11" }), STATUS_NOT_FOUND, "no backup 11");
	assert_fails(prune((struct backup_prune){ .label = "50", .running = 60 }), STATUS_CONFLICT, "running backup");
	assert_int_equal(prune((struct backup_prune){ .label = "aa000000-20" }), STATUS_OK);
	assert_true(!has_backup(20) && pruned.objects == 1 && verify() == 0);

	backup_memory_find(&memory, backup_name_manifest(stream.cluster, 40).text)->content->size--;
	assert_fails(prune_before(999), STATUS_CORRUPT, "domctl backup prune aa000000-40");
	assert_true(has_backup(10));
	assert_int_equal(prune((struct backup_prune){ .label = "40" }), STATUS_OK);
	assert_int_equal(verify(), 0);
}

static void test_other_clusters_go_only_by_id(void **state)
{
	(void)state;
	back_up(10, 0);
	size_t own = memory.count;

	stream.cluster[0] = 0xbb;
	back_up(10, 0);
	back_up(20, 0);
	struct backup_name perhaps_running = chunk(30, ALL, 25, START, 1);

	assert_int_equal(prune_before(999), STATUS_OK);
	assert_true(pruned.objects == 0 && pruned.kept == 1 && pruned.foreign == 2);
	assert_fails(prune((struct backup_prune){ .label = "10" }), STATUS_INVALID, "several clusters");
	assert_int_equal(prune((struct backup_prune){ .label = "bb000000-10" }), STATUS_OK);
	assert_int_equal(prune((struct backup_prune){ .label = "bb000000-20" }), STATUS_OK);
	assert_true(exists(perhaps_running) && memory.count == own + 1 && verify() == 0);
}

static void test_another_clusters_backup_keeps_every_exclusion(void **state)
{
	const struct backup_name batch = put_object(exclusion_object_name((struct exclusion_object){ 1, 1 }, 0), 0);

	(void)state;
	stream.cluster[0] = 0xbb;
	back_up(200000, 0);
	assert_int_equal(prune((struct backup_prune){ .now_us = US(300000) }), STATUS_OK);
	assert_true(exists(batch));
	assert_int_equal(prune((struct backup_prune){ .label = "bb000000-200000", .now_us = US(300000) }), STATUS_OK);
	assert_int_equal(prune((struct backup_prune){ .now_us = US(300000) }), STATUS_OK);
	assert_false(exists(batch));
}

static void test_old_versions_of_merged_exclusions_go(void **state)
{
	bool changed;

	(void)state;
	prune_with_versions(0);
	for (unsigned i = 0; i < EXCLUSION_MERGE_MIN; i++)
		exclude_as(0xaa, 50 + i);
	assert_int_equal(exclusions_merge(store, &catalog, &salt, VERSION(60), &changed, &error), STATUS_OK);
	assert_int_equal(prune_old_versions(false), STATUS_OK);
	assert_int_equal(versioned_count("exclusions/"), 1);
}

static enum status fail_nth(void *arg, enum backup_call call, const char *name)
{
	(void)call;
	(void)name;
	return --*(int *)arg == 0 ? STATUS_IO : STATUS_OK;
}

static void test_a_failure_at_any_call_leaves_sound_backups(void **state)
{
	int left = 0;

	for (int n = 1; left <= 0; n++) {
		tear_down(state);
		set_up(state);
		two_chains();
		segment(ALL, 50, 70);
		chunk(70, ALL, 65, START, END);
		left = n;
		memory.fault = fail_nth;
		memory.fault_arg = &left;
		enum status status = commit(60, 50, 60);

		if (status == STATUS_OK)
			status = commit(70, 0, 70);
		if (status == STATUS_OK)
			status = prune_before(45);
		memory.fault = NULL;
		assert_int_equal(status, left > 0 ? STATUS_OK : STATUS_IO);
		assert_true(has_backup(40) && has_backup(50) && verify() == 0);
		assert_int_equal(prune_before(45), STATUS_OK);
		assert_true(!has_backup(10) && verify() == 0);
	}
}

static void test_retention_goes_by_the_clock(void **state)
{
	const struct backup_prune request = {
		.cluster = { 0xaa }, .id_next = 9000, .now_us = US(900), .keep_us = US(100)
	};

	(void)state;
	memory.now_us = US(100);
	back_up(4000, 0);
	memory.now_us = US(200);
	back_up(4010, 0);
	assert_int_equal(backup_prune(store, &catalog, &request, &pruned, &error), STATUS_OK);
	assert_int_equal(pruned.deleted_count, 1);
	assert_false(exists(backup_name_manifest(stream.cluster, 4000)));
	free(pruned.deleted);
}

static void test_prune_judges_a_bundle_by_its_segments(void **state)
{
	(void)state;
	chunk(10, ALL, 5, START, END);
	bundle(1, 0, 0, 10, 10);
	assert_int_equal(commit(10, 0, 10), STATUS_OK);
	/* The upper half is scanned first, and the lower one after its change at second 25. */
	chunk(30, UPPER, 20, START, END);
	chunk(30, LOWER, 26, START, END);
	const struct backup_name before = bundle(1, 1, 10, 25, 25), during = bundle(3, 0, 25, 28, 28);
	const struct backup_name sealing = bundle(3, 1, 28, 31, 31);

	assert_int_equal(commit(30, 0, 30), STATUS_OK);
	assert_int_equal(prune_before(500), STATUS_OK);
	assert_true(!has_backup(10) && !exists(before) && exists(during) && exists(sealing));
	assert_int_equal(verify(), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_prune_keeps_what_the_period_needs),
		TEST(test_prune_deletes_clock_marks_before_the_oldest_base),
		TEST(test_prune_collects_only_ended_backups),
		TEST(test_prune_keeps_the_backups_of_a_twin_target),
		TEST(test_only_a_differing_manifest_proves_a_twin_separate),
		TEST(test_a_backup_of_fenced_nodes_is_not_the_newest),
		TEST(test_verify_reports_a_lost_last_backup_unless_it_was_pruned),
		TEST(test_prune_survives_a_lagging_listing),
		TEST(test_a_prune_deletes_only_its_own_old_versions),
		TEST(test_a_locked_version_keeps_its_delete_marker),
		TEST(test_versions_that_could_repair_a_backup_stay),
		TEST(test_a_suspended_bucket_keeps_the_version_that_a_write_replaces),
		TEST(test_only_a_current_policy_keeps_its_newest_backup),
		TEST(test_prune_keeps_what_a_restore_reads),
		TEST(test_prune_deletes_no_backup_at_a_shut_gate),
		TEST(test_prune_by_id),
		TEST(test_other_clusters_go_only_by_id),
		TEST(test_another_clusters_backup_keeps_every_exclusion),
		TEST(test_old_versions_of_merged_exclusions_go),
		TEST(test_a_failure_at_any_call_leaves_sound_backups),
		TEST(test_retention_goes_by_the_clock),
		TEST(test_prune_judges_a_bundle_by_its_segments),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
