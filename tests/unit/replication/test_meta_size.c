/* The limits on the size of the map, and on the subject bindings under feeds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "policy/map/feed.h"
#include "tests/unit/replication/meta_map.h"

enum {
	MIB = 1 << 20,
	LONG_BINDINGS_MAX = (FEED_BINDINGS_KIB_MAX << 10) / (BINDING_PREFIX_MAX + FEED_BINDING_OVERHEAD)
};

static struct cluster_map *map;
static struct meta_result result;

/* A dry run must agree. The map's invariants are not checked, which would take quadratic time. */
static enum status apply(struct change change)
{
	change.dry_run = true;
	meta_apply(map, &change, &result);
	const enum status expected = result.status;

	change.dry_run = false;
	meta_apply(map, &change, &result);
	assert_int_equal(result.status, expected);
	return result.status;
}

static void assert_over_limit(enum status status, const char *limit)
{
	assert_int_equal(status, STATUS_INVALID);
	assert_non_null(strstr(result.flaw.reason, limit));
}

static enum status apply_policy(struct policy policy)
{
	return apply((struct change){ .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 });
}

static enum status apply_binding(enum change_kind kind, struct change_binding binding)
{
	return apply((struct change){ .kind = kind, .bindings = &binding, .binding_count = 1 });
}

static int set_up(void **state)
{
	struct change change;

	(void)state;
	map = cluster_map_init(calloc(1, cluster_map_size(&map_limits_default)), &map_limits_default);
	change_init(&change, "eu/ie/eu-west-1", "eu/ie/eu-west-1/a/n1");
	assert_int_equal(apply(change), STATUS_OK);
	assert_int_equal(apply_policy(policy_of("home", "eu", 1, SPREAD_NODE)), STATUS_OK);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	free(map);
	return 0;
}

static size_t encoded_size(void)
{
	struct packer counter;

	pack_init(&counter, NULL, 0);
	cluster_map_encode(map, &counter);
	return counter.size;
}

static void add_long_selectors(struct selectors *selectors)
{
	char text[SELECTOR_TEXT_MAX];

	while (selectors->count < SELECTORS_MAX) {
		(void)snprintf(text, sizeof(text), "%060u/%060u", selectors->count, 0U);
		assert_true(selectors_add(selectors, text));
	}
}

/* Takes about 8 KiB. */
static struct policy long_policy(unsigned number)
{
	struct policy policy = policy_of("", "eu", 1, SPREAD_NODE);

	(void)snprintf(policy.name, sizeof(policy.name), "p%u", number);
	policy.shards = 1;
	add_long_selectors(&policy.store_in);
	add_long_selectors(&policy.never_in);
	add_long_selectors(&policy.read_from);
	add_long_selectors(&policy.write_from);
	for (unsigned i = 0; i < SELECTORS_MAX; i++)
		policy.never_in.at[i].text[0] = 'x';
	return policy;
}

/* Creates or edits policies p0, p1, ... in one change. */
static enum status apply_long_policies(unsigned count, uint32_t stale_ms)
{
	struct policy *policies = calloc(count, sizeof(*policies));

	for (unsigned i = 0; i < count; i++) {
		policies[i] = long_policy(i);
		policies[i].isolated_stale_ms = stale_ms;
	}
	const enum status status =
		apply((struct change){ .kind = CHANGE_APPLY, .policies = policies, .policy_count = count });

	free(policies);
	return status;
}

static struct change_binding long_binding(unsigned number)
{
	struct change_binding binding = binding_of("", "home");

	binding.prefix_size = BINDING_PREFIX_MAX;
	memset(binding.prefix, '/', BINDING_PREFIX_MAX);
	binding.prefix[snprintf((char *)binding.prefix, BINDING_PREFIX_MAX, "b%05u", number)] = '/';
	binding.subject = SUBJECT_BY_SEGMENT;
	binding.among = bytes_text("home");
	return binding;
}

/* Writes them into the map, because validating so many would take seconds. */
static void add_long_bindings(unsigned count)
{
	const uint64_t home = map_policy_by_name(map, "home")->id;

	while (count-- > 0) {
		const struct change_binding from = long_binding(map->binding_count);
		struct map_binding *binding = &map->bindings[map->binding_count++];

		*binding = (struct map_binding){ .prefix_size = from.prefix_size,
			.subject = from.subject,
			.among_count = 1,
			.among = { home },
			.directory = home };
		memcpy(binding->prefix, from.prefix, from.prefix_size);
	}
}

