/* storage/map/last_map.c: a head, the map, and a checksum over both, replaced as a whole through MAP.new. */
#include "storage/map/last_map.h"

#include "storage/encryption/private_file.h"

static const struct small_file map_file = { "MAP", "MAP.new", "DOMIMAP\n", 1 };

enum status last_map_load(const char *dir, struct data_keys *keys, struct buffer **map)
{
	return private_file_load(&map_file, dir, keys, map);
}

enum status last_map_store(const char *dir, struct data_keys *keys, struct bytes map)
{
	return private_file_store(&map_file, dir, keys, map);
}
