/* What a node knows of the parts of running restores and dry runs (policy/restore/roster.h). Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_BACKUP_RESTORE_ROSTERS_H
#define DOMICILE_SERVER_NODE_BACKUP_RESTORE_ROSTERS_H

#include "policy/restore/roster.h"
#include "server/node/node.h"

enum { DRY_RUNS_MAX = 16 };

struct restore_rosters {
	struct dry_run {
		struct restore_roster *roster; /* Owned; NULL in a free slot. */
		uint64_t until_ns;
	} dry_runs[DRY_RUNS_MAX];
	uint64_t epoch;		    /* Of the map that `writes` is about. */
	bool writes[MAP_NODES_MAX]; /* By position in that map: the node runs a part that writes. */
};
struct restore_rosters *node_restore_rosters(const struct node *node); /* In restore/hooks.c. */

/* Whether the sender runs a part of a recorded restore that is writing, or, for a read, of a dry run. */
bool restore_rosters_admit(const struct node *node, const struct map_node *sender, bool write);

void restore_rosters_clear(struct restore_rosters *rosters);

#endif
