/* dom_erase() and client_purge() against a server of one node, through the embedded client and an administrator's. */
#define _GNU_SOURCE
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define CONNECT_TIMEOUT_MS CLIENT_CONNECT_TIMEOUT_MS /* The server has one too. */
#include "client/client_internal.h"
#undef CONNECT_TIMEOUT_MS

#include "client/embed.h"
#include "client/erasure/purge.h"
#include "client/routing/router_internal.h"
#include "policy/map/reach.h"
#include "server/daemon/own_client.h"
#include "server/node/erasure/demand.h"
#include "server/node/erasure/erasure.h"
#include "server/node/node_internal.h"
#include "tests/unit/server/birth.h"

static dom_client *own(void)
{
	if (server->own_client == NULL)
		assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	return own_client_handle(server->own_client);
}

/* Nobody here may write the keys under "far/". */
static int with_cluster(void **state)
{
	static struct policy policies[2] = { { .name = "all", .copies = 1 }, { .name = "far", .copies = 1 } };
	struct change_binding bindings[2] = { { .prefix = "a/", .prefix_size = 2, .policy = "all" },
		{ .prefix = "far/", .prefix_size = 4, .policy = "far" } };
	const struct change change = {
		.kind = CHANGE_APPLY, .policies = policies, .policy_count = 2, .bindings = bindings, .binding_count = 2
	};
	dom_client *client = own();

	(void)state;
	if (node_map(server->node)->epoch != 0)
		return 0;
	for (unsigned i = 0; i < 2; i++) {
		assert_true(selector_parse("*", &policies[i].store_in.at[policies[i].store_in.count++], NULL));
	}
	assert_true(selector_parse("us", &policies[1].write_from.at[policies[1].write_from.count++], NULL));
	policy_complete(&policies[0], FIELD_STORE_IN | FIELD_COPIES);
	policy_complete(&policies[1], FIELD_STORE_IN | FIELD_COPIES | FIELD_WRITE_FROM);
	policies[0].shards = policies[1].shards = 1;
	dom_client *admin = administrator();
	begin_cluster(admin);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	dom_close(admin);
	UNTIL(outcome(dom_put(client, text("a/kept"), text("v"), NULL)) == DOM_OK);
	return 0;
}

static void expect_receipt(dom_call *call, const char *words)
{
	assert_int_equal(dom_call_status(wait_for(call)), DOM_OK);
	const dom_bytes receipt = dom_call_receipt(call);
	assert_non_null(memmem(receipt.data, receipt.size, words, strlen(words)));
	dom_call_free(call);
}

static dom_call *purge(dom_client *client, const char *policy_name)
{
	const uint64_t policy = map_policy_by_name(node_map(server->node), policy_name)->id;

	return client_purge(client,
		&(struct purge_options){
			.policies = &policy, .policy_count = 1, .kind = ERASE_SUBJECT, .name = bytes_text("x") });
}

static void concurrent_erasures_share_passes(void **state)
{
	enum { KEYS = 40 };
	dom_call *calls[KEYS];
	char keys[KEYS][16];

	(void)state;
	for (unsigned i = 0; i < KEYS; i++) {
		snprintf(keys[i], sizeof(keys[i]), "a/%u", i);
		calls[i] = dom_put(own(), text(keys[i]), text("v"), NULL);
	}
	for (unsigned i = 0; i < KEYS; i++)
		assert_int_equal(outcome(calls[i]), DOM_OK);
	const uint64_t passes = server->node->erasure->cleaned;
	for (unsigned i = 0; i < KEYS; i++)
		calls[i] = dom_erase(own(), text(keys[i]), 0, NULL);
	for (unsigned i = 0; i < KEYS; i++)
		expect_receipt(calls[i], "\"keys_deleted\": 1,");
	assert_in_range(server->node->erasure->cleaned - passes, 1, 3);
	assert_int_equal(outcome(dom_get(own(), text("a/0"), NULL)), DOM_NOT_FOUND);
	assert_int_equal(outcome(dom_get(own(), text("a/kept"), NULL)), DOM_OK);
}

