/* A node's damage records: across restarts, on overflow, and when their own file fails. */
#include "tests/lib/golden.h"

#include <sys/stat.h>
#include <unistd.h>

#include "client/view/damage.h"
#include "client/view/json.h"
#include "server/node/health/damage_list.h"
#include "server/node/node_internal.h"
#include "storage/access_log/store.h"
#include "storage/disk.h"
#include "tests/unit/server/encrypting_node.h"

const struct golden_recording golden_recordings[] = {
#include "tests/unit/server/damage.golden"
	{ 0 }
};

enum { ABSENT_SHARD = 1000, TICK_S = TICK_MS / 1000 + 1 };

static const char *in_data(const char *name)
{
	static char path[256];

	snprintf(path, sizeof(path), "%s/%s", data, name);
	return path;
}

static uint64_t first_shard(void)
{
	return node_map(node)->shards[0].id;
}

static void report(enum damage_part part, enum damage_cause cause, uint64_t shard, bool repaired, const char *detail)
{
	damage_found(node, &(struct damage){ part, cause, shard, repaired, detail });
}

/* Valid until the next call. */
static const json_t *read_status(void)
{
	struct buffer *text = node_status(node, now());

	json_decref(last_status);
	last_status = json_loadb((const char *)text->data, text->size, JSON_REJECT_DUPLICATES, NULL);
	buffer_unref(text);
	assert_non_null(last_status);
	return last_status;
}

static const json_t *records(void)
{
	return field_of(read_status(), "damage.records");
}

static bool is_repaired(size_t position)
{
	assert_true(position < json_array_size(records()));
	return json_is_true(field_of(json_array_get(records(), position), "repaired"));
}

static enum status acknowledge(uint64_t boot, uint64_t last_id)
{
	uint8_t body[16];
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, boot);
	pack_u64(&packer, last_id);
	return admin("damage.acknowledge", pack_result(&packer));
}

static enum status acknowledge_all(void)
{
	return acknowledge(node_boot(node), field_u64(read_status(), "damage.last_id"));
}

static void restart(void)
{
	stop();
	start();
}

static void test_only_the_shown_records_are_acknowledged(void **state)
{
	(void)state;
	create_cluster();
	assert_null(records());
	report(DAMAGE_ENGINE, DAMAGE_MISMATCH, first_shard(), false, "backups \"a\"\n");
	assert_int_equal(access(in_data("DAMAGE"), F_OK), 0);
	report(DAMAGE_ENGINE, DAMAGE_MISMATCH, first_shard(), false, "again");
	assert_int_equal(json_array_size(records()), 1);
	assert_string_equal(field_text(json_array_get(records(), 0), "detail"), "backups \"a\"\\x0a");
	const uint64_t shown = field_u64(read_status(), "damage.last_id");

	report(DAMAGE_LEDGER, DAMAGE_CORRUPT, 0, true, "later");
	assert_int_equal(acknowledge(node_boot(node) + 2, shown), STATUS_CONFLICT);
	assert_int_equal(acknowledge(node_boot(node), shown + 2), STATUS_INVALID);
	assert_true(damage_unacknowledged(node, DAMAGE_MISMATCH, first_shard()));
	assert_int_equal(acknowledge(node_boot(node), shown), STATUS_OK);
	assert_false(damage_unacknowledged(node, DAMAGE_MISMATCH, first_shard()));
	assert_true(damage_unacknowledged(node, DAMAGE_CORRUPT, 0));

	/* Damage that awaits its repair raises no second alarm. */
	report(DAMAGE_ENGINE, DAMAGE_MISMATCH, first_shard(), false, "again");
	assert_false(damage_unacknowledged(node, DAMAGE_MISMATCH, first_shard()));
	damage_repaired(node, DAMAGE_ENGINE, first_shard());
	restart();
	assert_int_equal(json_array_size(records()), 1);
	assert_string_equal(field_text(json_array_get(records(), 0), "detail"), "later");
	assert_int_equal(acknowledge_all(), STATUS_OK);
	restart();
	assert_null(records());
}

