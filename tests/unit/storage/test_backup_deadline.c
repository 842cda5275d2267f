/* A target's deadline for erased bytes, which is 80 s here. */
#include "tests/unit/storage/backup_fixture.h"

#include "storage/backup/settings.h"

static struct deadline_policy eu;
static struct backup_deadline deadline;
static struct ancestor parent;

/* Stores the parent's map, in which the target has these settings. */
static void put_parent_settings(bool archive, uint32_t every_s)
{
	struct cluster_map *map =
		cluster_map_init(calloc(1, cluster_map_size(&map_limits_default)), &map_limits_default);

	map->feature_level = FEATURE_FULL_BACKUP;
	map->backup.target_count = 2;
	map->backup.targets[0] = (struct backup_target){ .id = 1, .name = "other", .place = { "eu" }, .revision = 1 };
	map->backup.targets[1] = (struct backup_target){
		.id = 2, .name = "main", .place = { "eu" }, .archive = archive, .revision = 1, .schedule = { every_s }
	};
	map->backup.streams[map->backup.stream_count++] = (struct backup_stream){ .policy = 3, .target = 2, .id = 5 };
	backup_key_fingerprint(&catalog, map->backup.targets[1].fingerprint);
	const struct backup_settings settings = { { 0xbb }, .epoch = 1, .map = backup_rules_encode(map) };

	assert_int_equal(backup_settings_put(store, &catalog, &settings, &error), STATUS_OK);
	buffer_unref(settings.map);
	free(map);
}

static int set_up_deadline(void **state)
{
	eu = (struct deadline_policy){ "eu", .is_taken = true };
	parent = (struct ancestor){ { 0xbb }, .restored_us = US(50), .version = 1, .inventoried = 1 };
	set_up(state);
	put_parent_settings(true, 0);
	return 0;
}

static void prune_by_deadline(unsigned now, struct backup_pin *pin)
{
	const struct backup_prune request = {
		.cluster = { 0xaa }, .now_us = US(now), .pins = pin, .pin_count = pin != NULL, .deadline = &deadline
	};

	deadline = (struct backup_deadline){ 80, { 1, { parent } }, &eu, 1, .needs_full = false };
	assert_int_equal(prune(request), STATUS_OK);
	assert_int_equal(backup_deadline_check_bucket(store, &catalog, &request, &error), STATUS_OK);
}

static void assert_problem(const char *words)
{
	if (!strstr(deadline.problem.text, words))
		fail_msg("the problem is '%s'", deadline.problem.text);
}

static void test_a_deadline_replaces_the_backups_from_before_an_erasure(void **state)
{
	(void)state;
	back_up(10, 0);
	back_up(20, 10);
	eu.base = eu.verified = 10;
	exclude_as(0xdd, 25); /* A drill. */
	prune_by_deadline(500, NULL);
	assert_true(pruned.objects == 0 && !deadline.needs_full && deadline.problem.text[0] == '\0');
	exclude_as(0xaa, 30);
	prune_by_deadline(69, NULL);
	assert_false(deadline.needs_full);
	prune_by_deadline(70, NULL);
	assert_true(deadline.needs_full && deadline.stale_base == 10 && deadline.problem.text[0] == '\0');
	back_up(80, 0);
	eu.base = 80;
	prune_by_deadline(90, NULL);
	assert_true(pruned.objects == 0 && !deadline.needs_full);
	assert_problem("complete and verified");
	eu.verified = 80;
	prune_by_deadline(89, NULL);
	assert_int_equal(pruned.objects, 0);
	prune_by_deadline(90, &(struct backup_pin){ { 0xaa }, 20, 7 });
	assert_true(has_backup(20));
	assert_problem("restore 7");
	assert_int_equal(deadline.late_since_us, 0);
	prune_by_deadline(110, NULL);
	assert_int_equal(deadline.late_since_us, US(30 + 80));
	assert_string_equal(deadline.problem.text, "");
	prune_by_deadline(111, NULL);
	assert_int_equal(deadline.late_since_us, 0);
	assert_string_equal(holders_at(30), "");
	assert_true(has_backup(80) && verify() == 0);
}

