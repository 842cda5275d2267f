/* What a restored cluster still lacks: replication/meta/backup/inventory.h. */
#include "tests/unit/replication/inventory_fixture.h"

static void test_it_empties_as_targets_and_policies_return(void **state)
{
	(void)state;
	adopt(map, lost);
	map = reopened(map);
	assert_int_equal(map->inventory->target_count, 1);
	assert_string_equal(inventory_target_by_name(map, "us")->url, "file:///us");
	restore("eu", lost);
	assert_false(inventory_policy_is_unrestored(map, "eu"));
	assert_true(inventory_policy_is_unrestored(map, "us"));
	assert_int_equal(inventory_holders_of(map, "eu"), 0);
	assert_int_equal(inventory_holders_of(map, "us"), 1);
	assert_int_equal(inventory_holders_of(map, "new"), 1);
	accept(map, adding_store("moved", "us/us-east-1", US_STORE));
	assert_int_equal(inventory_holders_of(map, "us"), 0);
	assert_false(inventory_is_empty(map));
	restore("us", lost);
	assert_true(inventory_is_empty(map));
}

/* Creates a policy without bindings, and asks whether it may be deleted. */
static struct meta_result try_deleting(const char *name, const char *store_in)
{
	struct policy policy = policy_of(name, store_in, 1, SPREAD_ZONE);
	struct change change = { .kind = CHANGE_POLICY_DELETE, .dry_run = true };

	assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status, STATUS_OK);
	snprintf(change.deleted_policy, sizeof(change.deleted_policy), "%s", name);
	return apply(map, &change);
}

static void test_a_policy_without_an_heir_stays_while_its_target_is_absent(void **state)
{
	(void)state;
	adopt(map, lost);
	assert_int_equal(try_deleting("eu", "eu").status, STATUS_OK);
	assert_refused(try_deleting("us", "us"), STATUS_CONFLICT, "target us is not attached");
	accept(map, adding_store("us", "us/us-east-1", US_STORE));
	assert_int_equal(try_deleting("us", "us").status, STATUS_OK);
}

static void test_the_last_heir_stays_while_a_deleted_policys_target_is_absent(void **state)
{
	struct change deletion = { .kind = CHANGE_POLICY_DELETE, .deleted_policy = "us" };
	struct policy heir = policy_of("heir", "us", 1, SPREAD_ZONE);

	(void)state;
	assert_int_equal(apply_rules(lost, &heir, 1, NULL, 0).status, STATUS_OK);
	adopt(map, lost);
	for (uint32_t i = 0; i < map->inventory->policy_count; i++) {
		struct inherited_policy *inherited = &map->inventory->policies[i];

		inherited->unrestored = false;
		inherited->holders = strcmp(inherited->name, "us") == 0;
	}
	assert_int_equal(try_deleting("us", "us").status, STATUS_CONFLICT);
	assert_int_equal(try_deleting("heir", "us").status, STATUS_OK);
	assert_int_equal(apply(map, &deletion).status, STATUS_OK);
	assert_refused(try_deleting("heir", "us"), STATUS_CONFLICT, "target us is not attached");
}

static void test_a_target_gets_its_records_again_only_on_request(void **state)
{
	struct backup_change again = adding_store("eu", "eu/de", EU_STORE);

	(void)state;
	accept(map, again);
	assert_int_equal(backup_target_by_name(&map->backup, "eu")->times_readded, 0);
	again.add_target.resend_records = true;
	accept(map, again);
	accept(map, again);
	assert_int_equal(backup_target_by_name(&map->backup, "eu")->times_readded, 2);
}

static void test_a_policy_with_an_heir_goes_while_its_target_is_absent(void **state)
{
	(void)state;
	adopt(map, lost);
	assert_int_equal(try_deleting("heir", "us").status, STATUS_CONFLICT);
	assert_int_equal(try_deleting("us", "us").status, STATUS_OK);
}

static bool keeps_records(const struct cluster_map *in)
{
	return removed_targets_need_records(&in->inventory->removed);
}

static bool has_lost_erasures(const struct cluster_map *in, uint8_t store, uint64_t began_us)
{
	const struct backup_change change = adding_store("any", "us", store);
	const struct backup_target target = backup_addition_target(&change.add_target);

	return removed_target_lost_erasures(&in->inventory->removed, &target, began_us << BACKUP_VERSION_SHIFT);
}

static void test_a_removed_target_is_remembered_until_it_is_writable_again(void **state)
{
	struct backup_change again = adding_store("renamed", "us/us-east-1", US_STORE);

	(void)state;
	accept(map, naming(BACKUP_REMOVE_TARGET, "eu"));
	assert_false(keeps_records(map)); /* It never had a backup. */
	accept(lost, naming(BACKUP_REMOVE_TARGET, "us"));
	assert_refused(submit(lost, naming(BACKUP_REMOVE_TARGET, "us")), STATUS_NOT_FOUND, "no backup target");
	accept(lost, adding_store("us", "us/us-east-1", OTHER_STORE));
	lost = reopened(lost);
	assert_true(keeps_records(lost));
	again.add_target.fingerprint[0] = ROTATED;
	again.add_target.read_only = true;
	accept(lost, again);
	assert_true(keeps_records(lost));
	accept(lost, naming(BACKUP_REMOVE_TARGET, "renamed"));
	again.add_target.read_only = false;
	accept(lost, again);
	assert_int_equal(lost->inventory->removed.count, 0);
}

static void test_a_target_that_stays_under_another_name_is_not_remembered(void **state)
{
	(void)state;
	accept(lost, adding_store("moved", "us/us-east-1", US_STORE));
	accept(lost, naming(BACKUP_REMOVE_TARGET, "us"));
	assert_int_equal(lost->inventory->removed.count, 0);
}

static void test_only_a_removed_target_can_be_forgotten(void **state)
{
	(void)state;
	assert_refused(submit(lost, naming(BACKUP_FORGET_TARGET, "us")), STATUS_NOT_FOUND, "removed target us");
	accept(lost, naming(BACKUP_REMOVE_TARGET, "us"));
	accept(lost, naming(BACKUP_FORGET_TARGET, "us"));
	assert_false(keeps_records(lost));
	assert_true(has_lost_erasures(lost, US_STORE, NOON));
}

static void test_a_full_list_of_removed_targets_distrusts_old_backups(void **state)
{
	(void)state;
	for (unsigned i = 0; i <= REMOVED_TARGETS_MAX; i++) {
		struct backup_change used = adding_store("used", "us", (uint8_t)(ROTATED + i));

		assert_false(has_lost_erasures(map, ROTATED, NOON));
		used.add_target.history[0] = 1;
		accept(map, used);
		assert_int_equal(submit_at(map, naming(BACKUP_REMOVE_TARGET, "used"), NOON + i).status, STATUS_OK);
	}
	map = reopened(map);
	assert_true(has_lost_erasures(map, ROTATED, NOON));
	assert_false(has_lost_erasures(map, EU_STORE, NOON + 1));
}

