/* What domctl doctor says: nothing of a cluster that is well; else each thing once, the most urgent first. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "client/view/diagnosis.h"
#include "client/view/feed.h"
#include "client/view/items.h"
#include "client/view/json.h"
#include "client/view/links.h"
#include "client/view/quorum_findings.h"
#include "client/view/states.h"
#include "policy/map/inventory.h"

enum { NODES = 4 };
#define NOW_US 1790000000000000 /* 2026-09-21 */
#define WELL                                                                                                           \
	"\"wall_us\":1790000000000000,\"version\":\"1.0\",\"disk_free_bytes\":99000000000,\"certificate_days_left\":"  \
	"80"
#define FOLLOW "{\"shard\":\"7\",\"role\":\"follower\",\"term\":2}"
#define LEAD   "{\"shard\":\"7\",\"role\":\"leader\",\"term\":2}"
#define META   "{\"shard\":\"1\",\"role\":\"leader\",\"term\":2}"

static struct map_region regions[NODES];
static struct map_node nodes[NODES];
static struct policy policy;
static struct map_binding binding = { .policy = 5 };
static struct map_shard shard;
static struct inventory inventory;
static struct cluster_map map;
static struct statuses statuses;
static struct health health;

/* Regions near (n1, n2) and far (n3, n4); a shard on the first three. */
static int set_up(void **state)
{
	static const char *const places[NODES] = { "eu/near/a/n1", "eu/near/a/n2", "eu/far/a/n3", "eu/far/a/n4" };
	const char *why;

	(void)state;
	snprintf(regions[0].name, sizeof(regions[0].name), "near");
	snprintf(regions[1].name, sizeof(regions[1].name), "far");
	policy = (struct policy){ .id = 5, .name = "all", .copies = 3 };
	assert_true(selector_parse("*", &policy.store_in.at[policy.store_in.count++], NULL));
	policy_complete(&policy, FIELD_STORE_IN | FIELD_COPIES);
	shard = (struct map_shard){ .id = 7, .policy = 5, .replica_count = 3 };
	for (uint32_t i = 0; i < NODES; i++) {
		nodes[i] = (struct map_node){ .id = i + 1, .region = (uint16_t)(i / 2) };
		assert_true(place_parse(places[i], &nodes[i].place, &why));
		if (i < 3)
			shard.replicas[i] = (struct map_replica){ .node = i + 1, .role = ROLE_VOTER };
	}
	regions[0].site.place = place_prefix(&nodes[0].place, 2);
	regions[1].site.place = place_prefix(&nodes[2].place, 2);
	regions[0].latitude = regions[0].longitude = regions[1].latitude = regions[1].longitude = NAN;
	map = (struct cluster_map){ .regions = regions,
		.region_count = 2,
		.nodes = nodes,
		.node_count = NODES,
		.inventory = &inventory,
		.policies = &policy,
		.policy_count = 1,
		.bindings = &binding,
		.binding_count = 1,
		.shards = &shard,
		.shard_count = 1 };
	return 0;
}

static json_t *rediagnose(void)
{
	health_of(&map, &statuses, &health);
	return diagnosis_items(&map, &statuses, &health, NOW_US, 100);
}

static json_t *diagnose(const char *const said[NODES])
{
	statuses_free(&statuses);
	statuses.count = NODES;
	for (uint32_t i = 0; i < NODES; i++) {
		statuses.at[i].node = i + 1;
		snprintf(statuses.at[i].why, sizeof(statuses.at[i].why), "refused");
		if (said[i] != NULL)
			node_status_take(&statuses.at[i], bytes_text(said[i]));
	}
	statuses_mark_isolated(&statuses);
	return rediagnose();
}

static const char *urgency(const json_t *items, size_t at)
{
	return field_text(json_array_get(items, at), "urgency");
}

static void assert_says(const json_t *items, size_t at, const char *field, const char *part)
{
	const char *text = field_text(json_array_get(items, at), field);

	if (strstr(text, part) == NULL)
		fail_msg("'%s' lacks '%s'", text, part);
}

static void of_a_sound_cluster_there_is_nothing_to_say(void **state)
{
	json_t *items = diagnose((const char *const[NODES]){ "{\"replicas\":[" META "," LEAD "]," WELL "}",
		"{\"replicas\":[" FOLLOW "]," WELL "}", "{\"replicas\":[" FOLLOW "]," WELL "}", "{" WELL "}" });

	(void)state;
	assert_int_equal(json_array_size(items), 0);
	json_decref(items);
}

static void an_omitted_replica_is_unknown(void **state)
{
	json_t *items =
		diagnose((const char *const[NODES]){ "{\"replicas\":[" META "],\"replicas_omitted\":1,"
						     "\"conditions\":[{\"name\":\"status_truncated\"}]," WELL "}",
			"{\"replicas\":[" FOLLOW "]," WELL "}", "{\"replicas\":[" FOLLOW "]," WELL "}", "{" WELL "}" });

	(void)state;
	assert_string_equal(replica_health_name(replica_health_of(&statuses, 1, 7, 0)), "unknown");
	assert_string_equal(replica_health_name(replica_health_of(&statuses, 4, 7, 0)), "missing");
	assert_int_equal(node_status_hosted(&statuses.at[0]), 2);
	assert_int_equal(health.verdict, VERDICT_DEGRADED);
	assert_int_equal(health.under_copied, 0);
	assert_int_equal(json_array_size(items), 1);
	assert_says(items, 0, "what", "node near/a/n1 reports only some of its replicas");
	json_decref(items);
}

static void a_lost_link_is_named_and_leaves_the_verdict(void **state)
{
	json_t *items = diagnose((const char *const[NODES]){ "{\"alive\":[\"3\"],\"replicas\":[" FOLLOW "]," WELL "}",
		"{\"alive\":[\"3\"],\"replicas\":[" FOLLOW "]," WELL "}",
		"{\"alive\":[\"1\",\"2\"],\"replicas\":[" META "," LEAD "]," WELL "}", "{\"alive\":[]," WELL "}" });
	char why[256];
	struct text text;

	(void)state;
	assert_int_equal(health.verdict, VERDICT_WELL);
	assert_int_equal(json_array_size(items), 1);
	assert_string_equal(urgency(items, 0), "soon");
	assert_says(items, 0, "what", "the link between nodes near/a/n1 and near/a/n2 is down");
	json_decref(items);

	text_init(&text, why, sizeof(why));
	assert_false(links_need_node(&map, &statuses, 1, &text));
	assert_false(links_need_node(&map, &statuses, 4, &text));
	assert_true(links_need_node(&map, &statuses, 3, &text));
	assert_non_null(strstr(why, "shard 7 would have no quorum"));
}

