/* storage/last_map.c: a head, the map, and a checksum over both, replaced as a whole through MAP.new. */
#include "storage/last_map.h"

#include "storage/small_file.h"

static const struct small_file map_file = { "MAP", "MAP.new", "DOMIMAP\n", 1 };

enum status last_map_load(const char *dir, struct buffer **map)
{
	return small_file_load(&map_file, dir, map);
}

enum status last_map_store(const char *dir, struct bytes map)
{
	return small_file_store(&map_file, dir, map);
}