static void test_a_successor_distrusts_a_removed_target(void **state)
{
	const uint64_t began_us = backup_cut_us(stream_of(lost, "us", "us")->base_cut);

	(void)state;
	accept(lost, naming(BACKUP_REMOVE_TARGET, "us"));
	assert_false(has_lost_erasures(lost, US_STORE, began_us));
	adopt(map, lost);
	assert_false(keeps_records(map));
	accept(map, adding_store("us", "us/us-east-1", US_STORE));
	assert_true(has_lost_erasures(map, US_STORE, began_us));
	assert_false(has_lost_erasures(map, EU_STORE, began_us));
}

static void test_released_records_mark_every_copy_of_a_target(void **state)
{
	struct backup_change release = { .action = BACKUP_RELEASE_RECORDS,
		.release_records = {
			.target = target_id(lost, "us"), .version = (uint64_t)NOON << BACKUP_VERSION_SHIFT } };

	(void)state;
	accept(lost, release);
	release.release_records.version = 1;
	assert_refused(submit(lost, release), STATUS_CONFLICT, "that mark already");
	accept(lost, adding_store("snapshot", "us/us-east-1", US_STORE));
	lost = reopened(lost);
	assert_false(keeps_records(lost));
	assert_true(has_lost_erasures(lost, US_STORE, NOON));
	assert_false(has_lost_erasures(lost, US_STORE, NOON + 1));
	assert_false(has_lost_erasures(lost, EU_STORE, NOON));
	adopt(map, lost);
	assert_true(has_lost_erasures(map, US_STORE, NOON));
}

static void delete_policy(const char *name)
{
	struct change change = { .kind = CHANGE_POLICY_DELETE };

	snprintf(change.deleted_policy, sizeof(change.deleted_policy), "%s", name);
	assert_int_equal(apply(map, &change).status, STATUS_OK);
}

/* Adds and removes a target that has the keys of one slot. */
static void remove_holder_of(uint64_t policy, uint8_t store)
{
	struct backup_change used = adding_store("used", "us", store);

	add_to_history(used.add_target.history, policy);
	accept(map, used);
	accept(map, naming(BACKUP_REMOVE_TARGET, "used"));
}

static void test_a_removed_target_loses_the_erasures_of_the_last_heir(void **state)
{
	(void)state;
	add_policy_in("us", "us");
	add_policy_in("heir", "us");
	add_policy_in("eu", "eu");
	remove_holder_of(map_policy_by_name(map, "us")->id, US_STORE);
	remove_holder_of(map_policy_by_name(map, "eu")->id, OTHER_STORE);
	delete_policy("us");
	assert_false(has_lost_erasures(map, US_STORE, NOON));
	delete_policy("heir");
	accept(map, adding_store("us", "us", US_STORE));
	assert_true(has_lost_erasures(map, US_STORE, NOON));
	assert_false(has_lost_erasures(map, US_STORE, NOON + 1));
	assert_false(has_lost_erasures(map, OTHER_STORE, NOON));
}

static bool may_hold(const char *target, const char *policy)
{
	return backup_target_may_hold(
		map, map_policy_by_name(map, policy)->id, backup_target_by_name(&map->backup, target)->id);
}

/* Whether today's policy may own keys of the predecessor's policy "us". NULL stands for no binding. */
static bool owns_us_keys(const char *policy)
{
	struct backup_target found = { 0 };

	meta_backup_add_present_owners(lost, map_policy_by_name(lost, "us"), map, &found);
	return backup_history_has(&found, policy != NULL ? map_policy_by_name(map, policy)->id : 0);
}

static void test_an_ancestors_keys_are_traced_by_prefix(void **state)
{
	(void)state;
	create_policy(map, "eu");
	assert_true(owns_us_keys(NULL));
	create_policy(map, "us");
	assert_true(owns_us_keys("us"));
	assert_false(owns_us_keys("eu") || owns_us_keys(NULL));
	add_policy_in("inner", "us");
	assert_false(owns_us_keys("inner"));
	bind_now(map, binding_of("us/inner/", "inner"));
	assert_true(owns_us_keys("inner"));
}

static void test_an_ancestors_home_is_traced_to_its_namesake(void **state)
{
	struct change_binding subjects = binding_of("cust/", "eu");

	(void)state;
	create_policy(map, "us");
	create_policy(map, "eu");
	subjects.subject = SUBJECT_BY_SEGMENT;
	subjects.among = bytes_text("eu,us");
	bind_now(lost, subjects);
	bind_now(map, subjects);
	assert_false(owns_us_keys("eu"));
	subjects.prefix[0] = 'j';
	bind_now(lost, subjects);
	subjects.among = bytes_text("eu");
	bind_now(map, subjects);
	assert_true(owns_us_keys("eu"));
}

static void test_an_exact_key_is_traced_only_if_both_maps_bind_it(void **state)
{
	const struct change_binding in_us = { .exact = true, .hash = { 1, 1 }, .policy = "us" };
	const struct change_binding in_eu = { .exact = true, .hash = { 2, 2 }, .policy = "eu" };

	(void)state;
	create_policy(map, "us");
	create_policy(map, "eu");
	bind_now(lost, in_us);
	assert_true(owns_us_keys("eu"));
	bind_now(map, in_us);
	assert_false(owns_us_keys("eu"));
	bind_now(map, in_eu);
	assert_true(owns_us_keys("eu"));
	bind_now(lost, in_eu);
	assert_false(owns_us_keys("eu"));
}

static void test_a_current_search_replaces_an_assumed_history_once(void **state)
{
	struct backup_change used = adding_store("us", "us/us-east-1", US_STORE);
	struct backup_change search = { .action = BACKUP_NOTE_SEARCH, .note_search.began_epoch = map->epoch };

	(void)state;
	adopt(map, lost);
	restore("eu", lost);
	accept(map, naming(BACKUP_REMOVE_TARGET, "us"));
	memset(used.add_target.history, UINT8_MAX, sizeof(used.add_target.history));
	accept(map, used);
	assert_false(keeps_records(map));
	assert_true(map->inventory->removed.count == 1 && removed_target_may_hold(map->inventory->removed.at, 0));
	search.note_search.target = target_id(map, "us");
	assert_refused(submit(map, search), STATUS_CONFLICT, "since the target was searched");
	search.note_search.began_epoch = map->epoch;
	accept(map, search);
	assert_false(may_hold("us", "eu"));
	assert_false(backup_target_is_blank(&map->backup, backup_target_by_name(&map->backup, "us")));
	assert_refused(submit(map, search), STATUS_CONFLICT, "since the target was searched");
}

