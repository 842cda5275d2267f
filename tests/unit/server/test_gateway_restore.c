/* Who may send the requests of a restore, and what they are allowed, and what the fence refuses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/restore/restore.h"
#include "server/daemon/own_client.h"
#include "server/node/restore/fence.h"
#include "server/node/restore/rosters.h"
#include "server/node/gateway/gateway.h"
#include "server/node/node_internal.h"
#include "server/replica/large/upload_tracker.h"
#include "tests/unit/server/birth.h"

static dom_client *admin;
static uint32_t answered;
static uint64_t tickets; /* Counts those that were registered, and is the last of them. */

static void define(struct policy *policy, const char *name, const char *store_in)
{
	*policy = (struct policy){ .copies = 1, .shards = 1 };
	snprintf(policy->name, sizeof(policy->name), "%s", name);
	assert_true(selector_parse(store_in, &policy->store_in.at[policy->store_in.count++], NULL));
	policy_complete(policy, FIELD_STORE_IN | FIELD_COPIES);
}

static int set_up_cluster(void **state)
{
	static struct policy policies[2] = { [1] = { .name = "sealed", .copies = 1 } };
	struct policy *sealed = &policies[1];
	struct change_binding bindings[] = { { .policy = "open" },
		{ .prefix = "k", .prefix_size = 1, .policy = "sealed" } };
	const struct change change = {
		.kind = CHANGE_APPLY, .policies = policies, .policy_count = 2, .bindings = bindings, .binding_count = 2
	};

	if (set_up(state) != 0)
		return -1;
	define(&policies[0], "open", "*");
	assert_true(selector_parse("*", &sealed->store_in.at[sealed->store_in.count++], NULL));
	assert_true(selector_parse("office", &sealed->write_from.at[sealed->write_from.count++], NULL));
	policy_complete(sealed, FIELD_STORE_IN | FIELD_COPIES | FIELD_WRITE_FROM);
	assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	admin = administrator();
	begin_cluster(admin);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	UNTIL(outcome(dom_get(own_client_handle(server->own_client), text("k"), NULL)) == DOM_NOT_FOUND);
	UNTIL(outcome(dom_get(own_client_handle(server->own_client), text("x"), NULL)) == DOM_NOT_FOUND);
	return 0;
}

static int tear_down_cluster(void **state)
{
	dom_close(admin);
	return tear_down(state);
}

static dom_client *restorer(void)
{
	return own_client_restorer(server, 1);
}

/* Returns the node's answer, or 0 if it refuses. */
static uint64_t send_ticket(uint64_t ticket, uint64_t registration)
{
	uint8_t body[2 * sizeof(uint64_t)];
	struct unpacker unpacker;
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, ticket);
	pack_u64(&packer, registration);
	dom_call *call = wait_for(
		client_admin(restorer(), node_id(server->node), RESTORE_VERB_TICKET, pack_result(&packer), 5000));
	const dom_bytes answer = dom_call_status(call) == DOM_OK ? dom_call_value(call, 0) : (dom_bytes){ 0 };

	unpack_init(&unpacker, bytes_of(answer.data, answer.size));
	registration = unpack_u64(&unpacker);
	dom_call_free(call);
	return registration;
}

static uint64_t take_ticket(void)
{
	tickets++;
	assert_int_not_equal(send_ticket(tickets, send_ticket(tickets, 0)), 0);
	return tickets;
}

/* `home` is NULL for a key without a subject. */
static dom_call *start_write(const char *key, const char *home, uint64_t ticket)
{
	return client_restore_call(restorer(), &(struct restore_call){ .operation = OPERATION_CAS,
						       .key = bytes_text(key),
						       .value = bytes_text("v"),
						       .policy = home,
						       .home = home,
						       .ticket = ticket });
}

static enum dom_status restore(const char *key, uint64_t ticket)
{
	return outcome(start_write(key, NULL, ticket));
}