static void a_lost_link_explains_a_replica_that_is_behind(void **state)
{
	json_decref(diagnose((const char *const[NODES]){
		"{\"alive\":[\"3\"],\"replicas\":[" META ",{\"shard\":\"7\",\"role\":\"leader\",\"term\":2,"
		"\"due_index\":9,\"members\":[{\"node\":\"2\",\"role\":\"voter\",\"match\":1}]}]," WELL "}",
		"{\"alive\":[\"3\"],\"replicas\":[" FOLLOW "]," WELL "}",
		"{\"alive\":[\"1\",\"2\"],\"replicas\":[" FOLLOW "]," WELL "}", "{" WELL "}" }));
	health.operations = 1;
	json_t *items = diagnosis_items(&map, &statuses, &health, NOW_US, 100);

	(void)state;
	assert_says(items, 1, "what", "fewer live copies");
	assert_says(items, 1, "why", "a link between two nodes is down");
	json_decref(items);
}

/* Only n1 can respond, with `said`. The names of the others do not resolve. */
static json_t *diagnose_without_dns(const char *said)
{
	json_decref(diagnose((const char *const[NODES]){ said }));
	for (uint32_t i = said != NULL; i < NODES; i++)
		snprintf(statuses.at[i].why, sizeof(statuses.at[i].why), "DNS lookup of n.test got no answer in time");
	statuses_mark_unresolved(&statuses, &map);
	json_t *items = rediagnose();

	for (size_t i = 0; i < json_array_size(items); i++)
		assert_null(strstr(field_text(json_array_get(items, i), "do"), " recover"));
	return items;
}

static void a_failed_lookup_is_no_outage(void **state)
{
	json_t *items = diagnose_without_dns(
		"{\"alive\":[\"2\",\"3\",\"4\"],\"replicas\":["
		"{\"shard\":\"1\",\"role\":\"follower\",\"term\":2,\"leader_node\":\"3\"},"
		"{\"shard\":\"7\",\"role\":\"follower\",\"term\":2,\"leader_node\":\"2\"}]," WELL "}");

	(void)state;
	assert_int_equal(health.verdict, VERDICT_DEGRADED);
	assert_int_equal(health.meta_leader, 3);
	assert_int_equal(health.led, 1);
	assert_int_equal(health.under_copied, 0);
	assert_int_equal(json_array_size(items), 3);
	assert_says(items, 0, "what", "DNS");
	assert_says(items, 0, "why", "its peers hear it");
	json_decref(items);

	items = diagnose_without_dns(NULL);
	assert_int_equal(health.verdict, VERDICT_DEGRADED);
	assert_int_equal(json_array_size(items), NODES);
	assert_says(items, 0, "why", "none of its peers could be asked");
	json_decref(items);
}

static void an_outage_without_dns_is_reported_but_not_recovered(void **state)
{
	json_t *items = diagnose_without_dns("{\"alive\":[],\"replicas\":[" FOLLOW "]," WELL "}");

	(void)state;
	assert_int_equal(health.verdict, VERDICT_UNAVAILABLE);
	assert_int_equal(node_health_of(&statuses.at[1]), NODE_HEALTH_DOWN);
	assert_says(items, 0, "why", "its peers do not hear it either");
	assert_says(items, 0, "do", "repair DNS");
	json_decref(items);
}

static void the_most_urgent_comes_first(void **state)
{
	/* Nothing in `far`, n2 away: the shard has no leader, and meta has. */
	json_t *items = diagnose((const char *const[NODES]){ "{\"replicas\":[" META "," FOLLOW
							     "],\"wall_us\":1790000000000000,\"version\":\"1.0\","
							     "\"disk_free_bytes\":1000000,\"certificate_days_left\":3}",
		NULL, NULL, NULL });

	(void)state;
	assert_int_equal(json_array_size(items), 6);
	assert_string_equal(urgency(items, 0), "unavailable");
	assert_says(items, 0, "what", "region far is unreachable");
	assert_says(items, 0, "do", "only if the data there is lost for good, run `domctl shard recover --all`");
	assert_says(items, 1, "what", "node near/a/n2 is unreachable");
	assert_says(items, 1, "why", "refused");
	assert_string_equal(urgency(items, 2), "unavailable");
	assert_says(items, 2, "what", "1 of 1 shards have no leader");
	assert_says(items, 2, "why", "shard 7 (policy all) has 1 of 3 voters available");
	assert_says(items, 2, "do", "fix the cause above");
	assert_says(items, 3, "what", "fewer live copies");
	assert_says(items, 4, "what", "disk of node near/a/n1 has 0 MiB left");
	assert_string_equal(urgency(items, 4), "degraded");
	assert_string_equal(urgency(items, 5), "soon");
	assert_says(items, 5, "what", "certificate of node near/a/n1 expires in 3 days");
	json_decref(items);
}

#define LOCKED "{\"shard\":\"7\",\"state\":\"locked\"}],\"conditions\":[{\"name\":\"key_locked\",\"detail\":\"gone\"}],"
#define FULL   FOLLOW "],\"conditions\":[{\"name\":\"disk_full\",\"detail\":\"\"}],\"disk_free_bytes\":0"

/* Takes over the items. */
static void assert_no_recovery_is_advised(json_t *items)
{
	for (size_t i = 0; i < json_array_size(items); i++)
		assert_null(strstr(field_text(json_array_get(items, i), "do"), "recover"));
	json_decref(items);
}

static void a_locked_key_is_named_once_and_first(void **state)
{
	json_t *items = diagnose((const char *const[NODES]){ "{\"replicas\":[" META "," FOLLOW "]," WELL "}",
		"{\"replicas\":[" LOCKED WELL "}", "{\"replicas\":[" LOCKED WELL "}", "{" WELL "}" });

	(void)state;
	assert_int_equal(json_array_size(items), 3);
	assert_string_equal(urgency(items, 0), "unavailable");
	assert_says(items, 0, "what", "node near/a/n2 has a locked encryption key; also locked: far/a/n3");
	assert_says(items, 0, "do", "restore the node's access to the key");
	assert_says(items, 1, "what", "1 of 1 shards have no leader");
	assert_no_recovery_is_advised(items);
}

