/* Builds the cluster map with meta's state machine, and measures its size and the CPU time of handling it. */
#include "tests/scale/scale.h"

#include <stdio.h>

#include "tests/unit/replication/meta_map.h"

enum { REGIONS = 5, ZONES = 4, CA_SIZE = 600 };

struct cluster_map *full_size_map(void)
{
	return cluster_map_init(allocate(1, cluster_map_size(&map_limits_default)), &map_limits_default);
}

void must_apply(struct cluster_map *map, const struct change *change)
{
	struct meta_result result;
	meta_apply(map, change, &result);
	if (result.status != STATUS_OK) {
		fprintf(stderr, "scale: meta refused change %u: %s\n", change->kind, result.flaw.reason);
		exit(1);
	}
}

static void add_nodes(struct cluster_map *map, uint32_t count)
{
	static struct change change;
	char region[32], place[64];

	for (uint32_t i = 0; i < count; i++) {
		snprintf(region, sizeof(region), "earth/region-%u", i % REGIONS);
		snprintf(place, sizeof(place), "%s/zone-%u/node-%u", region, i / REGIONS % ZONES, i);
		if (i == 0)
			change_init(&change, region, place);
		else if (i < REGIONS)
			change_region(&change, region, NULL);
		if (i < REGIONS) {
			(i == 0 ? &change.init.region : &change.region)->ca_size = CA_SIZE;
			must_apply(map, &change);
		}
		if (i > 0) {
			change_node(&change, place, 1);
			must_apply(map, &change);
		}
	}
}

struct cluster_map *cluster_build(uint32_t nodes, uint32_t shards)
{
	struct cluster_map *map = full_size_map();
	double slowest_ms = 0;

	add_nodes(map, nodes);
	while (map->shard_count < shards) {
		const uint32_t left = shards - map->shard_count;
		char name[16];
		snprintf(name, sizeof(name), "p%u", map->policy_count);
		struct policy policy = policy_of(name, "*", 3, SPREAD_REGION);
		struct change_binding binding = binding_of(name, name);
		binding.prefix[binding.prefix_size++] = '/';
		policy.shards = (uint16_t)(left < SHARDS_PER_POLICY_MAX ? left : SHARDS_PER_POLICY_MAX);
		const double before = cpu_ms();
		must_apply(map, &(struct change){ .kind = CHANGE_APPLY,
					.policies = &policy,
					.policy_count = 1,
					.bindings = &binding,
					.binding_count = 1 });
		const double took_ms = cpu_ms() - before;
		slowest_ms = took_ms > slowest_ms ? took_ms : slowest_ms;
	}
	meta_check(map);
	printf("cluster: %u nodes in %d regions, %u policies, %u shards of 3 copies\n", map->node_count, REGIONS,
		map->policy_count, map->shard_count);
	printf("  slowest policy creation       %.0f ms CPU\n", slowest_ms);
	return map;
}

static size_t encoded_size(struct cluster_map map, uint8_t level)
{
	struct packer packer;
	map.feature_level = level;
	pack_init(&packer, NULL, 0);
	cluster_map_encode(&map, &packer);
	return packer.size;
}

void cluster_measure(struct cluster_map *map)
{
	const size_t size = encoded_size(*map, FEATURE_SCALE);
	const size_t memory = map->shard_count * sizeof(*map->shards) + map->index.size * sizeof(*map->index.slots) +
			      map->node_count * sizeof(*map->nodes) + map->policy_count * sizeof(*map->policies);

	printf("map\n");
	printf("  encoded                       %zu bytes (%zu per shard)\n", size, size / map->shard_count);
	printf("  in the level 1 encoding       %zu bytes\n", encoded_size(*map, FEATURE_FIRST));
	printf("  decoded, one copy             %.1f MB\n", (double)memory / 1e6);
}
