/* A one-node cluster with two reactors. Its main loop runs on the test's thread. After cmocka.h. */
#ifndef DOMICILE_TESTS_UNIT_SERVER_REACTORS_FIXTURE_H
#define DOMICILE_TESTS_UNIT_SERVER_REACTORS_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/server/birth.h"

#include "base/buffer.h"
#include "config/access_file.h"
#include "server/daemon/own_client.h"
#include "server/daemon/reactor_internal.h"

enum { POLICIES = 3 };

static inline const struct cluster_map *map(void)
{
	return node_map(server->node);
}

static enum dom_status put(const char *key, dom_bytes value)
{
	return outcome(dom_put(own_client_handle(server->own_client), text(key), value, NULL));
}

/* Nobody here may read under "far/". Reads under "logged/" are recorded. */
static int set_up_cluster(void **state)
{
	static struct policy policies[POLICIES] = { { .name = "all", .copies = 1, .shards = 1 },
		{ .name = "far", .copies = 1, .shards = 1 },
		{ .name = "logged", .copies = 1, .shards = 1, .access_log_keep_s = 86400, .access_log_mib = 64 } };
	struct change_binding bindings[] = { { .policy = "all" },
		{ .policy = "all",
			.prefix = "cust/",
			.prefix_size = 5,
			.subject = SUBJECT_BY_SEGMENT,
			.among = { "all,logged", 10 },
			.default_home = 1 },
		{ .policy = "far", .prefix = "far/", .prefix_size = 4 },
		{ .policy = "logged", .prefix = "logged/", .prefix_size = 7 } };
	const struct change change = { .kind = CHANGE_APPLY,
		.policies = policies,
		.policy_count = POLICIES,
		.bindings = bindings,
		.binding_count = sizeof(bindings) / sizeof(bindings[0]) };

	if (set_up(state) != 0)
		return -1;
	server->reactors = reactors_new(server->base, server->node, 2);
	assert_non_null(server->reactors);
	assert_true(selector_parse("us", &policies[1].read_from.at[policies[1].read_from.count++], NULL));
	for (unsigned i = 0; i < POLICIES; i++) {
		assert_true(selector_parse("*", &policies[i].store_in.at[policies[i].store_in.count++], NULL));
		policy_complete(&policies[i], FIELD_STORE_IN | FIELD_COPIES | (i == 1 ? FIELD_READ_FROM : 0));
	}
	assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	dom_client *admin = administrator();
	begin_cluster(admin);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	dom_close(admin);
	UNTIL(put("k", text("v")) == DOM_OK);
	UNTIL(put("far/k", text("v")) == DOM_OK);
	UNTIL(put("logged/k", text("v")) == DOM_OK);
	return 0;
}

static uint64_t answered_by_reactors(void)
{
	return server->reactors->at[0].reads + server->reactors->at[1].reads;
}

static void apply_access(const char *rights)
{
	static struct config_errors errors;
	static struct change change = { .kind = CHANGE_ACCESS };
	struct access_file file;
	dom_client *admin = administrator();

	assert_true(access_file_parse("rights", bytes_text(rights), &file, &errors));
	struct buffer *records = access_draft_encode(&file.draft);
	change.access = access_change_to(&map()->access, file.draft.settings, buffer_bytes(records));
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	buffer_unref(records);
	access_draft_free(&file.draft);
	dom_close(admin);
}

#endif