static void test_a_full_map_only_shrinks_or_is_repaired(void **state)
{
	const struct change split = { .kind = CHANGE_SHARD_SPLIT, .range.shard = map->shards[0].id };
	struct change admit;

	(void)state;
	assert_int_equal(apply_long_policies(990, 0), STATUS_OK);
	add_long_bindings(9900);
	assert_in_range(encoded_size(), 10 * MIB, 11 * MIB);
	assert_over_limit(apply_policy(policy_of("new", "eu", 1, SPREAD_NODE)), "10 MiB");
	assert_over_limit(apply_binding(CHANGE_BINDING_SET, binding_of("new/", "home")), "10 MiB");
	assert_over_limit(apply(split), "10 MiB");

	assert_int_equal(apply_long_policies(100, 1), STATUS_OK);
	assert_over_limit(apply_long_policies(400, 2), "12 MiB");
	assert_int_equal(apply_binding(CHANGE_BINDING_SET, long_binding(0)), STATUS_OK);
	assert_int_equal(apply_binding(CHANGE_BINDING_UNSET, long_binding(0)), STATUS_OK);
	change_node(&admit, "eu/ie/eu-west-1/b/n2", 1);
	assert_int_equal(apply(admit), STATUS_OK);
	assert_int_equal(apply((struct change){ .kind = CHANGE_POLICY_DELETE, .deleted_policy = "p0" }), STATUS_OK);

	map->feature_level = FEATURE_MAP_SIZE - 1;
	assert_int_equal(apply_policy(policy_of("new", "eu", 1, SPREAD_NODE)), STATUS_OK);
}

static void test_the_change_itself_counts(void **state)
{
	(void)state;
	add_long_bindings(9900);
	assert_over_limit(apply_long_policies(990, 0), "10 MiB");
	assert_int_equal(apply_long_policies(900, 0), STATUS_OK);
	assert_in_range(encoded_size(), 9 * MIB, 10 * MIB);
}

static enum status create_feed(const char *name, const char *prefix)
{
	struct change change = { .kind = CHANGE_FEED_CREATE, .feed.prefix_size = (uint16_t)strlen(prefix) };

	(void)snprintf(change.feed.name, sizeof(change.feed.name), "%s", name);
	memcpy(change.feed.prefix, prefix, change.feed.prefix_size);
	return apply(change);
}

static void test_a_feed_over_too_many_bindings_is_refused(void **state)
{
	(void)state;
	add_long_bindings(LONG_BINDINGS_MAX + 1);
	assert_over_limit(create_feed("all", ""), "1000 KiB");
	assert_int_equal(create_feed("f0", "b00"), STATUS_OK);
	assert_int_equal(create_feed("f1", "b01"), STATUS_OK);
	assert_int_equal(create_feed("f2", "b02"), STATUS_OK);
	assert_over_limit(create_feed("f3", "b03"), "1000 KiB");
	map->feature_level = FEATURE_MAP_SIZE - 1;
	assert_int_equal(create_feed("all", ""), STATUS_OK);
}

static void test_one_binding_too_many_under_a_feed_is_refused(void **state)
{
	struct change_binding outside = long_binding(0);

	(void)state;
	add_long_bindings(LONG_BINDINGS_MAX - 1);
	assert_int_equal(create_feed("f", "b"), STATUS_OK);
	assert_int_equal(apply_binding(CHANGE_BINDING_SET, long_binding(9000)), STATUS_OK);
	assert_over_limit(apply_binding(CHANGE_BINDING_SET, long_binding(9001)), "1000 KiB");
	assert_int_equal(apply_binding(CHANGE_BINDING_SET, long_binding(0)), STATUS_OK);
	assert_int_equal(apply_binding(CHANGE_BINDING_SET, binding_of("bare/", "home")), STATUS_OK);
	outside.prefix[0] = 'c';
	assert_int_equal(apply_binding(CHANGE_BINDING_SET, outside), STATUS_OK);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_a_full_map_only_shrinks_or_is_repaired),
		TEST(test_the_change_itself_counts),
		TEST(test_a_feed_over_too_many_bindings_is_refused),
		TEST(test_one_binding_too_many_under_a_feed_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
