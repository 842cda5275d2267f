/* storage/map/last_map.h: MAP, the newest map that a node was given which is no member of meta: the members have it in
 * meta's replica. Its bytes are the caller's (policy/map/map.h). Through storage/disk.h; one thread. */
#ifndef DOMICILE_STORAGE_LAST_MAP_H
#define DOMICILE_STORAGE_LAST_MAP_H

#include "base/bytes.h"
#include "base/status.h"

struct buffer;
struct data_keys;

/* NOT_FOUND: there is none. CORRUPT. UNSUPPORTED: a newer version's. */
enum status last_map_load(const char *dir, struct data_keys *keys, struct buffer **map) MUST;
/* Atomic: after a crash the old one or this one is there. Durable when it returns. */
enum status last_map_store(const char *dir, struct data_keys *keys, struct bytes map) MUST;

#endif
