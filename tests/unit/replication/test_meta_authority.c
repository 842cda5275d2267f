/* tests/unit/replication/test_meta_authority.c: how an authority's key is replaced: whose signatures count at each
 * step, what is refused, and what stays on record. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "policy/map/removed_regions.h"
#include "tests/unit/replication/meta_apply.h"

static const uint8_t *key_of(uint8_t byte)
{
	static uint8_t keys[4][32];
	static unsigned turn;
	uint8_t *key = keys[turn++ % 4];
	memset(key, byte, 32);
	return key;
}

/* region "": the administrators'; key: of what comes, or who asks; one byte, repeated. */
static struct change step_of(const char *region, uint8_t step, uint8_t key)
{
	struct change change = { .kind = CHANGE_AUTHORITY, .rotation.step = step };
	snprintf(change.rotation.region, sizeof(change.rotation.region), "%s", region);
	if (step == AUTHORITY_START) {
		memset(change.rotation.authority.spki_sha256, key, 32);
		change.rotation.authority.ca_size = 3;
		memset(change.rotation.authority.ca_der, key, 3);
	} else {
		memset(change.rotation.asker_spki_sha256, key, 32);
	}
	return change;
}

/* As domctl does: by the map that it has seen. */
static void name_who_stays(const struct cluster_map *map, struct change *change)
{
	const struct map_region *region =
		change->rotation.region[0] ? map_region_find(map, change->rotation.region) : NULL;
	const struct map_successor *successor = region ? &region->successor : &map->admin_successor;
	const uint8_t *there = region ? region->spki_sha256 : map->admin.spki_sha256;
	if (change->rotation.step != AUTHORITY_START && successor->since_epoch != 0)
		memcpy(change->rotation.authority.spki_sha256,
			change->rotation.step == AUTHORITY_FINISH ? successor->authority.spki_sha256 : there, 32);
}

static struct meta_result step(struct cluster_map *map, const char *region, uint8_t step, uint8_t key)
{
	struct change change = step_of(region, step, key);
	name_who_stays(map, &change);
	return apply(map, &change);
}

static struct meta_result forced(struct cluster_map *map, const char *region, uint8_t step)
{
	struct change change = step_of(region, step, 0);
	name_who_stays(map, &change);
	change.rotation.forced = true;
	return apply(map, &change);
}

static struct meta_result says(struct cluster_map *map, const char *node, uint8_t key)
{
	struct change change = { .kind = CHANGE_NODE_ISSUER, .node.id = map_node_by_place(map, node)->id };
	memset(change.node.issuer_spki_sha256, key, 32);
	return apply(map, &change);
}

static bool counts(const struct cluster_map *map, const char *region, uint8_t key)
{
	return map_authority_counts(map, region[0] ? map_region_find(map, region) : NULL, key_of(key));
}