static void a_locked_key_explains_replicas_that_were_never_created(void **state)
{
	const char *const keyless =
		"{\"replicas\":[],\"conditions\":[{\"name\":\"key_locked\",\"detail\":\"gone\"}]," WELL "}";
	json_t *items = diagnose((const char *const[NODES]){
		"{\"replicas\":[" META "," FOLLOW "]," WELL "}", keyless, keyless, "{" WELL "}" });

	(void)state;
	assert_string_equal(urgency(items, 0), "unavailable");
	assert_says(items, 0, "what", "node near/a/n2 has a locked encryption key; also locked: far/a/n3");
	assert_no_recovery_is_advised(items);
}

static void a_node_that_is_down_comes_before_the_election_that_it_causes(void **state)
{
	json_t *items = diagnose((const char *const[NODES]){ "{\"replicas\":[" META "," FOLLOW "]," WELL "}", NULL,
		"{\"replicas\":[" FOLLOW "]," WELL "}", "{" WELL "}" });

	(void)state;
	assert_says(items, 0, "what", "node near/a/n2 is unreachable");
	assert_says(items, 1, "what", "1 of 1 shards have no leader");
	assert_says(items, 1, "do", "wait a few seconds for the election");
	assert_no_recovery_is_advised(items);
}

static void a_copy_that_is_behind_its_witness_awaits_no_election(void **state)
{
	const char *const copy = "{\"replicas\":[" META ",{\"shard\":\"7\",\"last\":4}]," WELL "}";
	const char *const level = "{\"replicas\":[{\"shard\":\"7\",\"last\":4}]," WELL "}";
	const char *const ahead = "{\"replicas\":[{\"shard\":\"7\",\"last\":5}]," WELL "}";

	(void)state;
	shard.replicas[2].role = ROLE_WITNESS;
	json_t *items = diagnose((const char *const[NODES]){ copy, NULL, level, "{" WELL "}" });

	assert_says(items, 1, "do", "wait a few seconds for the election");
	json_decref(items);
	items = diagnose((const char *const[NODES]){ copy, NULL, ahead, "{" WELL "}" });
	assert_says(items, 0, "do", "domctl shard recover");
	assert_says(items, 1, "why", "lacks writes that the witness acknowledged");
	assert_says(items, 1, "do", "fix the cause above");
	json_decref(items);
}

/* The leader still hears its follower's pings. */
static void a_fenced_leader_that_its_follower_ignores_has_no_quorum(void **state)
{
	const char *const meta = "{\"replicas\":[" META "]," WELL "}";
	const char *const leader = "{\"replicas\":[" LEAD "],\"alive\":[\"4\"]," WELL "}";
	const char *const follows = "{\"replicas\":[" FOLLOW "],\"alive\":[\"3\"]," WELL "}";
	const char *const ignores = "{\"replicas\":[" FOLLOW "],\"alive\":[]," WELL "}";

	(void)state;
	regions[1].state = REGION_FENCED;
	policy.copies = shard.replica_count = 2;
	for (unsigned i = 0; i < 2; i++)
		shard.replicas[i] = (struct map_replica){ .replica = i + 1, .node = i + 3, .role = ROLE_VOTER };
	json_decref(diagnose((const char *const[NODES]){ meta, "{" WELL "}", leader, follows }));
	assert_int_equal(health.blocked, 0);
	json_decref(diagnose((const char *const[NODES]){ meta, "{" WELL "}", leader, ignores }));
	regions[1].state = 0;
	assert_int_equal(health.verdict, VERDICT_UNAVAILABLE);
	assert_int_equal(health.blocked, 1);
}

static void a_region_that_is_down_comes_before_its_shards(void **state)
{
	const char *const first = "{\"replicas\":[" META "," LEAD "]," WELL "}";
	const char *const follower = "{\"replicas\":[" FOLLOW "]," WELL "}";

	(void)state;
	json_decref(diagnose((const char *const[NODES]){ first, follower, NULL, follower }));
	assert_string_equal(health.problem, "node far/a/n3 is unreachable");
	json_decref(diagnose((const char *const[NODES]){ first, follower, NULL, NULL }));
	assert_string_equal(health.problem, "region far is unreachable");
	assert_int_equal(health.unseen, 2);
	json_decref(diagnose((const char *const[NODES]){ NULL, NULL, "{\"replicas\":[" META "," FOLLOW "]}", "{}" }));
	assert_string_equal(health.problem, "region near is unreachable; shard 7 has no reachable leader");
}

static void a_region_without_nodes_is_named_only_if_a_policy_waits_for_it(void **state)
{
	struct policy policies[2] = { policy, { .id = 6, .name = "us", .copies = 1 } };
	const char *const follower = "{\"replicas\":[" FOLLOW "]," WELL "}";
	const char *const said[NODES] = { "{\"replicas\":[" META "," LEAD "]," WELL "}", follower, follower,
		"{" WELL "}" };

	(void)state;
	regions[map.region_count++] = (struct map_region){ .name = "nyc", .site.place.text = "us/nyc" };
	map.feature_level = FEATURE_INVENTORY;
	json_decref(diagnose(said));
	assert_int_equal(health.verdict, VERDICT_WELL);
	assert_string_equal(health.absence, "");
	assert_true(selector_parse("us", &policies[1].store_in.at[policies[1].store_in.count++], NULL));
	policy_complete(&policies[1], FIELD_STORE_IN | FIELD_COPIES);
	map.policies = policies;
	map.policy_count = 2;
	json_t *items = diagnose(said);

	assert_string_equal(health.absence, "region nyc has no nodes");
	assert_says(items, 0, "what", "region nyc has no nodes");
	assert_says(items, 0, "why", "policy us");
	json_decref(items);
}