static bool remove_segment(void *arg, const char *name)
{
	char path[DISK_PATH_MAX];

	(void)arg;
	snprintf(path, sizeof(path), "%s/access/00000000000003e7/%s", data, name);
	assert_int_equal(disk_remove(path), STATUS_OK);
	return true;
}

/* Replaces the log, so that the damage is in the newest segment, which a start reads. */
static void restart_with_a_damaged_segment(void)
{
	static const uint8_t body[40];
	struct log_append append = { .header = { .keep_s = 100000, .size_mib = 1, .state = LOG_OPEN },
		.bodies = &(struct bytes){ body, sizeof(body) },
		.count = 1 };
	struct disk_file *file;
	size_t written;

	append.header.time_us = node_time(node).wall_us;
	stop();
	struct log_store *store = log_store_new(data, NULL, 999);
	const enum status emptied = disk_list(in_data("access/00000000000003e7"), remove_segment, NULL);

	assert_true(emptied == STATUS_OK || emptied == STATUS_NOT_FOUND);
	for (unsigned i = 0; i < 2; i++, append.header.time_us += 1000)
		assert_int_equal(log_store_append(store, &append, &written), STATUS_OK);
	log_store_free(store);
	assert_int_equal(disk_open(in_data("access/00000000000003e7/0000000000000001.alog"), 0, &file), STATUS_OK);
	assert_int_equal(disk_write(file, 20, &(struct bytes){ "spoiled", 7 }, 1), STATUS_OK);
	disk_close(file);
	start();
}

static void test_a_damaged_segment_is_counted_once(void **state)
{
	(void)state;
	create_cluster();
	restart_with_a_damaged_segment();
	restart_with_a_damaged_segment();
	assert_int_equal(json_array_size(records()), 1);
	assert_int_equal(acknowledge_all(), STATUS_OK);
	restart_with_a_damaged_segment();
	assert_null(records());
	damage_found_lasting(node, DAMAGE_ACCESS_LOG, DAMAGE_CORRUPT, "another segment");
	assert_int_equal(json_array_size(records()), 1);
}

static void test_no_record_stays_unrepaired_after_its_damage_is_gone(void **state)
{
	(void)state;
	create_cluster();
	report(DAMAGE_ENGINE, DAMAGE_CORRUPT, ABSENT_SHARD, false, "");
	report(DAMAGE_ENGINE, DAMAGE_UNREADABLE, first_shard(), false, "");
	report(DAMAGE_SMALL_FILE, DAMAGE_CORRUPT, 0, false, "PROGRESS");
	report(DAMAGE_SMALL_FILE, DAMAGE_CORRUPT, 0, false, "MAP");
	pass(TICK_S);
	assert_true(is_repaired(0));
	assert_false(is_repaired(1) || is_repaired(2) || is_repaired(3));
	restart();
	report(DAMAGE_SMALL_FILE, DAMAGE_CORRUPT, 0, false, "MAP");
	pass(TICK_S);
	assert_true(is_repaired(1) && is_repaired(2));
	assert_false(is_repaired(3));
}

static void test_overflow_forgets_no_unacknowledged_damage(void **state)
{
	const uint64_t added = 3 * (uint64_t)DAMAGE_RECORDS_MAX;
	char detail[2 * DAMAGE_DETAIL_MAX] = { 0 };

	(void)state;
	memset(detail, '"', sizeof(detail) - 1);
	create_cluster();
	report(DAMAGE_ENGINE, DAMAGE_MISMATCH, ABSENT_SHARD, true, "first");
	for (uint64_t i = 1; i < added; i++)
		report(DAMAGE_ENGINE, DAMAGE_CORRUPT, ABSENT_SHARD + i, true, detail);
	restart();
	assert_int_equal(json_array_size(records()), DAMAGE_RECORDS_MAX);
	assert_int_equal(field_u64(read_status(), "damage.omitted"), added - DAMAGE_RECORDS_MAX);
	assert_string_equal(field_text(json_array_get(records(), 0), "detail"), "first");
	assert_false(damage_unacknowledged(node, DAMAGE_MISMATCH, ABSENT_SHARD + 1));

	/* The record of this shard was omitted, and is newer than the acknowledgement. */
	assert_int_equal(acknowledge(node_boot(node), 1), STATUS_OK);
	assert_true(damage_unacknowledged(node, DAMAGE_CORRUPT, ABSENT_SHARD + 1));
	for (uint64_t i = 1; i < added; i++)
		report(DAMAGE_ENGINE, DAMAGE_MISMATCH, ABSENT_SHARD + i, true, "");
	for (uint64_t i = 1; i < added; i++)
		assert_true(damage_unacknowledged(node, DAMAGE_MISMATCH, ABSENT_SHARD + i));
	assert_int_equal(acknowledge_all(), STATUS_OK);
	assert_false(damage_unacknowledged(node, DAMAGE_MISMATCH, ABSENT_SHARD + 1));
	assert_null(records());
}

