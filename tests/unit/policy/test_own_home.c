/* Which home a client may use while an owned home does not answer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "policy/consent/own_home.h"
#include "tests/unit/policy/policies.h"

struct homes_case {
	const char *caller;
	const char *home, *third;	     /* The store_in of the home to use, and of another home. */
	const char *silent, *silent_readers; /* The store_in and read_from of the silent home. */
	bool usable;
};

static void check(const struct homes_case *cases, size_t count)
{
	const struct map_binding binding = { .subject = SUBJECT_BY_KEY, .among = { 10, 11, 12 }, .among_count = 3 };
	struct cluster_map *map = map_new();

	add_region(map, "eu/de/fra", "");
	add_region(map, "eu/ie/dub", "");
	add_region(map, "us/nyc", "");
	add_region(map, "ap/sin", "");
	map->policy_count = 3;
	for (size_t i = 0; i < count; i++) {
		const char *const stores[] = { cases[i].home, cases[i].silent, cases[i].third };
		const struct place caller = cases[i].caller[0] ? site(cases[i].caller, "").place : (struct place){ 0 };

		for (unsigned j = 0; j < 3; j++)
			map->policies[j] = (struct policy){ .id = binding.among[j], .store_in = selectors(stores[j]) };
		map->policies[1].read_from = selectors(cases[i].silent_readers);
		if (home_is_usable_without(map, &binding, &map->policies[0], &map->policies[1], &caller) !=
			cases[i].usable)
			fail_msg("case %zu", i);
	}
	free(map);
}
#define CHECK(...)                                                                                                     \
	do {                                                                                                           \
		const struct homes_case cases[] = { __VA_ARGS__ };                                                     \
		check(cases, sizeof(cases) / sizeof(cases[0]));                                                        \
	} while (0)

static void test_only_a_home_in_the_callers_region(void **state)
{
	(void)state;
	CHECK({ "eu/de/fra", "eu", "ap", "us", "us", true }, { "fra", "eu", "ap", "us", "us", true },
		{ "eu/de/fra", "eu/de/fra/a", "ap", "us", "us", true }, { "us/nyc", "eu", "ap", "us", "*", false },
		{ "ap/sin", "eu", "ap", "us", "*", false }, { "sa/gru", "eu", "ap", "us", "*", false },
		{ "", "eu", "ap", "us", "*", false });
}

static void test_no_home_that_spans_the_silent_one(void **state)
{
	(void)state;
	CHECK({ "ap/sin", "*", "eu", "us", "*", false }, { "eu/de/fra", "eu", "ap", "eu/de", "*", false });
}

static void test_any_home_inside_the_silent_one(void **state)
{
	(void)state;
	CHECK({ "eu/de/fra", "eu/de", "ap", "eu", "eu", true }, { "us/nyc", "eu/de", "ap", "eu", "eu", true });
}

static void test_a_wider_home_only_where_the_silent_one_is_read(void **state)
{
	(void)state;
	CHECK({ "eu/de/fra", "eu", "eu/de", "us", "us eu", true }, { "eu/de/fra", "eu/de", "eu", "us", "us", true },
		{ "eu/de/fra", "eu ap", "eu/de", "us", "us eu", false });
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_only_a_home_in_the_callers_region),
		cmocka_unit_test(test_no_home_that_spans_the_silent_one),
		cmocka_unit_test(test_any_home_inside_the_silent_one),
		cmocka_unit_test(test_a_wider_home_only_where_the_silent_one_is_read),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