static void test_a_target_that_returns_gets_the_records_of_an_heir(void **state)
{
	(void)state;
	add_policy_in("us", "us");
	add_policy_in("heir", "us");
	remove_holder_of(map_policy_by_name(map, "us")->id, US_STORE);
	accept(map, adding_store("far", "eu/se", US_STORE));
	assert_true(may_hold("far", "us"));
	assert_false(may_hold("far", "heir"));
	accept(map, naming(BACKUP_REMOVE_TARGET, "far"));
	delete_policy("us");
	accept(map, adding_store("far", "eu/se", US_STORE));
	assert_true(may_hold("far", "heir"));
	assert_false(has_lost_erasures(map, US_STORE, NOON));

	/* No records are kept for a forgotten target, now or after its next removal. */
	accept(map, naming(BACKUP_REMOVE_TARGET, "far"));
	accept(map, naming(BACKUP_FORGET_TARGET, "far"));
	remove_holder_of(0, US_STORE);
	accept(map, adding_store("far", "eu/se", US_STORE));
	assert_false(may_hold("far", "heir"));
}

static void test_a_target_that_returns_serves_no_policy_that_cannot_be_an_heir(void **state)
{
	(void)state;
	add_policy_in("us", "us");
	add_policy_in("heir", "us");
	add_policy_in("eu", "eu");
	remove_holder_of(map_policy_by_name(map, "us")->id, US_STORE);
	delete_policy("us");
	accept(map, adding_store("us", "us", US_STORE));
	assert_false(may_hold("us", "eu"));
}

static void test_a_target_that_returns_unsearched_awaits_its_search_again(void **state)
{
	(void)state;
	add_policy_in("eu", "eu");
	accept(map, adding_store("us", "us", US_STORE));
	map->backup.targets[1].lost_after_epoch = 7;
	accept(map, naming(BACKUP_REMOVE_TARGET, "us"));
	map = reopened(map);
	accept(map, adding_store("us", "us", US_STORE));
	assert_int_equal(map->backup.targets[1].lost_after_epoch, 7);
	assert_false(may_hold("us", "eu"));

	/* Until then it may hold any policy. */
	accept(map, naming(BACKUP_REMOVE_TARGET, "us"));
	assert_false(has_lost_erasures(map, US_STORE, NOON));
	delete_policy("eu");
	assert_true(has_lost_erasures(map, US_STORE, NOON));
}

static void test_a_given_up_target_keeps_the_policies_of_the_inventory(void **state)
{
	(void)state;
	adopt(map, lost);
	restore("eu", lost);
	add_policy_in("us", "us");
	accept(map, naming(BACKUP_REMOVE_TARGET, "us"));
	accept(map, adding_store("found", "elsewhere", US_STORE));
	assert_true(may_hold("found", "us"));
	assert_false(may_hold("found", "eu"));
}

static void test_a_given_up_target_may_hold_a_policy_that_is_created_later(void **state)
{
	(void)state;
	adopt(map, lost);
	accept(map, naming(BACKUP_REMOVE_TARGET, "us"));
	add_policy_in("us", "us");
	delete_policy("us");
	assert_true(has_lost_erasures(map, US_STORE, NOON));
}

static void test_an_absent_target_that_is_given_up_is_remembered(void **state)
{
	(void)state;
	adopt(map, lost);
	accept(map, naming(BACKUP_REMOVE_TARGET, "us"));
	map = reopened(map);
	assert_null(inventory_target_by_name(map, "us"));
	assert_true(keeps_records(map));
	accept(map, adding_store("found", "us/us-east-1", US_STORE));
	assert_int_equal(map->inventory->removed.count, 0);
}

static void test_a_given_up_target_loses_the_erasures_of_a_policy_without_an_heir(void **state)
{
	(void)state;
	adopt(map, lost);
	assert_refused(try_deleting("us", "us"), STATUS_CONFLICT, "target us is not attached");
	accept(map, naming(BACKUP_REMOVE_TARGET, "us"));
	assert_false(has_lost_erasures(map, US_STORE, NOON));
	delete_policy("us");
	accept(map, adding_store("us", "us/us-east-1", US_STORE));
	assert_true(has_lost_erasures(map, US_STORE, NOON));
}

static void test_a_given_up_target_can_be_forgotten(void **state)
{
	const uint64_t ahead_us = NOON + 1000;

	(void)state;
	adopt(map, lost);
	map->lineage.at[0].version = ahead_us << BACKUP_VERSION_SHIFT;
	accept(map, naming(BACKUP_REMOVE_TARGET, "us"));
	accept(map, naming(BACKUP_FORGET_TARGET, "us"));
	assert_false(keeps_records(map));
	assert_true(has_lost_erasures(map, US_STORE, ahead_us));
	assert_false(has_lost_erasures(map, US_STORE, ahead_us + 1));
}

static void test_a_removed_target_follows_its_keys(void **state)
{
	(void)state;
	accept(map, naming(BACKUP_REMOVE_TARGET, "eu"));
	remove_holder_of(0, US_STORE);
	create_policy(map, "us");
	assert_true(removed_target_may_hold(map->inventory->removed.at, map_policy_by_name(map, "us")->id));
}

static void test_a_repeated_restore_takes_only_what_is_new(void **state)
{
	(void)state;
	create_feed(lost, "index", "eu");
	adopt(map, lost);
	restore("eu", lost);
	accept(map, naming(BACKUP_REMOVE_TARGET, "us"));
	give_up("us");
	assert_int_equal(
		apply(map, &(struct change){ .kind = CHANGE_FEED_DELETE, .feed.name = "index" }).status, STATUS_OK);
	adopt(map, lost);
	assert_true(inventory_is_empty(map));

	accept(lost, adding_store("late", "eu/se", OTHER_STORE));
	adopt(map, lost);
	assert_int_equal(map->inventory->target_count, 1);
	assert_non_null(inventory_target_by_name(map, "late"));
	assert_false(inventory_policy_is_unrestored(map, "eu") || inventory_policy_is_unrestored(map, "us"));
	assert_int_equal(map->feed_count, 0);
}