static void test_a_damaged_file_is_itself_a_record(void **state)
{
	(void)state;
	create_cluster();
	report(DAMAGE_ENGINE, DAMAGE_MISMATCH, ABSENT_SHARD, true, "");
	stop();
	assert_int_equal(truncate(in_data("DAMAGE"), 30), 0);
	assert_int_equal(truncate(in_data("DAMAGE.new"), 30), 0);
	start();
	restart();
	assert_int_equal(json_array_size(records()), 1);
	assert_string_equal(field_text(json_array_get(records(), 0), "part"), "file");
	assert_true(damage_unacknowledged(node, DAMAGE_MISMATCH, ABSENT_SHARD));
	assert_int_equal(acknowledge_all(), STATUS_OK);
	assert_false(damage_unacknowledged(node, DAMAGE_MISMATCH, ABSENT_SHARD));
}

static void test_an_unwritable_file_is_written_later(void **state)
{
	(void)state;
	create_cluster();
	assert_int_equal(mkdir(in_data("DAMAGE.new"), 0700), 0);
	assert_int_equal(mkdir(in_data("DAMAGE.new/obstacle"), 0700), 0);
	report(DAMAGE_JOURNAL, DAMAGE_CORRUPT, 0, true, "");
	assert_int_equal(acknowledge_all(), STATUS_IO);
	assert_false(damage_unacknowledged(node, DAMAGE_CORRUPT, 0));
	report(DAMAGE_JOURNAL, DAMAGE_UNREADABLE, 0, true, "");
	pass(TICK_S);
	assert_int_equal(ask(OPERATION_PUT, "shared", "x"), STATUS_OK);
	assert_int_not_equal(access(in_data("DAMAGE"), F_OK), 0);
	assert_int_equal(rmdir(in_data("DAMAGE.new/obstacle")), 0);
	assert_int_equal(rmdir(in_data("DAMAGE.new")), 0);
	pass(TICK_S);
	assert_int_equal(access(in_data("DAMAGE"), F_OK), 0);
}

static void test_there_is_no_file_before_the_upgrade_is_finalized(void **state)
{
	(void)state;
	create_cluster();
	node->identity.feature_level = node->map->feature_level = FEATURE_DAMAGE_RECORDS - 1;
	report(DAMAGE_JOURNAL, DAMAGE_CORRUPT, 0, true, "");
	assert_true(damage_unacknowledged(node, DAMAGE_CORRUPT, 0));
	assert_int_not_equal(access(in_data("DAMAGE"), F_OK), 0);
	node->identity.feature_level = node->map->feature_level = FEATURE_NEWEST;
	pass(TICK_S);
	assert_int_equal(access(in_data("DAMAGE"), F_OK), 0);
}

