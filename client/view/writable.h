/* Detects a cluster whose policies and bindings let no client write any key, as is the case after `cluster init`. */
#ifndef DOMICILE_VIEW_WRITABLE_H
#define DOMICILE_VIEW_WRITABLE_H

#include "policy/map/map.h"

struct write_obstacle {
	const char *reason, *fix;
};

/* NULL if the rules allow some key to be written. The result is static. */
const struct write_obstacle *write_obstacle_find(const struct cluster_map *map);

#endif