static void test_only_a_whole_and_complete_restore_counts(void **state)
{
	(void)state;
	adopt(map, lost);
	create_policy(map, "eu");
	restore_step(begin_restore("eu", lost, RESTORE_SUBJECT));
	restore("eu", map);
	assert_true(inventory_policy_is_unrestored(map, "eu"));
	assert_false(inventory_policy_by_name(map, "eu")->begun);

	struct restore_change report = begin_restore("eu", lost, RESTORE_ALL);

	assert_true(inventory_policy_by_name(map, "eu")->begun);
	assert_refused(
		submit(map, (struct backup_change){ .action = BACKUP_GIVE_UP_POLICY, .give_up_policy.name = "eu" }),
		STATUS_CONFLICT, "is restoring");
	report.task.progress.counts[RESTORE_REFUSED] = 1;
	restore_step(report);
	report = begin_restore("eu", lost, RESTORE_ALL);
	report.task.progress.state = RESTORE_FAILED;
	restore_step(report);
	assert_true(inventory_policy_is_unrestored(map, "eu"));
}

static void test_a_restored_policy_makes_its_schedules_due(void **state)
{
	struct backup_target *eu = &map->backup.targets[0];

	(void)state;
	adopt(map, lost);
	eu->schedule.every_s = 3600;
	eu->scheduled_us = 1;
	restore("us", lost); /* The target may not hold it. */
	assert_int_equal(eu->scheduled_us, 1);
	restore("eu", lost);
	assert_int_equal(eu->scheduled_us, 0);
	eu->scheduled_us = 2;
	restore("eu", lost);
	assert_int_equal(eu->scheduled_us, 2);
}

static void test_a_second_disaster_inherits_what_was_lacking(void **state)
{
	(void)state;
	create_feed(lost, "us-index", "us");
	adopt(map, lost);
	restore("eu", lost);
	struct cluster_map *second = map;

	map = new_cluster(3);
	adopt(map, second);
	assert_non_null(inventory_target_by_name(map, "us"));
	assert_non_null(inventory_feed_by_name(map, "us-index"));
	assert_int_equal(inventory_holders_of(map, "eu"), 0);
	restore("eu", second);
	restore("us", second);
	assert_true(inventory_policy_is_unrestored(map, "us"));
	adopt(map, lost);
	assert_false(inventory_policy_is_unrestored(map, "eu"));
	restore("us", lost);
	assert_false(inventory_policy_is_unrestored(map, "us"));
	free(second);
}

static void test_a_late_successor_restores_no_policy_twice(void **state)
{
	struct cluster_map *successor = map;

	(void)state;
	adopt(successor, lost);
	restore("us", lost);
	map = new_cluster(3);
	adopt(map, lost);
	restore("eu", lost);
	restore("us", lost);
	adopt(map, successor);
	assert_false(inventory_policy_is_unrestored(map, "eu")); /* The successor never had it. */
	const struct inherited_policy *newer = inventory_policy_by_name(map, "us");

	assert_true(newer->unrestored && newer->begun);
	free(successor);
}

static void test_no_other_store_takes_the_place_of_an_absent_target(void **state)
{
	struct backup_change change = adding_store("us", "us/us-east-1", OTHER_STORE);

	(void)state;
	adopt(map, lost);
	assert_refused(submit(map, change), STATUS_CONFLICT, "does not lead to target us");
	strcpy(change.add_target.name, "renamed");
	assert_refused(submit(map, change), STATUS_CONFLICT, "does not lead to target us");
	change = adding_store("us", "us/us-east-1", US_STORE);
	change.add_target.fingerprint[0] = ROTATED;
	accept(map, change);
	assert_int_equal(map->inventory->target_count, 0);
}

static void test_a_backup_without_identities_lists_its_targets(void **state)
{
	(void)state;
	lost->feature_level = FEATURE_BACKUP;
	for (uint32_t i = 0; i < lost->backup.target_count; i++)
		memset(lost->backup.targets[i].identity, 0, BACKUP_IDENTITY_SIZE);
	adopt(map, lost);
	assert_int_equal(map->inventory->target_count, 1);
	assert_refused(submit(map, adding_store("us", "us/us-east-1", OTHER_STORE)), STATUS_CONFLICT, "does not lead");
	accept(map, adding_store("us", "us/us-east-1", US_STORE));
	assert_int_equal(map->inventory->target_count, 0);
}

static void test_a_target_created_in_a_mount_point_is_detached(void **state)
{
	(void)state;
	accept(map, adding_store("us", "us/us-east-1", OTHER_STORE));
	adopt(map, lost);
	assert_null(backup_target_by_name(&map->backup, "us"));
	accept(map, adding_store("us", "us/us-east-1", US_STORE));
}

static void test_the_wrong_volume_in_a_mount_point_is_detached(void **state)
{
	struct backup_change foreign = adding_store("us", "us/us-east-1", OTHER_STORE);

	(void)state;
	memset(foreign.add_target.history, UINT8_MAX, sizeof(foreign.add_target.history));
	accept(map, foreign);
	adopt(map, lost);
	assert_null(backup_target_by_name(&map->backup, "us"));
	assert_refused(submit(map, foreign), STATUS_CONFLICT, "does not lead to target us");
}

static void test_a_target_in_use_keeps_its_name(void **state)
{
	(void)state;
	accept(map, adding_store("us", "us/us-east-1", OTHER_STORE));
	create_policy(map, "us");
	create(map, "us");
	complete(map);
	adopt(map, lost);
	accept(map, adding_store("us", "us/us-east-1", OTHER_STORE));
	accept(map, naming(BACKUP_REMOVE_TARGET, "us-02000000"));
	assert_non_null(backup_target_by_name(&map->backup, "us"));
	assert_int_equal(map->inventory->target_count, 0);
}

static void test_holders_follow_the_keys(void **state)
{
	(void)state;
	adopt(map, lost);
	restore("eu", lost);
	assert_int_equal(inventory_holders_of(map, "eu"), 0);
	assert_int_equal(set_binding(map, binding_of("us/", "eu")).status, STATUS_OK);
	assert_int_equal(inventory_holders_of(map, "eu"), 1);
}

static void test_a_policy_with_its_own_bindings_may_be_in_any_target(void **state)
{
	(void)state;
	create_policy(map, "eu");
	adopt(map, lost);
	assert_int_equal(inventory_holders_of(map, "eu"), 1);
}

static void test_feeds_return_as_lost_with_their_bindings(void **state)
{
	(void)state;
	create_feed(lost, "eu-index", "eu");
	create_feed(lost, "us-index", "us");
	adopt(map, lost);
	assert_int_equal(map->feed_count, 0);
	create_policy(map, "eu");
	map = reopened(map);
	assert_true(map_feed_by_name(map, "eu-index")->lost);
	assert_int_equal(map_feed_by_name(map, "eu-index")->home, map_policy_by_name(map, "eu")->id);
	restore("eu", lost);
	assert_non_null(inventory_feed_by_name(map, "us-index"));
	give_up("us");
	assert_int_equal(map->inventory->feed_count, 0);
	assert_int_equal(map->feed_count, 1);
}

