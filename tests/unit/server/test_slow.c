/* What clients waited for: phases leave no rest, what is far is not slow, the ring keeps the newest, and none of it has
 * a key. A server of one node, asked from within. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/json_writer.h"
#include "base/text.h"
#include "server/daemon/own_client.h"
#include "server/node/node_internal.h"
#include "server/node/counts.h"
#include "server/node/telemetry/latency.h"
#include "server/node/telemetry/slow.h"
#include "server/replica/queues/waiting.h"
#include "tests/unit/server/birth.h"

#define CANARY "canary-7c1e"

/* --- phases ---------------------------------------------------------------------------------------------- */

static void what_has_passed_is_told_once(void **state)
{
	struct phases phases = { 0 };

	(void)state;
	phases_upto(&phases, PHASE_HOLD, 700);
	phases_upto(&phases, PHASE_FORWARD, 600); /* a clock read earlier */
	phases_upto(&phases, PHASE_FORWARD, 900);
	phases_upto(&phases, PHASE_HOLD, 1000);
	phases_upto(&phases, PHASE_READ, 1005);
	assert_int_equal(phases.us[PHASE_HOLD], 800);
	assert_int_equal(phases.us[PHASE_FORWARD], 200);
	assert_int_equal(phases.us[PHASE_READ], 5);
	assert_int_equal(phases_total(phases.us), 1005);
	phases_upto(&phases, PHASE_READ, UINT64_MAX);
	assert_int_equal(phases_total(phases.us), UINT32_MAX);
}

/* Milliseconds after the arrival at which it came so far, 0: it did not; what each phase took, if it ended after 100.
 */
static void a_write_is_where_its_entry_is(void **state)
{
	static const struct {
		uint64_t ms[WRITE_STAGES], phases[PHASES];
	} cases[] = {
		{ { 1, 1, 5, 80 },
			{ [PHASE_QUEUE] = 1, [PHASE_JOURNAL] = 4, [PHASE_REPLICATE] = 75, [PHASE_APPLY] = 20 } },
		{ { 2, 60, 70, 80 }, { [PHASE_QUEUE] = 2,
					     [PHASE_FORWARD] = 58,
					     [PHASE_JOURNAL] = 10,
					     [PHASE_REPLICATE] = 10,
					     [PHASE_APPLY] = 20 } },
		/* Others had it on disk first: it was not this disk that it waited for any longer. */
		{ { 2, 10, 90, 30 },
			{ [PHASE_QUEUE] = 2, [PHASE_FORWARD] = 8, [PHASE_JOURNAL] = 20, [PHASE_APPLY] = 70 } },
		{ { 0 }, { [PHASE_QUEUE] = 100 } },			/* nobody led */
		{ { 3 }, { [PHASE_QUEUE] = 3, [PHASE_FORWARD] = 97 } }, /* the leader was silent */
		{ { 3, 3, 9 },
			{ [PHASE_QUEUE] = 3, [PHASE_JOURNAL] = 6, [PHASE_REPLICATE] = 91 } }, /* so were others */
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		const uint64_t arrived_ns = 5000000000;
		struct write_times times = { 0 };
		struct phases phases = { 0 };

		for (unsigned stage = 0; stage < WRITE_STAGES; stage++)
			times.ns[stage] = cases[i].ms[stage] == 0 ? 0 : arrived_ns + cases[i].ms[stage] * 1000000;
		phases_of_write(&phases, &times, arrived_ns);
		phases_upto(&phases, (enum phase)phases.last, 100000);
		for (unsigned phase = 0; phase < PHASES; phase++)
			assert_int_equal(phases.us[phase], cases[i].phases[phase] * 1000);
	}
}

/* --- a node ---------------------------------------------------------------------------------------------- */

static void begin(void)
{
	dom_client *admin = administrator();
	struct policy policy = { .name = "all", .copies = 1 };
	struct change_binding binding = { .policy = "all" };
	struct change change = {
		.kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1, .bindings = &binding, .binding_count = 1
	};

	assert_int_equal(own_client_new(server, &server->own_client), STATUS_OK);
	begin_cluster(admin);
	assert_true(selector_parse("*", &policy.store_in.at[policy.store_in.count++], NULL));
	policy_complete(&policy, FIELD_STORE_IN | FIELD_COPIES);
	assert_int_equal(outcome(client_change(admin, &change, 5000)), DOM_OK);
	dom_close(admin);
}