static void test_a_deadline_keeps_the_only_backup_of_a_policy(void **state)
{
	(void)state;
	back_up(10, 0);
	exclude_as(0xaa, 30);
	eu.is_taken = false;
	prune_by_deadline(200, NULL);
	assert_true(has_backup(10) && !deadline.needs_full);
	assert_problem("has no later one");
	eu.elsewhere_cut = VERSION(40);
	prune_by_deadline(200, NULL);
	assert_int_equal(pruned.deleted_count, 1);
}

static void test_a_deadline_prunes_ancestors_but_no_stranger(void **state)
{
	(void)state;
	stream.cluster[0] = 0xcc;
	back_up(10, 0);
	stream.cluster[0] = 0xbb;
	back_up(40, 0);
	const struct backup_name unfinished = chunk(45, ALL, 44, START, 1);

	stream.cluster[0] = 0xaa;
	exclude_as(0xaa, 20); /* The parent's clock was ahead. */
	back_up(80, 0);
	eu.base = eu.verified = 80;
	eu.is_missing = true;
	prune_by_deadline(200, NULL);
	assert_int_equal(pruned.foreign, 2);
	eu.is_missing = false;
	parent.restored_us = US(39); /* It is still running. */
	prune_by_deadline(200, NULL);
	assert_true(pruned.foreign == 2 && exists(unfinished));
	parent.restored_us = US(50);
	prune_by_deadline(200, NULL);
	assert_problem("cc000000-10 is of an unrelated cluster");
	assert_string_equal(holders_at(20), "cc000000-10 ");
	assert_int_equal(verify(), 0);
}

static void test_a_deadline_leaves_an_ancestor_that_still_archives(void **state)
{
	(void)state;
	stream.cluster[0] = 0xbb;
	back_up(40, 0);
	memory.now_us = US(51);
	watermark(ALL, 40, 51);
	memory.now_us = 0;
	stream.cluster[0] = 0xaa;
	exclude_as(0xaa, 60);
	back_up(80, 0);
	eu.base = eu.verified = 80;
	prune_by_deadline(200, NULL);
	assert_int_equal(pruned.objects, 0);
	assert_problem("bb000000-40 is of an earlier cluster that has written to the target since");
}

static void test_a_deadline_waits_for_the_next_backup_of_an_ancestor_without_archive(void **state)
{
	(void)state;
	stream.cluster[0] = 0xbb;
	back_up(40, 0);
	stream.cluster[0] = 0xaa;
	exclude_as(0xaa, 60);
	back_up(80, 0);
	eu.base = eu.verified = 80;
	put_parent_settings(false, 0);
	prune_by_deadline(5000, NULL);
	assert_int_equal(pruned.objects, 0);
	assert_problem("bb000000-40 is of an earlier cluster that may still run");
	memory.now_us = US(51);
	put_parent_settings(false, 100);
	prune_by_deadline(5000, NULL);
	assert_int_equal(pruned.objects, 0);
	assert_problem("has written to the target since");
	memory.now_us = 0;
	put_parent_settings(false, 100);
	prune_by_deadline(119, NULL);
	assert_string_equal(deadline.problem.text, "");
	prune_by_deadline(50 + 2 * 100 + 39, NULL);
	assert_int_equal(pruned.objects, 0);
	assert_problem("bb000000-40 stays until its cluster has missed two scheduled backups");
	prune_by_deadline(50 + 2 * 100 + 40, NULL);
	assert_string_equal(holders_at(60), "");
}

static enum status fail_to_read_settings(void *status, enum backup_call call, const char *name)
{
	const struct backup_name prefix = backup_settings_prefix(parent.cluster);

	return call == BACKUP_CALL_GET && strstr(name, prefix.text) == name ? *(enum status *)status : STATUS_OK;
}

