/* The node's own client: a server of one node, its cluster begun by an administrator, asked from within by the
 * library's face. All on the server's loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/embed.h"
#include "server/node/node_internal.h"
#include "server/daemon/own_client.h"
#include "storage/journal/journal.h"
#include "tests/unit/server/birth.h"

static dom_client *own(void)
{
	if (!server->own_client)
		assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	return own_client_handle(server->own_client);
}

static void without_a_cluster_there_is_no_quorum(void **state)
{
	(void)state;
	dom_options brief = { .size = sizeof(brief), .timeout_ms = 100 };
	assert_int_equal(outcome(dom_get(own(), text("k"), &brief)), DOM_QUORUM_UNAVAILABLE);
	assert_int_equal(own_client_inflight(server->own_client), 0);
}

/* --- a cluster of this node ------------------------------------------------------------------------------- */

/* Everything under one copy, but for what begins with "far/": its rules allow this node to hold it, and nobody to read.
 */
static void apply_policies(dom_client *admin)
{
	struct policy policies[2] = { { .copies = 1 }, { .copies = 1 } };
	struct change_binding bindings[2] = { { .policy = "all" },
		{ .prefix = "far/", .prefix_size = 4, .policy = "far" } };
	struct change change = {
		.kind = CHANGE_APPLY, .policies = policies, .policy_count = 2, .bindings = bindings, .binding_count = 2
	};
	strcpy(policies[0].name, "all");
	strcpy(policies[1].name, "far");
	for (unsigned i = 0; i < 2; i++)
		assert_true(selector_parse("*", &policies[i].store_in.at[policies[i].store_in.count++], NULL));
	assert_true(selector_parse("us", &policies[1].read_from.at[policies[1].read_from.count++], NULL));
	policy_complete(&policies[0], FIELD_STORE_IN | FIELD_COPIES);
	policy_complete(&policies[1], FIELD_STORE_IN | FIELD_COPIES | FIELD_READ_FROM);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
}

static bool is_there_at_once(const char *key)
{
	dom_call *call = dom_get(own(), text(key), NULL);
	bool there = dom_call_status(call) == DOM_OK;

	dom_call_free(call);
	return there;
}

/* Made for the first test that needs it, whichever that is. */
static int with_cluster(void **state)
{
	(void)state;
	dom_client *client = own(); /* before there is a map, as in a node */
	if (node_map(server->node)->epoch != 0)
		return 0;
	dom_client *admin = administrator();
	begin_cluster(admin);
	apply_policies(admin);
	dom_close(admin);
	/* The map comes by itself. */
	UNTIL(outcome(dom_put(client, text("k"), text("v"), NULL)) == DOM_OK);
	return 0;
}

static void it_reads_and_writes_its_own_node(void **state)
{
	(void)state;
	uint32_t accepted = server->node ? listener_inflight(server->listener) : 1;
	assert_int_equal(accepted, 0); /* nothing went over a socket */
	dom_call *call = wait_for(dom_get(own(), text("k"), NULL));
	assert_int_equal(dom_call_status(call), DOM_OK);
	assert_memory_equal(dom_call_value(call, 0).data, "v", 1);
	assert_string_equal(dom_call_served_by(call), "eu/ie/eu-west-1/a/n1");
	dom_call_free(call);
	UNTIL(is_there_at_once("k")); /* as a rule; not while it hears of another map */
	assert_int_equal(outcome(dom_get(own(), text("absent"), NULL)), DOM_NOT_FOUND);
	assert_int_equal(outcome(dom_cas(own(), text("k"), 1, text("w"), NULL)), DOM_CONFLICT);
	call = wait_for(dom_scan(own(), text(""), text(""), 0, NULL));
	assert_int_equal(dom_call_status(call), DOM_RESIDENCY_REFUSED); /* "far/" is not for us to read */
	dom_call_free(call);
	assert_int_equal(outcome(dom_get(own(), text("far/k"), NULL)), DOM_RESIDENCY_REFUSED);
	assert_int_equal(outcome(dom_put(own(), text("far/k"), text("v"), NULL)), DOM_OK);
}

static unsigned left;
static void counted(dom_call *call, void *arg)
{
	(void)arg;
	assert_int_equal(dom_call_status(call), DOM_OK);
	dom_call_free(call);
	left--;
}

/* Answers that come while others are given, and large ones. */
static void many_at_once_are_each_answered(void **state)
{
	(void)state;
	static char value[100000];
	char key[20];
	memset(value, 'x', sizeof(value));
	for (unsigned i = 0; i < 100; i++) {
		dom_call *call;
		snprintf(key, sizeof(key), "many%u", i);
		call = dom_put(own(), text(key), (dom_bytes){ value, i * 1000 }, NULL);
		assert_non_null(call);
		left++;
		dom_call_on_done(call, counted, NULL);
	}
	UNTIL(left == 0);
	for (unsigned i = 0; i < 100; i++) {
		dom_call *call;
		snprintf(key, sizeof(key), "many%u", i);
		call = wait_for(dom_get(own(), text(key), NULL));
		assert_int_equal(dom_call_status(call), DOM_OK);
		assert_int_equal(dom_call_value(call, 0).size, i * 1000);
		dom_call_free(call);
	}
}

