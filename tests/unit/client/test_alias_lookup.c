/* A lookup by alias against scripted results of its operations: which one comes next, and what the caller is told. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/time_units.h"
#include "client/routing/alias_lookup.h"
#include "policy/subject/alias.h"
#include "tests/unit/client/subject_world.h"

#define ALIAS	"ada@example.com"
#define SUBJECT "cust/ada"

enum { HINTED_HOME = EU_OPEN, HOME = TIGHT, HINTED_VERSION = 9, TEXT_VERSION = 5, TIMEOUT_MS = 10000 };
enum { RECOVERY_EPOCH = 2 };

static struct {
	struct alias_lookup lookup;
	struct operation_machine operation; /* Its spec is that of the current operation. */
	bool confirmed;			    /* The lookup has ended with a confirmed hint. */
	uint8_t index_key[SUBJECT_ROW_KEY_MAX];
	struct place user;
	uint64_t now_ns;
	uint64_t hint_epoch, hint_home, page_epoch; /* Of the next hint, and of the next page's sender. */
	uint32_t hint_generation;
	uint64_t expires_us; /* Of the next text row. */
} script;

static void begin_with(uint8_t level, uint64_t recovered_home)
{
	struct cluster_map *map = subject_world_map((const uint64_t[]){ HINTED_HOME, HOME }, 2);

	map->feature_level = level;
	if (recovered_home != 0) {
		map->alias_epoch = RECOVERY_EPOCH;
		recovered_homes_add(&map->recovered_homes, recovered_home, RECOVERY_EPOCH);
	}
	free(script.operation.router);
	script.operation.router = router_blank("eu/ie/eu-west-1");
	assert_int_equal(world_learn(script.operation.router, map), STATUS_OK);
	script.now_ns = script.hint_epoch = script.page_epoch = script.expires_us = script.hint_generation = 0;
	script.hint_home = HINTED_HOME;
	script.operation.spec = (struct operation_spec){ .operation = OPERATION_ALIAS_GET,
		.level = READ_NEAREST,
		.key = alias_index_key(alias_next_binding(map, NULL), alias_token(map, alias_digest(bytes_text(ALIAS))),
			script.index_key),
		.written_for = &script.user,
		.deadline_ns = TIMEOUT_MS * MS_NS };
	alias_lookup_init(&script.lookup, bytes_text(ALIAS));
	alias_lookup_begin(&script.lookup, map, &script.operation.spec, 0);
	free(map);
}

static int set_up(void **state)
{
	(void)state;
	begin_with(FEATURE_ALIAS_HINTS, 0);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	free(script.operation.router);
	script.operation.router = NULL;
	return 0;
}

/* These return whether the lookup continues. */
static bool finish(enum status status, const struct message_reply *reply)
{
	const struct operation_action action = { .kind = OPERATION_FINISHED, .status = status, .answered = reply };
	struct operation_spec next;

	if (!alias_lookup_continues(&script.lookup, &script.operation, &action, &reply, script.now_ns, &next)) {
		script.confirmed = reply == &script.lookup.confirmed;
		return false;
	}
	script.operation.spec = next;
	return true;
}

static bool time_out(void)
{
	script.now_ns = script.operation.spec.deadline_ns;
	return finish(STATUS_QUORUM_UNAVAILABLE, NULL);
}

static bool give_hint(const char *sealed_with, const char *subject)
{
	uint8_t sealed[ALIAS_SEALED_MAX], value[ALIAS_ENTRY_SIZE_MAX];
	const struct alias_entry entry = { .home = script.hint_home,
		.generation = script.hint_generation,
		.claimed = TEXT_VERSION,
		.sealed = alias_seal(bytes_text(sealed_with), bytes_text(subject), sealed) };
	const struct reply_row row = { .value = alias_entry_encode(&entry, value), .version = HINTED_VERSION };

	assert_int_equal(script.operation.spec.limit, ALIAS_GET_ACCEPTS_HINT);
	return finish(STATUS_OK,
		&(struct message_reply){ .version = script.hint_epoch, .more = true, .row_count = 1, .rows = &row });
}

