/* Works out the history of a target that is added again, or whose history meta may have lost
 * (docs/internals/erasure.md): which of today's policies own keys that its backups may hold. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_TARGET_HISTORY_H
#define DOMICILE_SERVER_NODE_BACKUP_TARGET_HISTORY_H

#include "base/buffer.h"
#include "replication/meta/backup/backup.h"
#include "server/node/backup/access.h"

struct target_history {
	/* Of the map. */
	uint8_t cluster[16];
	struct backup_ownership today;
	/* The result is its `history`. */
	struct backup_target target;
};

void target_history_begin(const struct cluster_map *map, struct target_history *history);
/* Blocks. Whatever it cannot read or judge, such as another cluster's backup, gives every policy. */
void target_history_find(const struct backup_access *access, struct target_history *history);
/* Blocks. Adds to `history->target`, a copy of the map's, what changes after its `lost_after_epoch` may have put there.
 * Without such an epoch, it replaces the assumed history of an ancestor's target by what its backups show, if it can.
 * `map` is today's, encoded. Fails if anything of this cluster is unreadable. */
enum status target_history_find_lost(const struct backup_access *access, const struct buffer *map,
	struct target_history *history, struct backup_error *error) MUST;

#endif