static void note(enum exclusion_kind kind, const char *name)
{
	restore_fence_note(
		server->node, &(struct exclusion){ .kind = (uint8_t)kind,
				      .prefix_size = kind == EXCLUSION_PREFIX ? (uint32_t)strlen(name) : 0,
				      .hash = hash_keyed(bytes_text(name), node_map(server->node)->hash_secret) });
}

static void test_a_write_needs_an_open_ticket(void **state)
{
	const uint64_t ticket = ++tickets, first = send_ticket(ticket, 0);

	(void)state;
	assert_int_equal(restore("open", 0), DOM_ACCESS_DENIED);
	assert_int_equal(restore("open", ticket + 1), DOM_ACCESS_DENIED);
	assert_int_equal(restore("open", ticket), DOM_ACCESS_DENIED);
	const uint64_t second = send_ticket(ticket, 0);
	assert_int_equal(send_ticket(ticket, first), 0);
	assert_int_equal(send_ticket(ticket, second), second);
	assert_int_equal(restore("open", ticket), DOM_OK);
}

static bool write_yields(uint64_t ticket)
{
	static unsigned count;
	char key[32];

	snprintf(key, sizeof(key), "yield/%u", count++);
	dom_call *call = wait_for(start_write(key, NULL, ticket));
	const bool yields = dom_call_more(call);

	assert_int_equal(dom_call_status(call), DOM_OK);
	dom_call_free(call);
	return yields;
}

static void test_a_restore_yields_to_other_traffic_but_not_to_itself(void **state)
{
	const uint64_t ticket = take_ticket(), burst = UINT64_C(1) << 32; /* Enough for a period of any length. */
	const struct cluster_map *map = node_map(server->node);
	const struct map_shard *shard = map_shard_of(map, map_policy_by_name(map, "open")->id, bytes_text("yield/"));
	uint64_t *const counts[] = { &server->node->requests,
		&driver_upload_tracker(node_hosted(server->node, shard->id)->driver)->forwarded_writes };

	(void)state;
	for (size_t i = 0; i < sizeof(counts) / sizeof(*counts); i++) {
		UNTIL((*counts[i] += burst, write_yields(ticket)));
		UNTIL(!write_yields(ticket));
	}
}

static void test_a_noted_name_is_refused_to_earlier_tickets(void **state)
{
	const uint64_t ticket = take_ticket();

	(void)state;
	note(EXCLUSION_KEY, "gone");
	note(EXCLUSION_PREFIX, "lost/");
	assert_int_equal(restore("gone", ticket), DOM_ACCESS_DENIED);
	assert_int_equal(restore("lost/1", ticket), DOM_ACCESS_DENIED);
	assert_int_equal(restore("gone/1", ticket), DOM_OK);
	assert_int_equal(restore("gone", take_ticket()), DOM_OK);
}

static void test_too_many_names_end_the_tickets(void **state)
{
	const uint64_t ticket = take_ticket();
	char name[32];

	(void)state;
	for (unsigned i = 0; i <= RESTORE_FENCE_NAMES_MAX; i++) {
		snprintf(name, sizeof(name), "many/%u", i);
		note(EXCLUSION_KEY, name);
	}
	assert_int_equal(restore(name, ticket), DOM_ACCESS_DENIED);
	assert_int_equal(restore(name, take_ticket()), DOM_OK);
}

static void test_a_restore_ignores_write_from_and_raises_versions(void **state)
{
	const uint64_t future = (server_time().wall_us + UINT64_C(3600000000)) << 12;
	const struct restore_call request = {
		.operation = OPERATION_CAS, .key = { "k", 1 }, .value = { "v", 1 }, .ticket = take_ticket()
	};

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
		.policy = map_policy_by_name(map, "open")->id,
		.shard = map_shard_of(map, map_policy_by_name(map, "open")->id, bytes_text("x"))->id,
		.key = bytes_text("x"),
		.restore_version = 1 };
	node->io.reply = note_reply;
	gateway_request(node, 1, &client, &message);
	node->io = io;
	assert_int_equal(answered, STATUS_INVALID);
}

