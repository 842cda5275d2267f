/* The cluster map of world.h with a subject binding. */
#ifndef DOMICILE_TESTS_CLIENT_SUBJECT_WORLD_H
#define DOMICILE_TESTS_CLIENT_SUBJECT_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/client/world.h"

enum { DIRECTORY = EVERYWHERE };

/* Binds "cust/" by segment. The caller frees the map. */
static inline struct cluster_map *subject_world_map(const uint64_t among[], uint8_t count)
{
	struct cluster_map *map = world_map();

	bind_prefix(map, "cust/", 0);
	struct map_binding *binding = &map->bindings[map_binding_by_prefix(map, bytes_text("cust/")) - map->bindings];
	binding->subject = SUBJECT_BY_SEGMENT;
	binding->directory = DIRECTORY;
	binding->among_count = count;
	memcpy(binding->among, among, count * sizeof(*among));
	map->feature_level = 2;
	return map;
}

#endif
