/* How the nodes' answers about a subject's erasure become its state. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "client/view/json.h"
#include "client/view/subjects.h"
#include "policy/erasure/state.h"

enum { ERASED_US = 5000000 };

static void add_wait(struct erase_state *state, enum erase_stage stage, uint64_t since_us, unsigned node)
{
	struct erase_wait wait = { .stage = (uint8_t)stage, .since_us = since_us };

	snprintf(wait.text, sizeof(wait.text), "node %u", node);
	erase_state_add_wait(state, &wait);
}

/* `name` is NULL if no erasure is to be reported. */
static void assert_state(const struct erase_state *state, bool erasing, const char *name, size_t wait_count)
{
	uint8_t encoded[sizeof(*state)];
	struct packer packer;

	pack_init(&packer, encoded, sizeof(encoded));
	erase_state_encode(state, &packer);
	json_t *erasure = subject_erasure_json(pack_result(&packer), erasing);

	assert_int_equal(json_is_null(erasure), name == NULL);
	assert_string_equal(field_text(erasure, "state"), name != NULL ? name : "");
	assert_int_equal(json_is_true(json_object_get(erasure, "complete")),
		name != NULL && strcmp(name, "acknowledged_downstream") == 0);
	assert_int_equal(json_array_size(json_object_get(erasure, "waits_for")), wait_count);
	json_decref(erasure);
}

static void test_the_state_is_the_last_stage_without_an_earlier_wait(void **unused)
{
	struct erase_state state = { .erased_us = ERASED_US };

	(void)unused;
	assert_state(&state, false, "acknowledged_downstream", 0);
	assert_state(&state, true, "requested", 0);
	add_wait(&state, ERASE_STAGE_DISKS, ERASED_US + 1, 1);
	assert_state(&state, false, "acknowledged_downstream", 0);
	add_wait(&state, ERASE_STAGE_FEEDS, 0, 2);
	assert_state(&state, false, "recorded_in_targets", 1);
	add_wait(&state, ERASE_STAGE_TARGETS, 0, 2);
	assert_state(&state, false, "gone_from_disks", 1);
	add_wait(&state, ERASE_STAGE_DISKS, ERASED_US, 1);
	assert_state(&state, false, "requested", 2);
}

static void test_a_silent_node_may_know_of_an_erasure(void **unused)
{
	struct erase_state state = { 0 };

	(void)unused;
	assert_state(&state, false, NULL, 0);
	state.has_gaps = true;
	add_wait(&state, ERASE_STAGE_DISKS, 0, 1);
	assert_state(&state, false, "unknown", 1);
}

static void test_a_full_list_reaches_no_stage_by_mistake(void **unused)
{
	struct erase_state state = { .erased_us = ERASED_US };

	(void)unused;
	for (enum erase_stage stage = 0; stage < ERASE_STAGES; stage++) {
		for (unsigned node = 0; node < 2 * ERASE_WAITS_MAX; node++)
			add_wait(&state, stage, ERASED_US + 1 + node, node);
		assert_true(erase_state_has_reached(&state, stage));
		add_wait(&state, stage, ERASED_US, 1000);
		assert_false(erase_state_has_reached(&state, stage));
	}
}

static void test_a_target_is_clear_only_if_every_node_says_so(void **unused)
{
	struct erase_state state = { 0 }, decoded;
	uint8_t encoded[sizeof(state)];
	struct packer packer;

	(void)unused;
	erase_state_add_target(&state, (struct erase_target_state){ 1, true });
	erase_state_add_target(&state, (struct erase_target_state){ 2, false });
	erase_state_add_target(&state, (struct erase_target_state){ 2, true });
	pack_init(&packer, encoded, sizeof(encoded));
	erase_state_encode(&state, &packer);
	assert_true(erase_state_decode(pack_result(&packer), &decoded));
	assert_true(erase_state_target_is_clear(&decoded, 1));
	assert_false(erase_state_target_is_clear(&decoded, 2));
	assert_false(erase_state_target_is_clear(&decoded, 3));
	decoded.has_gaps = true;
	assert_false(erase_state_target_is_clear(&decoded, 1));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_state_is_the_last_stage_without_an_earlier_wait),
		cmocka_unit_test(test_a_silent_node_may_know_of_an_erasure),
		cmocka_unit_test(test_a_full_list_reaches_no_stage_by_mistake),
		cmocka_unit_test(test_a_target_is_clear_only_if_every_node_says_so),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
