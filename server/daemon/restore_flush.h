/* Makes the nodes store the exclusions that they still hold, so that a restore job's last look at its target misses no
 * erasure that began before its last write. Blocks; runs on a restore's thread. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_FLUSH_H
#define DOMICILE_SERVER_DAEMON_RESTORE_FLUSH_H

#include "server/daemon/restore_writer.h"

/* `target` is its ID. A node that does not answer is skipped, since the other replicas have the same exclusions. */
enum status restore_flush_exclusions(struct restore_gate *gate, uint64_t target, struct backup_error *error) MUST;

#endif