static const char *told(uint32_t most)
{
	static char json[1 << 20];
	struct text text;
	struct json_writer writer = { .text = &text };

	text_init(&text, json, sizeof(json));
	json_begin_object(&writer, NULL);
	slow_json(server->node, most, &writer);
	assert_false(text_full(&text));
	return json;
}

static void an_operation_is_divided_without_a_rest(void **state)
{
	dom_options nearest = DOM_OPTIONS;
	dom_client *client;
	const struct slow_operation *slow;
	const struct slow_log *log = server->node->slow;

	(void)state;
	begin();
	client = own_client_handle(server->own_client);
	UNTIL(outcome(dom_put(client, text(CANARY), text(CANARY), NULL)) == DOM_OK);
	assert_int_equal(log->count, 0); /* it is off */
	server->node->options.settings.slow_us = 1;
	server->node->options.settings.slow_factor = 1;
	assert_int_equal(outcome(dom_put(client, text(CANARY), text(CANARY), NULL)), DOM_OK);
	assert_int_equal(log->count, 1);
	slow = &log->at[0];
	assert_int_equal(slow->operation, OPERATION_PUT);
	assert_string_equal(slow->region, "eu-west-1");
	assert_true(slow->us[PHASE_JOURNAL] > 0); /* the only copy is not committed before it is on this disk */
	assert_int_equal(slow->us[PHASE_FORWARD], 0);
	assert_int_equal(slow->us[PHASE_REPLICATE], 0);
	assert_int_equal(slow->us[PHASE_HOLD] + slow->us[PHASE_READ], 0);
	nearest.read = DOM_NEAREST;
	assert_int_equal(outcome(dom_get(client, text(CANARY), &nearest)), DOM_OK);
	slow = &log->at[log->count - 1];
	assert_int_equal(slow->operation, OPERATION_GET);
	assert_int_equal(phases_total(slow->us), slow->us[PHASE_READ] + slow->us[PHASE_HOLD] + slow->us[PHASE_FORWARD]);
	assert_null(strstr(told(SLOW_KEPT), CANARY));
	assert_non_null(strstr(told(SLOW_KEPT), "\"op\":\"put\""));
}

static void judge(struct hosted *hosted, uint64_t took_us)
{
	const struct pending pending = { .kind = PENDING_WRITE, .operation = OPERATION_PUT, .group = took_us };

	slow_judge(server->node, hosted, &pending, took_us);
}

static void what_is_far_is_not_slow(void **state)
{
	struct slow_log *log = server->node->slow;
	struct cached_estimate estimate = { .computed_ns = server->node->time.now_ns,
		.latency = { .write_us = 80000, .write_floor_us = 70000 } };
	struct hosted hosted = { .estimate = &estimate };
	const uint64_t before = log->count;

	(void)state;
	server->node->options.settings.slow_us = 100000;
	server->node->options.settings.slow_factor = 2;
	judge(&hosted, 160000);
	assert_int_equal(log->count, before);
	judge(&hosted, 160001);
	assert_int_equal(log->count, before + 1);
	estimate.latency.write_us = 200;
	judge(&hosted, 100000); /* five hundred times what was to be expected, and nobody minds */
	assert_int_equal(log->count, before + 1);
	judge(&hosted, 100001);
	estimate.latency.write_us = LATENCY_UNKNOWN;
	judge(&hosted, 100001);
	assert_int_equal(log->count, before + 3);
	assert_int_equal(log->at[before].expected_us, 80000);
}

static void the_newest_are_kept(void **state)
{
	const struct slow_log *log = server->node->slow;
	const char *json, *at;
	unsigned count = 0;

	(void)state;
	for (uint64_t i = 0; i < SLOW_KEPT + 10; i++)
		judge(NULL, 1000000 + i);
	assert_true(log->count > SLOW_KEPT);
	json = told(SLOW_TOLD);
	assert_ptr_equal(strstr(json, "\"shard\""), strstr(json, "\"shard\":\"1002057\"")); /* the last one first */
	for (at = json; (at = strstr(at, "\"shard\"")) != NULL; at++)
		count++;
	assert_int_equal(count, SLOW_TOLD);
	json = told(SLOW_KEPT); /* as many as there is room for, and whole */
	assert_int_equal(json[strlen(json) - 1], ']');
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_has_passed_is_told_once),
		cmocka_unit_test(a_write_is_where_its_entry_is),
		cmocka_unit_test(an_operation_is_divided_without_a_rest),
		cmocka_unit_test(what_is_far_is_not_slow),
		cmocka_unit_test(the_newest_are_kept),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
