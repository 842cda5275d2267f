/* The table of a node's damage records, which `node show` and `node acknowledge` print. */
#ifndef DOMICILE_TOOLS_ADMIN_DAMAGE_TABLE_H
#define DOMICILE_TOOLS_ADMIN_DAMAGE_TABLE_H

#include <stdint.h>

#include <jansson.h>

/* `items` are those of DamageList, and `omitted` counts the records that the node no longer lists. */
void damage_table_print(const json_t *items, uint64_t omitted);

#endif