static void test_one_two_one(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	assert_true(counts(map, "eu-west-1", 'e'));
	assert_false(counts(map, "eu-west-1", 'N')); /* not before START */
	assert_refused(says(map, "n1", 'N'), STATUS_CONFLICT, "not signed by a CA pinned");
	assert_int_equal(step(map, "eu-west-1", AUTHORITY_START, 'N').status, STATUS_OK);
	assert_int_equal(map_region_find(map, "eu-west-1")->successor.since_epoch, map->epoch);
	assert_true(counts(map, "eu-west-1", 'e') && counts(map, "eu-west-1", 'N'));
	assert_false(counts(map, "eu-central-1", 'N')); /* there alone */
	assert_false(counts(map, "", 'N'));
	/* One node after the other. */
	assert_refused(step(map, "eu-west-1", AUTHORITY_FINISH, 0), STATUS_CONFLICT, "eu/ie/eu-west-1/a/n1 still uses");
	assert_int_equal(says(map, "n1", 'N').status, STATUS_OK);
	uint64_t epoch = map->epoch;
	assert_int_equal(says(map, "n1", 'N').status, STATUS_OK); /* again: nothing new */
	assert_int_equal(map->epoch, epoch);
	assert_refused(step(map, "eu-west-1", AUTHORITY_FINISH, 0), STATUS_CONFLICT, "eu/ie/eu-west-1/b/n2 still uses");
	assert_int_equal(says(map, "n2", 'N').status, STATUS_OK);
	map = reopened(map);
	assert_int_equal(step(map, "eu/ie/eu-west-1", AUTHORITY_FINISH, 0).status, STATUS_OK);
	assert_false(counts(map, "eu-west-1", 'e')); /* not after FINISH */
	assert_true(counts(map, "eu-west-1", 'N'));
	const struct map_region *region = map_region_find(map, "eu-west-1");
	assert_int_equal(region->ca_der[0], 'N');
	assert_int_equal(region->successor.since_epoch, 0);
	struct change again = step_of("eu-west-1", AUTHORITY_FINISH, 0);
	memset(again.rotation.authority.spki_sha256, 'N', 32); /* whose answer was lost */
	assert_int_equal(apply(map, &again).status, STATUS_OK);
	assert_int_equal(map->retired_count, 1);
	/* What it signed is judged by it for as long as it counted. */
	assert_int_equal(map->retired_count, 1);
	assert_memory_equal(map->retired[0].authority.spki_sha256, key_of('e'), 32);
	assert_int_equal(map->retired[0].until_epoch, map->epoch);
	free(reopened(map));
}

/* Decided by a map in which another one was to come. */
static void test_another_successor_stays_out(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	assert_int_equal(step(map, "us-east-1", AUTHORITY_START, 'N').status, STATUS_OK);
	struct change late = step_of("us-east-1", AUTHORITY_FINISH, 0);
	name_who_stays(map, &late);
	late.rotation.forced = true;
	assert_int_equal(step(map, "us-east-1", AUTHORITY_CANCEL, 0).status, STATUS_OK);
	assert_int_equal(step(map, "us-east-1", AUTHORITY_START, 'M').status, STATUS_OK);
	assert_refused(apply(map, &late), STATUS_CONFLICT, "pinned CAs changed");
	assert_true(counts(map, "us-east-1", 'u') && counts(map, "us-east-1", 'M'));
	free(map);
}

static void test_what_is_refused(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	assert_refused(step(map, "mars-1", AUTHORITY_START, 'N'), STATUS_NOT_FOUND, "no region mars-1");
	assert_refused(step(map, "eu-west-1", AUTHORITY_FINISH, 0), STATUS_CONFLICT, "no CA rotation");
	assert_refused(step(map, "eu-west-1", AUTHORITY_CANCEL, 0), STATUS_CONFLICT, "no CA rotation");
	assert_refused(step(map, "eu-west-1", AUTHORITY_START, 'e'), STATUS_INVALID, "already pinned");
	struct change bare = step_of("eu-west-1", AUTHORITY_START, 'N');
	bare.rotation.authority.ca_size = 0;
	assert_refused(apply(map, &bare), STATUS_INVALID, "certificate is missing");
	assert_int_equal(step(map, "eu-west-1", AUTHORITY_START, 'N').status, STATUS_OK);
	uint64_t epoch = map->epoch;
	assert_int_equal(step(map, "eu-west-1", AUTHORITY_START, 'N').status, STATUS_OK); /* said twice */
	assert_int_equal(map->epoch, epoch);
	assert_refused(step(map, "eu-west-1", AUTHORITY_START, 'T'), STATUS_CONFLICT, "already in progress");
	struct change stranger = { .kind = CHANGE_NODE_ISSUER, .node.id = 999 };
	assert_refused(apply(map, &stranger), STATUS_NOT_FOUND, "no node 999");
	free(map);
}

