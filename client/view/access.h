/* The access table as JSON. Credentials appear only as a flag. */
#ifndef DOMICILE_VIEW_ACCESS_H
#define DOMICILE_VIEW_ACCESS_H

#include <jansson.h>

#include "policy/map/map.h"

/* Items of docs/schema/PrincipalList.json. With `filter`, only the records that concern that principal. */
json_t *access_view_principals(const struct access_table *table, const char *filter);
/* An item of docs/schema/AccessCheck.json. */
json_t *access_view_check(const struct access_table *table, const char *principal, struct bytes key, uint8_t rights);
json_t *access_view_flags(const char *const names[], uint8_t flags); /* An array of names. */
uint8_t access_view_rights_of(const json_t *grant);
/* Appends an item of docs/schema/AdviceList.json if access control is off. */
void access_view_advise(const struct cluster_map *map, json_t *items);
/* Advises `require_erase` to a cluster with backups. It is not an obstacle for `doctor --production`. */
void access_view_advise_erase_right(const struct cluster_map *map, json_t *items);

#endif
