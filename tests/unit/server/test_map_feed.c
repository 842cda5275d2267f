/* Map deltas, from the feed that makes them to the decoder that applies them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "policy/map/delta.h"
#include "server/node/map_feed.h"
#include "tests/unit/replication/meta_binding.h"

static bool equals_full(struct bytes bytes, struct map_feed *feed, const struct cluster_map *map)
{
	return bytes_equal(bytes, map_feed_full(feed, map));
}

/* Brings `follower` up to `map`. *size is the size of the reply. */
static enum status follow(
	struct cluster_map *follower, struct map_feed *feed, const struct cluster_map *map, size_t *size)
{
	struct bytes reply = map_feed_reply(feed, map, follower->epoch);
	void *memory = malloc(map_delta_memory(reply));
	*size = reply.size;
	enum status status = map_is_delta(reply) ? map_delta_apply(follower, reply, memory, &reply) : STATUS_OK;
	if (status == STATUS_OK) {
		assert_true(equals_full(reply, feed, map));
		assert_int_equal(cluster_map_decode(reply, follower), STATUS_OK);
	}
	free(memory);
	return status;
}

static size_t catch_up(struct cluster_map *follower, struct map_feed *feed, const struct cluster_map *map)
{
	size_t size;
	assert_int_equal(follow(follower, feed, map, &size), STATUS_OK);
	return size;
}

static void set_leader(struct cluster_map *map, uint32_t shard, bool pinned)
{
	struct change change = { .kind = CHANGE_SHARD_LEAD,
		.shard.id = map->shards[shard].id,
		.shard.leader = pinned ? map->shards[shard].wanted[0].node : 0 };
	assert_int_equal(apply(map, &change).status, STATUS_OK);
}

static void advance_ledger(struct cluster_map *map)
{
	struct change change = { .kind = CHANGE_LEDGER_HEAD, .ledger.node = map->nodes[0].id };
	change.ledger.head.at.sequence = map->nodes[0].ledger.at.sequence + 1;
	assert_int_equal(apply(map, &change).status, STATUS_OK);
}

struct fixture {
	struct cluster_map *map, *follower;
	struct map_feed feed, other; /* Of two nodes. */
};

/* Both feeds have seen a few epochs, and the follower is up to date. */
static int set_up(void **state)
{
	struct fixture *f = *state = calloc(1, sizeof(*f));
	f->map = ruled();
	f->follower = map_new();
	for (unsigned i = 0; i < 3; i++) {
		set_leader(f->map, 0, false);
		map_feed_full(&f->other, f->map);
		catch_up(f->follower, &f->feed, f->map);
	}
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;
	map_feed_free(&f->feed);
	map_feed_free(&f->other);
	free(f->map);
	free(f->follower);
	free(f);
	return 0;
}

static void test_one_change_costs_one_element(void **state)
{
	struct fixture *f = *state;
	set_leader(f->map, 5, true);
	assert_in_range(catch_up(f->follower, &f->feed, f->map), 50, 150);
	assert_false(map_is_delta(map_feed_reply(&f->feed, f->map, 0)));
}

static void test_removal_breaks_a_run(void **state)
{
	struct fixture *f = *state;
	assert_int_equal(set_binding(f->map, binding_of("eu/x", "eu")).status, STATUS_OK);
	assert_int_equal(set_binding(f->map, binding_of("eu/xy", "eu")).status, STATUS_OK);
	catch_up(f->follower, &f->feed, f->map);
	assert_int_equal(unset_binding(f->map, "eu/x").status, STATUS_OK);
	assert_in_range(catch_up(f->follower, &f->feed, f->map), 1, 150);
}