static bool give_row(const char *alias, uint64_t version, bool more)
{
	uint8_t key[LARGE_KEY_SIZE];
	const struct txn_part text = alias_row_part(TXN_PUT, bytes_text(alias), bytes_text(SUBJECT), key);
	const struct reply_row row = {
		.key = text.key, .value = text.value, .version = version, .expires_us = script.expires_us
	};
	const struct operation_spec *spec = &script.operation.spec;

	assert_int_equal(spec->operation, OPERATION_ALIAS_LIST);
	assert_int_equal(spec->level, READ_STRONG);
	assert_ptr_equal(spec->written_for, &script.user);
	assert_true(bytes_equal(spec->key, bytes_text(SUBJECT)));
	script.operation.target.policy = HOME;
	return finish(STATUS_OK,
		&(struct message_reply){ .map_epoch = script.page_epoch, .more = more, .row_count = 1, .rows = &row });
}

static bool give_page(const char *alias, bool more)
{
	return give_row(alias, TEXT_VERSION, more);
}

static void expect_last_index_read(void)
{
	assert_int_equal(script.operation.spec.operation, OPERATION_ALIAS_GET);
	assert_int_equal(script.operation.spec.limit, 0);
	assert_int_equal(script.operation.spec.deadline_ns, TIMEOUT_MS * MS_NS);
	assert_false(time_out());
}

static void begin_after_claim(void)
{
	const struct alias_claim claim = {
		.alias = bytes_text(ALIAS), .subject = bytes_text(SUBJECT), .home = HOME, .version = TEXT_VERSION
	};

	script.operation.spec = script.lookup.index_read;
	alias_lookup_init_claimed(&script.lookup, &claim);
	alias_lookup_begin(&script.lookup, router_map(script.operation.router), &script.operation.spec, 0);
}

static void test_an_own_claim_is_only_a_hint(void **state)
{
	(void)state;
	begin_after_claim();
	assert_false(give_page(ALIAS, false));
	assert_true(script.confirmed);
	begin_after_claim();
	assert_true(give_page("another@example.org", false)); /* The alias has been released. */
	expect_last_index_read();
}

static void test_level_3_accepts_no_hint(void **state)
{
	(void)state;
	begin_with(FEATURE_ALIAS_HINTS - 1, 0);
	expect_last_index_read();
}

static void test_confirmed_answer_has_the_text_rows_home_and_version(void **state)
{
	uint8_t name[ALIAS_SEALED_MAX];
	struct alias_entry entry;

	(void)state;
	assert_true(give_hint(ALIAS, SUBJECT));
	assert_true(give_page("other", true));
	assert_true(hash128_equal(alias_row_digest(script.operation.spec.after), alias_digest(bytes_text("other"))));
	assert_false(give_page(ALIAS, false));
	assert_true(script.confirmed);
	assert_int_equal(script.lookup.confirmed.rows[0].version, TEXT_VERSION);
	assert_true(alias_entry_decode(script.lookup.confirmed.rows[0].value, 0, &entry));
	assert_int_equal(entry.home, HOME);
	assert_true(bytes_equal(alias_open(bytes_text(ALIAS), entry.sealed, name), bytes_text(SUBJECT)));
}

static void test_only_the_directory_decides_an_unconfirmed_hint(void **state)
{
	static const enum status failures[] = { STATUS_NOT_FOUND, STATUS_RESIDENCY_REFUSED, STATUS_ACCESS_DENIED };

	assert_true(give_hint(ALIAS, SUBJECT));
	assert_true(give_page("other", false));
	expect_last_index_read();
	for (size_t i = 0; i < sizeof(failures) / sizeof(*failures); i++) {
		set_up(state);
		assert_true(give_hint(ALIAS, SUBJECT));
		assert_true(finish(failures[i], NULL));
		expect_last_index_read();
	}
}

static void test_an_expired_text_row_confirms_nothing(void **state)
{
	(void)state;
	for (uint64_t wall_us = 99; wall_us <= 100; wall_us++) {
		begin_with(FEATURE_HOLDS, 0);
		router_set_clock(script.operation.router, wall_us, 0);
		script.expires_us = 100;
		assert_true(give_hint(ALIAS, SUBJECT));
		assert_int_equal(give_page(ALIAS, false), wall_us == script.expires_us);
	}
	expect_last_index_read();
}

static void test_text_row_after_the_claim_confirms_nothing(void **state)
{
	(void)state;
	assert_true(give_hint(ALIAS, SUBJECT));
	assert_true(give_row(ALIAS, TEXT_VERSION + 1, false));
	expect_last_index_read();
}