static void test_an_erasure_waits_for_an_admitted_write(void **state)
{
	const uint64_t ticket = take_ticket();
	struct node *node = server->node;
	const struct cluster_map *map = node_map(node);
	const struct peer_identity peer = { .role = PEER_NODE, .place = node->options.place };
	struct message message = { .kind = MESSAGE_REQUEST };

	(void)state;
	message.ask = (struct message_request){ .operation = OPERATION_PUT,
		.map_epoch = map->epoch,
		.policy = map_policy_by_name(map, "open")->id,
		.shard = map_shard_of(map, map_policy_by_name(map, "open")->id, bytes_text("slow"))->id,
		.key = bytes_text("slow"),
		.restore_version = 1,
		.restore_ticket = ticket };
	node_requested(server_node(server), 1, &peer, &message, server_time());
	const uint64_t noted_ns = node->time.now_ns;

	assert_true(restore_fence_is_pending(node, noted_ns));
	assert_false(restore_fence_is_pending(node, noted_ns - 1));
	server_after(server);
	UNTIL(!restore_fence_is_pending(node, noted_ns));
	assert_int_equal(restore("slow", ticket), DOM_CONFLICT);
}

static void test_a_read_can_hide_the_value(void **state)
{
	struct restore_call request = { .operation = OPERATION_GET, .key = { "hidden", 6 }, .policy = "open" };

	(void)state;
	assert_int_equal(restore("hidden", take_ticket()), DOM_OK);
	for (size_t hides = 0; hides <= 1; hides++) {
		request.hides_value = hides;
		dom_call *call = wait_for(client_restore_call(restorer(), &request));

		assert_int_not_equal(dom_call_version(call, 0), 0);
		assert_int_equal(client_restore_value(call).size, 1 - hides);
		dom_call_free(call);
	}
}

enum standing { MEMBER, LOST, UNLISTED };

/* A request from a node in another zone. Unless it is UNLISTED, the map has that node for the time of the call. */
static uint32_t ask_as(
	enum standing standing, const char *policy, enum operation operation, struct bytes key, uint32_t limit)
{
	struct node *node = server->node;
	const struct node_io io = node->io;
	struct cluster_map *map = node->map;
	const uint64_t home = map_policy_by_name(map, policy)->id;
	struct peer_identity peer = { .role = PEER_NODE };
	struct message message = { .kind = MESSAGE_REQUEST };
	struct subject subject;
	char place[2 * PLACE_TEXT_MAX];

	snprintf(place, sizeof(place), "%s/far/n9", node->region.text);
	assert_true(place_parse(place, &peer.place, NULL));
	const enum subject_match match = subject_of_key(map, key, &subject);
	message.ask = (struct message_request){ .operation = (uint8_t)operation,
		.level = READ_STRONG,
		.map_epoch = map->epoch,
		.policy = home,
		.shard = map_shard_of(map, home, key)->id,
		.key = key,
		.limit = limit,
		.subject = { .id = match == SUBJECT_KEY_USER, .generation = match == SUBJECT_KEY_USER },
		.restore_version = 1 };
	answered = STATUS_OK;
	node->io.reply = note_reply;
	map->nodes[map->node_count] =
		(struct map_node){ .id = map->id_next, .place = peer.place, .lost = standing == LOST };
	map->node_count += standing != UNLISTED;
	gateway_request(node, 1, &peer, &message);
	map->node_count -= standing != UNLISTED;
	node->io = io;
	return answered;
}

/* To the subject's home "here", which does not allow that zone. */
static uint32_t ask_from_afar(enum operation operation, struct bytes key, uint32_t limit)
{
	return ask_as(MEMBER, "here", operation, key, limit);
}