/* The follower has the epoch from one node, and the other node encoded that epoch after a ledger head changed. */
static void test_ledger_heads_differ_within_an_epoch(void **state)
{
	struct fixture *f = *state;
	set_leader(f->map, 1, true);
	catch_up(f->follower, &f->feed, f->map);
	advance_ledger(f->map);
	map_feed_full(&f->other, f->map);
	set_leader(f->map, 2, true);
	assert_in_range(catch_up(f->follower, &f->other, f->map), 1, 500);
}

/* One node missed a change that was undone. The bytes have the right size, so only the checksum can tell. */
static void test_wrong_result_is_rejected(void **state)
{
	struct fixture *f = *state;
	size_t size;
	set_leader(f->map, 5, true);
	catch_up(f->follower, &f->feed, f->map);
	set_leader(f->map, 5, false);
	assert_int_equal(follow(f->follower, &f->other, f->map, &size), STATUS_CONFLICT);
}

/* Followers poll two nodes at random while elements are added, changed and removed. */
static void test_any_base_from_any_node(void **state)
{
	struct fixture *f = *state;
	struct cluster_map *followers[3] = { map_new(), map_new(), map_new() };
	struct prng prng;
	prng_seed(&prng, 1);
	for (unsigned round = 0; round < 300; round++) {
		const char prefix[] = { 'e', 'u', '/', (char)('a' + prng_below(&prng, 20)), 0 };
		if (binding_at(f->map, prefix))
			assert_int_equal(unset_binding(f->map, prefix).status, STATUS_OK);
		else
			assert_int_equal(set_binding(f->map, binding_of(prefix, "eu")).status, STATUS_OK);
		settle_shard(f->map, &f->map->shards[prng_below(&prng, f->map->shard_count)]);
		map_feed_full(&f->feed, f->map);
		advance_ledger(f->map);
		map_feed_full(&f->other, f->map);
		catch_up(followers[prng_below(&prng, 3)], prng_below(&prng, 2) ? &f->feed : &f->other, f->map);
	}
	assert_true(f->other.sent_bytes[MAP_FORM_DELTA] > 5 * f->other.sent_bytes[MAP_FORM_FULL]);
	for (unsigned i = 0; i < 3; i++)
		free(followers[i]);
}

static void test_damaged_delta_is_rejected(void **state)
{
	struct fixture *f = *state;
	uint8_t copy[256];
	set_leader(f->map, 5, true);
	const struct bytes delta = map_feed_reply(&f->feed, f->map, f->follower->epoch);
	assert_in_range(delta.size, 1, sizeof(copy));
	for (size_t at = 0; at < delta.size; at++) {
		memcpy(copy, delta.data, delta.size);
		copy[at] ^= 0x10;
		const struct bytes damaged[] = { bytes_of(copy, delta.size), bytes_of(delta.data, at) };
		for (unsigned i = 0; i < 2; i++) {
			struct bytes result;
			void *memory = malloc(map_delta_memory(damaged[i]));
			assert_int_not_equal(map_delta_apply(f->follower, damaged[i], memory, &result), STATUS_OK);
			free(memory);
		}
	}
}

static void test_only_large_maps_are_throttled(void **state)
{
	struct fixture *f = *state;
	set_leader(f->map, 5, true);
	struct cluster_map large = *f->map;
	large.shard_count = 50000;
	assert_false(map_feed_throttled(&f->feed, &large, 1000000000));
	assert_true(map_feed_throttled(&f->feed, &large, 1100000000));
	assert_false(map_feed_throttled(&f->feed, f->map, 1100000000));
	assert_false(map_feed_throttled(&f->feed, &large, 1200000000));
	assert_int_equal(cluster_map_decode(map_feed_reply(&f->feed, NULL, 0), f->follower), STATUS_OK);
	assert_int_equal(f->follower->epoch, f->map->epoch - 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_one_change_costs_one_element, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_removal_breaks_a_run, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_ledger_heads_differ_within_an_epoch, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_wrong_result_is_rejected, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_any_base_from_any_node, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_damaged_delta_is_rejected, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_only_large_maps_are_throttled, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
