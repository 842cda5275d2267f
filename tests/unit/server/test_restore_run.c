/* A restore job that races with an erasure or an upload, and the erasure records that it obeys. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/server/restore_fixture.h"

/* The nodes note the names, and hold the exclusions until they are asked to store them. */
static void erase_a_and_b(void)
{
	f.open_ticket = 0;
	f.on_flush = exclude_a_and_b;
}

static void test_keys_that_are_erased_meanwhile_are_never_written(void **state)
{
	(void)state;
	f.before_write = erase_a_and_b;
	run_to(RESTORE_COMPLETE);
	assert_true(!f.was_written[0] && !f.was_written[1] && f.versions[2] != 0);
	assert_int_equal(f.job.progress.counts[RESTORE_EXCLUDED], 2);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], 1);
	assert_int_equal(f.openings, 2 * f.map->node_count);
}

/* The erasure did not poll the new policy's leader, so that one still takes the ticket. */
static void erase_a_and_b_and_rebind(void)
{
	exclude_a_and_b();
	f.rebound = true;
}

static void test_erased_keys_do_not_follow_a_later_rebind(void **state)
{
	(void)state;
	f.before_write = erase_a_and_b_and_rebind;
	run_to(RESTORE_COMPLETE);
	assert_true(!f.was_written[0] && !f.was_written[1] && f.versions[2] != 0);
}

static void test_a_key_that_an_application_wrote_stays(void **state)
{
	(void)state;
	f.versions[1] = APPLICATION_VERSION;
	f.before_write = erase_a_and_b;
	run_to(RESTORE_COMPLETE);
	assert_true(f.versions[0] == 0 && f.versions[1] == APPLICATION_VERSION);
}

static void test_an_exclusion_that_a_node_still_holds_counts(void **state)
{
	(void)state;
	f.on_flush = exclude_a_and_b;
	run_to(RESTORE_COMPLETE);
	assert_true(!f.was_written[0] && !f.was_written[1] && f.versions[2] != 0 && f.reads == 0);
}

static void test_a_node_that_has_not_stored_its_exclusions_gets_no_ticket(void **state)
{
	(void)state;
	f.silent_node = f.map->nodes[1].id;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.openings, f.map->node_count - 1);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
}

static void test_a_target_that_takes_no_exclusions_stops_the_job(void **state)
{
	(void)state;
	f.flush_status = DOM_INVALID;
	run_to(RESTORE_FAILED);
	assert_non_null(strstr(f.job.progress.cause, "cannot store exclusions"));
	assert_int_equal(f.clock, CUT);
}

static void end_ticket(void)
{
	f.open_ticket = 0;
}

static void test_a_shards_record_counts_for_a_read_only_target(void **state)
{
	(void)state;
	f.map->backup.targets[0].read_only = true;
	encode_map();
	f.recorded = "a";
	f.before_write = end_ticket;
	run_to(RESTORE_COMPLETE);
	assert_true(!f.was_written[0] && f.versions[1] != 0 && f.flushes == 0);
	assert_int_equal(f.openings, 2 * f.map->node_count);
	assert_int_equal(f.pages, 1);
}

static void test_a_node_whose_records_are_unread_gets_no_ticket(void **state)
{
	(void)state;
	f.unreadable_node = f.silent_node = f.map->nodes[1].id;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.flushes, f.map->node_count - 1);
}

static void add_ancestors_target(void)
{
	struct backup_target *other = &f.map->backup.targets[f.map->backup.target_count++];

	*other = (struct backup_target){
		.id = 2, .name = "other", .url = "file:///other", .place = f.map->nodes[0].place, .revision = 1
	};
	memcpy(f.map->lineage.at[f.map->lineage.count++].cluster, ancestor.cluster, sizeof(ancestor.cluster));
	encode_map();
	f.in_other_target = "b";
}

static void test_another_targets_record_is_obeyed_and_kept(void **state)
{
	(void)state;
	add_ancestors_target();
	run_to(RESTORE_COMPLETE);
	assert_true(f.versions[0] != 0 && !f.was_written[1]);
	assert_int_equal(f.imports, 2);
}

static void test_a_dry_run_imports_no_record(void **state)
{
	(void)state;
	add_ancestors_target();
	f.job.request.mode = RESTORE_COMPARE;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_EXCLUDED], 1);
	assert_int_equal(f.imports, 0);
}

static void test_another_target_that_does_not_answer_is_left_out(void **state)
{
	(void)state;
	add_ancestors_target();
	f.target_status = DOM_TIMED_OUT;
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
}

