/* The job's side of the restore fence (server/node/restore/fence.c). Blocks; runs on a restore's thread. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_TICKET_H
#define DOMICILE_SERVER_DAEMON_RESTORE_TICKET_H

#include "policy/map/outage.h"
#include "server/daemon/restore/writer.h"

/* A shard whose leader did not complete the ticket. If it is a subject home's, the target may lack erasures and moves
 * in its range. */
struct uncollected_shard {
	uint64_t id, policy, hash_first, hash_last;
	bool down; /* The members that answered cannot elect a leader. */
};

struct restore_ticket {
	uint64_t id;
	struct uncollected_shard *uncollected; /* Owned. */
	size_t uncollected_count;
	struct outage outage; /* The nodes that were left out. */
};

/* Has the nodes store their queued exclusions in the target with this ID, unless it is read-only, and open the ticket.
 * The caller sets the ticket's ID, and loads the exclusions afterwards. Below level 3 the nodes only store. A node that
 * does not answer is left out, and refuses the ticket. */
enum status restore_ticket_take(struct restore_gate *gate, const struct cluster_map *map, uint64_t target,
	struct restore_ticket *ticket, struct backup_error *error) MUST;

#endif