static void bind_subjects(void)
{
	static struct policy policies[3];
	struct change_binding bindings[] = {
		{ .prefix = "a/",
			.prefix_size = 2,
			.policy = "open",
			.subject = SUBJECT_BY_KEY,
			.among = bytes_text("here,anywhere") },
		{ .prefix = "b/",
			.prefix_size = 2,
			.policy = "open",
			.subject = SUBJECT_BY_KEY,
			.among = bytes_text("here,also-here") },
	};
	const struct change change = {
		.kind = CHANGE_APPLY, .policies = policies, .policy_count = 3, .bindings = bindings, .binding_count = 2
	};
	const struct place *own = &server->node->options.place;
	const struct place zone = place_prefix(own, place_depth(own) - 1);

	if (map_policy_by_name(node_map(server->node), "here") != NULL)
		return;
	define(&policies[0], "here", zone.text);
	define(&policies[1], "also-here", zone.text);
	define(&policies[2], "anywhere", "*");
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	UNTIL(map_binding_of(node_map(server->node), bytes_text("a/1"))->subject != SUBJECT_NONE &&
		map_binding_of(node_map(server->node), bytes_text("b/1"))->subject != SUBJECT_NONE);
}

static void test_a_node_restores_only_subjects_of_its_own_bindings(void **state)
{
	(void)state;
	bind_subjects();
	assert_int_equal(ask_from_afar(OPERATION_PUT, bytes_text("b/1"), 0), STATUS_RESIDENCY_REFUSED);
	assert_int_not_equal(ask_from_afar(OPERATION_PUT, bytes_text("a/1"), 0), STATUS_RESIDENCY_REFUSED);
}

static void test_another_home_reads_neither_values_nor_names(void **state)
{
	const struct bytes key = bytes_text("a/1");
	uint8_t row[SUBJECT_ROW_KEY_MAX];
	struct subject subject;

	(void)state;
	bind_subjects();
	assert_int_equal(subject_of_key(node_map(server->node), key, &subject), SUBJECT_KEY_USER);
	assert_int_equal(ask_from_afar(OPERATION_GET, key, 0), STATUS_RESIDENCY_REFUSED);
	assert_int_equal(ask_from_afar(OPERATION_SUBJECT_JOB, key, 0), STATUS_RESIDENCY_REFUSED);
	assert_int_equal(ask_from_afar(OPERATION_GET, subject_row_key(&subject, SUBJECT_ROW_JOB, row), 1),
		STATUS_RESIDENCY_REFUSED);
	assert_int_not_equal(ask_from_afar(OPERATION_GET, key, 1), STATUS_RESIDENCY_REFUSED);
	assert_int_not_equal(ask_from_afar(OPERATION_GET, subject_row_key(&subject, SUBJECT_ROW_MARKER, row), 0),
		STATUS_RESIDENCY_REFUSED);
}

static void test_a_lost_or_unlisted_node_cannot_restore(void **state)
{
	(void)state;
	bind_subjects();
	assert_int_equal(outcome(dom_put(own_client_handle(server->own_client), text("x"), text("v"), NULL)), DOM_OK);
	for (enum standing standing = LOST; standing <= UNLISTED; standing++) {
		assert_int_equal(ask_as(standing, "open", OPERATION_GET, bytes_text("x"), 0), STATUS_RESIDENCY_REFUSED);
		assert_int_equal(
			ask_as(standing, "here", OPERATION_PUT, bytes_text("a/1"), 0), STATUS_RESIDENCY_REFUSED);
	}
	assert_int_equal(ask_as(MEMBER, "open", OPERATION_GET, bytes_text("x"), 0), STATUS_OK);
}