static void test_a_feed_whose_home_has_no_keys_returns_at_the_end(void **state)
{
	struct policy unbound = policy_of("us", "us", 1, SPREAD_ZONE);

	(void)state;
	create_feed(lost, "us-index", "us");
	adopt(map, lost);
	assert_int_equal(apply_rules(map, &unbound, 1, NULL, 0).status, STATUS_OK);
	restore("eu", lost);
	assert_null(map_feed_by_name(map, "us-index"));
	restore("us", lost);
	assert_true(map_feed_by_name(map, "us-index")->lost);
}

static void test_a_full_inventory_refuses(void **state)
{
	(void)state;
	map->inventory->target_max = 0;
	assert_refused(try_adopting(map, lost), STATUS_TOO_LARGE, "at most 0 absent targets");
}

static void test_an_identity_is_learned_once_and_only_at_level_4(void **state)
{
	(void)state;
	accept(map, adding("old", "eu/se"));
	const uint64_t digest = settings_digest(map);
	struct backup_change seen = { .action = BACKUP_NOTE_IDENTITY,
		.note_identity = { .target = target_id(map, "old"), .revision = 2, .identity = { 9 } } };

	assert_refused(submit(map, seen), STATUS_CONFLICT, "has changed");
	seen.note_identity.revision = 1;
	map->feature_level = FEATURE_LINEAGE;
	assert_refused(submit(map, seen), STATUS_INVALID, "malformed");
	assert_refused(submit(map, adding_store("us", "us/us-east-1", US_STORE)), STATUS_INVALID, "malformed");
	assert_refused(try_adopting(map, lost), STATUS_INVALID, "malformed");
	map->feature_level = FEATURE_INVENTORY;
	accept(map, seen);
	assert_int_equal(backup_target_by_name(&map->backup, "old")->identity[0], 9);
	assert_int_not_equal(settings_digest(map), digest);
	assert_refused(submit(map, seen), STATUS_CONFLICT, "has changed");
}

static void test_new_policies_and_feeds_reach_the_settings(void **state)
{
	const uint64_t empty = settings_digest(map);

	(void)state;
	create_policy(map, "eu");
	const uint64_t with_policy = settings_digest(map);

	create_feed(map, "index", "eu");
	assert_true(with_policy != empty && settings_digest(map) != with_policy);
}

static void test_turning_off_the_archive_reaches_the_settings(void **state)
{
	struct backup_change add = adding("old", "eu/se");

	(void)state;
	add.add_target.archive = true;
	accept(map, add);
	const uint64_t digest = settings_digest(map);

	map->backup.targets[0].archive = false;
	assert_int_not_equal(settings_digest(map), digest);
}

/* --- policies whose nodes are absent --- */

enum { WIDE_SHARDS = 3 };

/* The cluster has only two of its three nodes. */
static struct policy wide_us(void)
{
	struct policy policy = policy_of("us", "us", 3, SPREAD_ZONE);

	policy.shards = WIDE_SHARDS;
	return policy;
}

static uint64_t create_unplaced(void)
{
	struct policy policies[] = { wide_us(), policy_of("eu", "eu", 1, SPREAD_ZONE) };
	struct change_binding bindings[] = { binding_of("us/", "us"), binding_of("eu/", "eu") };
	struct change change = {
		.kind = CHANGE_APPLY, .policies = policies, .policy_count = 2, .bindings = bindings, .binding_count = 2
	};

	adopt(map, lost);
	assert_int_equal(apply(map, &change).status, STATUS_RESIDENCY_REFUSED);
	change.awaits_nodes = true;
	assert_int_equal(apply(map, &change).status, STATUS_OK);
	assert_false(policy_awaits_nodes(map, map_policy_by_name(map, "eu")->id));
	assert_true(policy_awaits_nodes(map, map_policy_by_name(map, "us")->id));
	return map_policy_by_name(map, "us")->id;
}

static void place_us(void)
{
	struct policy policy = wide_us();

	add_node(map, "us/us-east-1/c/n9");
	assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status, STATUS_OK);
	assert_false(map_has_policy_awaiting_nodes(map));
}

static struct meta_result hold(uint64_t policy, uint64_t hash, uint8_t subject_by)
{
	return apply(map, &(struct change){ .kind = CHANGE_RECORD_HOLD,
				  .now_us = NOON,
				  .held = { policy, { .low = hash }, .subject_by = subject_by } });
}

static uint32_t held_after_report(unsigned position)
{
	const struct map_shard *shard = shard_of(map, "us", position);
	const struct change report = { .kind = CHANGE_RECORDS_TAKEN, .taken = { shard->id, shard->range_epoch } };

	assert_int_equal(apply(map, &report).status, STATUS_OK);
	return map->inventory->held_count;
}

static void test_an_unplaced_policy_takes_no_keys_and_no_backup(void **state)
{
	const uint64_t us = create_unplaced();
	struct change_binding out = binding_of("us/", "eu"), in = binding_of("eu/", "us");
	struct policy same = wide_us(), wider = wide_us();

	(void)state;
	assert_refused(apply_rules(map, NULL, 0, &out, 1), STATUS_CONFLICT, "waiting for its nodes");
	assert_refused(apply_rules(map, NULL, 0, &in, 1), STATUS_CONFLICT, "waiting for its nodes");
	wider.copies = 5;
	assert_int_equal(apply_rules(map, &wider, 1, NULL, 0).status, STATUS_RESIDENCY_REFUSED);
	assert_int_equal(apply_rules(map, &same, 1, NULL, 0).status, STATUS_OK);
	assert_true(policy_awaits_nodes(map, us));
	accept(map, adding_store("us", "us/us-east-1", US_STORE));
	create(map, "");
	assert_null(backup_stream_find(&map->backup, us, target_id(map, "us")));
}

static void test_held_records_stay_until_every_shard_has_them(void **state)
{
	const uint64_t us = create_unplaced();

	(void)state;
	assert_refused(hold(map_policy_by_name(map, "eu")->id, 1, SUBJECT_NONE), STATUS_CONFLICT, "not waiting");
	for (unsigned repeat = 0; repeat < 2; repeat++) {
		assert_int_equal(hold(us, 1, SUBJECT_NONE).status, STATUS_OK);
		assert_int_equal(hold(us, UINT64_MAX, SUBJECT_BY_SEGMENT).status, STATUS_OK);
	}
	map = reopened(map);
	assert_int_equal(map->inventory->held_count, 2);
	place_us();
	assert_refused(hold(us, 2, SUBJECT_NONE), STATUS_CONFLICT, "not waiting");
	assert_refused(apply(map, &(struct change){ .kind = CHANGE_RECORDS_TAKEN,
					  .taken = { shard_of(map, "us", 0)->id, 1 } }),
		STATUS_CONFLICT, "range");
	assert_int_equal(held_after_report(1), 2);
	assert_int_equal(held_after_report(2), 1); /* Only the subject's own shard needs its record. */
	assert_int_equal(held_after_report(0), 1);
	assert_int_equal(held_after_report(2), 1);
	assert_int_equal(held_after_report(1), 1);
	assert_int_equal(held_after_report(2), 0);
}