/* A certificate of the region, of a place where the map knows no node: no gateway, whatever the policy says. */
static void a_node_that_the_map_does_not_know_relays_nothing(void **state)
{
	(void)state;
	struct guest guest = { 0 };
	const struct cluster_map *map = node_map(server->node);
	const struct policy *policy = map_policy_by_name(map, "all");
	struct message message = { .kind = MESSAGE_REQUEST, .request = 1 };
	leaf_write(&cast.eu, "eu-n9", &(struct leaf_form){ .names = "DNS:n9.a.eu-west-1.ie.eu.place.acme" });
	assert_non_null(policy);
	message.ask = (struct message_request){ .operation = OPERATION_GET,
		.level = READ_STRONG,
		.map_epoch = map->epoch,
		.policy = policy->id,
		.shard = map_shard_of(map, policy->id, bytes_text("k"))->id,
		.key = bytes_text("k") };
	static const char *const leaves[2] = { "eu-n9", "eu-n1" };
	for (unsigned i = 0; i < 2; i++) {
		uint64_t refused = node_residency(server->node)->refused[RESIDENCY_TRANSIT];
		guest = (struct guest){ 0 };
		guest_begin(&guest, leaves[i], TLS_ALPN_CLIENT);
		UNTIL(guest.hello);
		assert_int_equal(connection_send(guest.connection, &message), STATUS_OK);
		UNTIL(guest.replies == 1);
		assert_int_equal(guest.status, i == 0 ? STATUS_RESIDENCY_REFUSED : STATUS_OK);
		assert_int_equal(node_residency(server->node)->refused[RESIDENCY_TRANSIT], refused + (i == 0));
		guest_end(&guest);
	}
}

/* Others may tell of a newer map than this node has: asking it on and on would keep it from all else, and from that
 * map. */
static void a_map_that_is_not_here_yet_keeps_nobody_busy(void **state)
{
	(void)state;
	client_embed_map(own(), node_id(server->node), node_map(server->node)->epoch + 1);
	assert_int_equal(outcome(dom_get(own(), text("k"), NULL)), DOM_OK);
}

/* The journal says how much it has when a write is judged: what comes before the loop does goes there meanwhile, or so
 * much could come together that it stops the node. */
static void much_at_once_is_proposed_at_once(void **state)
{
	enum { PUTS = 30 };
	static char value[100000];
	struct journal_stats stats;

	(void)state;
	for (unsigned i = 0; i < PUTS; i++) {
		dom_call *call = dom_put(own(), text("k"), (dom_bytes){ value, sizeof(value) }, NULL);

		assert_non_null(call);
		left++;
		dom_call_on_done(call, counted, NULL);
	}
	journal_stats(server->node->journal, &stats);
	assert_true(stats.pending_size > PUTS * sizeof(value) / 2);
	UNTIL(left == 0);
}

/* Else he would wait there for what happens elsewhere. */
static void who_follows_by_an_old_map_is_told(void **state)
{
	const struct cluster_map *map = node_map(server->node);
	const struct policy *policy = map_policy_by_name(map, "all");
	struct message message = { .kind = MESSAGE_REQUEST, .request = 1 };
	struct guest guest = { 0 };

	(void)state;
	server->node->switched_epoch = map->epoch + 1; /* keys have changed places since */
	message.ask = (struct message_request){ .operation = OPERATION_CHANGES,
		.map_epoch = map->epoch,
		.policy = policy->id,
		.shard = map_shard_of(map, policy->id, bytes_text("k"))->id,
		.key = bytes_text("k") };
	guest_begin(&guest, "eu-n1", TLS_ALPN_CLIENT);
	UNTIL(guest.hello);
	assert_int_equal(connection_send(guest.connection, &message), STATUS_OK);
	UNTIL(guest.replies == 1);
	assert_int_equal(guest.status, STATUS_STALE_MAP);
	guest_end(&guest);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(without_a_cluster_there_is_no_quorum),
		cmocka_unit_test_setup(it_reads_and_writes_its_own_node, with_cluster),
		cmocka_unit_test_setup(many_at_once_are_each_answered, with_cluster),
		cmocka_unit_test_setup(a_node_that_the_map_does_not_know_relays_nothing, with_cluster),
		cmocka_unit_test_setup(a_map_that_is_not_here_yet_keeps_nobody_busy, with_cluster),
		cmocka_unit_test_setup(much_at_once_is_proposed_at_once, with_cluster),
		cmocka_unit_test_setup(who_follows_by_an_old_map_is_told, with_cluster),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
