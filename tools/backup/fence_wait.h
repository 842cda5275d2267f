/* Waits out the writers that cannot confirm a key rotation; see docs/internals/backup.md. */
#ifndef DOMICILE_TOOLS_BACKUP_FENCE_WAIT_H
#define DOMICILE_TOOLS_BACKUP_FENCE_WAIT_H

#include "policy/backup/fence.h"
#include "policy/map/map.h"
#include "tools/cli/command.h"

/* The last write may retry for 30 s, and its last attempt may take 10 s to connect and stall for 20 s. */
enum { FENCE_WAIT_S = BACKUP_RECHECK_S + 60 };

/* If there may be such a writer, names one in `who`. `is_shared`: the target has another cluster's backups. */
bool fence_wait_is_needed(const struct cluster_map *map, bool is_shared, char *who, size_t size);
/* Sleeps for FENCE_WAIT_S. */
void fence_wait(const struct invocation *invocation);

#endif