/* The way back is the same with the keys exchanged; and the same authority may be begun with once more. */
static void test_cancel(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	assert_int_equal(step(map, "us-east-1", AUTHORITY_START, 'N').status, STATUS_OK);
	assert_int_equal(says(map, "n8", 'N').status, STATUS_OK);
	assert_refused(step(map, "us-east-1", AUTHORITY_CANCEL, 0), STATUS_CONFLICT, "us/us-east-1/b/n8 still uses");
	assert_int_equal(says(map, "n8", 'u').status, STATUS_OK);
	assert_int_equal(step(map, "us-east-1", AUTHORITY_CANCEL, 0).status, STATUS_OK);
	assert_true(counts(map, "us-east-1", 'u'));
	assert_false(counts(map, "us-east-1", 'N'));
	assert_int_equal(map->retired_count, 1); /* n8 has signed with it */
	assert_int_equal(step(map, "us-east-1", AUTHORITY_START, 'N').status, STATUS_OK);
	assert_int_equal(map->retired_count, 0);
	free(map);
}

/* A stolen key waits for nobody. Who is out stays in the map, and is not in the way of the next one. */
static void test_forced(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	assert_int_equal(step(map, "us-east-1", AUTHORITY_START, 'N').status, STATUS_OK);
	assert_int_equal(says(map, "n7", 'N').status, STATUS_OK);
	assert_int_equal(forced(map, "us-east-1", AUTHORITY_FINISH).status, STATUS_OK);
	assert_false(counts(map, "us-east-1", 'u'));
	assert_memory_equal(map_node_by_place(map, "n8")->issuer_spki_sha256, key_of('u'), 32);
	assert_refused(says(map, "n8", 'u'), STATUS_CONFLICT, "not signed by a CA pinned");
	assert_int_equal(step(map, "us-east-1", AUTHORITY_START, 'M').status, STATUS_OK);
	assert_int_equal(says(map, "n7", 'M').status, STATUS_OK);
	assert_int_equal(step(map, "us-east-1", AUTHORITY_FINISH, 0).status, STATUS_OK);
	assert_int_equal(map->retired_count, 2);
	free(map);
}

/* Who asks does not shut himself out, forced or not. */
static void test_administrators(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	memset(map->admin.spki_sha256, 'A', 32); /* as INIT has it: its certificate is in cas.pem alone */
	assert_refused(step(map, "", AUTHORITY_START, 'A'), STATUS_INVALID, "already pinned");
	assert_false(counts(map, "", 'B'));
	assert_int_equal(step(map, "", AUTHORITY_START, 'B').status, STATUS_OK);
	assert_true(counts(map, "", 'A') && counts(map, "", 'B'));
	assert_false(counts(map, "eu-west-1", 'B'));
	struct change own = step_of("", AUTHORITY_FINISH, 'A');
	name_who_stays(map, &own);
	assert_refused(apply(map, &own), STATUS_CONFLICT, "locked out");
	own.rotation.forced = true;
	assert_refused(apply(map, &own), STATUS_CONFLICT, "locked out");
	assert_refused(step(map, "", AUTHORITY_CANCEL, 'B'), STATUS_CONFLICT, "locked out");
	assert_int_equal(step(map, "", AUTHORITY_FINISH, 'B').status, STATUS_OK);
	assert_false(counts(map, "", 'A'));
	assert_true(counts(map, "", 'B'));
	assert_int_equal(map->admin.ca_der[0], 'B');
	assert_int_equal(map->retired_count, 0); /* nothing that it signed is kept */
	assert_int_equal(step(map, "", AUTHORITY_START, 'C').status, STATUS_OK);
	assert_int_equal(step(map, "", AUTHORITY_CANCEL, 'B').status, STATUS_OK);
	assert_true(counts(map, "", 'B'));
	free(reopened(map));
}

/* The oldest make room, and below level 5 a region takes its own along when it goes. */
static void test_how_long_they_are_kept(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	assert_int_equal(
		add_region(map, "ap/sg/ap-1", NULL).status, STATUS_OK); /* without nodes: nobody is waited for */
	for (unsigned i = 0; i < MAP_RETIRED_MAX + 3; i++) {
		assert_int_equal(step(map, "ap-1", AUTHORITY_START, (uint8_t)(i + 1)).status, STATUS_OK);
		assert_int_equal(step(map, "ap-1", AUTHORITY_FINISH, 0).status, STATUS_OK);
	}
	assert_int_equal(map->retired_count, MAP_RETIRED_MAX);
	assert_memory_equal(map->retired[0].authority.spki_sha256, key_of(3), 32);
	struct change gone = { .kind = CHANGE_REGION_REMOVE, .drain.region = "ap-1" };
	map->feature_level = FEATURE_REMOVED_REGIONS - 1;
	assert_int_equal(apply(map, &gone).status, STATUS_OK);
	assert_int_equal(map->retired_count, 0);
	assert_false(map_region_was_removed(map, "ap-1"));
	free(map);
}

