/* Erasing what lives in a policy that is waiting for its nodes (policy_awaits_nodes()). There is nothing to delete, so
 * the erasure is only a purge, whose nodes have meta hold the record. The same goes for a subject that can only be in
 * the backups of an awaited home, whose shards keep the record. Runs on the loop. */
#ifndef DOMICILE_CLIENT_ERASURE_HELD_H
#define DOMICILE_CLIENT_ERASURE_HELD_H

#include "client/client_internal.h"

/* The ID of the policy with this name if it is such a one, or else 0. */
uint64_t unplaced_home_named(const struct cluster_map *map, const char *name);

#endif