static void test_no_restore_writes_before_the_records_are_taken(void **state)
{
	const uint64_t us = create_unplaced();
	struct restore_task task = task_of("us", "eu", (uint64_t[]){ map_node_by_place(map, "n8")->id, 0 });

	(void)state;
	assert_int_equal(hold(us, 0, SUBJECT_BY_SEGMENT).status, STATUS_OK);
	restore("eu", lost);
	place_us();
	restore_step(planning(1000, &task, 1));
	const struct restore_record *record = restore_record_find(map->restores, 1000);

	restore_step(reporting(record, restore_tasks_of(map->restores, record), RESTORE_COMPLETE));
	const struct restore_change begin = beginning(record);
	const struct change change = restore_change_of(&begin);

	assert_refused(apply(map, &change), STATUS_CONFLICT, META_HOLDS_RECORDS);
	assert_int_equal(held_after_report(0), 0);
	restore_step(begin);
}

static void test_held_records_have_a_limit(void **state)
{
	const uint64_t us = create_unplaced();

	(void)state;
	map->inventory->held_max = 1;
	assert_int_equal(hold(us, 1, SUBJECT_NONE).status, STATUS_OK);
	assert_refused(hold(us, 2, SUBJECT_NONE), STATUS_TOO_LARGE, "limit");
	assert_int_equal(hold(us, 1, SUBJECT_NONE).status, STATUS_OK);
}

static void ignore_piece(struct map_cutter *cutter, struct packer *packer)
{
	(void)cutter, (void)packer;
}

static void test_clients_get_no_held_records(void **state)
{
	static uint8_t bytes[1 << 16];
	struct map_cutter for_clients = { .end_piece = ignore_piece, .withholds_secret = true };
	struct cluster_map *copy = map_new();
	struct packer packer;

	(void)state;
	assert_int_equal(hold(create_unplaced(), 1, SUBJECT_NONE).status, STATUS_OK);
	assert_true(cluster_map_copy(map, copy));
	assert_int_equal(copy->inventory->held_count, 1);
	pack_init(&packer, bytes, sizeof(bytes));
	cluster_map_encode_pieces(map, &packer, &for_clients);
	assert_int_equal(cluster_map_decode(pack_result(&packer), copy), STATUS_OK);
	assert_int_equal(copy->inventory->held_count, 0);
	free(copy);
}

/* --- unfilled policies --- */

static void begin_cluster_restore(void)
{
	accept(map, (struct backup_change){ .action = BACKUP_EXPECT_RESTORE, .expect_restore.marks_unfilled = true });
}

/* Leaves eu filled, and us created but unfilled. */
static void restore_first_stage(void)
{
	map->feature_level = FEATURE_UNFILLED;
	begin_cluster_restore();
	adopt(map, lost);
	create_policy(map, "us");
	restore("eu", lost);
	map = reopened(map);
	assert_false(policy_is_unfilled(map, "eu"));
	assert_true(policy_is_unfilled(map, "us"));
}

static void test_every_policy_is_unfilled_until_a_backup_is_read(void **state)
{
	(void)state;
	map->feature_level = FEATURE_UNFILLED;
	begin_cluster_restore();
	create_policy(map, "eu");
	accept(map, naming(BACKUP_REMOVE_TARGET, "eu"));
	accept(map, adding_store("eu", "eu/de", EU_STORE));
	map = reopened(map);
	assert_true(policy_is_unfilled(map, "eu") && policy_is_unfilled(map, "own"));
	assert_refused(submit(map, naming(BACKUP_CREATE, "")), STATUS_CONFLICT, "no restored policy");
	adopt(map, lost);
	assert_true(policy_is_unfilled(map, "eu") && policy_is_unfilled(map, "us"));
	assert_false(policy_is_unfilled(map, "own"));
}

static void test_a_fresh_start_leaves_nothing_unfilled(void **state)
{
	(void)state;
	map->feature_level = FEATURE_UNFILLED;
	begin_cluster_restore();
	assert_true(map_has_unfilled_policy(map));
	accept(map, (struct backup_change){ .action = BACKUP_START_AFRESH });
	assert_false(map_has_unfilled_policy(map));
}

static void test_a_fresh_start_gives_up_the_policies_of_a_failed_stage(void **state)
{
	(void)state;
	map->feature_level = FEATURE_UNFILLED;
	begin_cluster_restore();
	adopt(map, lost);
	accept(map, (struct backup_change){ .action = BACKUP_START_AFRESH });
	assert_false(map_has_unfilled_policy(map));
	assert_true(policy_is_given_up(map, "eu") && policy_is_given_up(map, "us"));
}

static void test_no_fresh_start_follows_a_write(void **state)
{
	(void)state;
	restore_first_stage();
	assert_refused(submit(map, (struct backup_change){ .action = BACKUP_START_AFRESH }), STATUS_CONFLICT,
		"already written");
	assert_true(policy_is_unfilled(map, "us"));
}

static void test_no_restore_writes_without_an_inventory(void **state)
{
	const uint64_t nodes[] = { map_node_by_place(map, "n4")->id, 0 };
	const struct restore_task task = task_of("eu", "eu", nodes);
	struct backup_change history = { .action = BACKUP_ADD_ANCESTORS, .add_ancestors.ancestors.count = 1 };

	(void)state;
	map->feature_level = FEATURE_UNFILLED;
	begin_cluster_restore();
	create_policy(map, "eu");
	memcpy(history.add_ancestors.ancestors.at[0].cluster, lost->cluster, LINEAGE_ID_SIZE);
	assert_refused(submit(map, history), STATUS_CONFLICT, "too old");
	restore_step(planning(1, &task, 1));
	const struct restore_record *record = restore_record_find(map->restores, 1);

	restore_step(reporting(record, restore_tasks_of(map->restores, record), RESTORE_COMPLETE));
	const struct restore_change begin = beginning(record);
	const struct change change = restore_change_of(&begin);

	assert_refused(apply(map, &change), STATUS_CONFLICT, "too old");
	restore_step(adopting(2, nodes[0], &task));
	record = restore_record_find(map->restores, 2);
	assert_int_equal(restore_tasks_of(map->restores, record)->progress.state, RESTORE_FAILED);
	assert_true(policy_is_unfilled(map, "eu"));
}