static void a_quorum_that_needs_one_of_three_jurisdictions_is_named(void **state)
{
	static const char *const places[NODES] = { "eu/dub/a/n1", "eu/fra/a/n2", "us/nyc/a/n3", "us/sfo/a/n4" };
	json_t *items = json_array();

	(void)state;
	for (uint16_t i = 0; i < NODES; i++) {
		nodes[i] = (struct map_node){ .id = i + 1u, .region = i, .meta_voting = i < 3 };
		assert_true(place_parse(places[i], &nodes[i].place, NULL));
		regions[i] = (struct map_region){ .site.place = place_prefix(&nodes[i].place, 2) };
	}
	map.region_count = NODES;
	map.bindings = &(
		struct map_binding){ .subject = SUBJECT_BY_SEGMENT, .among_count = 1, .among = { 5 }, .directory = 5 };
	quorum_findings_advise(&map, items);
	assert_int_equal(json_array_size(items), 0);
	memcpy(nodes[3].place.text, "ch", 2);
	memcpy(regions[3].site.place.text, "ch", 2);
	quorum_findings_advise(&map, items);
	assert_says(items, 0, "what", "meta's quorum depends on jurisdiction eu");
	assert_says(items, 1, "what", "the quorum of directory all depends on jurisdiction eu");
	nodes[1].meta_voting = false;
	nodes[3].meta_voting = true;
	shard.replicas[1].node = 4;
	quorum_findings_advise(&map, items);
	assert_int_equal(json_array_size(items), 2);
	json_decref(items);
}

static void a_feed_of_an_unknown_region_is_named(void **state)
{
	struct feed_definition feed = { .id = 9, .name = "crm", .consumer = "client:app@ams" };
	struct map_former former = { .place.text = "eu/ams/a/n9" };
	json_t *items = json_array();

	(void)state;
	statuses_free(&statuses);
	map.access.settings.enabled = true;
	map.feeds = &feed;
	map.feed_count = 1;
	feed_findings_advise(&map, &statuses, items);
	assert_says(items, 0, "what", "nobody can read feed crm");
	map.formers = &former;
	map.former_count = 1;
	feed_findings_advise(&map, &statuses, items);
	assert_int_equal(json_array_size(items), 1);
	json_decref(items);
}

static void a_decommissioned_node_is_no_fault(void **state)
{
	nodes[3].state = NODE_GONE;
	json_t *items = diagnose((const char *const[NODES]){ "{\"replicas\":[" META "," LEAD "]," WELL "}",
		"{\"replicas\":[" FOLLOW "]," WELL "}", "{\"replicas\":[" FOLLOW "]," WELL "}", NULL });

	(void)state;
	assert_int_equal(json_array_size(items), 1);
	assert_string_equal(urgency(items, 0), "soon");
	assert_says(items, 0, "what", "was decommissioned");
	json_decref(items);
}

static void full_disks_come_before_their_symptoms(void **state)
{
	json_t *items = diagnose((const char *const[NODES]){ "{\"replicas\":[" META "," FOLLOW "]," WELL "}",
		"{\"replicas\":[" FULL "}", "{\"replicas\":[" FULL "}", "{" WELL "}" });

	(void)state;
	assert_int_equal(json_array_size(items), 3);
	assert_says(items, 0, "what", "node near/a/n2 has a full disk");
	assert_says(items, 1, "what", "node far/a/n3 has a full disk");
	assert_says(items, 2, "do", "fix the cause above");
	assert_no_recovery_is_advised(items);
}

static void a_slow_disk_comes_before_the_election_that_it_delays(void **state)
{
	json_t *items = diagnose((const char *const[NODES]){ "{\"replicas\":[" META "," FOLLOW "]," WELL "}",
		"{\"replicas\":[" FOLLOW "],\"conditions\":[{\"name\":\"disk_slow\",\"detail\":\"\"}]," WELL "}",
		"{\"replicas\":[" FOLLOW "]," WELL "}", "{" WELL "}" });

	(void)state;
	assert_says(items, 0, "what", "node near/a/n2 has a slow disk");
	assert_says(items, 1, "what", "1 of 1 shards have no leader");
	assert_no_recovery_is_advised(items);
}

static void a_region_whose_loss_costs_no_quorum_can_be_fenced(void **state)
{
	json_t *items = diagnose((const char *const[NODES]){
		"{\"replicas\":[" META "," LEAD "]," WELL "}", "{\"replicas\":[" FOLLOW "]," WELL "}", NULL, NULL });

	(void)state;
	assert_string_equal(urgency(items, 0), "degraded");
	assert_says(items, 0, "do", "region fence");
	assert_no_recovery_is_advised(items);
}

static void a_node_is_missed_only_on_the_word_of_its_peers(void **state)
{
	(void)state;
	json_decref(diagnose((const char *const[NODES]){ "{\"alive\":[\"1\",\"2\"]}", NULL, NULL, NULL }));
	assert_false(statuses_peers_miss(&statuses, &map, 2));
	assert_true(statuses_peers_miss(&statuses, &map, 3));
	assert_false(statuses_peers_miss(&statuses, &map, 4)); /* It shares no shard with the node that answered. */
}

static void clocks_and_versions_are_held_against_each_other(void **state)
{
	json_t *items = diagnose((const char *const[NODES]){ "{\"replicas\":[" META "," LEAD "]," WELL "}",
		"{\"replicas\":[" FOLLOW "]," WELL "}",
		"{\"replicas\":[" FOLLOW "],\"version\":\"1.1\",\"wall_us\":1790000001000000}", /* as late as may be */
		"{\"version\":\"1.0\",\"wall_us\":1789999999000000}" });

	(void)state;
	assert_int_equal(json_array_size(items), 2);
	assert_says(items, 0, "what", "the clock of node far/a/n3 is 2.0 s ahead of node far/a/n4");
	assert_says(items, 1, "what", "versions 1.0 and 1.1");
	json_decref(items);
}

/* n3, in `far`, leads; nearly everybody asks in `near`, 80 ms away, where a majority is. */
static void leaders_belong_where_clients_are(void **state)
{
	static const char near[] =
		"{\"requests\":5000,\"rtt_us\":{\"3\":80000,\"2\":500},\"replicas\":[" META "," FOLLOW "]," WELL "}";
	static const char far[] = "{\"requests\":400,\"replicas\":[" LEAD "]," WELL "}";
	const char *const said[NODES] = { near, "{\"replicas\":[" FOLLOW "]," WELL "}", far, "{" WELL "}" };
	json_t *items = diagnose(said);

	(void)state;
	assert_int_equal(json_array_size(items), 1);
	assert_says(items, 0, "what", "1 shard is led far from most clients");
	assert_says(items, 0, "why", "93 % of all requests arrive in region near; a write to shard 7 takes 80.");
	json_decref(items);
	policy.follow = true; /* it goes there by itself */
	items = diagnose(said);
	assert_int_equal(json_array_size(items), 0);
	json_decref(items);
}