static void test_a_job_names_the_target_that_it_left_out(void **state)
{
	(void)state;
	add_ancestors_target();
	f.target_status = DOM_TIMED_OUT;
	run_to(RESTORE_COMPLETE);
	assert_string_equal(restore_unread_names(&f.job.progress), "other");
}

static void test_a_damaged_batch_in_another_target_is_named_and_hides_no_other(void **state)
{
	(void)state;
	add_ancestors_target();
	f.other_is_damaged = true;
	run_to(RESTORE_COMPLETE);
	assert_false(f.was_written[1]);
	assert_string_equal(restore_unread_names(&f.job.progress), "other");
}

static void test_unread_targets_follow_a_long_cause(void **state)
{
	char name[BACKUP_TARGET_NAME_MAX] = "";
	const char *targets[BACKUP_TARGETS_MAX];
	struct restore_progress progress = { 0 };

	(void)state;
	memset(name, 'n', sizeof(name) - 1);
	for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++)
		targets[i] = name;
	memset(progress.cause, 'c', sizeof(progress.cause) - 1);
	assert_null(restore_unread_names(&progress));
	restore_unread_add(&progress, targets, BACKUP_TARGETS_MAX);
	assert_int_equal(progress.cause[0], 'c');
	assert_memory_equal(restore_unread_names(&progress), name, strlen(name));
	assert_string_equal(strrchr(progress.cause, ' '), " ...");
}

static void confine_policies_to_eu(void)
{
	for (uint32_t i = 0; i < f.map->policy_count; i++)
		f.map->policies[i].store_in = policy_of("any", "eu", 3, SPREAD_REGION).store_in;
	for (struct map_shard *shard = f.map->shards; shard < f.map->shards + f.map->shard_count; shard++)
		for (unsigned i = 0; i < shard->replica_count; i++)
			shard->replicas[i].node = f.map->nodes[2 * i].id;
}

static void test_records_from_outside_the_policy_and_its_target_do_not_count(void **state)
{
	const struct map_node *outsider = map_node_by_place(f.map, "us/us-east-1/a/n7");

	(void)state;
	confine_policies_to_eu();
	f.recorder = outsider->id;
	f.recorded = "a";
	add_ancestors_target();
	f.map->backup.targets[1].place = outsider->place;
	encode_map();
	run_to(RESTORE_COMPLETE);
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], KEYS);
	assert_int_equal(f.openings, f.map->node_count);
	assert_int_equal(f.imports, 0);
	assert_null(restore_unread_names(&f.job.progress));
}

static void test_level_2_has_no_tickets(void **state)
{
	(void)state;
	f.map->feature_level = FEATURE_BACKUP;
	encode_map();
	f.on_flush = exclude_a_and_b;
	run_to(RESTORE_COMPLETE);
	assert_true(f.openings == 0 && !f.was_written[0] && f.versions[2] != 0);
}

static void update_index(uint64_t now)
{
	struct backup_error error;

	assert_int_equal(
		exclusion_index_update(f.access.store, &f.access.catalog, &(struct backup_salt){ { 4 } }, now, &error),
		STATUS_OK);
}

static void remove_object(const char *name)
{
	struct backup_error error;

	assert_int_equal(backup_store_remove(f.access.store, name, &error), STATUS_OK);
}

static void expect_refusal(const char *cause)
{
	f.job.progress = (struct restore_progress){ 0 };
	run_to(RESTORE_FAILED);
	assert_non_null(strstr(f.job.progress.cause, cause));
	assert_int_equal(f.clock, CUT);
}

static void test_a_deleted_exclusion_stops_the_job(void **state)
{
	struct exclusion_object *objects;
	struct backup_error error;
	size_t count;

	(void)state;
	exclude_a_and_b();
	update_index(CUT + 2);
	assert_int_equal(exclusion_objects_list(f.access.store, &objects, &count, &error), STATUS_OK);
	for (unsigned copy = 0; copy < EXCLUSION_COPIES; copy++)
		remove_object(exclusion_object_name(objects[0], copy).text);
	free(objects);
	update_index(CUT + 3);
	expect_refusal("is missing, and so is its copy");
	assert_int_equal(exclusion_index_check(f.access.store, &f.access.catalog, CUT + 1, &error), STATUS_OK);

	f.job.progress = (struct restore_progress){ 0 };
	f.job.request.skips_lost_exclusions = true;
	run_to(RESTORE_COMPLETE);
}