static void test_doctor_has_a_finding_for_each_mismatch(void **state)
{
	static struct statuses statuses = { .count = 1 };
	json_t *items = json_array();

	(void)state;
	create_cluster();
	report(DAMAGE_JOURNAL, DAMAGE_WRITE_FAILED, 0, true, "segment 3");
	report(DAMAGE_ENGINE, DAMAGE_MISMATCH, ABSENT_SHARD, true, "suspect backups: 17");
	report(DAMAGE_ENGINE, DAMAGE_UNREADABLE, first_shard(), false, "000012.sst");
	statuses.at[0] = (struct node_status){ .node = node_self(node), .json = (json_t *)read_status() };
	damage_advise(node_map(node), &statuses, items);
	assert_int_equal(json_array_size(items), 2);
	assert_non_null(
		strstr(field_text(json_array_get(items, 0), "why"), "backups: 17; the copy's old files are kept"));
	assert_non_null(
		strstr(field_text(json_array_get(items, 1), "why"), "2 unacknowledged records, 1 not repaired"));
	assert_int_equal(acknowledge_all(), STATUS_OK);
	statuses.at[0].json = (json_t *)read_status();
	damage_advise(node_map(node), &statuses, items);
	assert_int_equal(json_array_size(items), 2);
	json_decref(items);
}

GOLDEN_PAIR(damage_list);

static void test_incidents(void **state)
{
	static struct damage_list list;
	const uint64_t hour_us = UINT64_C(3600) * 1000000;
	struct damage damage = { .part = DAMAGE_ENGINE, .cause = DAMAGE_UNREADABLE, .repaired = true };

	(void)state;
	for (damage.shard = 2; damage.shard < 20; damage.shard++)
		damage_list_add(&list, &damage, damage.shard);
	assert_int_equal(damage_list_incidents(&list), 1);
	damage = (struct damage){ .part = DAMAGE_ENGINE, .cause = DAMAGE_MISMATCH, .shard = 2, .repaired = true };
	damage_list_add(&list, &damage, 30);
	assert_int_equal(damage_list_incidents(&list), 1);
	damage.cause = DAMAGE_CORRUPT; /* The repair has not lasted. */
	damage_list_add(&list, &damage, 40);
	assert_int_equal(damage_list_incidents(&list), 2);
	damage = (struct damage){ .part = DAMAGE_JOURNAL, .cause = DAMAGE_CORRUPT, .repaired = true };
	damage_list_add(&list, &damage, 25 * hour_us);
	damage_list_add(&list, &damage, 25 * hour_us + 1);
	damage_list_add(&list, &damage, 27 * hour_us);
	assert_int_equal(damage_list_incidents(&list), 2);
	damage_list_add(&list, &damage, 29 * hour_us);
	assert_int_equal(damage_list_incidents(&list), 3);
	assert_true(damage_list_acknowledge(&list, list.last_id));
	assert_int_equal(damage_list_incidents(&list), 0);

	damage.cause = DAMAGE_WRITE_FAILED;
	for (unsigned failures = 1; failures <= 3; failures++) { /* Each is reported again by the next start. */
		damage.detail = "stopped";
		damage_list_add(&list, &damage, 30 * hour_us);
		damage.detail = "written again";
		damage_list_add(&list, &damage, 30 * hour_us);
		assert_int_equal(damage_list_incidents(&list), failures);
	}
}

static void test_format(void **state)
{
	(void)state;
	GOLDEN("damage-list", damage_list, 9, 3, 4, 1 << DAMAGE_CORRUPT, 2,
		{ { 7, 11, 12, DAMAGE_ENGINE, DAMAGE_MISMATCH, false, true, false, false, "backups" },
			{ 9, 13, 0, DAMAGE_SMALL_FILE, DAMAGE_CORRUPT, true, false, false, false, "MAP" } });
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_only_the_shown_records_are_acknowledged, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_no_record_stays_unrepaired_after_its_damage_is_gone, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_overflow_forgets_no_unacknowledged_damage, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_damaged_file_is_itself_a_record, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_an_unwritable_file_is_written_later, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			test_there_is_no_file_before_the_upgrade_is_finalized, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_doctor_has_a_finding_for_each_mismatch, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_damaged_segment_is_counted_once, set_up, tear_down),
		cmocka_unit_test(test_incidents),
		cmocka_unit_test(test_format),
	};
	return cmocka_run_group_tests(tests, NULL, NULL) != 0 || golden_unrecorded > 0;
}