/* Five, of which one waited for its disk; and one long ago. */
static void what_clients_waited_for_most_is_explained(void **state)
{
	char said[4096];
	size_t size = (size_t)snprintf(said, sizeof(said), "{\"replicas\":[" META "," LEAD "]," WELL ",\"slow\":[");
	json_t *items;

	(void)state;
	for (unsigned i = 0; i < 6; i++)
		size += (size_t)snprintf(said + size, sizeof(said) - size,
			"%s{\"at_us\":%llu,\"op\":\"put\",\"policy\":\"5\",\"shard\":\"7\",\"region\":\"near\","
			"\"phases_us\":{\"queue\":1000,\"journal\":%u,\"replicate\":%u}}",
			i == 0 ? "" : ",", (unsigned long long)NOW_US - (i == 5 ? 3600000000 : i * 1000000),
			i == 0	 ? 400000
			: i == 5 ? 90000000
				 : 0,
			i == 0 ? 0 : 300000 + i);
	snprintf(said + size, sizeof(said) - size, "]}");
	items = diagnose((const char *const[NODES]){
		said, "{\"replicas\":[" FOLLOW "]," WELL "}", "{\"replicas\":[" FOLLOW "]," WELL "}", "{" WELL "}" });
	assert_int_equal(json_array_size(items), 1);
	assert_string_equal(urgency(items, 0), "soon");
	assert_says(items, 0, "what", "75 % of the time was spent in `replicate`");
	assert_says(items, 0, "why", "latest: 301 ms, a put under policy all, shard 7, at near/a/n1");
	json_decref(items);
	items = slow_items(&map, &statuses);
	assert_int_equal(json_array_size(items), 6);
	assert_string_equal(field_text(json_array_get(items, 0), "waited_for"), "journal");
	assert_true(json_number_value(field_of(json_array_get(items, 0), "took_ms")) == 401.0);
	assert_true(json_is_null(field_of(json_array_get(items, 0), "expected_ms"))); /* nobody told */
	json_decref(items);
	statuses_free(&statuses);
}

/* Diagnoses a cluster that is normal except for n3. The leader, n1, expects index 50 on every voter. */
static json_t *diagnose_third(const char *third, unsigned match, const char *alive_at_n1, const char *alive_at_n2)
{
	char first[512], second[256];

	snprintf(first, sizeof(first),
		"{\"alive\":[%s],\"replicas\":[" META
		",{\"shard\":\"7\",\"role\":\"leader\",\"commit\":9000,\"due_index\":50,\"members\":[{\"node\":\"3\","
		"\"role\":\"voter\",\"match\":%u}]}]}",
		alive_at_n1, match);
	snprintf(second, sizeof(second), "{\"alive\":[%s],\"replicas\":[" FOLLOW "]}", alive_at_n2);
	return diagnose((const char *const[NODES]){ first, second, third, "{\"alive\":[\"4\"]}" });
}

#define THIRD(fields) "{\"replicas\":[{\"shard\":\"7\"," fields "}]}"
#define ALL	      "\"1\",\"2\",\"3\""
#define NOT_THIRD     "\"1\",\"2\""

/* It has every committed entry if the shard cannot commit without it. */
static void a_stalled_follower_is_behind(void **state)
{
	(void)state;
	json_t *items = diagnose((const char *const[NODES]){
		"{\"replicas\":[" META ",{\"shard\":\"7\",\"role\":\"leader\",\"commit\":50,\"due_index\":50,"
		"\"members\":[{\"node\":\"3\",\"role\":\"voter\",\"match\":50,\"stalled\":true}]}]}",
		"{\"replicas\":[" FOLLOW "]}", THIRD("\"last\":50"), "{}" });

	assert_int_equal(health.verdict, VERDICT_DEGRADED);
	assert_says(items, 0, "what", "n3 has 1 replica behind");
	assert_says(items, 0, "why", "n1 for 4 s");
	assert_says(items, 0, "do", "path MTU");
	json_decref(items);
}

static void a_follower_that_takes_a_snapshot_is_catching_up(void **state)
{
	(void)state;
	json_t *items = diagnose((const char *const[NODES]){
		"{\"replicas\":[" META ",{\"shard\":\"7\",\"role\":\"leader\",\"commit\":50,\"due_index\":50,"
		"\"members\":[{\"node\":\"3\",\"role\":\"voter\",\"match\":5,\"stalled\":true,"
		"\"snapshot_sent_bytes\":4096}]}]}",
		"{\"replicas\":[" FOLLOW "]}", THIRD("\"last\":5"), "{}" });

	assert_int_equal(health.verdict, VERDICT_DEGRADED);
	assert_says(items, 0, "do", "wait for it to catch up");
	json_decref(items);
}

static void only_healthy_replicas_count_as_copies(void **state)
{
	static const struct {
		const char *status;
		unsigned match;
		const char *alive_at_n1, *alive_at_n2, *replica, *node, *finding;
	} cases[] = {
		{ THIRD("\"last\":50"), 50, ALL, ALL, "ok", "alive", NULL },
		{ THIRD("\"last\":50"), 50, ALL, NOT_THIRD, "ok", "alive", NULL },
		{ THIRD("\"last\":50"), 50, NOT_THIRD, NOT_THIRD, "isolated", "ISOLATED", "n3 is isolated" },
		{ THIRD("\"last\":49"), 9000, ALL, ALL, "behind", "alive", "n3 has 1 replica behind" },
		{ THIRD("\"last\":9000"), 49, ALL, ALL, "behind", "alive", "n3 has 1 replica behind" },
		{ THIRD("\"state\":\"recovering\""), 50, ALL, ALL, "recovering", "alive", "fewer live copies" },
		{ THIRD("\"state\":\"diverged\""), 50, ALL, ALL, "diverged", "alive", "fewer live copies" },
		{ "{\"node\":\"3\"}", 50, ALL, ALL, "missing", "alive", "fewer live copies" },
		{ "{\"node\":\"0\"}", 50, NOT_THIRD, NOT_THIRD, "wiped", "WIPED", "n3 was wiped" },
		{ NULL, 50, NOT_THIRD, NOT_THIRD, "down", "DOWN", "n3 is unreachable" },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		json_t *items =
			diagnose_third(cases[i].status, cases[i].match, cases[i].alive_at_n1, cases[i].alive_at_n2);
		json_t *row = shard_item(&map, &statuses, &shard), *replicas = shard_replicas(&map, &statuses, &shard);
		json_t *node = node_item(&map, &statuses, &nodes[2]);
		bool healthy = cases[i].finding == NULL;

		assert_string_equal(field_text(json_array_get(replicas, 2), "health"), cases[i].replica);
		assert_string_equal(field_text(node, "health"), cases[i].node);
		assert_string_equal(field_text(node, "state"), strcmp(cases[i].node, "alive") == 0 ? "alive" : "DOWN");
		assert_int_equal(field_u64(row, "copies_live"), healthy ? 3 : 2);
		assert_int_equal(health.verdict, healthy ? VERDICT_WELL : VERDICT_DEGRADED);
		/* No peer hears n4, but it shares no group with them and is alive. */
		assert_int_equal(health.alive, strcmp(cases[i].node, "alive") == 0 ? 4 : 3);
		if (healthy)
			assert_int_equal(json_array_size(items), 0);
		else
			assert_says(items, 0, "what", cases[i].finding);
		json_decref(node);
		json_decref(replicas);
		json_decref(row);
		json_decref(items);
	}
}

