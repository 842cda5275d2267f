/* The verdict on a node's report on encryption: good only if the report proves it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/view/encryption.h"
#include "client/view/json.h"

static struct map_region region = { .name = "fra", .site.place = { "eu/fra" } };
static struct map_node node = { .id = 2, .place = { "eu/fra/a/n1" } };
static struct policy policies[] = { { .name = "a", .id = 10, .store_in = { 1, { { SELECTOR_PLACE, "eu" } } } },
	{ .name = "b", .id = 11, .store_in = { 1, { { SELECTOR_PLACE, "eu" } } } } };
static struct map_shard shard = {
	.id = 20, .policy = 10, .replica_count = 1, .member_count = 1, .replicas = { { 30, 2, ROLE_VOTER } }
};
static const struct cluster_map map = { .regions = &region,
	.region_count = 1,
	.nodes = &node,
	.node_count = 1,
	.policies = policies,
	.policy_count = 2,
	.shards = &shard,
	.shard_count = 1 };

static const char finished[] =
	"{'state':'on','reported_at':5000,'measured_at':4000,'bytes':100,'older_bytes':0,'plain_bytes':0,"
	"'outer_keys':[{'name':'k','state':'available'}],"
	"'policies':[{'policy':'a','policy_id':'10','outer_key':'k','created_at':1000,'state':'serving'}],"
	"'replicas':[{'shard':'20','policy':'a','policy_id':'10','state':'serving','bytes':60}]}";

static json_t *parse(const char *text)
{
	char quoted[1024];
	size_t at = 0;

	assert_true(strlen(text) < sizeof(quoted));
	do
		quoted[at] = (char)(text[at] == '\'' ? '"' : text[at]);
	while (text[at++] != '\0');
	json_t *json = json_loads(quoted, 0, NULL);

	assert_non_null(json);
	return json;
}

/* `changes` replaces members of a report that says that all is done. */
static void expect(const struct policy *policy, const char *changes, const char *expected)
{
	json_t *report = parse(finished), *patch = parse(changes);
	enum encryption_verdict verdict;

	json_object_update(report, patch);
	json_t *item =
		encryption_item(&map, policy, &(struct encryption_report){ .node = &node, .json = report }, &verdict);

	if (strcmp(field_text(item, "verdict"), expected) != 0)
		fail_msg("%s: %s, not %s", changes, field_text(item, "verdict"), expected);
	json_decref(item);
	json_decref(patch);
	json_decref(report);
}

static void test_remaining_bytes(void **state)
{
	(void)state;
	expect(NULL, "{}", "encrypted");
	expect(NULL, "{'plain_bytes':1,'rewrite_deadline':6000}", "rewriting");
	expect(NULL, "{'older_bytes':1,'rewrite_deadline':4999}", "overdue");
	expect(NULL, "{'state':'off'}", "off");
	expect(NULL, "{'state':'waiting'}", "waiting");
}

static void test_a_weak_measurement_is_no_evidence(void **state)
{
	(void)state;
	expect(NULL, "{'measured_at':null}", "unmeasured");
	expect(NULL, "{'reported_at':200000000}", "unmeasured");
	expect(NULL, "{'measured_at':999}", "unmeasured"); /* Before the newest key. */
	/* The clock was ahead when the key was created. */
	expect(NULL, "{'measured_at':800,'reported_at':900}", "encrypted");
	expect(NULL, "{'plain_bytes':null}", "unmeasured");
	expect(NULL, "{'replicas':[]}", "unmeasured");
	expect(NULL, "{'replicas':[],'replicas_omitted':1}", "encrypted");
}

static void test_unavailable_keys(void **state)
{
	static const char other_key[] =
		"{'outer_keys':[{'name':'k','state':'available'},{'name':'j','state':'locked'}]}";

	(void)state;
	expect(NULL, "{'outer_keys':[{'name':'k','state':'unreachable'}]}", "key-unreachable");
	expect(NULL, "{'replicas':[{'shard':'20','policy_id':'10','state':'locked'}]}", "locked");
	expect(NULL, other_key, "locked");
	expect(&policies[0], other_key, "encrypted");
	expect(&policies[0], "{'outer_keys':[{'name':'k','state':'locked'}]}", "locked");
}

static void test_one_policy(void **state)
{
	(void)state;
	expect(&policies[0],
		"{'older_bytes':7,'replicas':[{'shard':'20','policy_id':'10'},{'shard':'21','policy_id':'11','older_"
		"bytes':7}]}",
		"encrypted");
	expect(&policies[0], "{'older_bytes':7}", "rewriting"); /* They may be its records in the journal. */
	expect(&policies[1], "{'older_bytes':7}", "no-data");
	expect(&policies[1], "{'state':'off','plain_bytes':100}", "no-data");
	expect(&policies[1], "{'state':'off','plain_bytes':100,'purges_pending':1}", "leaving");
	expect(&policies[0], "{'state':'off','plain_bytes':100}", "off");
	policies[0].encrypted = true;
	expect(&policies[0], "{'state':'off','plain_bytes':100}", "leaving");
}

static void test_nodes_without_a_report(void **state)
{
	static struct statuses statuses = { .count = 1, .at = { { .node = 2, .why = "timed out" } } };
	json_t *items = encryption_items(&map, &statuses);

	(void)state;
	assert_string_equal(field_text(json_array_get(items, 0), "detail"), "the node did not answer: timed out");
	assert_true(json_is_null(json_object_get(json_array_get(items, 0), "plain_bytes")));
	json_decref(items);
	node_status_take(&statuses.at[0], bytes_text("{\"node\":\"2\",\"replicas\":[]}"));
	items = encryption_items(&map, &statuses);
	assert_string_equal(field_text(json_array_get(items, 0), "verdict"), "unsupported");
	json_decref(items);
	statuses_free(&statuses);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_remaining_bytes),
		cmocka_unit_test(test_a_weak_measurement_is_no_evidence),
		cmocka_unit_test(test_unavailable_keys),
		cmocka_unit_test(test_one_policy),
		cmocka_unit_test(test_nodes_without_a_report),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