static enum status fail_copies(void *statuses, enum backup_call call, const char *name)
{
	(void)call;
	return ((const enum status *)statuses)[bytes_starts_with(bytes_text(name), bytes_text("exclusions-copy/"))];
}

static void test_a_batch_is_damaged_only_if_no_copy_may_be_intact(void **state)
{
	/* The status of each copy, and of the batch. */
	enum status cases[][EXCLUSION_COPIES + 1] = {
		{ STATUS_CORRUPT, STATUS_CANNOT_CONNECT, STATUS_CANNOT_CONNECT },
		{ STATUS_CANNOT_CONNECT, STATUS_CORRUPT, STATUS_CANNOT_CONNECT },
		{ STATUS_CORRUPT, STATUS_NOT_FOUND, STATUS_CORRUPT },
		{ STATUS_NOT_FOUND, STATUS_CORRUPT, STATUS_CORRUPT },
	};
	const struct exclusion_object object = { 1, 1 };
	struct exclusion_batch batch;
	struct backup_error error;

	(void)state;
	f.memory.fault = fail_copies;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		f.memory.fault_arg = cases[i];
		assert_int_equal(exclusion_batch_get(f.access.store, &f.access.catalog, object, &batch, &error),
			cases[i][EXCLUSION_COPIES]);
	}
	f.memory.fault = NULL;
}

static void test_a_new_index_does_not_hide_a_lost_one(void **state)
{
	struct backup_error error;

	(void)state;
	remove_object("exclusion-index");
	assert_int_equal(exclusion_index_check(f.access.store, &f.access.catalog, CUT, &error), STATUS_OK);
	remove_object("exclusion-index-copy");
	expect_refusal("missing or damaged");
	update_index(CUT + 1);
	expect_refusal("was lost before");
	assert_int_equal(exclusion_index_check(f.access.store, &f.access.catalog, CUT + 1, &error), STATUS_OK);
}

static void test_a_large_value_is_restored_whole_even_after_a_checkpoint(void **state)
{
	(void)state;
	f.job.progress.position = KEYS + 2;
	run_to(RESTORE_COMPLETE);
	assert_string_equal(f.large_writes, "cmr");
	assert_int_equal(f.job.progress.counts[RESTORE_WRITTEN], 1);
}

static void test_a_large_value_without_its_chunks_is_refused(void **state)
{
	(void)state;
	f.chunk_is_gone = true;
	(void)restore_run(&f.job);
	assert_string_equal(f.large_writes, "cr");
	assert_int_equal(f.job.progress.counts[RESTORE_REFUSED], 1);
}

static void test_a_running_upload_is_left_alone(void **state)
{
	(void)state;
	run_to(RESTORE_COMPLETE);
	assert_string_equal(f.large_writes, "cmr");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_keys_that_are_erased_meanwhile_are_never_written),
		TEST(test_erased_keys_do_not_follow_a_later_rebind),
		TEST(test_a_key_that_an_application_wrote_stays),
		TEST(test_an_exclusion_that_a_node_still_holds_counts),
		TEST(test_a_node_that_has_not_stored_its_exclusions_gets_no_ticket),
		TEST(test_a_shards_record_counts_for_a_read_only_target),
		TEST(test_a_node_whose_records_are_unread_gets_no_ticket),
		TEST(test_another_targets_record_is_obeyed_and_kept),
		TEST(test_a_dry_run_imports_no_record),
		TEST(test_another_target_that_does_not_answer_is_left_out),
		TEST(test_a_job_names_the_target_that_it_left_out),
		TEST(test_a_damaged_batch_in_another_target_is_named_and_hides_no_other),
		TEST(test_unread_targets_follow_a_long_cause),
		TEST(test_records_from_outside_the_policy_and_its_target_do_not_count),
		TEST(test_a_target_that_takes_no_exclusions_stops_the_job),
		TEST(test_level_2_has_no_tickets),
		TEST(test_a_deleted_exclusion_stops_the_job),
		TEST(test_a_batch_is_damaged_only_if_no_copy_may_be_intact),
		TEST(test_a_new_index_does_not_hide_a_lost_one),
		cmocka_unit_test_prestate_setup_teardown(
			test_a_large_value_without_its_chunks_is_refused, set_up, tear_down, &f),
		cmocka_unit_test_prestate_setup_teardown(
			test_a_large_value_is_restored_whole_even_after_a_checkpoint, set_up, tear_down, &f),
		cmocka_unit_test_prestate_setup_teardown(
			test_a_running_upload_is_left_alone, set_up, tear_down, &f.chunk_comes_first),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