static void test_a_removed_region_is_remembered(void **state)
{
	(void)state;
	struct cluster_map *map = cluster();
	const struct change gone = { .kind = CHANGE_REGION_REMOVE, .drain.region = "ap-1" };
	assert_false(map_region_was_removed(map, "ap-1"));
	assert_int_equal(add_region(map, "ap/sg/ap-1", NULL).status, STATUS_OK);
	assert_int_equal(step(map, "ap-1", AUTHORITY_START, 'B').status, STATUS_OK);
	assert_int_equal(apply(map, &gone).status, STATUS_OK);
	map = reopened(map);
	assert_true(map_region_was_removed(map, "ap-1"));
	assert_int_equal(map->retired_count, 2);
	assert_int_equal(map->retired[1].until_epoch, map->epoch);
	assert_int_equal(add_region(map, "ap/sg/ap-1", NULL).status, STATUS_OK);
	assert_false(map_region_was_removed(map, "ap-1"));
	assert_int_equal(map->retired_count, 1); /* The first CA counts again. */
	assert_memory_equal(map->retired[0].authority.spki_sha256, key_of('B'), 32);
	free(map);
}

static void rotate_often(struct cluster_map *map, uint8_t first_key)
{
	for (uint8_t key = first_key; key < first_key + MAP_RETIRED_MAX; key++) {
		assert_int_equal(step(map, "us-east-1", AUTHORITY_START, key).status, STATUS_OK);
		assert_int_equal(step(map, "us-east-1", AUTHORITY_CANCEL, 0).status, STATUS_OK);
	}
}

static void test_a_feed_outlives_its_consumers_region(void **state)
{
	(void)state;
	struct cluster_map *map = ruled();
	const struct change create = { .kind = CHANGE_FEED_CREATE,
		.feed = { .name = "f", .consumer = "client:app@ap-1" } };
	const struct change gone = { .kind = CHANGE_REGION_REMOVE, .drain.region = "ap-1" };
	const struct feed_definition *feed = &map->feeds[0];
	assert_int_equal(apply(map, &create).status, STATUS_OK);
	assert_false(map_feed_belongs_to(map, feed, "client:app@eu-west-1")); /* The region never existed. */
	assert_int_equal(add_region(map, "ap/sg/ap-1", NULL).status, STATUS_OK);
	assert_false(map_feed_belongs_to(map, feed, "client:app@eu-west-1"));
	assert_int_equal(apply(map, &gone).status, STATUS_OK);
	rotate_often(map, 1);
	assert_true(map_feed_belongs_to(map, feed, "client:app@eu-west-1"));
	assert_false(map_feed_belongs_to(map, feed, "client:apple@eu-west-1"));
	assert_false(map_feed_belongs_to(map, feed, "token:app"));
	assert_int_equal(
		apply(map, &(struct change){ .kind = CHANGE_FEED_DELETE, .feed.name = "f" }).status, STATUS_OK);
	rotate_often(map, 1 + MAP_RETIRED_MAX);
	assert_false(map_region_was_removed(map, "ap-1"));
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_one_two_one),
		cmocka_unit_test(test_another_successor_stays_out),
		cmocka_unit_test(test_what_is_refused),
		cmocka_unit_test(test_cancel),
		cmocka_unit_test(test_forced),
		cmocka_unit_test(test_administrators),
		cmocka_unit_test(test_how_long_they_are_kept),
		cmocka_unit_test(test_a_removed_region_is_remembered),
		cmocka_unit_test(test_a_feed_outlives_its_consumers_region),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
