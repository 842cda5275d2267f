/* Prefix filters of exact bindings: what they exclude, and how meta stores them at each feature level. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/prng.h"
#include "tests/unit/replication/meta_binding.h"

static const uint8_t secret[HASH_SECRET_SIZE] = "0123456789abcde";

static bool matches(const char *key, const char *prefix)
{
	const struct prefix_filter filter = prefix_filter_of(bytes_text(key), secret);
	const struct prefix_probe probe = prefix_probe_of(bytes_text(prefix), secret);

	return prefix_filter_matches(&filter, &probe);
}

static void test_every_prefix_of_the_key_matches(void **state)
{
	(void)state;
	static const char alphabet[] = "abcd/:\0\xff";
	struct prng prng;

	prng_seed(&prng, 1);
	for (unsigned run = 0; run < 2000; run++) {
		char key[40];
		const size_t size = 1 + prng_below(&prng, sizeof(key));

		for (size_t i = 0; i < size; i++)
			key[i] = alphabet[prng_below(&prng, sizeof(alphabet) - 1)];
		const struct prefix_filter filter = prefix_filter_of(bytes_of(key, size), secret);
		for (size_t length = 0; length <= size; length++) {
			const struct prefix_probe probe = prefix_probe_of(bytes_of(key, length), secret);

			assert_true(prefix_filter_matches(&filter, &probe));
		}
	}
}

static void test_other_prefixes_are_excluded(void **state)
{
	(void)state;
	assert_false(matches("vip/7", "shop/"));
	assert_false(matches("vip/7", "shop"));
	assert_false(matches("vip/7", "vip/7/"));
	assert_false(matches("vip7", "vip7/"));
	assert_false(matches("user:1:card", "user:2:"));
	assert_false(matches("a/b/c/d/e", "a/b/c/x/"));
}

/* Otherwise the filter could be used to spell out a long segment. */
static void test_the_inside_of_a_segment_is_not_revealed(void **state)
{
	(void)state;
	char guess[] = "user/alic?";

	for (int last = 0; last < 26; last++) {
		guess[sizeof(guess) - 2] = (char)('a' + last);
		assert_true(matches("user/alice@example.com/card", guess));
	}
}

static bool involves_eu(const struct cluster_map *map, const char *prefix)
{
	uint64_t policies[2];

	return map_policies_under(map, bytes_text(prefix), policies, 2) == 2;
}

static struct meta_result rebind(struct cluster_map *map, const char *key)
{
	struct change_binding binding = { .policy = "eu" };

	change_binding_set_key(&binding, map, bytes_text(key));
	return set_binding(map, binding);
}

static void test_a_new_binding_has_a_filter(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();

	finish_fence(map, rebind(map, "vip/7").id);
	map = reopened(map);
	assert_true(involves_eu(map, "vip/"));
	assert_false(involves_eu(map, "shop/"));
	free(map);
}

static void test_a_level_1_binding_matches_everything_until_it_is_repeated(void **state)
{
	(void)state;
	struct cluster_map *map = offline(ruled());

	finish_fence(map, rebind(map, "vip/7").id);
	map = reopened(map);
	map->feature_level = FEATURE_PREFIX_FILTER;
	assert_true(involves_eu(map, "vip/"));
	assert_true(involves_eu(map, "shop/"));
	assert_int_equal(rebind(map, "vip/7").id, 0); /* No operation. */
	assert_true(involves_eu(map, "vip/"));
	assert_false(involves_eu(map, "shop/"));
	free(map);
}

static void test_no_filter_enters_a_level_1_log(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();
	struct change_binding binding = { .policy = "eu" };
	struct change change = { .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 };
	struct meta_result result;

	change_binding_set_key(&binding, map, bytes_text("vip/7"));
	assert_true(binding.filter.present);
	assert_true(meta_prepare(offline(map), &change, &result));
	assert_false(binding.filter.present);
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_every_prefix_of_the_key_matches),
		cmocka_unit_test(test_other_prefixes_are_excluded),
		cmocka_unit_test(test_the_inside_of_a_segment_is_not_revealed),
		cmocka_unit_test(test_a_new_binding_has_a_filter),
		cmocka_unit_test(test_a_level_1_binding_matches_everything_until_it_is_repeated),
		cmocka_unit_test(test_no_filter_enters_a_level_1_log),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
