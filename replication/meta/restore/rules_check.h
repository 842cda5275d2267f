/* Asserts what the labelled rules of restores and of the inventory mean for every map. It is part of meta_check(),
 * which only tests call. Pure. */
#ifndef DOMICILE_REPLICATION_META_RESTORE_RULES_CHECK_H
#define DOMICILE_REPLICATION_META_RESTORE_RULES_CHECK_H

struct cluster_map;

void meta_restore_rules_check(const struct cluster_map *map);

#endif
