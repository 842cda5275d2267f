/* An answer from the access logs names every period that they do not cover. The nodes and targets are test doubles
 * whose logs are empty. */
#define _GNU_SOURCE
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

/* tools/ has no archive to link. NOLINTBEGIN(bugprone-suspicious-include) */
#include "tools/audit/access_query.c"
#define add_finding chain_add_finding /* Both files have one. */
#include "tools/audit/chain.c"
#undef add_finding
#include "tools/audit/forgotten_moves.c"
#include "tools/cli/advice.c"
#include "tools/cli/errors.c"
#include "tools/cli/output.c"
/* NOLINTEND(bugprone-suspicious-include) */

#include <cmocka.h> /* Last, because it makes a macro of `fail`. */

enum { NODE = 3, POLICY = 5, KEEP_S = 1000 };
#define AT(seconds) ((UINT64_C(1700000000) + (seconds)) * 1000000)

static struct fixture {
	struct cluster_map map;
	struct policy policy;
	struct policy_version versions[POLICY_VERSIONS_MAX];
	struct session session;
	struct place place;
	struct log_source source;
	struct log_index index;
	struct archived_node copy;
	struct archive archive;
	struct access_query query;
	bool target_answers;
} f;

bool source_list(struct session *session, struct log_source *source, struct listed_log **logs, size_t *count)
{
	(void)session, (void)source;
	*logs = NULL;
	*count = 0;
	return false;
}

bool source_read(struct session *session, struct log_source *source, uint64_t policy, uint64_t since_us,
	source_segment_fn *fn, void *arg)
{
	(void)session, (void)source, (void)policy, (void)since_us, (void)fn, (void)arg;
	return f.target_answers;
}

bool source_ledger(struct session *session, struct log_source *source, struct chain *chain)
{
	(void)session, (void)source, (void)chain;
	return false;
}

enum archive_result archive_ledger(
	struct archive *archive, const struct archived_node *node, struct chain *chain, char why[ARCHIVE_WHY_SIZE])
{
	(void)archive, (void)node, (void)chain;
	why[0] = '\0';
	return ARCHIVE_READ;
}

uint64_t archive_time_us(const struct archive *archive, uint64_t node)
{
	(void)archive, (void)node;
	return 0;
}

json_t *ancestor_label(const struct ancestor *ancestor)
{
	return json_boolean(ancestor != NULL);
}

/* A node that was removed at 500 s had archived its log up to 400 s. It is now 600 s. */
static int set_up(void **state)
{
	static const struct backup_target target = { .name = "eu" };

	(void)state;
	memset(&f, 0, sizeof(f));
	assert_true(place_parse("eu/de/a/n1", &f.place, NULL));
	f.policy = (struct policy){ .name = "eu", .id = POLICY, .changed_us = AT(100), .access_log_keep_s = KEEP_S };
	f.policy.store_in.count = 1;
	assert_true(selector_parse("eu", &f.policy.store_in.at[0], NULL));
	f.map = (struct cluster_map){
		.policies = &f.policy, .policy_count = 1, .versions = f.versions, .version_max = MAP_VERSIONS_MAX
	};
	f.session.map = &f.map;
	f.source = (struct log_source){ .node = NODE, .place = &f.place, .gone_us = AT(500) };
	log_index_entry(&f.index, POLICY)->through_us = AT(400);
	f.copy = (struct archived_node){ .target = &target, .node = NODE, .index = &f.index };
	f.archive = (struct archive){ .nodes = &f.copy, .count = 1 };
	f.query = (struct access_query){ .session = &f.session,
		.map = &f.map,
		.filter.until_us = UINT64_MAX,
		.now_us = AT(600),
		.logs = json_array(),
		.gaps = json_array(),
		.findings = json_array() };
	f.target_answers = true;
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	access_query_widen_scope(&f.query); /* Frees the gaps outside the scope. */
	json_decref(f.query.logs);
	json_decref(f.query.gaps);
	json_decref(f.query.findings);
	return 0;
}

static void search(void)
{
	json_array_clear(f.query.gaps);
	access_query_search(&f.query, &f.source);
	assert_true(f.source.unread);
	access_query_search_archive(&f.query, &f.source, &f.archive);
}

static void assert_gap(size_t count, const char *reason, uint64_t from_us, uint64_t until_us)
{
	const json_t *gap = json_array_get(f.query.gaps, 0);
	json_t *from = json_time_us(from_us), *until = json_time_us(until_us);

	assert_int_equal(json_array_size(f.query.gaps), count);
	assert_string_equal(field_text(gap, "reason"), reason);
	assert_true(json_equal(json_object_get(gap, "from"), from));
	assert_true(json_equal(json_object_get(gap, "until"), until));
	json_decref(from);
	json_decref(until);
}

