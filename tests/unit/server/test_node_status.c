/* The replicas in a node's status. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/node/closed.h"
#include "server/node/node_internal.h"
#include "server/node/verbs.h"
#include "server/replica/group_driver_internal.h"
#include "tests/unit/server/encrypting_node.h"

enum { OPEN_REPLICAS = 3, CLOSED_REPLICAS = 20000, MIB = 1 << 20 };

static size_t status_size;

static void keep_status(void *arg, uint64_t to, const struct message *message)
{
	const struct bytes text = message->kind == MESSAGE_REPLY ? message->reply.detail : message->admin.body;

	(void)arg;
	(void)to;
	json_decref(last_status);
	last_status = json_loadb(text.data, text.size, JSON_REJECT_DUPLICATES, NULL);
	status_size = text.size;
}

static const json_t *replicas_for(enum peer_role role, const char *body)
{
	const struct peer_identity who = { .role = role };
	const struct node_io io = node->io;

	node->io.reply = node->io.send = keep_status;
	if (role == PEER_NODE)
		node_status_asked(node, node_self(node) + 1, bytes_text(body));
	else
		node_status_requested(node, &(struct verb_call){ .who = &who, .body = bytes_text(body) });
	node->io = io;
	assert_non_null(last_status);
	return json_object_get(last_status, "replicas");
}

static bool is_marked_truncated(void)
{
	const json_t *conditions = json_object_get(last_status, "conditions");

	for (size_t i = 0; i < json_array_size(conditions); i++)
		if (strcmp(json_string_value(json_object_get(json_array_get(conditions, i), "name")),
			    "status_truncated") == 0)
			return true;
	return false;
}

static void test_the_size_depends_on_what_the_caller_can_read(void **state)
{
	static struct closed_replica closed[CLOSED_REPLICAS];

	(void)state;
	create_cluster();
	struct closed_replica *own = node->closed;
	node->closed = closed;
	node->closed_count = CLOSED_REPLICAS;
	const size_t listed = json_array_size(replicas_for(PEER_CLIENT, "all"));
	const bool marked_when_whole =
		json_object_get(last_status, "replicas_omitted") != NULL || is_marked_truncated();
	size_t sizes[3];
	const json_t *some = replicas_for(PEER_CLIENT, "");
	const size_t accounted =
		json_array_size(some) + (size_t)json_integer_value(json_object_get(last_status, "replicas_omitted"));
	const bool meta_first = strcmp(json_string_value(json_object_get(json_array_get(some, 0), "shard")), "1") == 0;
	const bool marked = is_marked_truncated();
	sizes[0] = status_size;
	(void)replicas_for(PEER_NODE, "");
	sizes[1] = status_size;
	(void)replicas_for(PEER_NODE, "all");
	sizes[2] = status_size;
	node->closed = own;
	node->closed_count = 0;

	assert_int_equal(listed, OPEN_REPLICAS + CLOSED_REPLICAS);
	assert_false(marked_when_whole);
	assert_int_equal(accounted, listed);
	assert_true(meta_first);
	assert_true(marked);
	assert_in_range(sizes[0], MIB / 2, MIB);
	assert_in_range(sizes[1], MIB / 2, MIB);
	assert_in_range(sizes[2], 2 * MIB, ADMIN_SIZE_MAX);
}

static unsigned count_replicas(const char *field, const char *value)
{
	const json_t *replicas = replicas_for(PEER_CLIENT, "");
	unsigned count = 0;

	for (size_t i = 0; i < json_array_size(replicas); i++) {
		const char *found = json_string_value(json_object_get(json_array_get(replicas, i), field));

		count += found != NULL && strcmp(found, value) == 0;
	}
	return count;
}

static void test_a_damaged_copy_is_neither_leader_nor_healthy(void **state)
{
	(void)state;
	create_cluster();
	assert_int_equal(count_replicas("role", "leader"), OPEN_REPLICAS);
	struct driver *driver = node_hosted(node, node_map(node)->shards[0].id)->driver;
	driver->reseed.running = true;
	const unsigned leaders = count_replicas("role", "leader"), recovering = count_replicas("state", "recovering");
	driver->reseed.running = false;

	assert_int_equal(leaders, OPEN_REPLICAS - 1);
	assert_int_equal(recovering, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_the_size_depends_on_what_the_caller_can_read, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_a_damaged_copy_is_neither_leader_nor_healthy, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