static void test_a_dry_run_lets_its_nodes_only_read(void **state)
{
	static struct restore_roster roster = { .id = 5, .count = 1, .parts = { { "open", 9 } } }, found;
	const struct map_node *self = map_node_find(node_map_in_force(server->node), node_id(server->node));
	uint8_t body[128];
	struct packer packer;

	(void)state;
	assert_false(restore_rosters_admit(server->node, self, false));
	roster.parts[0].node = self->id;
	pack_init(&packer, body, sizeof(body));
	restore_roster_encode(&roster, &packer);
	assert_int_not_equal(
		outcome(client_admin(restorer(), self->id, RESTORE_VERB_ROSTER, pack_result(&packer), 5000)), DOM_OK);
	assert_int_equal(
		outcome(client_admin(admin, ADMIN_ANY_NODE, RESTORE_VERB_ROSTER, pack_result(&packer), 5000)), DOM_OK);
	self = map_node_find(node_map_in_force(server->node), node_id(server->node));
	assert_true(restore_rosters_admit(server->node, self, false));
	assert_false(restore_rosters_admit(server->node, self, true));
	node_restore_find_roster(server->node, roster.id, &found);
	assert_true(found.count == 1 && found.parts[0].version == 9);
}

/* Returns the ticket that admitted it. */
static uint64_t restore_subject(const char *key)
{
	UNTIL(outcome(start_write(key, "here", take_ticket())) == DOM_OK); /* The shards may be electing leaders. */
	return tickets;
}

static void test_a_ticket_does_not_count_for_a_later_leadership(void **state)
{
	const uint64_t early = take_ticket();

	(void)state;
	assert_null(map_policy_by_name(node_map(server->node), "here"));
	bind_subjects();
	(void)restore_subject("a/first");
	assert_int_equal(outcome(start_write("a/second", "here", early)), DOM_ACCESS_DENIED);
}

static void test_a_write_is_not_redirected_to_another_home(void **state)
{
	(void)state;
	bind_subjects();
	dom_call *call = wait_for(start_write("a/settled", "anywhere", restore_subject("a/settled")));

	assert_int_equal(dom_call_status(call), DOM_POLICY_MISMATCH);
	assert_int_equal(client_restore_home(call), map_policy_by_name(node_map(server->node), "here")->id);
	dom_call_free(call);
}

static void test_an_erased_subject_is_noted_without_a_receipt(void **state)
{
	(void)state;
	bind_subjects();
	const uint64_t ticket = restore_subject("a/erased");
	dom_client *client = own_client_handle(server->own_client);

	assert_int_equal(outcome(dom_subject_erase(client, text("a/erased"), NULL)), DOM_OK);
	assert_int_equal(outcome(dom_subject_wait(client, text("a/erased"), NULL)), DOM_OK);
	assert_int_equal(outcome(start_write("a/erased", "here", ticket)), DOM_ACCESS_DENIED);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_restore_ignores_write_from_and_raises_versions),
		cmocka_unit_test(test_a_client_cannot_restore),
		cmocka_unit_test(test_a_write_needs_an_open_ticket),
		cmocka_unit_test(test_a_restore_yields_to_other_traffic_but_not_to_itself),
		cmocka_unit_test(test_a_noted_name_is_refused_to_earlier_tickets),
		cmocka_unit_test(test_too_many_names_end_the_tickets),
		cmocka_unit_test(test_an_erasure_waits_for_an_admitted_write),
		cmocka_unit_test(test_a_read_can_hide_the_value),
		cmocka_unit_test(test_a_dry_run_lets_its_nodes_only_read),
		cmocka_unit_test(test_a_ticket_does_not_count_for_a_later_leadership),
		cmocka_unit_test(test_a_node_restores_only_subjects_of_its_own_bindings),
		cmocka_unit_test(test_another_home_reads_neither_values_nor_names),
		cmocka_unit_test(test_a_lost_or_unlisted_node_cannot_restore),
		cmocka_unit_test(test_a_write_is_not_redirected_to_another_home),
		cmocka_unit_test(test_an_erased_subject_is_noted_without_a_receipt),
	};
	return cmocka_run_group_tests(tests, set_up_cluster, tear_down_cluster);
}
