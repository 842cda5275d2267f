/* view/names.h: what is called by a number, by its name. */
#ifndef DOMICILE_VIEW_NAMES_H
#define DOMICILE_VIEW_NAMES_H

#include "policy/map/map.h"

const char *policy_name_of(const struct cluster_map *map, uint64_t policy); /* "?" when unknown */
/* "eu-west-1/a/n1": a node as tables show it. */
void node_label(const struct cluster_map *map, uint64_t node, char out[PLACE_TEXT_MAX]);
const char *region_of_node(const struct cluster_map *map, uint64_t node);
const char *role_name(uint8_t role);
const char *duty_name(uint8_t role, bool leads); /* for people */

#endif
