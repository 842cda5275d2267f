/* Who may send the requests of a restore, and what they are allowed. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/restore.h"
#include "server/daemon/own_client.h"
#include "server/node/node_internal.h"
#include "tests/unit/server/birth.h"

static dom_client *admin;
static uint32_t answered;

static int set_up_cluster(void **state)
{
	static struct policy policy = { .name = "sealed", .copies = 1 };
	struct change_binding binding = { .policy = "sealed" };
	const struct change change = {
		.kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1, .bindings = &binding, .binding_count = 1
	};

	if (set_up(state) != 0)
		return -1;
	assert_true(selector_parse("*", &policy.store_in.at[policy.store_in.count++], NULL));
	assert_true(selector_parse("office", &policy.write_from.at[policy.write_from.count++], NULL));
	policy_complete(&policy, FIELD_STORE_IN | FIELD_COPIES | FIELD_WRITE_FROM);
	assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	admin = administrator();
	begin_cluster(admin);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	UNTIL(outcome(dom_get(own_client_handle(server->own_client), text("k"), NULL)) == DOM_NOT_FOUND);
	return 0;
}

static int tear_down_cluster(void **state)
{
	dom_close(admin);
	return tear_down(state);
}

static void test_a_restore_ignores_write_from_and_raises_versions(void **state)
{
	const uint64_t future = (server_time().wall_us + UINT64_C(3600000000)) << 12;
	const struct restore_call request = { .operation = OPERATION_CAS, .key = { "k", 1 }, .value = { "v", 1 } };

	(void)state;
	assert_int_equal(outcome(dom_put(own_client_handle(server->own_client), text("k"), text("v"), NULL)),
		DOM_RESIDENCY_REFUSED);
	dom_call *call = wait_for(client_restore_call(own_client_restorer(server, future), &request));
	assert_int_equal(dom_call_status(call), DOM_OK);
	assert_true(dom_call_version(call, 0) > future);
	dom_call_free(call);
}

static void note_reply(void *arg, uint64_t connection, const struct message *message)
{
	(void)arg;
	(void)connection;
	answered = message->reply.status;
}

static void test_a_client_cannot_restore(void **state)
{
	struct node *node = server->node;
	const struct node_io io = node->io;
	const struct cluster_map *map = node_map(node);
	const struct peer_identity client = { .role = PEER_CLIENT, .place = node->region };
	struct message message = { .kind = MESSAGE_REQUEST };

	(void)state;
	message.ask = (struct message_request){ .operation = OPERATION_PUT,
		.map_epoch = map->epoch,
		.policy = map->policies[0].id,
		.shard = map_shard_of(map, map->policies[0].id, bytes_text("x"))->id,
		.key = bytes_text("x"),
		.restore_version = 1 };
	node->io.reply = note_reply;
	gateway_request(node, 1, &client, &message);
	node->io = io;
	assert_int_equal(answered, STATUS_INVALID);
}

static void define(struct policy *policy, const char *name, const char *store_in)
{
	*policy = (struct policy){ .copies = 1 };
	snprintf(policy->name, sizeof(policy->name), "%s", name);
	assert_true(selector_parse(store_in, &policy->store_in.at[policy->store_in.count++], NULL));
	assert_true(selector_parse("office", &policy->write_from.at[policy->write_from.count++], NULL));
	policy_complete(policy, FIELD_STORE_IN | FIELD_COPIES | FIELD_WRITE_FROM);
}

/* A write to the subject's home "here", from a node in another zone. */
static uint32_t restore_from_afar(const char *key)
{
	struct node *node = server->node;
	const struct node_io io = node->io;
	const struct cluster_map *map = node_map(node);
	const uint64_t home = map_policy_by_name(map, "here")->id;
	struct peer_identity peer = { .role = PEER_NODE };
	struct message message = { .kind = MESSAGE_REQUEST };
	char place[2 * PLACE_TEXT_MAX];

	snprintf(place, sizeof(place), "%s/far/n9", node->region.text);
	assert_true(place_parse(place, &peer.place, NULL));
	message.ask = (struct message_request){ .operation = OPERATION_PUT,
		.map_epoch = map->epoch,
		.policy = home,
		.shard = map_shard_of(map, home, bytes_text(key))->id,
		.key = bytes_text(key),
		.subject = { .id = 1, .generation = 1 },
		.restore_version = 1 };
	answered = STATUS_OK;
	node->io.reply = note_reply;
	gateway_request(node, 1, &peer, &message);
	node->io = io;
	return answered;
}

static void test_a_node_restores_only_subjects_of_its_own_bindings(void **state)
{
	static struct policy policies[3];
	struct change_binding bindings[] = {
		{ .prefix = "a/",
			.prefix_size = 2,
			.policy = "sealed",
			.subject = SUBJECT_BY_KEY,
			.among = bytes_text("here,anywhere") },
		{ .prefix = "b/",
			.prefix_size = 2,
			.policy = "sealed",
			.subject = SUBJECT_BY_KEY,
			.among = bytes_text("here,also-here") },
	};
	const struct change change = {
		.kind = CHANGE_APPLY, .policies = policies, .policy_count = 3, .bindings = bindings, .binding_count = 2
	};
	const struct place *own = &server->node->options.place;
	const struct place zone = place_prefix(own, place_depth(own) - 1);

	(void)state;
	define(&policies[0], "here", zone.text);
	define(&policies[1], "also-here", zone.text);
	define(&policies[2], "anywhere", "*");
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	UNTIL(map_binding_of(node_map(server->node), bytes_text("a/1"))->subject != SUBJECT_NONE &&
		map_binding_of(node_map(server->node), bytes_text("b/1"))->subject != SUBJECT_NONE);
	assert_int_equal(restore_from_afar("b/1"), STATUS_RESIDENCY_REFUSED);
	assert_int_not_equal(restore_from_afar("a/1"), STATUS_RESIDENCY_REFUSED);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_restore_ignores_write_from_and_raises_versions),
		cmocka_unit_test(test_a_client_cannot_restore),
		cmocka_unit_test(test_a_node_restores_only_subjects_of_its_own_bindings),
	};
	return cmocka_run_group_tests(tests, set_up_cluster, tear_down_cluster);
}