static void a_refused_certificate_is_named(void **state)
{
	static const struct {
		const char *why, *node, *finding;
	} cases[] = {
		{ "certificate refused: certificate has expired", "CERT_EXPIRED", "n3 has an expired certificate" },
		{ "the peer's certificate has expired", "CERT_EXPIRED", "n3 has an expired certificate" },
		{ "certificate refused: certificate is not yet valid", "CERT_NOT_YET_VALID", "not yet valid" },
		{ "certificate refused: certificate revoked", "CERT_REFUSED", "not accepted" },
		{ "the peer refused: sslv3 alert certificate expired", "DOWN", "n3 is unreachable" }, /* Ours has. */
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		json_decref(diagnose_third(NULL, 50, NOT_THIRD, NOT_THIRD));
		snprintf(statuses.at[2].why, sizeof(statuses.at[2].why), "%s", cases[i].why);
		json_t *items = rediagnose(), *node = node_item(&map, &statuses, &nodes[2]);
		const char *fix = field_text(json_array_get(items, 0), "do");

		assert_string_equal(field_text(node, "health"), cases[i].node);
		assert_string_equal(field_text(node, "state"), "DOWN");
		assert_says(items, 0, "what", cases[i].finding);
		assert_int_equal(strstr(fix, "decommission") != NULL, strcmp(cases[i].node, "DOWN") == 0);
		json_decref(node);
		json_decref(items);
	}
}

static void each_condition_has_a_verdict_and_a_fix(void **state)
{
	static const struct {
		const char *name, *fix;
		enum verdict verdict;
	} cases[] = {
		{ "recovering", "other replicas", VERDICT_DEGRADED },
		{ "diverged", "safekeeping", VERDICT_DEGRADED },
		{ "clock_skew", "timedatectl", VERDICT_DEGRADED },
		{ "disk_full", "free space", VERDICT_DEGRADED },
		{ "disk_slow", "I/O", VERDICT_DEGRADED },
		{ "log_blocked", "journald", VERDICT_WELL },
		{ "connection_limit", "LimitNOFILE", VERDICT_WELL },
		{ "bbr_unavailable", "modprobe tcp_bbr", VERDICT_WELL },
		{ "link_broken", "path MTU", VERDICT_WELL },
		{ "trace_export", "collector", VERDICT_WELL },
		{ "from_a_newer_node", "version", VERDICT_WELL },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		char status[256];
		json_t *items;

		snprintf(status, sizeof(status),
			"{\"replicas\":[{\"shard\":\"7\",\"last\":50}],\"conditions\":[{\"name\":\"%s\",\"detail\":"
			"\"100%%s\"}]}",
			cases[i].name);
		items = diagnose_third(status, 50, ALL, ALL);
		assert_int_equal(health.verdict, cases[i].verdict);
		assert_int_equal(json_array_size(items), 1);
		assert_says(items, 0, "what", "far/a/n3");
		assert_says(items, 0, "why", cases[i].name);
		assert_says(items, 0, "why", "100%s");
		assert_says(items, 0, "do", cases[i].fix);
		json_decref(items);
	}
}

static void assert_unwritable(const char *reason)
{
	json_t *items = diagnose_third(THIRD("\"last\":50"), 50, ALL, ALL);

	assert_says(items, 0, "what", "no key can be written");
	assert_says(items, 0, "why", reason);
	assert_int_equal(health.verdict, VERDICT_WELL); /* `cluster wait` precedes the first `policy apply`. */
	json_decref(items);
}

static void a_cluster_without_writable_keys_is_reported(void **state)
{
	(void)state;
	assert_true(selector_parse("us", &policy.write_from.at[0], NULL));
	assert_unwritable("allows writes from");
	map.binding_count = 0;
	assert_unwritable("is bound");
	map.policy_count = 0;
	map.shard_count = 0;
	assert_unwritable("has no policy");
}

static void a_suspended_directory_is_reported(void **state)
{
	json_t *items = diagnose((const char *const[NODES]){
		"{\"replicas\":[" META ",{\"shard\":\"7\",\"role\":\"leader\",\"term\":2,\"suspended\":true}]," WELL
		"}",
		"{\"replicas\":[" FOLLOW "]," WELL "}", "{\"replicas\":[" FOLLOW "]," WELL "}", "{" WELL "}" });

	(void)state;
	assert_int_equal(health.verdict, VERDICT_UNAVAILABLE);
	assert_int_equal(json_array_size(items), 1);
	assert_string_equal(urgency(items, 0), "unavailable");
	assert_says(items, 0, "what", "1 directory shard is suspended");
	assert_says(items, 0, "do", "domctl cluster check --repair");
	json_decref(items);
}

static json_t *diagnose_checks(const char *of_meta, const char *of_shard)
{
	char leader[1024];

	snprintf(leader, sizeof(leader),
		"{\"replicas\":[{\"shard\":\"1\",\"role\":\"leader\",\"term\":2,%s},"
		"{\"shard\":\"7\",\"role\":\"leader\",\"term\":2,%s}]," WELL "}",
		of_meta, of_shard);
	return diagnose((const char *const[NODES]){
		leader, "{\"replicas\":[" FOLLOW "]," WELL "}", "{\"replicas\":[" FOLLOW "]," WELL "}", "{" WELL "}" });
}

