/* Which backups are named for a differing copy, and the format of the file CAPTURES. */
#include "tests/lib/golden.h"

#include "base/time_units.h"
#include "policy/map/inventory.h"
#include "server/node/backup/suspect_backups.h"

const struct golden_recording golden_recordings[] = {
#include "tests/unit/server/captures.golden"
	{ 0 }
};

enum { POLICY = 1, DURATION_S = 10 };
#define HEAD "suspect backups of policy eu: "
#define FIX  " and later backups are suspect until `domctl backup create --full --policy eu`"

static struct cluster_map map;
static struct inventory inventory;
static struct policy policy;
static struct backup_stream stream;

static int set_up(void **state)
{
	(void)state;
	inventory.removed.count = 0;
	policy = (struct policy){ .id = POLICY, .name = "eu" };
	stream = (struct backup_stream){ .policy = POLICY, .id = 2 };
	map = (struct cluster_map){ .cluster = { 0xab },
		.policies = &policy,
		.policy_count = 1,
		.inventory = &inventory,
		.backup = { .streams = &stream, .stream_count = 1 } };
	return 0;
}

/* Its ID is the second in which it starts. */
static struct backup_result *add_result(uint64_t id, bool full)
{
	struct backup_state *state = &map.backup;
	const uint64_t ended_us = (id + DURATION_S) * SECOND_US;

	if (state->result_count == BACKUP_RESULTS_MAX)
		memmove(state->results, state->results + 1, --state->result_count * sizeof(state->results[0]));
	state->results[state->result_count] = (struct backup_result){ .id = id,
		.outcome = BACKUP_COMPLETE,
		.policies = 1,
		.full_policies = full,
		.started_us = id * SECOND_US,
		.ended_us = ended_us,
		.cut = ended_us << BACKUP_VERSION_SHIFT };
	return &state->results[state->result_count++];
}

static void back_up(uint64_t id, bool full)
{
	add_result(id, full);
	stream.base = full ? id : stream.base;
	stream.last = id;
}

static const char *describe(uint64_t clean_s, uint64_t earlier_s, uint64_t from_s, uint64_t to_s)
{
	static char data[SUSPECT_TEXT_MAX];
	const struct suspect_copy copy = { POLICY, clean_s * SECOND_US,
		{ earlier_s * SECOND_US, from_s * SECOND_US, to_s * SECOND_US } };
	struct text text;

	text_init(&text, data, sizeof(data));
	suspect_backups_describe(&map, &copy, &text);
	assert_false(text_full(&text));
	return data;
}

static void test_only_captures_since_the_clean_check_count(void **state)
{
	(void)state;
	back_up(100, true);
	back_up(200, false);
	assert_string_equal(describe(150, 0, 90, 140), HEAD "none");
	assert_string_equal(describe(0, 0, 0, 50), HEAD "none");
	assert_string_equal(
		describe(150, 0, 90, 160), HEAD "ab000000-200; changes archived since 1970-01-01T00:02:29Z" FIX);
	assert_string_equal(describe(150, 0, 300, 400), HEAD "none; changes archived since 1970-01-01T00:04:59Z" FIX);
	assert_string_equal(describe(0, 105, 300, 400), HEAD "ab000000-100, ab000000-200; changes archived" FIX);
}

static void test_a_later_full_backup_is_clean_and_so_are_its_successors(void **state)
{
	(void)state;
	back_up(100, true);
	back_up(200, false);
	back_up(300, true);
	back_up(400, false);
	assert_string_equal(describe(50, 0, 95, 105), HEAD "ab000000-100, ab000000-200");
	inventory.removed.count = 1; /* Backup 400 may have gone there, on an older base. */
	assert_string_equal(describe(50, 0, 95, 105), HEAD "ab000000-100, ab000000-200, ab000000-400");
}

static void test_unfinished_backups_count_and_those_of_other_policies_do_not(void **state)
{
	(void)state;
	back_up(100, true);
	add_result(200, true);
	add_result(300, true)->outcome = BACKUP_FAILED;
	map.backup.run = (struct backup_run){ .id = 400, .started_us = 400 * SECOND_US };
	stream.role = BACKUP_ROLE_FULL;
	assert_string_equal(describe(150, 0, 0, 350), HEAD "ab000000-300");
	assert_string_equal(describe(150, 0, 0, 405),
		HEAD "ab000000-300, ab000000-400; changes archived since 1970-01-01T00:02:29Z" FIX);
}

static void test_backups_that_the_map_has_forgotten_are_not_omitted(void **state)
{
	(void)state;
	for (uint64_t id = 100; id <= 1000; id += 100)
		back_up(id, true);
	assert_string_equal(describe(50, 0, 95, 105), HEAD "all before the latest 8 since 1970-01-01T00:01:34Z");
	assert_string_equal(describe(850, 0, 95, 905), HEAD "ab000000-900");
}

static void test_the_longest_text_is_not_truncated(void **state)
{
	const uint64_t first = 1000000000000;

	(void)state;
	memset(policy.name, 'p', sizeof(policy.name) - 1);
	for (uint64_t i = 0; i < BACKUP_RESULTS_MAX; i++)
		back_up(first + i, true);
	assert_non_null(strstr(describe(50, 0, 0, 2 * first), "-1000000000000 to ab000000-1000000000007, and all"));
}

GOLDEN_FORMAT(capture_record, capture_record, capture_record_codec(codec_writer(out), (struct capture_record *)value),
	(capture_record_codec(codec_reader(in), value), !unpack_end(in)));

static void test_format(void **state)
{
	(void)state;
	GOLDEN("capture-record", capture_record, 11, 12, { 13, 14, 15 });
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_only_captures_since_the_clean_check_count, set_up),
		cmocka_unit_test_setup(test_a_later_full_backup_is_clean_and_so_are_its_successors, set_up),
		cmocka_unit_test_setup(test_unfinished_backups_count_and_those_of_other_policies_do_not, set_up),
		cmocka_unit_test_setup(test_backups_that_the_map_has_forgotten_are_not_omitted, set_up),
		cmocka_unit_test_setup(test_the_longest_text_is_not_truncated, set_up),
		cmocka_unit_test(test_format),
	};
	return cmocka_run_group_tests(tests, NULL, NULL) != 0 || golden_unrecorded > 0;
}
