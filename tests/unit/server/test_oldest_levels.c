/* A version that runs only in clusters of the newest level still serves every client and decodes every map. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "server/daemon/old_client.h"
#include "tests/unit/replication/meta_apply.h"

/* Replaces base/feature.c, as if FEATURE_OLDEST_OPERATED had risen. */
const struct feature_range feature_range_own = { FEATURE_NEWEST, FEATURE_NEWEST };

static void test_clients_of_every_level_are_served(void **state)
{
	(void)state;
	for (uint8_t level = 1; level < feature_range_own.newest; level++) {
		const struct message_hello hello = { .features = { 1, level } };

		assert_int_equal(old_client_level(&hello), level);
	}
}

static void test_maps_of_every_level_decode(void **state)
{
	static uint8_t encoded[1 << 16];
	struct cluster_map *map = cluster();
	struct cluster_map *copy = cluster();
	struct packer packer;

	(void)state;
	for (uint8_t level = 1; level <= feature_range_own.newest; level++) {
		map->feature_level = level;
		pack_init(&packer, encoded, sizeof(encoded));
		cluster_map_encode(map, &packer);
		assert_int_equal(cluster_map_decode(pack_result(&packer), copy), STATUS_OK);
		assert_int_equal(copy->feature_level, level);
	}
	free(copy);
	free(map);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_clients_of_every_level_are_served),
		cmocka_unit_test(test_maps_of_every_level_decode),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