static void the_oldest_copy_check_is_found(void **state)
{
	json_t *items = diagnose_checks("\"checked_us\":900", "\"checked_us\":800");

	(void)state;
	assert_int_equal(json_array_size(items), 0);
	assert_int_equal(health.copy_checks.oldest_us, 800);
	assert_int_equal(health.copy_checks.oldest_group, 7);
	json_decref(items);
	json_decref(diagnose_checks("\"checked_us\":900", "\"checked_us\":0"));
	assert_int_equal(health.copy_checks.oldest_us, 900);
	assert_int_equal(health.copy_checks.unchecked, 1);
}

static void an_overdue_copy_check_leaves_the_verdict(void **state)
{
	json_t *items =
		diagnose_checks("\"checked_us\":0,\"check_overdue\":true", "\"checked_us\":8,\"check_overdue\":true");

	(void)state;
	assert_int_equal(health.verdict, VERDICT_WELL);
	assert_int_equal(json_array_size(items), 1);
	assert_string_equal(urgency(items, 0), "soon");
	assert_says(items, 0, "what", "the copy check of meta and 1 more is overdue");
	assert_says(items, 0, "do", "domctl shard check meta");
	json_decref(items);
}

static void copies_without_a_majority_degrade_the_cluster(void **state)
{
	json_t *items = diagnose_checks("\"checked_us\":9",
		"\"checked_us\":8,\"check_undecided\":[{\"node\":\"1\",\"variant\":1,\"rows\":40},"
		"{\"node\":\"3\",\"variant\":2,\"rows\":39}]");

	(void)state;
	assert_int_equal(health.verdict, VERDICT_DEGRADED);
	assert_int_equal(json_array_size(items), 1);
	assert_says(items, 0, "what", "the copies of shard 7 differ");
	assert_says(items, 0, "why", "far/a/n3 has variant 2 (row count 39)");
	assert_says(items, 0, "do", "domctl shard check 7 --keep NODE --confirm 7");
	json_decref(items);
}

#define MEMBER(node, role) ",{\"node\":\"" #node "\",\"role\":\"" #role "\"}"
#define MEMBERS(others)	   "\"members\":[{\"node\":\"1\",\"role\":\"voter\"}" others "]"
#define PAIR		   MEMBERS(MEMBER(3, voter))
#define TRIO		   MEMBERS(MEMBER(2, voter) MEMBER(3, voter))
#define BLOCKED		   "\"blocked_by\":[\"3\"],"

/* n1 leads the shard. Only n3 does not answer. */
static json_t *diagnose_leader(const char *fields)
{
	char first[512];

	snprintf(first, sizeof(first),
		"{\"alive\":[" NOT_THIRD "],\"replicas\":[" META ",{\"shard\":\"7\",\"role\":\"leader\",%s}]}", fields);
	return diagnose((const char *const[NODES]){ first, "{\"replicas\":[" FOLLOW "]}", NULL, "{}" });
}

static void assert_cannot_commit(const char *fields, const char *why)
{
	json_t *items = diagnose_leader(fields);

	assert_int_equal(health.verdict, VERDICT_UNAVAILABLE);
	assert_int_equal(health.led, 1);
	assert_says(items, 0, "what", "n3 is unreachable");
	assert_says(items, 0, "do", "lost for good, run `domctl shard recover --all`");
	assert_string_equal(urgency(items, 1), "unavailable");
	assert_says(items, 1, "what", "writes to their keys fail");
	assert_says(items, 1, "why", why);
	for (size_t i = 0; i < json_array_size(items); i++)
		assert_null(strstr(field_text(json_array_get(items, i), "do"), "run `domctl node drain"));
	json_decref(items);
}

static void a_leader_without_a_write_quorum_is_reported(void **state)
{
	(void)state;
	policy.copies = shard.replica_count = 2;
	shard.replicas[1].node = 3;
	assert_cannot_commit(BLOCKED PAIR, "shard 7 (policy all) has 1 of 2 voters");
}

static void meta_without_a_write_quorum_is_reported(void **state)
{
	json_t *items =
		diagnose((const char *const[NODES]){ "{\"alive\":[" NOT_THIRD "],\"replicas\":[" LEAD
						     ",{\"shard\":\"1\",\"role\":\"leader\"," BLOCKED PAIR "}]}",
			"{\"replicas\":[" FOLLOW "]}", NULL, "{}" });

	(void)state;
	assert_int_equal(health.verdict, VERDICT_UNAVAILABLE);
	assert_says(items, 0, "do", "lost for good, run `domctl cluster recover`");
	assert_says(items, 1, "what", "meta has a leader but no write quorum");
	assert_says(items, 2, "do", "fix the cause above");
	json_decref(items);
}

/* The policy does not tell which rule is active. */
static void the_leader_decides_whether_there_is_a_write_quorum(void **state)
{
	(void)state;
	assert_cannot_commit(BLOCKED TRIO, "2 of 3 voters");
	policy.ack = ACK_COPIES;
	policy.ack_count = 3;
	assert_no_recovery_is_advised(diagnose_leader(TRIO));
	assert_int_equal(health.verdict, VERDICT_DEGRADED);
}

static void assert_first_fix(const char *fields, const char *fix)
{
	json_t *items = diagnose_leader(fields);

	assert_says(items, 0, "do", fix);
	json_decref(items);
}

static void starting_a_fenced_node_is_not_advised(void **state)
{
	(void)state;
	regions[1].state = REGION_FENCED;
	assert_first_fix(TRIO, "region readmit REGION`; otherwise drain");
	assert_first_fix(BLOCKED TRIO, "region readmit REGION`; otherwise run `domctl shard recover --all`");
	regions[1].state = REGION_ACTIVE;
	nodes[2].lost = true;
	assert_first_fix(TRIO, "fenced it for good: run `domctl node drain");
	assert_first_fix(BLOCKED TRIO, "fenced it for good, so run `domctl shard recover --all`");
}

static void lost_new_voters_of_meta_are_blamed(void **state)
{
	(void)state;
	nodes[0].meta_voting = nodes[2].meta_voter = true;
	json_t *items = diagnose(
		(const char *const[NODES]){ "{\"replicas\":[" LEAD ",{\"shard\":\"1\",\"role\":\"follower\"}]}",
			"{\"replicas\":[" FOLLOW "]}", NULL, "{}" });

	assert_says(items, 0, "do", "lost for good, run `domctl cluster recover`");
	assert_says(items, 1, "why", "0 of its 1 new voters");
	json_decref(items);
}

