/* Watches the nodes that the map's restore table depends on. A node with a part or a prune's claim tells meta's leader
 * every second that it is alive, since the leader need not share a group with it. The leader takes the work away from
 * a silent node, and ends a restore that domctl has left. No timer runs while the table is idle. Runs on the event
 * loop. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_RESTORE_WATCH_H
#define DOMICILE_SERVER_NODE_BACKUP_RESTORE_WATCH_H

#include "server/node/backup/restore_step.h"

#define RESTORE_VERB_ALIVE "backup.restore.alive" /* From a node to meta's leader; no body and no answer. */

enum {
	RESTORE_DEAD_S = 600, /* After this much silence, a node's remaining parts fail. */
	RESTORE_IDLE_S = 900, /* How long a verified restore waits for domctl, which may be creating rules. */
};

struct node;

/* What meta's leader knows. Zero on other nodes, so a new leader starts every period again. */
struct restore_watch {
	uint32_t count;
	struct watched_node {
		uint64_t id;
		uint64_t heard_ns;    /* Its last message, or when it was first watched. */
		uint64_t proposed_ns; /* The last proposal to take its work. */
	} nodes[MAP_NODES_MAX];
	uint64_t idle_restore, idle_ns; /* The oldest restore that waits for domctl, and since when. */
};

void restore_watch_run(struct node *node, struct restore_watch *watch);
void restore_watch_heard(const struct node *node, struct restore_watch *watch, uint64_t from);

#endif