static void test_the_time_after_the_last_upload_is_a_gap(void **state)
{
	(void)state;
	search();
	assert_gap(1, "decommissioned", AT(400), AT(500));
	f.query.ancestor = &(struct ancestor){ .restored_us = AT(500) };
	search();
	assert_gap(1, "restored", AT(400), AT(500));
	f.query.filter.until_us = AT(399);
	search();
	assert_int_equal(json_array_size(f.query.gaps), 0);
}

static void test_a_log_that_was_handed_over_has_no_gap(void **state)
{
	(void)state;
	f.index.logs[0].through_us = LOG_HANDED_OVER_US + AT(450);
	f.target_answers = false; /* It has no block, and may not even hold the policy. */
	search();
	assert_int_equal(json_array_size(f.query.gaps), 0);
}

static void test_a_handover_after_the_last_upload_extends_the_gap(void **state)
{
	static struct log_index index;
	struct archived_log *log = log_index_entry(&index, POLICY);
	struct archived_node copies[] = { f.copy, { .target = f.copy.target, .node = NODE + 1, .index = &index } };

	(void)state;
	f.archive = (struct archive){ .nodes = copies, .count = 2 };
	log->through_us = LOG_HANDED_OVER_US + AT(450);
	search();
	assert_gap(1, "decommissioned", 0, AT(500));
	log->through_us = LOG_HANDED_OVER_US + AT(399);
	search();
	assert_gap(1, "decommissioned", AT(400), AT(500));
	log->through_us = LOG_COMPLETE_US;
	search();
	assert_gap(1, "decommissioned", AT(400), AT(500));
	f.query.handovers = &(struct log_start){ POLICY, AT(450) }; /* By a node that is still a member. */
	f.query.handover_count = 1;
	search();
	assert_gap(1, "decommissioned", 0, AT(500));
}

static void test_a_removed_region_has_gaps_only_in_policies_that_it_may_have_stored(void **state)
{
	(void)state;
	assert_true(selector_parse("us", &f.policy.store_in.at[0], NULL));
	search();
	assert_int_equal(json_array_size(f.query.gaps), 0);
	f.policy.store_in.at[0].kind = SELECTOR_TAG;
	search();
	assert_gap(1, "decommissioned", AT(400), AT(500));
}

static void test_an_unreachable_node_has_a_gap_until_now(void **state)
{
	(void)state;
	f.source.gone_us = 0;
	search();
	assert_gap(1, "unreachable", AT(400), 0);
}

static void test_a_node_without_archive_or_head_is_one_gap(void **state)
{
	(void)state;
	f.archive.count = 0;
	search();
	assert_gap(1, "decommissioned", 0, AT(500));
	f.policy.changed_us = AT(501);
	search();
	assert_int_equal(json_array_size(f.query.gaps), 0);
}

static void test_an_unreadable_archive_covers_nothing(void **state)
{
	(void)state;
	f.target_answers = false;
	search();
	assert_gap(2, "unreachable", 0, AT(400));
}

static void test_a_log_that_was_switched_on_later(void **state)
{
	(void)state;
	f.versions[f.map.version_count++] =
		(struct policy_version){ .rules.id = POLICY, .since_us = AT(10), .until_us = AT(100) };
	access_query_note_unlogged(&f.query);
	assert_gap(1, "off", AT(10), AT(100));
	f.query.now_us = AT(100 + KEEP_S);
	access_query_note_unlogged(&f.query);
	assert_int_equal(json_array_size(f.query.gaps), 1);
}

static void test_forgotten_versions_may_have_had_no_log(void **state)
{
	(void)state;
	while (f.map.version_count < POLICY_VERSIONS_MAX)
		f.versions[f.map.version_count++] = (struct policy_version){ .rules = f.policy, .since_us = AT(50) };
	access_query_note_unlogged(&f.query);
	assert_gap(1, "off", 0, AT(50));
}

static void test_level_4_reports_only_versions_that_were_forgotten(void **state)
{
	(void)state;
	f.map.feature_level = FEATURE_FORGOTTEN_VERSIONS;
	while (f.map.version_count < POLICY_VERSIONS_MAX)
		f.versions[f.map.version_count++] = (struct policy_version){ .rules = f.policy, .since_us = AT(50) };
	access_query_note_unlogged(&f.query);
	assert_int_equal(json_array_size(f.query.gaps), 0);
	f.map.version_count = 1;
	f.policy.forgotten.any = true;
	access_query_note_unlogged(&f.query);
	assert_gap(1, "off", 0, AT(50));
}