#define THIRD_LAGS "\"last\":9,\"commit\":8,\"members\":[{\"node\":\"2\",\"match\":9},{\"node\":\"3\",\"match\":5}]}]}"
#define LEADING	   "{\"replicas\":[" META ",{\"shard\":\"7\",\"role\":\"leader\","

static void an_evicted_copy_is_blamed_only_for_a_stalled_log(void **state)
{
	static const char follower[] = "{\"replicas\":[" FOLLOW "]}";

	(void)state;
	assert_true(selector_parse("eu/near", &policy.store_in.at[0], NULL));
	shard.operation = 1;
	shard.member_count = 3;
	json_t *items = diagnose((const char *const[NODES]){ LEADING THIRD_LAGS, follower, follower, "{}" });

	assert_string_not_equal(urgency(items, 0), "unavailable");
	json_decref(items);
	items = diagnose(
		(const char *const[NODES]){ LEADING "\"stalled\":true," THIRD_LAGS, follower, follower, "{}" });
	assert_says(items, 0, "why", "n3, which is behind and cannot catch up");
	json_decref(items);
}

static void a_stranded_move_names_the_voter_to_repair(void **state)
{
	static const struct {
		const char *status, *fault;
	} cases[] = {
		{ NULL, "n2 is unreachable" },
		{ "{\"replicas\":[" LOCKED WELL "}", "n2 has a locked encryption key" },
		{ "{\"replicas\":[" FULL "}", "n2 has a full disk" },
	};

	(void)state;
	assert_true(selector_parse("eu/near", &policy.store_in.at[0], NULL));
	shard.operation = 1;
	shard.member_count = 3;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		json_t *items = diagnose((const char *const[NODES]){
			LEADING THIRD_LAGS, cases[i].status, "{\"replicas\":[" FOLLOW "]}", "{}" });
		size_t at = 0;

		while (at < json_array_size(items) &&
			strstr(field_text(json_array_get(items, at), "why"), "n3, which is behind") == NULL)
			at++;
		assert_true(at < json_array_size(items));
		assert_says(items, at, "why", cases[i].fault);
		json_decref(items);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(a_leader_without_a_write_quorum_is_reported, set_up),
		cmocka_unit_test_setup(meta_without_a_write_quorum_is_reported, set_up),
		cmocka_unit_test_setup(the_leader_decides_whether_there_is_a_write_quorum, set_up),
		cmocka_unit_test_setup(starting_a_fenced_node_is_not_advised, set_up),
		cmocka_unit_test_setup(lost_new_voters_of_meta_are_blamed, set_up),
		cmocka_unit_test_setup(an_evicted_copy_is_blamed_only_for_a_stalled_log, set_up),
		cmocka_unit_test_setup(a_stranded_move_names_the_voter_to_repair, set_up),
		cmocka_unit_test_setup(a_stalled_follower_is_behind, set_up),
		cmocka_unit_test_setup(a_follower_that_takes_a_snapshot_is_catching_up, set_up),
		cmocka_unit_test_setup(only_healthy_replicas_count_as_copies, set_up),
		cmocka_unit_test_setup(a_refused_certificate_is_named, set_up),
		cmocka_unit_test_setup(each_condition_has_a_verdict_and_a_fix, set_up),
		cmocka_unit_test_setup(a_cluster_without_writable_keys_is_reported, set_up),
		cmocka_unit_test_setup(of_a_sound_cluster_there_is_nothing_to_say, set_up),
		cmocka_unit_test_setup(a_lost_link_is_named_and_leaves_the_verdict, set_up),
		cmocka_unit_test_setup(a_lost_link_explains_a_replica_that_is_behind, set_up),
		cmocka_unit_test_setup(a_failed_lookup_is_no_outage, set_up),
		cmocka_unit_test_setup(an_outage_without_dns_is_reported_but_not_recovered, set_up),
		cmocka_unit_test_setup(an_omitted_replica_is_unknown, set_up),
		cmocka_unit_test_setup(a_suspended_directory_is_reported, set_up),
		cmocka_unit_test_setup(the_oldest_copy_check_is_found, set_up),
		cmocka_unit_test_setup(an_overdue_copy_check_leaves_the_verdict, set_up),
		cmocka_unit_test_setup(copies_without_a_majority_degrade_the_cluster, set_up),
		cmocka_unit_test_setup(the_most_urgent_comes_first, set_up),
		cmocka_unit_test_setup(a_locked_key_is_named_once_and_first, set_up),
		cmocka_unit_test_setup(a_locked_key_explains_replicas_that_were_never_created, set_up),
		cmocka_unit_test_setup(a_node_that_is_down_comes_before_the_election_that_it_causes, set_up),
		cmocka_unit_test_setup(a_copy_that_is_behind_its_witness_awaits_no_election, set_up),
		cmocka_unit_test_setup(a_fenced_leader_that_its_follower_ignores_has_no_quorum, set_up),
		cmocka_unit_test_setup(a_region_that_is_down_comes_before_its_shards, set_up),
		cmocka_unit_test_setup(a_region_without_nodes_is_named_only_if_a_policy_waits_for_it, set_up),
		cmocka_unit_test_setup(a_quorum_that_needs_one_of_three_jurisdictions_is_named, set_up),
		cmocka_unit_test_setup(a_feed_of_an_unknown_region_is_named, set_up),
		cmocka_unit_test_setup(a_decommissioned_node_is_no_fault, set_up),
		cmocka_unit_test_setup(full_disks_come_before_their_symptoms, set_up),
		cmocka_unit_test_setup(a_slow_disk_comes_before_the_election_that_it_delays, set_up),
		cmocka_unit_test_setup(a_region_whose_loss_costs_no_quorum_can_be_fenced, set_up),
		cmocka_unit_test_setup(a_node_is_missed_only_on_the_word_of_its_peers, set_up),
		cmocka_unit_test_setup(clocks_and_versions_are_held_against_each_other, set_up),
		cmocka_unit_test_setup(leaders_belong_where_clients_are, set_up),
		cmocka_unit_test_setup(what_clients_waited_for_most_is_explained, set_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