static void test_forged_hint_is_not_followed(void **state)
{
	assert_true(give_hint("other", SUBJECT));
	expect_last_index_read();
	set_up(state);
	assert_true(give_hint(ALIAS, "outside/the/binding"));
	expect_last_index_read();
}

static void test_silent_home_and_directory_take_turns(void **state)
{
	(void)state;
	assert_true(give_hint(ALIAS, SUBJECT));
	assert_true(time_out());
	assert_int_equal(script.operation.spec.limit, 0);
	assert_true(time_out());
	assert_true(give_hint(ALIAS, SUBJECT));
	assert_true(time_out());
	expect_last_index_read();
}

static void test_recovery_voids_the_hints_that_it_can_falsify(void **state)
{
	static const struct {
		uint64_t recovered_home, hint_epoch, hint_home;
		uint32_t hint_generation, generation;
		bool confirmed;
	} cases[] = {
		{ HOME, RECOVERY_EPOCH - 1, HOME, 0, 1, false },
		{ HOME, RECOVERY_EPOCH, HOME, 0, 1, true },
		{ HINTED_HOME, RECOVERY_EPOCH - 1, HOME, 0, 1, true },
		{ HINTED_HOME, RECOVERY_EPOCH - 1, HOME, 3, 3, true },
		{ HINTED_HOME, RECOVERY_EPOCH - 1, HINTED_HOME, 0, 3, false }, /* It has left the recovered home. */
		{ HINTED_HOME, RECOVERY_EPOCH - 1, HOME, 0, 5, false },	       /* It has been there and back. */
		{ HINTED_HOME, RECOVERY_EPOCH, HINTED_HOME, 0, 3, true },
	};

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		begin_with(FEATURE_ALIAS_HINTS, cases[i].recovered_home);
		script.hint_epoch = cases[i].hint_epoch;
		script.hint_home = cases[i].hint_home;
		script.hint_generation = cases[i].hint_generation;
		script.operation.subject.place.generation = cases[i].generation;
		assert_true(give_hint(ALIAS, SUBJECT));
		assert_int_equal(give_page(ALIAS, false), !cases[i].confirmed);
		if (!cases[i].confirmed)
			expect_last_index_read();
		assert_int_equal(script.confirmed, cases[i].confirmed);
	}
}

static void test_confirmation_needs_the_homes_map(void **state)
{
	(void)state;
	script.page_epoch = router_epoch(script.operation.router) + 1;
	assert_true(give_hint(ALIAS, SUBJECT));
	assert_true(give_page(ALIAS, false));
	assert_int_equal(script.operation.spec.operation, OPERATION_ALIAS_LIST);
	assert_int_equal(script.operation.spec.map_epoch_min, script.page_epoch);
}

static void test_a_full_table_forgets_no_recovery(void **state)
{
	struct recovered_homes homes = { 0 };

	(void)state;
	for (uint64_t policy = 1; policy <= RECOVERED_HOMES_MAX; policy++)
		recovered_homes_add(&homes, policy, 100 + policy);
	recovered_homes_add(&homes, 1, 200);
	assert_int_equal(recovered_homes_epoch_of(&homes, RECOVERED_HOMES_MAX + 1), 0);
	recovered_homes_add(&homes, RECOVERED_HOMES_MAX + 1, 201);
	assert_int_equal(recovered_homes_epoch_of(&homes, 1), 200);
	assert_int_equal(recovered_homes_epoch_of(&homes, 2), 102);
	assert_int_equal(recovered_homes_epoch_of(&homes, 3), 103);
	assert_int_equal(recovered_homes_last_epoch(&homes), 201);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(test_an_own_claim_is_only_a_hint),
		TEST(test_level_3_accepts_no_hint),
		TEST(test_confirmed_answer_has_the_text_rows_home_and_version),
		TEST(test_only_the_directory_decides_an_unconfirmed_hint),
		TEST(test_text_row_after_the_claim_confirms_nothing),
		TEST(test_an_expired_text_row_confirms_nothing),
		TEST(test_forged_hint_is_not_followed),
		TEST(test_silent_home_and_directory_take_turns),
		TEST(test_recovery_voids_the_hints_that_it_can_falsify),
		TEST(test_confirmation_needs_the_homes_map),
		cmocka_unit_test(test_a_full_table_forgets_no_recovery),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
