/* Starts a replica's erasure pass ahead of its deadline. A replica remembers only the latest time that it was asked to
 * cover, so concurrent requests share passes. Runs on the event loop; erasure.c does the work. */
#ifndef DOMICILE_SERVER_NODE_COMPLIANCE_ERASE_DEMAND_H
#define DOMICILE_SERVER_NODE_COMPLIANCE_ERASE_DEMAND_H

#include <stdbool.h>
#include <stdint.h>

#include "server/replica/subject/alias_owners.h"

struct hosted;
struct node;

/* Times are on the node's monotonic clock. */
struct erase_demand {
	uint64_t wanted_ns;		 /* Everything that the shard deleted before this time is to be erased. */
	uint64_t needed_ns;		 /* The earliest time that the next pass must cover; at most wanted_ns. */
	uint64_t erased_ns;		 /* Everything that it deleted before this time has left the node's files. */
	uint64_t asked_ns;		 /* When the leader was last asked for its commit index. */
	uint64_t rest_until_ns;		 /* No pass is planned earlier, so that requests cannot keep the disk busy. */
	uint64_t pass_index;		 /* The current pass must cover the log up to here; 0 if there is no pass. */
	uint64_t pass_ns;		 /* Everything committed before this time is at or below pass_index. */
	struct erase_searches *searches; /* See erase_search.h. NULL while there is none. */
	struct alias_owners owners;	 /* Of a directory, from its first search for a subject on. */
};

enum erase_progress {
	ERASE_DONE,
	ERASE_CATCHING_UP, /* The replica may not have applied all deletions yet. */
	ERASE_REWRITING,
};
/* Asks that everything deleted before `before_ns` be erased, and reports how far that has come. */
enum erase_progress erase_demand(struct node *node, struct hosted *hosted, uint64_t before_ns);
bool erase_demand_is_pending(const struct hosted *hosted);
uint64_t erase_demand_run(struct node *node); /* Returns when to call it again, or UINT64_MAX. */

/* The replica's files may have what the shard deleted from this Unix time on; UINT64_MAX if they have nothing deleted.
 */
uint64_t erase_pending_since_us(const struct node *node, const struct hosted *hosted);

struct erase_backlog {
	uint64_t deletions; /* Replicas whose files may still hold deleted keys. */
	uint64_t demands;   /* Replicas with an unfinished erasure on demand. */
};
struct erase_backlog erase_backlog(const struct node *node);

#endif