static void test_a_deleted_policy_may_have_had_no_log(void **state)
{
	(void)state;
	f.query.filter.scope[f.query.filter.scope_count++] = (struct scoped_policy){ POLICY, UINT64_MAX };
	f.query.filter.scope[f.query.filter.scope_count++] = (struct scoped_policy){ POLICY - 1, AT(200) };
	f.query.filter.since_us = AT(201);
	access_query_note_unlogged(&f.query);
	assert_int_equal(json_array_size(f.query.gaps), 0);
	f.query.filter.since_us = AT(199);
	access_query_note_unlogged(&f.query);
	assert_gap(1, "off", 0, AT(200));
	f.query.filter.since_us = 0;
	f.query.now_us = AT(199 + ACCESS_LOG_KEEP_S_DEFAULT);
	access_query_note_unlogged(&f.query);
	assert_int_equal(json_array_size(f.query.gaps), 2);
	f.query.now_us = AT(200 + ACCESS_LOG_KEEP_S_DEFAULT);
	access_query_note_unlogged(&f.query);
	assert_int_equal(json_array_size(f.query.gaps), 2);
}

/* The ledger of a node whose replica of policy `own` has exchanged keys with policy `other` at 200 s. */
static void record_move(uint8_t kind, uint64_t own, uint64_t other, uint64_t operation)
{
	const struct ledger_record records[] = { { .kind = LEDGER_CREATED, .shard = 100 + own, .policy = own },
		{ .kind = kind, .time_us = AT(200), .shard = 100 + own, .policy = other, .last = operation } };

	for (unsigned i = 0; i < 2; i++)
		on_ledger_record(&f.query, NULL, &records[i], bytes_of(NULL, 0), NULL);
}

static void test_the_source_of_a_forgotten_binding_change_has_gaps(void **state)
{
	enum { PRESENT = 20, DELETED, UNRELATED, FORGOTTEN = 30, REMEMBERED };
	static struct map_operation newest = { .id = REMEMBERED, .started_us = AT(450) };

	(void)state;
	f.map.operations = &newest;
	f.map.operation_count = f.map.operation_max = 1;
	access_filter_add_to_scope(&f.query.filter, PRESENT, UINT64_MAX);
	access_query_search_archive(&f.query, &f.source, &f.archive);
	record_move(LEDGER_KEYS_TAKEN, PRESENT, POLICY, REMEMBERED);
	record_move(LEDGER_KEYS_TAKEN, PRESENT, POLICY, 0); /* A subject's move. */
	record_move(LEDGER_KEYS_SENT, PRESENT, POLICY, FORGOTTEN);
	record_move(LEDGER_KEYS_TAKEN, UNRELATED, POLICY, FORGOTTEN);
	access_query_widen_scope(&f.query);
	access_query_note_unlogged(&f.query);
	assert_int_equal(json_array_size(f.query.gaps), 0);

	access_query_search_archive(&f.query, &f.source, &f.archive);
	record_move(LEDGER_KEYS_SENT, POLICY, DELETED, FORGOTTEN - 1);
	record_move(LEDGER_KEYS_TAKEN, PRESENT, DELETED, FORGOTTEN);
	access_query_widen_scope(&f.query);
	assert_gap(1, "decommissioned", AT(400), AT(450));
	json_array_clear(f.query.gaps);
	access_query_note_unlogged(&f.query);
	assert_gap(1, "off", 0, AT(450));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_the_time_after_the_last_upload_is_a_gap),
		TEST(test_a_log_that_was_handed_over_has_no_gap),
		TEST(test_a_handover_after_the_last_upload_extends_the_gap),
		TEST(test_a_removed_region_has_gaps_only_in_policies_that_it_may_have_stored),
		TEST(test_an_unreachable_node_has_a_gap_until_now),
		TEST(test_a_node_without_archive_or_head_is_one_gap),
		TEST(test_an_unreadable_archive_covers_nothing),
		TEST(test_a_log_that_was_switched_on_later),
		TEST(test_forgotten_versions_may_have_had_no_log),
		TEST(test_level_4_reports_only_versions_that_were_forgotten),
		TEST(test_a_deleted_policy_may_have_had_no_log),
		TEST(test_the_source_of_a_forgotten_binding_change_has_gaps),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
