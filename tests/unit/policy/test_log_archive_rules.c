/* Where an archived access log may go, who may read it, and whose `keep` applies. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "policy/backup/log_archive_rules.h"

enum { POLICY = 5, TARGET = 6, DAY_S = 86400 };

static struct fixture {
	struct cluster_map map;
	struct map_region regions[2];
	struct policy policy;
	struct policy_version version;
	struct backup_stream stream;
	struct backup_target *target;
	struct place inside, abroad;
	struct log_retention retention;
} f;

static int set_up(void **state)
{
	(void)state;
	memset(&f, 0, sizeof(f));
	f.map = (struct cluster_map){ .feature_level = FEATURE_FULL_BACKUP,
		.cluster = { 1 },
		.regions = f.regions,
		.region_count = 2,
		.policies = &f.policy,
		.policy_count = 1,
		.versions = &f.version,
		.backup = { .target_count = 1, .streams = &f.stream, .stream_count = 1 } };
	f.policy = (struct policy){ .name = "eu", .id = POLICY, .store_in.count = 1, .access_log_keep_s = 10 * DAY_S };
	f.stream = (struct backup_stream){ .policy = POLICY, .target = TARGET, .id = 7 };
	f.target = f.map.backup.targets;
	f.target->id = TARGET;
	assert_true(selector_parse("eu", &f.policy.store_in.at[0], NULL));
	assert_true(place_parse("eu/de", &f.regions[0].site.place, NULL));
	assert_true(place_parse("us/va", &f.regions[1].site.place, NULL));
	assert_true(place_parse("eu/de/a/n1", &f.inside, NULL));
	assert_true(place_parse("us/va/a/n1", &f.abroad, NULL));
	f.target->place = f.regions[0].site.place;
	return 0;
}

static bool goes(const struct place *from)
{
	return log_archive_stream(&f.map, from, POLICY, f.target) != NULL;
}

static void test_a_log_stays_in_its_policys_places(void **state)
{
	(void)state;
	assert_true(goes(&f.inside));
	assert_false(goes(&f.abroad));
	f.target->place = f.regions[1].site.place;
	assert_false(goes(&f.inside));
}

static void test_nothing_is_written_without_a_stream_or_level_3(void **state)
{
	(void)state;
	assert_true(log_archive_takes_ledgers(&f.map, f.target));
	f.target->read_only = true;
	assert_false(goes(&f.inside) || log_archive_takes_ledgers(&f.map, f.target));
	f.target->read_only = false;
	f.map.feature_level = FEATURE_BACKUP;
	assert_false(goes(&f.inside) || log_archive_takes_ledgers(&f.map, f.target));
	f.map.feature_level = FEATURE_FULL_BACKUP;
	f.stream.id = 0;
	assert_false(goes(&f.inside) || log_archive_takes_ledgers(&f.map, f.target));
}

static void test_only_a_node_inside_reads(void **state)
{
	(void)state;
	assert_true(log_archive_may_read(&f.map, &f.inside, "eu", f.target));
	assert_false(log_archive_may_read(&f.map, &f.abroad, "eu", f.target));
	assert_true(log_archive_may_read(&f.map, &f.inside, "deleted", f.target));
	assert_false(log_archive_may_read(&f.map, &f.abroad, "deleted", f.target));
}

static void assert_days(uint8_t cluster, uint32_t archived_days, uint64_t kept_days, uint64_t shortest_days)
{
	const uint64_t day_us = (uint64_t)DAY_S * 1000000;
	const struct archived_log log = { .policy = "eu", .keep_s = archived_days * DAY_S };

	log_retention_init(&f.retention, &f.map, 100 * day_us);
	const struct log_expiry expiry = log_retention_expiry(&f.retention, (uint8_t[16]){ cluster }, &log);

	assert_int_equal(expiry.due_us, (100 - kept_days) * day_us);
	assert_int_equal(expiry.allowed_us, (100 - shortest_days) * day_us);
}

static void test_a_cluster_shortens_only_its_own_keep(void **state)
{
	(void)state;
	assert_days(1, 30, 10, 10);
	assert_days(2, 30, 30, 30);
	assert_days(2, 3, 10, 3);
	f.version.rules = (struct policy){ .id = POLICY, .access_log_keep_s = DAY_S };
	f.map.version_count = 1;
	assert_days(1, 30, 10, 1);
	f.policy.access_log_keep_s = 0;
	assert_days(1, 30, 30, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_a_log_stays_in_its_policys_places, set_up),
		cmocka_unit_test_setup(test_nothing_is_written_without_a_stream_or_level_3, set_up),
		cmocka_unit_test_setup(test_only_a_node_inside_reads, set_up),
		cmocka_unit_test_setup(test_a_cluster_shortens_only_its_own_keep, set_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
