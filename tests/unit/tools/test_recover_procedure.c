/* What a recovery asks of nodes and of the operator. Of three nodes, only the first two can answer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tools/recovery/call_status.h"
#include "tools/recovery/consent.c"   // NOLINT(bugprone-suspicious-include)
#include "tools/recovery/plan.c"      // NOLINT(bugprone-suspicious-include)
#include "tools/recovery/procedure.c" // NOLINT(bugprone-suspicious-include)

static struct map_node nodes[] = { { .id = 1, .place.text = "r/a/n1" }, { .id = 2, .place.text = "r/a/n2" },
	{ .id = 3, .place.text = "r/a/n3" } };
static struct map_shard shard;
static const struct cluster_map map = { .node_count = 3, .nodes = nodes, .shard_count = 1, .shards = &shard };
static struct recovery_target target = { .group = META_GROUP };
static struct recovery subject;
static char reason[RECOVERY_TEXT_MAX];
static unsigned replays, resignations;

static void count_requests(void *arg, const struct node_set *asked, const char *verb, struct bytes body,
	recovery_answer_fn *answered, void *answered_arg)
{
	(void)arg, (void)body, (void)answered, (void)answered_arg;
	replays += strcmp(verb, REBUILD_VERB_REPLAY) == 0;
	resignations += strcmp(verb, REBUILD_VERB_RESIGN) == 0 ? asked->count : 0;
}

static void begin(void)
{
	survey_clear(&subject.survey);
	subject = (struct recovery){ .io.ask = count_requests, .map = &map, .target_count = 1, .targets = &target };
	shard = (struct map_shard){
		.id = 7, .hash_last = UINT64_MAX, .replica_count = 1, .replicas = { { 13, 3, ROLE_VOTER } }
	};
	replays = resignations = 0;
	(void)node_set_add(&subject.lost, 3);
}

/* A node with `index` 0 is outside meta. */
static void answers(uint64_t node, uint64_t epoch, uint64_t index, uint64_t fenced)
{
	const struct survey_node facts = {
		.map_epoch = epoch, .known = { 3, { 1, 2, 3 } }, .fenced = { fenced != 0, { fenced } }
	};
	struct survey_replica replica = {
		.group = META_GROUP, .replica = node, .last = { index, index != 0 }, .recovering = true
	};
	uint8_t answer[1024];
	struct packer packer;
	replica.membership.count = index != 0;
	replica.membership.at[0] = (struct member){ .replica = node, .node = node, .role_new = ROLE_VOTER };
	pack_init(&packer, answer, sizeof(answer));
	survey_node_encode(&facts, &packer);
	survey_replica_encode(&replica, &packer);
	assert_true(survey_add(&subject.survey, node, pack_result(&packer)));
}

static bool covers(const char *fence, bool abandons_shards)
{
	return consent_covers(&(struct consent){ "demo", fence, abandons_shards }, &subject, "demo", reason);
}

static void test_every_node_to_fence_is_named(void **state)
{
	(void)state;
	begin();
	(void)node_set_add(&subject.lost, 2);
	answers(1, 5, 9, 0);
	assert_false(covers(NULL, true));
	assert_false(covers("r/a/n3", true));
	assert_non_null(strstr(reason, "r/a/n2"));
	assert_false(covers("r/a/n3,r/a/n22", true));
	assert_true(covers("r/a/n2,r/a/n3", true));
	begin();
	answers(1, 5, 9, 3);
	assert_true(covers(NULL, false));
}

static void test_a_last_copy_needs_its_own_flag(void **state)
{
	(void)state;
	begin();
	answers(1, 5, 9, 0);
	assert_false(covers("r/a/n3", false));
	assert_non_null(strstr(reason, "shard 7"));
	char *command = consent_command(&subject, "demo", false);
	assert_string_equal(command, "domctl cluster recover --confirm demo --fence r/a/n3 --abandon-shards");
	free(command);
	shard.replicas[0].node = 2; /* Unreachable, but not to be fenced. */
	assert_true(covers("r/a/n3", false));
}

static void test_a_node_that_refuses_is_not_lost(void **state)
{
	(void)state;
	const enum dom_status refusals[] = { DOM_CANNOT_CONNECT, DOM_BUSY, DOM_QUORUM_UNAVAILABLE, DOM_NO_MEMORY };
	for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++) {
		begin();
		take_survey_or_silence(&subject, 3, status_of_answer(DOM_CANNOT_CONNECT, ""), bytes_text("down"));
		assert_int_equal(subject.status, STATUS_OK);
		take_survey_or_silence(&subject, 2, status_of_answer(refusals[i], "r/a/n2"), bytes_text("refused"));
		assert_string_equal(subject.why, "r/a/n2: refused");
	}
}

static void test_replicas_without_a_lease_are_asked_to_resign_too(void **state)
{
	(void)state;
	begin();
	answers(1, 5, 9, 3);
	answers(2, 5, 9, 3);
	assert_true(end_leases(&subject));
	assert_int_equal(resignations, 2);
	take_resignation(&subject, 1, STATUS_INVALID, bytes_text("unknown admin command"));
	assert_int_equal(subject.status, STATUS_OK);
	take_resignation(&subject, 2, STATUS_TIMED_OUT, bytes_text("no answer"));
	assert_int_equal(subject.status, STATUS_TIMED_OUT);
}

static unsigned replays_with(uint64_t other_epoch, uint64_t other_index)
{
	begin();
	answers(1, 5, 9, 0);
	answers(2, other_epoch, other_index, 0);
	assert_true(replay_meta(&subject));
	return replays;
}