static void test_a_missing_directory_serves_but_is_not_backed_up(void **state)
{
	struct change_binding subjects = binding_of("cust/", "us");

	(void)state;
	map->feature_level = FEATURE_UNFILLED;
	begin_cluster_restore();
	adopt(map, lost);
	restore("eu", lost);
	add_policy_in("us", "eu");
	subjects.subject = SUBJECT_BY_SEGMENT;
	subjects.among = bytes_text("eu");
	bind_now(map, subjects);
	assert_false(policy_is_unfilled(map, "us"));
	assert_refused(back_up("us"), STATUS_CONFLICT, "policy us is not restored yet");
	create(map, "");
	complete(map);
	assert_null(backup_stream_find(&map->backup, map_policy_by_name(map, "us")->id, target_id(map, "eu")));
	give_up("us");
	assert_int_equal(back_up("us").status, STATUS_OK);
}

static void test_only_cluster_restore_at_level_5_stops_a_policy(void **state)
{
	(void)state;
	begin_cluster_restore();
	adopt(map, lost);
	create_policy(map, "eu");
	map->feature_level = FEATURE_UNFILLED;
	adopt(map, lost);
	assert_false(map_has_unfilled_policy(map));
	assert_int_equal(back_up("eu").status, STATUS_OK);
	begin_cluster_restore();
	assert_true(policy_is_unfilled(map, "eu"));
	assert_int_equal(last_result(map)->outcome, BACKUP_FAILED);
	assert_int_equal(stream_of(map, "eu", "eu")->id, 0);
}

static void test_only_a_whole_restore_fills_a_policy(void **state)
{
	(void)state;
	restore_first_stage();
	restore_step(begin_restore("us", lost, RESTORE_PREFIX));
	struct restore_change report = begin_restore("us", lost, RESTORE_ALL);

	assert_true(policy_is_unfilled(map, "us"));
	report.task.progress.counts[RESTORE_REFUSED] = 1;
	restore_step(report);
	assert_true(policy_is_unfilled(map, "us"));
	restore("us", lost);
	assert_false(map_has_unfilled_policy(map) || policy_is_given_up(map, "us"));
}

static void test_a_successor_knows_that_its_backups_may_have_holds(void **state)
{
	const struct restore_change note = { RESTORE_NOTE_HOLDS, .node = lost->nodes[0].id };
	const struct change change = restore_change_of(&note);
	const uint64_t rules_epoch = lost->backup.rules_epoch;

	(void)state;
	assert_refused(apply(lost, &change), STATUS_INVALID, "malformed");
	lost->feature_level = FEATURE_HOLDS;
	assert_int_equal(apply(lost, &change).status, STATUS_OK);
	assert_true(lost->backup.rules_epoch > rules_epoch);
	restore_first_stage();
	const uint64_t eu = map_policy_by_name(map, "eu")->id, us = map_policy_by_name(map, "us")->id;
	const struct map_binding binding = { .subject = SUBJECT_BY_SEGMENT, .among_count = 2, .among = { eu, us } };

	assert_ptr_equal(home_hiding_holds(map, &binding, 0), map_policy_find(map, us));
	assert_ptr_equal(home_hiding_holds(map, &binding, us), map_policy_find(map, us));
	assert_null(home_hiding_holds(map, &binding, eu));
	restore("us", lost);
	assert_null(home_hiding_holds(map, &binding, 0));
}

static void test_an_unfilled_policy_is_not_backed_up(void **state)
{
	struct backup_change schedule = naming(BACKUP_SET_SCHEDULE, "us"), due = { .action = BACKUP_START_SCHEDULED };

	(void)state;
	restore_first_stage();
	accept(map, adding_store("us", "us/us-east-1", US_STORE));
	assert_refused(back_up("us"), STATUS_CONFLICT, "policy us is not restored yet");
	schedule.set_schedule.schedule = (struct backup_schedule){ .every_s = 3600, .keep_s = 7200 };
	accept(map, schedule);
	due.start_scheduled.target = target_id(map, "us");
	assert_int_equal(submit_at(map, due, NOON).status, STATUS_OK);
	assert_int_equal(map->backup.run.id + map->backup.result_count, 0);
	create(map, "");
	complete(map);
	assert_null(backup_stream_find(&map->backup, map_policy_by_name(map, "us")->id, target_id(map, "us")));
	give_up("us");
	accept(map, due); /* The schedule is due again. */
	assert_int_equal(stream_of(map, "us", "us")->role, BACKUP_ROLE_FULL);
}

static void test_no_binding_moves_keys_of_an_unfilled_policy(void **state)
{
	struct policy inner = policy_of("inner", "us", 1, SPREAD_ZONE);
	struct change_binding refused[] = { binding_of("us/", "eu"), binding_of("eu/", "us"),
		binding_of("us/x/", "inner") };
	struct change_binding unset = binding_of("us/", ""), other = binding_of("more/", "eu");

	(void)state;
	restore_first_stage();
	for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++)
		assert_refused(apply_rules(map, &inner, 1, &refused[i], 1), STATUS_CONFLICT, "us is not restored yet");
	assert_refused(
		apply(map, &(struct change){ .kind = CHANGE_BINDING_UNSET, .bindings = &unset, .binding_count = 1 }),
		STATUS_CONFLICT, "us is not restored yet");
	assert_int_equal(apply_rules(map, NULL, 0, &other, 1).status, STATUS_OK);
	give_up("us");
	assert_int_equal(apply_rules(map, &inner, 1, &refused[2], 1).status, STATUS_OK);
}

static void test_unbound_keys_may_belong_to_an_unfilled_policy_without_bindings(void **state)
{
	struct policy us = policy_of("us", "us", 1, SPREAD_ZONE), world = policy_of("world", "*", 1, SPREAD_ZONE);
	struct change_binding everything = binding_of("", "world");
	struct change_binding subjects = binding_of("cust/", "world");

	(void)state;
	map->feature_level = FEATURE_UNFILLED;
	begin_cluster_restore();
	adopt(map, lost);
	create_policy(map, "eu");
	restore("eu", lost);
	subjects.subject = SUBJECT_BY_SEGMENT;
	subjects.among = bytes_text("eu");
	assert_refused(apply_rules(map, &world, 1, &everything, 1), STATUS_CONFLICT, "us is not restored yet");
	assert_refused(apply_rules(map, &world, 1, &subjects, 1), STATUS_CONFLICT, "us is not restored yet");
	assert_int_equal(apply_rules(map, &us, 1, NULL, 0).status, STATUS_OK);
	assert_refused(apply_rules(map, &world, 1, &everything, 1), STATUS_CONFLICT, "us is not restored yet");
	bind_now(map, binding_of("eu/x/", "eu"));
	struct change_binding together[] = { everything, binding_of("us/", "us") };

	assert_int_equal(apply_rules(map, &world, 1, together, 2).status, STATUS_OK);
}