static void a_purge_erases_earlier_deletions_once(void **state)
{
	(void)state;
	expect_receipt(purge(own(), "all"), "\"complete\": true");
	assert_int_equal(outcome(dom_put(own(), text("a/gone"), text("v"), NULL)), DOM_OK);
	assert_int_equal(erase_backlog(server->node).deletions, 0);
	assert_int_equal(outcome(dom_delete(own(), text("a/gone"), NULL)), DOM_OK);
	assert_int_equal(erase_backlog(server->node).deletions, 1);
	expect_receipt(purge(own(), "all"), "\"kind\": \"subject\"");
	assert_int_equal(erase_backlog(server->node).deletions, 0);
	assert_int_equal(erase_backlog(server->node).demands, 0);
	const uint64_t passes = server->node->erasure->cleaned;
	expect_receipt(purge(own(), "all"), "\"complete\": true");
	assert_int_equal(server->node->erasure->cleaned, passes);
}

static void only_writers_and_administrators_may_purge(void **state)
{
	(void)state;
	assert_int_equal(outcome(purge(own(), "far")), DOM_RESIDENCY_REFUSED);
	assert_int_equal(outcome(dom_erase(own(), text("far/k"), 0, NULL)), DOM_RESIDENCY_REFUSED);
	assert_int_equal(outcome(dom_erase(own(), text("far/"), DOM_ERASE_PREFIX, NULL)), DOM_RESIDENCY_REFUSED);
	dom_client *admin = administrator();
	expect_receipt(purge(admin, "far"), "\"name\": \"ops\"");
	dom_close(admin);
}

static void bad_arguments_are_refused(void **state)
{
	static const char large[KEY_SIZE_MAX + 1];

	(void)state;
	assert_int_equal(outcome(dom_erase(own(), text(""), DOM_ERASE_PREFIX, NULL)), DOM_INVALID);
	assert_int_equal(outcome(dom_erase(own(), text("a/kept"), 4, NULL)), DOM_INVALID);
	assert_int_equal(outcome(dom_erase(own(), (dom_bytes){ large, sizeof(large) }, 0, NULL)), DOM_TOO_LARGE);
	assert_int_equal(outcome(client_purge(own(), &(struct purge_options){ .kind = ERASE_KEY })), DOM_INVALID);
}

static void closing_the_client_ends_a_purge(void **state)
{
	dom_client *admin = administrator();

	(void)state;
	expect_receipt(purge(admin, "all"), "\"complete\": true");
	dom_call *call = purge(admin, "all");
	dom_close(admin);
	assert_int_equal(dom_call_status(call), DOM_CLOSED);
	assert_int_equal(dom_call_receipt(call).size, 0);
	dom_call_free(call);
}

/* The map of the same epoch, which the client asks for, does not replace this one. */
static void level_1_refuses_before_deleting(void **state)
{
	struct cluster_map *map = (struct cluster_map *)client_embed_known(own());
	const uint8_t level = map->feature_level;

	(void)state;
	map->feature_level = FEATURE_FIRST;
	dom_call *call = wait_for(dom_erase(own(), text("a/kept"), 0, NULL));
	map->feature_level = level;
	assert_int_equal(dom_call_status(call), DOM_INVALID);
	assert_string_equal(dom_call_message(call), ERASE_NEEDS_LEVEL);
	dom_call_free(call);
	assert_int_equal(outcome(dom_get(own(), text("a/kept"), NULL)), DOM_OK);
}

/* The client's map is from before the policy got its shards. */
static void an_outdated_map_does_not_skip_the_deletes(void **state)
{
	(void)state;
	assert_int_equal(outcome(dom_put(own(), text("a/restored"), text("v"), NULL)), DOM_OK);
	struct cluster_map *map = (struct cluster_map *)client_embed_known(own());

	map->shard_count = 0;
	own()->router->in_use.epoch = --map->epoch;
	assert_true(policy_awaits_nodes(map, map_policy_by_name(map, "all")->id));
	expect_receipt(dom_erase(own(), text("a/restored"), DOM_ERASE_NO_WAIT, NULL), "\"keys_deleted\": 1,");
	assert_int_equal(outcome(dom_get(own(), text("a/restored"), NULL)), DOM_NOT_FOUND);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(concurrent_erasures_share_passes, with_cluster),
		cmocka_unit_test_setup(a_purge_erases_earlier_deletions_once, with_cluster),
		cmocka_unit_test_setup(only_writers_and_administrators_may_purge, with_cluster),
		cmocka_unit_test_setup(bad_arguments_are_refused, with_cluster),
		cmocka_unit_test_setup(closing_the_client_ends_a_purge, with_cluster),
		cmocka_unit_test_setup(level_1_refuses_before_deleting, with_cluster),
		cmocka_unit_test_setup(an_outdated_map_does_not_skip_the_deletes, with_cluster),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