static void test_a_log_does_not_displace_a_newer_map_from_outside_meta(void **state)
{
	(void)state;
	assert_int_equal(replays_with(6, 0), 0);
	assert_int_equal(replays_with(5, 0), 1);
	assert_int_equal(replays_with(6, 8), 1);
}

static void test_a_shard_starts_empty_only_on_request(void **state)
{
	struct map_binding binding = { .subject = SUBJECT_BY_KEY, .directory = 5 };
	struct cluster_map bound = map;
	(void)state;
	for (unsigned attempt = 0; attempt < 3; attempt++) {
		begin();
		answers(1, 5, 9, 0);
		bound.bindings = &binding;
		bound.binding_count = 1;
		shard.policy = attempt == 1 ? binding.directory : 6;
		subject.map = &bound;
		subject.target_count = 0;
		subject.starts_empty = attempt > 0;
		assert_int_equal(plan_one_group(&subject, shard.id), attempt == 2);
	}
	assert_true(target.empty);
	target = (struct recovery_target){ .group = META_GROUP };
}

static void test_subject_shards_start_empty_only_if_the_check_can_follow(void **state)
{
	struct map_binding binding = { .subject = SUBJECT_BY_KEY, .directory = 5, .among = { 6 }, .among_count = 1 };
	struct cluster_map bound = map;
	(void)state;
	for (unsigned attempt = 0; attempt < 4; attempt++) {
		begin();
		answers(1, 5, 9, 0);
		bound.bindings = &binding;
		bound.binding_count = 1;
		const bool is_directory = attempt >= 2, too_old = attempt % 2 == 0;
		bound.feature_level = (uint8_t)((is_directory ? FEATURE_EMPTY_DIRECTORY : FEATURE_RECONCILE) - too_old);
		shard.policy = is_directory ? binding.directory : binding.among[0];
		subject.map = &bound;
		subject.target_count = 0;
		subject.starts_empty = true;
		assert_int_equal(plan_one_group(&subject, shard.id), !too_old);
	}
	target = (struct recovery_target){ .group = META_GROUP };
}

static bool out_of_time(void *arg)
{
	(void)arg;
	return false;
}

static void test_a_home_is_rebuilt_only_with_the_map_that_records_it(void **state)
{
	struct map_binding binding = { .subject = SUBJECT_BY_KEY, .directory = 5, .among = { 6 }, .among_count = 1 };
	const struct recovery_target rebuilt = { .group = 7, .node = 1 };
	struct cluster_map bound = map;
	(void)state;
	begin();
	answers(1, 5, 9, 0);
	bound.bindings = &binding;
	bound.binding_count = 1;
	bound.feature_level = FEATURE_ALIAS_HINTS;
	subject.map = &bound;
	subject.io.pause = out_of_time;
	shard.policy = binding.directory;
	assert_true(await_recorded(&subject, &rebuilt, 6));
	shard.policy = binding.among[0];
	assert_true(await_recorded(&subject, &rebuilt, 5));
	assert_false(await_recorded(&subject, &rebuilt, 6));
	assert_int_equal(subject.status, STATUS_TIMED_OUT);
}

static unsigned fences, records[2]; /* Records before and after the fence. */

static void count_fences(void *arg, const struct node_set *asked, const char *verb, struct bytes body,
	recovery_answer_fn *answered, void *answered_arg)
{
	(void)arg, (void)asked, (void)body, (void)answered, (void)answered_arg;
	fences += strcmp(verb, REBUILD_VERB_FENCE) == 0;
}

static enum status count_records(void *arg, struct change *change, char why[RECOVERY_TEXT_MAX])
{
	(void)arg;
	why[0] = '\0';
	records[fences > 0] += change->recovered_shard == shard.id;
	return STATUS_OK;
}

static void test_a_home_is_recorded_again_after_the_fence(void **state)
{
	struct map_binding binding = { .subject = SUBJECT_BY_KEY, .directory = 5, .among = { 6 }, .among_count = 1 };
	struct cluster_map bound = map;
	(void)state;
	bound.bindings = &binding;
	bound.binding_count = 1;
	bound.feature_level = FEATURE_ALIAS_HINTS;
	for (unsigned is_home = 0; is_home < 2; is_home++) {
		begin();
		answers(1, 5, 9, 0);
		subject.map = &bound;
		subject.io.ask = count_fences;
		subject.io.change = count_records;
		target.group = shard.id;
		shard.policy = is_home ? binding.among[0] : binding.directory;
		fences = records[0] = records[1] = 0;
		assert_true(record_and_fence(&subject));
		assert_int_equal(records[0], 1);
		assert_int_equal(records[1], is_home);
	}
	target = (struct recovery_target){ .group = META_GROUP };
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_node_to_fence_is_named),
		cmocka_unit_test(test_a_last_copy_needs_its_own_flag),
		cmocka_unit_test(test_a_node_that_refuses_is_not_lost),
		cmocka_unit_test(test_replicas_without_a_lease_are_asked_to_resign_too),
		cmocka_unit_test(test_a_log_does_not_displace_a_newer_map_from_outside_meta),
		cmocka_unit_test(test_a_shard_starts_empty_only_on_request),
		cmocka_unit_test(test_subject_shards_start_empty_only_if_the_check_can_follow),
		cmocka_unit_test(test_a_home_is_rebuilt_only_with_the_map_that_records_it),
		cmocka_unit_test(test_a_home_is_recorded_again_after_the_fence),
	};
	const int failed = cmocka_run_group_tests(tests, NULL, NULL);
	survey_clear(&subject.survey);
	return failed;
}