static void test_a_deadline_keeps_the_backups_of_an_ancestor_with_unreadable_settings(void **state)
{
	enum status failures[] = { STATUS_DENIED, STATUS_TOO_LARGE };

	(void)state;
	stream.cluster[0] = 0xbb;
	back_up(40, 0);
	stream.cluster[0] = 0xaa;
	exclude_as(0xaa, 60);
	back_up(80, 0);
	eu.base = eu.verified = 80;
	memory.fault = fail_to_read_settings;
	for (size_t i = 0; i < sizeof(failures) / sizeof(failures[0]); i++) {
		memory.fault_arg = &failures[i];
		prune_by_deadline(5000, NULL);
		assert_int_equal(pruned.objects, 0);
		assert_problem("bb000000-40 is of an earlier cluster that may still run");
	}
}

static void test_a_deadline_keeps_what_an_idle_ancestor_scanned_after_its_erasure(void **state)
{
	(void)state;
	stream.cluster[0] = 0xbb;
	back_up(10, 0);
	exclude_as(0xbb, 15);
	chunk(40, ALL, 15, START, END); /* The erasure is the shard's last version. */
	segment(ALL, 10, 40);
	assert_int_equal(commit(40, 0, 40), STATUS_OK);
	back_up(50, 40);
	stream.cluster[0] = 0xaa;
	back_up(80, 0);
	eu.base = eu.verified = 80;
	prune_by_deadline(89, NULL); /* An idle ancestor may yet write a watermark. */
	assert_int_equal(pruned.objects, 0);
	prune_by_deadline(90, NULL);
	stream.cluster[0] = 0xbb;
	assert_true(!has_backup(10) && has_backup(40) && has_backup(50));
	prune_by_deadline(200, NULL);
	assert_true(verify() == 0 && deadline.late_since_us == 0);
	assert_string_equal(deadline.problem.text, "");
}

/* The cluster in between may have left out a policy, or this one may have created another of the same name. */
static void test_a_deadline_keeps_the_backups_of_an_ancestor_without_inventory(void **state)
{
	static const char *const names[] = { "us", "eu" };

	(void)state;
	stream.cluster[0] = 0xbb;
	back_up(10, 0);
	stream.cluster[0] = 0xaa;
	exclude_as(0xaa, 20);
	back_up(80, 0);
	eu.base = eu.verified = 80;
	parent.version = parent.inventoried = 0;
	for (size_t i = 0; i < 2; i++) {
		snprintf(eu.name, sizeof(eu.name), "%s", names[i]);
		prune_by_deadline(200, NULL);
		assert_int_equal(pruned.objects, 0);
		assert_problem("bb000000-10 is of an earlier cluster that may be only partly restored");
	}
	parent.inventoried = 1;
	prune_by_deadline(200, NULL);
	assert_string_equal(holders_at(20), "");
}

static void test_a_deadline_names_what_the_bucket_keeps(void **state)
{
	(void)state;
	prune_with_versions(US(5000));
	eu.base = eu.verified = 40;
	exclude_as(0xaa, 22);
	prune_by_deadline(101, NULL);
	assert_string_equal(deadline.problem.text, "");
	prune_by_deadline(102, NULL);
	assert_problem("Object Lock keeps old versions");
	versioned.bucket.lock_days = 1;
	prune_by_deadline(30, NULL);
	assert_problem("for 1 day;");
	versioned.bucket.may_delete = false;
	prune_by_deadline(30, NULL);
	assert_problem("s3:DeleteObjectVersion");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			test_a_deadline_replaces_the_backups_from_before_an_erasure, set_up_deadline, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_deadline_keeps_the_only_backup_of_a_policy, set_up_deadline, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_deadline_prunes_ancestors_but_no_stranger, set_up_deadline, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_deadline_keeps_the_backups_of_an_ancestor_without_inventory, set_up_deadline, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_deadline_leaves_an_ancestor_that_still_archives, set_up_deadline, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_deadline_waits_for_the_next_backup_of_an_ancestor_without_archive, set_up_deadline,
			tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_deadline_keeps_the_backups_of_an_ancestor_with_unreadable_settings, set_up_deadline,
			tear_down),
		cmocka_unit_test_setup_teardown(test_a_deadline_keeps_what_an_idle_ancestor_scanned_after_its_erasure,
			set_up_deadline, tear_down),
		cmocka_unit_test_setup_teardown(
			test_a_deadline_names_what_the_bucket_keeps, set_up_deadline, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