static void test_a_policy_stays_unfilled_if_it_is_created_again(void **state)
{
	struct change deletion = { .kind = CHANGE_POLICY_DELETE, .deleted_policy = "eu" };

	(void)state;
	map->feature_level = FEATURE_UNFILLED;
	begin_cluster_restore();
	adopt(map, lost);
	assert_int_equal(try_deleting("eu", "eu").status, STATUS_OK);
	assert_int_equal(apply(map, &deletion).status, STATUS_OK);
	create_policy(map, "eu");
	assert_true(policy_is_unfilled(map, "eu"));
}

static void test_a_policy_is_given_up_until_it_is_restored(void **state)
{
	(void)state;
	restore_first_stage();
	give_up("us");
	accept(map, adding_store("us", "us/us-east-1", US_STORE));
	begin_cluster_restore();
	adopt(map, lost);
	map = reopened(map);
	assert_false(map_has_unfilled_policy(map));
	assert_true(policy_is_given_up(map, "us"));
	restore("us", lost);
	assert_true(inventory_is_empty(map));
}

static void test_level_4_sees_an_unfilled_policy_as_unrestored(void **state)
{
	static uint8_t bytes[256 << 10];
	struct cluster_map *older = new_cluster(3);
	struct packer packer;

	(void)state;
	restore_first_stage();
	adopt(older, map);
	assert_true(inventory_policy_is_unrestored(older, "us") && !map_has_unfilled_policy(older));
	map->feature_level = FEATURE_INVENTORY; /* As for an old client. */
	pack_init(&packer, bytes, sizeof(bytes));
	cluster_map_encode(map, &packer);
	map->feature_level = FEATURE_UNFILLED;
	assert_int_equal(cluster_map_decode(pack_result(&packer), older), STATUS_OK);
	assert_true(inventory_policy_is_unrestored(older, "us") && !map_has_unfilled_policy(older));
	free(older);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_it_empties_as_targets_and_policies_return),
		TEST(test_a_policy_without_an_heir_stays_while_its_target_is_absent),
		TEST(test_the_last_heir_stays_while_a_deleted_policys_target_is_absent),
		TEST(test_a_target_gets_its_records_again_only_on_request),
		TEST(test_a_policy_with_an_heir_goes_while_its_target_is_absent),
		TEST(test_a_removed_target_is_remembered_until_it_is_writable_again),
		TEST(test_a_target_that_stays_under_another_name_is_not_remembered),
		TEST(test_only_a_removed_target_can_be_forgotten),
		TEST(test_a_full_list_of_removed_targets_distrusts_old_backups),
		TEST(test_a_successor_distrusts_a_removed_target),
		TEST(test_released_records_mark_every_copy_of_a_target),
		TEST(test_a_removed_target_loses_the_erasures_of_the_last_heir),
		TEST(test_an_ancestors_keys_are_traced_by_prefix),
		TEST(test_an_ancestors_home_is_traced_to_its_namesake),
		TEST(test_an_exact_key_is_traced_only_if_both_maps_bind_it),
		TEST(test_a_current_search_replaces_an_assumed_history_once),
		TEST(test_a_target_that_returns_gets_the_records_of_an_heir),
		TEST(test_a_target_that_returns_serves_no_policy_that_cannot_be_an_heir),
		TEST(test_a_target_that_returns_unsearched_awaits_its_search_again),
		TEST(test_a_given_up_target_keeps_the_policies_of_the_inventory),
		TEST(test_a_given_up_target_may_hold_a_policy_that_is_created_later),
		TEST(test_an_absent_target_that_is_given_up_is_remembered),
		TEST(test_a_given_up_target_loses_the_erasures_of_a_policy_without_an_heir),
		TEST(test_a_given_up_target_can_be_forgotten),
		TEST(test_a_removed_target_follows_its_keys),
		TEST(test_a_repeated_restore_takes_only_what_is_new),
		TEST(test_only_a_whole_and_complete_restore_counts),
		TEST(test_a_restored_policy_makes_its_schedules_due),
		TEST(test_a_second_disaster_inherits_what_was_lacking),
		TEST(test_a_late_successor_restores_no_policy_twice),
		TEST(test_no_other_store_takes_the_place_of_an_absent_target),
		TEST(test_a_backup_without_identities_lists_its_targets),
		TEST(test_a_target_created_in_a_mount_point_is_detached),
		TEST(test_the_wrong_volume_in_a_mount_point_is_detached),
		TEST(test_a_target_in_use_keeps_its_name),
		TEST(test_holders_follow_the_keys),
		TEST(test_a_policy_with_its_own_bindings_may_be_in_any_target),
		TEST(test_feeds_return_as_lost_with_their_bindings),
		TEST(test_a_feed_whose_home_has_no_keys_returns_at_the_end),
		TEST(test_a_full_inventory_refuses),
		TEST(test_an_identity_is_learned_once_and_only_at_level_4),
		TEST(test_new_policies_and_feeds_reach_the_settings),
		TEST(test_turning_off_the_archive_reaches_the_settings),
		TEST(test_an_unplaced_policy_takes_no_keys_and_no_backup),
		TEST(test_held_records_stay_until_every_shard_has_them),
		TEST(test_no_restore_writes_before_the_records_are_taken),
		TEST(test_held_records_have_a_limit),
		TEST(test_clients_get_no_held_records),
		TEST(test_every_policy_is_unfilled_until_a_backup_is_read),
		TEST(test_a_fresh_start_leaves_nothing_unfilled),
		TEST(test_a_fresh_start_gives_up_the_policies_of_a_failed_stage),
		TEST(test_no_fresh_start_follows_a_write),
		TEST(test_no_restore_writes_without_an_inventory),
		TEST(test_a_missing_directory_serves_but_is_not_backed_up),
		TEST(test_only_cluster_restore_at_level_5_stops_a_policy),
		TEST(test_only_a_whole_restore_fills_a_policy),
		TEST(test_an_unfilled_policy_is_not_backed_up),
		TEST(test_a_successor_knows_that_its_backups_may_have_holds),
		TEST(test_no_binding_moves_keys_of_an_unfilled_policy),
		TEST(test_unbound_keys_may_belong_to_an_unfilled_policy_without_bindings),
		TEST(test_a_policy_stays_unfilled_if_it_is_created_again),
		TEST(test_a_policy_is_given_up_until_it_is_restored),
		TEST(test_level_4_sees_an_unfilled_policy_as_unrestored),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
