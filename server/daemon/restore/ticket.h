/* The job's side of the restore fence (server/node/backup/restore_fence.c). Blocks; runs on a restore's thread. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_TICKET_H
#define DOMICILE_SERVER_DAEMON_RESTORE_TICKET_H

#include "server/daemon/restore/writer.h"

/* Has the nodes store their queued exclusions in the target with this ID, unless it is read-only, and open the ticket.
 * The caller then loads the exclusions. Below level 3 the nodes only store. A node that does not answer is left out,
 * and refuses the ticket. */
enum status restore_ticket_take(struct restore_gate *gate, const struct cluster_map *map, uint64_t target,
	uint64_t ticket, struct backup_error *error) MUST;

#endif
